//! Serves the calls that explain the node to operators.

use std::sync::Arc;

use ringhold_model::wire::{Diagnosis, DiagnosisRequest, Fault, WhyRequest, decode};
use ringhold_rpc::{Call, Handled, process_times};

use super::walk_result::write;
use crate::node::Node;

/// Returns the node's findings, or `None` before it has joined a cluster.
pub(super) fn report(node: &Node, request: DiagnosisRequest) -> Option<Diagnosis> {
    let (engine, now) = (node.engine()?, node.base.clock.now());
    let warnings = node.diagnostics.warnings.get().filter(|_| request.with_warnings);
    Some(Diagnosis {
        has_lease: node.base.control.lease().holds_now(),
        warnings: warnings.map(|warnings| warnings.current(&node.base, &node.tiering)).unwrap_or_default(),
        losses: engine.losses(now),
        events: node.diagnostics.events.recent(now.wall_ms),
        spaces: if request.with_spaces { engine.space_reads(request.namespace, now) } else { Vec::new() },
        busy: node.executor.accounts.recent_load(),
        process: process_times(),
    })
}

/// Handles `Method::Why`.
pub(super) fn why(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (node, body, deadline) = (node.clone(), call.body, call.deadline);
    Handled::later(async move {
        let request: WhyRequest<'_> = decode(&body).map_err(|_| Fault::Malformed)?;
        write(&node.base.caught_up(request.view, deadline).await?.why_missing(&request, node.base.clock.now()))
    })
}
