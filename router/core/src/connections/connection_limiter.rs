//! Limits the connections of all workers and of each address, and shares the slots fairly among tenants.
//!
//! Any tenant may use every slot. When all are taken, idle connections are closed for new ones, and the tenant with the
//! most connections gives up slots to those with fewer. A connection's tenant is known only once it presents a
//! credential. So with authentication on, a full router still accepts a few connections into overflow slots, where they
//! can log in and then get a regular slot or wait for one.

use std::{net::IpAddr, pin::pin, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::Semaphore, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{
    activity::Activity,
    open_files::OpenFiles,
    table::{ConnectionTable, OpenConnection, Slot},
};
use crate::identity::{Tenant, network_of};

/// How long the limiter waits for an idle connection to close before it asks another one. The first connection may have
/// just received a request, and then stays open longer.
const LEAVE_WAIT: Duration = Duration::from_millis(100);

/// Counts and limits client connections. Clones share the same counts.
#[derive(Clone, Debug)]
pub struct ConnectionLimiter {
    slots: Arc<Semaphore>,
    /// The slots beyond the connection limit, in which new connections can log in while the router is full. `None` if
    /// authentication is off.
    overflow: Option<Arc<Semaphore>>,
    /// The maximum number of connections per address. 0 means unlimited.
    max: usize,
    /// The open connections. The lock is taken when a connection opens, closes or changes its tenant, not for every
    /// request.
    table: Arc<Mutex<ConnectionTable>>,
}

/// A guard that counts a connection against the limits until it is dropped.
#[derive(Debug)]
pub(super) struct CountedConnection {
    limiter: ConnectionLimiter,
    number: u64,
    pub(super) activity: Arc<Activity>,
}

impl ConnectionLimiter {
    /// Creates a limiter for `total` connections, and `max` per address. If `max` is 0, only the total is limited.
    pub fn new(total: usize, max: usize) -> Self {
        let slots = Arc::new(Semaphore::new(total.min(Semaphore::MAX_PERMITS)));
        Self { slots, overflow: None, max, table: Arc::default() }
    }

    /// Enables fair sharing among tenants, with as many overflow slots as `files` has room for.
    #[must_use]
    pub fn within(self, files: &OpenFiles) -> Self {
        Self { overflow: files.overflow_slots().map(|slots| Arc::new(Semaphore::new(slots))), ..self }
    }

    /// Lowers the limit by one connection. If all slots are taken, it waits until an idle connection has closed.
    pub async fn remove_slot(&self) {
        let mut free = pin!(self.slots.acquire());
        let mut wait = Duration::ZERO;
        loop {
            if let Ok(permit) = tokio::time::timeout(wait, free.as_mut()).await {
                return permit.into_iter().for_each(|permit| permit.forget());
            }
            wait = self.table.lock().make_room(None).err().unwrap_or(LEAVE_WAIT);
        }
    }

    /// Waits for a connection slot, and meanwhile tries to free one. With authentication, it closes the oldest
    /// connection that is beyond the limit, in an overflow slot. Without authentication, it asks the longest-idle
    /// connection to close.
    pub(super) async fn slot(&self) -> Option<Slot> {
        let mut slot = pin!(async {
            let overflow = async { self.overflow.clone()?.acquire_owned().await.ok() };
            tokio::select! {
                biased;
                permit = self.slots.clone().acquire_owned() => Some(Slot { _permit: permit.ok()?, is_overflow: false }),
                Some(permit) = overflow => Some(Slot { _permit: permit, is_overflow: true }),
            }
        });
        let mut wait = Duration::ZERO;
        loop {
            if let Ok(slot) = tokio::time::timeout(wait, slot.as_mut()).await {
                return slot;
            }
            let mut table = self.table.lock();
            let made = if self.overflow.is_some() { table.close_overflow() } else { table.make_room(None) };
            wait = made.err().unwrap_or(LEAVE_WAIT);
        }
    }

    /// Registers a connection, which is asked to close when `leave` is cancelled. If the address is at its limit, the
    /// address's longest-idle connection is asked to close, and the limit is exceeded until it has. Returns `None` if
    /// the address is at its limit and has no idle connection.
    pub(super) fn enter(&self, address: IpAddr, leave: CancellationToken) -> Option<CountedConnection> {
        let address = network_of(address);
        let mut table = self.table.lock();
        let count = table.counts.get(&address).copied().unwrap_or_default();
        if self.max != 0 && count >= self.max {
            table.make_room(Some(address)).ok()?;
        }
        *table.counts.entry(address).or_default() += 1;
        let number = table.next;
        table.next += 1;
        let activity = Activity::counted(leave, Some((self.clone(), number)));
        let entry =
            OpenConnection { address, activity: activity.clone(), tenant: None, slot: None, since: Instant::now() };
        table.open.insert(number, entry);
        Some(CountedConnection { limiter: self.clone(), number, activity })
    }

    /// Counts a connection towards a tenant. If the connection was accepted beyond the router's limit, waits until it
    /// gets a slot within the limit.
    pub(super) async fn assign(&self, number: u64, tenant: Tenant) {
        let is_in_overflow = self.table.lock().open.get_mut(&number).is_some_and(|entry| {
            entry.tenant = Some(tenant);
            !entry.has_regular_slot()
        });
        if !is_in_overflow {
            return;
        }
        let mut free = pin!(self.slots.clone().acquire_owned());
        let mut wait = Duration::ZERO;
        loop {
            if let Ok(permit) = tokio::time::timeout(wait, free.as_mut()).await {
                let slot = permit.ok().map(|permit| Slot { _permit: permit, is_overflow: false });
                self.table.lock().occupy(number, slot);
                return;
            }
            let Err(early) = self.table.lock().displace(number, tenant) else { return };
            wait = early.max(LEAVE_WAIT);
        }
    }
}

impl CountedConnection {
    /// Keeps a slot until the connection ends.
    pub(super) fn occupy(&self, slot: Slot) {
        self.limiter.table.lock().occupy(self.number, Some(slot));
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        let mut table = self.limiter.table.lock();
        let Some(OpenConnection { address, .. }) = table.open.remove(&self.number) else { return };
        if let Some(count) = table.counts.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                table.counts.remove(&address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connections::activity::LAST_CALL;
    use crate::connections::open_files::OVERFLOW_SLOTS_MAX;

    /// Returns a limiter for `total` connections, which tenants share.
    fn with_tenants(total: usize) -> ConnectionLimiter {
        ConnectionLimiter {
            overflow: Some(Arc::new(Semaphore::new(OVERFLOW_SLOTS_MAX))),
            ..ConnectionLimiter::new(total, 0)
        }
    }

    const ONE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const OTHER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

    fn enter(limiter: &ConnectionLimiter, address: IpAddr) -> Option<CountedConnection> {
        limiter.enter(address, CancellationToken::new())
    }

    #[test]
    fn an_ipv6_network_shares_one_connection_limit() {
        let limiter = ConnectionLimiter::new(9, 1);
        let [one, other, stranger] =
            ["2001:db8:1:2::1", "2001:db8:1:2:3::9", "2001:db8:1:3::1"].map(|text| text.parse().unwrap());
        let first = enter(&limiter, one);
        assert!(first.is_some() && enter(&limiter, other).is_none() && enter(&limiter, stranger).is_some());
        drop(first);
        assert!(enter(&limiter, other).is_some());
    }

    #[test]
    fn an_address_is_limited_and_closed_connections_no_longer_count() {
        let limiter = ConnectionLimiter::new(9, 2);
        let (first, second) = (enter(&limiter, ONE), enter(&limiter, ONE));
        assert!(first.is_some() && second.is_some());
        assert!(enter(&limiter, ONE).is_none() && enter(&limiter, OTHER).is_some());
        drop(first);
        assert!(enter(&limiter, ONE).is_some());
        drop(second);
        assert!(limiter.table.lock().counts.is_empty() && limiter.table.lock().open.is_empty());
        let open = ConnectionLimiter::new(9, 0);
        let counted: Vec<_> = (0..100).map(|_| enter(&open, ONE)).collect();
        assert!(counted.iter().all(Option::is_some));
    }

    /// Simulates one complete request on the connection.
    fn use_once(activity: &Arc<Activity>) {
        drop(activity.answer());
        activity.sent();
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_router_closes_the_longest_idle_connection_and_no_busy_one() {
        let limiter = ConnectionLimiter::new(3, 0);
        let mut taken = Vec::new();
        for _ in 0..3 {
            let slot = limiter.slot().await.expect("there is room");
            taken.push(Some((enter(&limiter, ONE).expect("there is room"), slot)));
        }
        let activity =
            |at: usize, taken: &[Option<(CountedConnection, _)>]| taken[at].as_ref().unwrap().0.activity.clone();
        let _busy = activity(0, &taken).answer();
        use_once(&activity(2, &taken));
        tokio::time::advance(LAST_CALL / 2).await;
        use_once(&activity(1, &taken));

        let asked = Instant::now();
        let (longest, other) = (activity(2, &taken), activity(1, &taken));
        let leaves = async {
            longest.told_to_leave().await;
            assert!(!other.is_leaving(), "one at a time");
            taken[2] = None;
        };
        let (slot, ()) = tokio::join!(limiter.slot(), leaves);
        assert!(slot.is_some() && (LAST_CALL / 2..LAST_CALL).contains(&asked.elapsed()), "{:?}", asked.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_of_an_address_makes_room_for_its_next_one() {
        let limiter = ConnectionLimiter::new(9, 1);
        let (stranger, first) = (enter(&limiter, OTHER).unwrap(), enter(&limiter, ONE).unwrap());
        use_once(&stranger.activity);
        use_once(&first.activity);
        assert!(enter(&limiter, ONE).is_none(), "it was in use just now");
        tokio::time::advance(LAST_CALL).await;
        assert!(enter(&limiter, ONE).is_some());
        assert!(first.activity.is_leaving() && !stranger.activity.is_leaving());
    }

    async fn accept(limiter: &ConnectionLimiter) -> CountedConnection {
        let connection = enter(limiter, ONE).expect("addresses have no limit");
        connection.occupy(limiter.slot().await.expect("it is never closed"));
        connection
    }

    /// Opens connections of a tenant until one has to wait, and returns those that got a slot.
    async fn take_all(limiter: &ConnectionLimiter, group: u64, credential: u64) -> Vec<CountedConnection> {
        let mut taken = Vec::new();
        loop {
            let connection = accept(limiter).await;
            let assigned = connection.activity.assign(Some(Tenant { group, credential }));
            if tokio::time::timeout(5 * LAST_CALL, assigned).await.is_err() {
                return taken;
            }
            taken.push(connection);
        }
    }

    fn staying(connections: &[CountedConnection]) -> usize {
        connections.iter().filter(|connection| !connection.activity.is_leaving()).count()
    }

    #[tokio::test(start_paused = true)]
    async fn slots_are_shared_equally_among_groups_and_among_the_credentials_of_a_group() {
        let limiter = with_tenants(12);
        let first = take_all(&limiter, 1, 1).await;
        assert_eq!(staying(&first), 12, "a single tenant has the whole limit");
        let other = take_all(&limiter, 2, 2).await;
        assert_eq!([staying(&first), staying(&other)], [6, 6]);
        let sibling = take_all(&limiter, 1, 3).await;
        assert_eq!([staying(&first), staying(&other), staying(&sibling)], [3, 6, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_largest_tenant_does_not_displace_idle_connections_of_others() {
        let limiter = with_tenants(4);
        let pooled = accept(&limiter).await;
        pooled.activity.assign(Some(Tenant { group: 1, credential: 1 })).await;
        use_once(&pooled.activity);
        assert_eq!(take_all(&limiter, 2, 2).await.len(), 3);
        assert!(!pooled.activity.is_leaving());
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_overflow_closes_its_oldest_connection_for_a_new_one() {
        let limiter = with_tenants(1);
        let mut tasks = tokio::task::JoinSet::new();
        for _ in 0..=OVERFLOW_SLOTS_MAX {
            let connection = accept(&limiter).await;
            let activity = connection.activity.clone();
            activity.runs_in(tasks.spawn(async move {
                let _open = connection;
                std::future::pending::<()>().await;
            }));
        }
        let start = Instant::now();
        let _newcomer = accept(&limiter).await;
        assert!(start.elapsed() >= LAST_CALL, "each has time to log in");
        assert!(tasks.try_join_next().is_some() && tasks.try_join_next().is_none());
        assert!(limiter.table.lock().open.contains_key(&0), "a regular slot is not taken");
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_connections_share_their_scans_of_the_table() {
        let limiter = with_tenants(1);
        let _seated = take_all(&limiter, 0, 0).await;
        let before = limiter.table.lock().scans;
        let wait = async |group| {
            let connection = accept(&limiter).await;
            connection.activity.assign(Some(Tenant { group, credential: group })).await;
        };
        assert!(tokio::time::timeout(LAST_CALL, futures_util::future::join_all((1..200).map(wait))).await.is_err());
        let scans = limiter.table.lock().scans - before;
        assert!((1..=11).contains(&scans), "{scans}");
    }
}
