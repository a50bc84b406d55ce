//! Serves the calls that explain the node to operators, and keeps the cluster events of the last hour for them.

use std::{collections::VecDeque, sync::Arc};

use parking_lot::Mutex;
use ringhold_model::{
    cluster::ClusterState,
    stats::MINUTES_KEPT,
    wire::{ClusterEvent, Diagnosis, DiagnosisRequest, Fault, WhyRequest, decode},
};
use ringhold_rpc::{Call, Handled, process_times};

use super::{Node, walk_result::write};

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
}

/// Returns the node's findings, or `None` before it has joined a cluster.
pub(super) fn report(node: &Node, request: DiagnosisRequest) -> Option<Diagnosis> {
    let (engine, now) = (node.engine()?, node.clock.now());
    let mut events: Vec<_> = node.events.0.lock().iter().copied().collect();
    events.retain(|(at_ms, _)| at_ms + MINUTES_KEPT * 60_000 > now.wall_ms);
    let warnings = node.warnings.get().filter(|_| request.with_warnings);
    Some(Diagnosis {
        has_lease: node.control.lease().holds_now(),
        warnings: warnings.map(|warnings| warnings.current(node)).unwrap_or_default(),
        losses: engine.losses(now),
        events,
        spaces: if request.with_spaces { engine.space_reads(request.namespace, now) } else { Vec::new() },
        busy: node.accounts.recent_load(),
        process: process_times(),
    })
}

/// Handles `Method::Why`.
pub(super) fn why(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (node, body, deadline) = (node.clone(), call.body, call.deadline);
    Handled::later(async move {
        let request: WhyRequest<'_> = decode(&body).map_err(|_| Fault::Malformed)?;
        write(&node.caught_up(request.view, deadline).await?.why_missing(&request, node.clock.now()))
    })
}
