//! Probes the links to all nodes. That measures their round trips, and keeps their names resolved and their connections open
//! for the next failover.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use ringhold_model::{
    NodeId,
    wire::{LinkReport, Method, RouterReach},
};
use tokio::time::Instant;

use crate::{caller::Caller, deadline::Deadline, error::CallError, names};

/// The timeout of a probe. A round ends before the next one is due.
const TIMEOUT: Duration = Duration::from_millis(900);

/// The number of round trips that are kept per node.
const SAMPLES: usize = 15;

/// The results of one process's recent probes.
#[derive(Debug, Default)]
pub struct Probes(Mutex<BTreeMap<NodeId, History>>);

#[derive(Debug)]
struct History {
    address: String,
    first_probed_at: Instant,
    responded_at: Option<Instant>,
    /// Whether any response arrived during the last probe. On a slow link, it is that of an earlier call.
    is_reached: bool,
    /// The connection's number of responses at the end of the last probe, if that timed out.
    responses_at_timeout: Option<u64>,
    round_trips: VecDeque<Duration>,
}

impl Probes {
    /// The interval between two rounds.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// Probes `nodes` concurrently, and forgets all others. Returns the responses of those that know the method.
    pub async fn round(&self, nodes: &BTreeMap<NodeId, Caller>, own: Option<&RouterReach>) -> Vec<(NodeId, Bytes)> {
        self.0.lock().retain(|node, _| nodes.contains_key(node));
        let probes: Vec<_> = nodes.iter().map(|(node, caller)| self.probe(*node, caller, own)).collect();
        join_all(probes).await.into_iter().flatten().collect()
    }

    /// Returns the state of each link, in the order of the nodes' ids.
    pub fn links(&self) -> Vec<LinkReport> {
        let report = |(node, history): (&NodeId, &History)| LinkReport {
            node: *node,
            round_trip_us: history.is_reached.then(|| history.round_trip().as_micros() as u64),
            silent_ms: history.responded_at.unwrap_or(history.first_probed_at).elapsed().as_millis() as u64,
        };
        self.0.lock().iter().map(report).collect()
    }

    /// Returns whether the last probe of `node` has failed.
    pub fn is_failing(&self, node: NodeId) -> bool {
        self.0.lock().get(&node).is_some_and(|history| !history.is_reached)
    }

    /// Returns the time since the last response of each node that has ever responded.
    pub fn silences(&self) -> BTreeMap<NodeId, Duration> {
        self.0.lock().iter().filter_map(|(node, history)| Some((*node, history.responded_at?.elapsed()))).collect()
    }

    /// Returns a warning if the lookups of some nodes' names fail or are slow. A node that no longer responds at its last
    /// address is left out, because the name of a stopped container does not resolve either.
    pub fn dns_warning(&self) -> Option<String> {
        let nodes = self.0.lock();
        let relevant = nodes.values().filter(|history| history.is_reached || !names::is_resolved(&history.address));
        let mut troubles = relevant.filter_map(|history| names::trouble(&history.address));
        let first = troubles.next()?;
        let others = Some(troubles.count()).filter(|count| *count > 0).map(|count| format!(", like {count} more"));
        Some(format!(
            "{first}{}; known addresses stay in use, but a node that starts or moves is found late or not at all. Check the \
             name servers",
            others.unwrap_or_default()
        ))
    }

    async fn probe(&self, node: NodeId, caller: &Caller, own: Option<&RouterReach>) -> Option<(NodeId, Bytes)> {
        caller.prepare();
        let (sent_at, responses) = (Instant::now(), caller.responses());
        let outcome = caller.call_encoded(Method::Probe, &own, Deadline::after(TIMEOUT)).await;
        let mut nodes = self.0.lock();
        let history = nodes.entry(node).or_insert_with(|| History {
            address: String::new(),
            first_probed_at: sent_at,
            responded_at: None,
            is_reached: false,
            responses_at_timeout: None,
            round_trips: VecDeque::new(),
        });
        caller.address().clone_into(&mut history.address);
        let before = history.responses_at_timeout.unwrap_or(responses);
        history.responses_at_timeout = (outcome == Err(CallError::TimedOut)).then(|| caller.responses());
        let is_late = history.responses_at_timeout.is_some_and(|after| after > before);
        history.is_reached = is_late || outcome.is_ok();
        if history.is_reached {
            history.responded_at = Some(Instant::now());
            history.round_trips.truncate(SAMPLES - 1);
            history.round_trips.push_front(sent_at.elapsed());
        }
        Some((node, outcome.ok()?))
    }
}

impl History {
    /// Returns the mean round trip. Unlike the median, it shows retransmissions. The longest is left out, because it may
    /// include connecting or a pause.
    fn round_trip(&self) -> Duration {
        let longest = self.round_trips.iter().max().copied().unwrap_or_default();
        let others = self.round_trips.iter().sum::<Duration>() - longest;
        others.checked_div(self.round_trips.len().saturating_sub(1) as u32).unwrap_or(longest)
    }
}
