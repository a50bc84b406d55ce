//! The time that the node has spent on each namespace, on its workers and on blocking threads.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Namespace},
    stats::Rates,
};
use ringhold_rpc::{
    cpu_part_ns,
    fair::{Share, now_ns},
};

/// The wall time and the CPU time of each share, in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Accounts(Mutex<BTreeMap<Share, Rates<2>>>);

impl Accounts {
    /// Adds the wall time that the current thread has just spent on some shares. They bear its stalls in proportion.
    pub(crate) fn add(&self, times: &[(Share, Duration)]) {
        let total_ns: u128 = times.iter().map(|(_, time)| time.as_nanos()).sum();
        if total_ns == 0 {
            return;
        }
        let (cpu_ns, now_ms) = (u128::from(cpu_part_ns(total_ns as u64)), now_ns() / 1_000_000);
        let mut accounts = self.0.lock();
        for (share, time) in times {
            let own_ns = [time.as_nanos(), time.as_nanos() * cpu_ns / total_ns];
            accounts.entry(*share).or_default().add(own_ns.map(|time_ns| time_ns as u64), now_ms);
        }
    }

    /// Returns the microseconds of CPU time per second that each namespace has recently used.
    pub(crate) fn recent_load(&self) -> Vec<(NamespaceId, u64)> {
        let now_ms = now_ns() / 1_000_000;
        let load =
            |(share, time): (&Share, &Rates<2>)| (NamespaceId(share.0), time.per_second(now_ms)[1] as u64 / 1_000);
        self.0.lock().iter().map(load).filter(|(_, load)| *load > 0).collect()
    }

    /// Returns the name and the total wall time of each namespace that has been used.
    pub(crate) fn report(&self, state: &ClusterState) -> Vec<(String, Duration)> {
        let accounts = self.0.lock();
        let used = |(id, namespace): (&_, &Namespace)| {
            Some((namespace.name.clone(), Duration::from_nanos(accounts.get(&Share::from(*id))?.totals()[0])))
        };
        state.namespaces.iter().filter_map(used).collect()
    }

    /// Forgets the namespaces that have been removed.
    pub(crate) fn retain(&self, state: &ClusterState) {
        self.0.lock().retain(|share, _| state.namespaces.contains_key(&NamespaceId(share.0)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_load_leaves_out_the_time_in_which_the_thread_did_not_run() {
        let (accounts, hour) = (Accounts::default(), Duration::from_secs(3_600));
        accounts.add(&[(Share(1), hour), (Share(2), hour)]);
        assert!(accounts.recent_load().iter().all(|(_, micros)| *micros < 1_000_000), "{:?}", accounts.recent_load());
        assert_eq!(accounts.0.lock()[&Share(2)].totals()[0], hour.as_nanos() as u64);
    }
}
