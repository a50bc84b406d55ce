//! The audit log, which every node has: whoever answers first will do.

use std::time::Duration;

use ringhold_model::{
    NodeId,
    wire::{AuditReply, AuditRequest, Method},
};
use ringhold_rpc::Deadline;

use super::{Cache, Failure, Reason};

/// One attempt at one node; the next node is asked when it passes.
const ATTEMPT_WAIT: Duration = Duration::from_millis(1_000);

impl Cache {
    /// At most `entries_max` entries below the index `before`, the newest first, as of this router's view or later.
    pub async fn audit(&self, before: u64, entries_max: u32, deadline: Deadline) -> Result<AuditReply, Failure> {
        let view = self.dispatcher.view.load_full();
        let nodes: Vec<NodeId> = view.active_nodes().collect();
        for node in nodes {
            let attempt = Deadline::after(ATTEMPT_WAIT).earlier(deadline);
            let request = AuditRequest { view: view.index(), before, entries_max, timeout_ms: attempt.timeout_ms() };
            let Ok(control) = self.dispatcher.nodes.control(&view, node) else { continue };
            match control.call_typed(Method::Audit, &request, attempt).await {
                Ok(reply) => return Ok(reply),
                Err(error) => tracing::debug!(node.id = node.0, %error, "a node did not return the audit log"),
            }
        }
        Err(Failure::not_applied(Reason::Unavailable))
    }
}
