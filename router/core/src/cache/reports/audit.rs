//! Reads the audit log. Every node has the whole log, so the first node that responds is used.

use std::time::Duration;

use ringhold_model::{
    NodeId,
    wire::{AuditReply, AuditRequest, Method},
};
use ringhold_rpc::Deadline;

use crate::cache::{Cache, Failure, Reason};

/// The timeout of one attempt at one node.
const ATTEMPT_WAIT: Duration = Duration::from_millis(1_000);

impl Cache {
    /// Returns at most `entries_max` entries whose log index is below `before`, newest first. The result is at least as
    /// recent as the router's view.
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
