//! The failovers and configuration changes of the last hour.

use std::collections::VecDeque;

use parking_lot::Mutex;
use ringhold_model::{cluster::ClusterState, stats::MINUTES_KEPT, wire::ClusterEvent};

/// The most events that are kept. One kind of event is kept at most once per minute.
const EVENTS_MAX: usize = 256;

/// The recent cluster events, each with its Unix time in milliseconds. Only the housekeeping thread adds to them.
#[derive(Debug, Default)]
pub(crate) struct Events(Mutex<VecDeque<(u64, ClusterEvent)>>);

impl Events {
    /// Records the events that lie between two consecutive states.
    pub(crate) fn note_changes(&self, before: &ClusterState, after: &ClusterState, wall_ms: u64) {
        let leads = |state: &ClusterState, node| state.primaries_of(node).next().is_some();
        let failed = before.nodes.keys().filter(|node| leads(before, **node) && !leads(after, **node));
        let has_new_quota = after
            .namespaces
            .iter()
            .any(|(id, own)| own.quota != before.namespaces.get(id).map(|known| known.quota).unwrap_or_default());
        let is_reconfigured = has_new_quota
            || (&before.configs, &before.settings, &before.reservations, before.default_backend)
                != (&after.configs, &after.settings, &after.reservations, after.default_backend);
        let failovers = failed.map(|node| ClusterEvent::Failover(*node));
        for event in failovers.chain(is_reconfigured.then_some(ClusterEvent::ConfigurationChange)) {
            let mut events = self.0.lock();
            if !events.iter().any(|(at_ms, known)| *known == event && at_ms / 60_000 == wall_ms / 60_000) {
                events.push_front((wall_ms, event));
                events.truncate(EVENTS_MAX);
            }
        }
    }

    /// Returns the events of the hour before `wall_ms`, newest first.
    pub(crate) fn recent(&self, wall_ms: u64) -> Vec<(u64, ClusterEvent)> {
        self.0.lock().iter().copied().filter(|(at_ms, _)| at_ms + MINUTES_KEPT * 60_000 > wall_ms).collect()
    }
}
