//! Reads the audit log and the configuration's history. Every node has all of both, so the first node that responds is
//! used.

use std::time::Duration;

use ringhold_model::wire::{AuditReply, AuditRequest, HistoryReply, HistoryRequest, Method};
use ringhold_rpc::Deadline;
use serde::{Serialize, de::DeserializeOwned};

use crate::cache::{Cache, Failure, Reason};

/// The timeout of one attempt at one node.
const ATTEMPT_WAIT: Duration = Duration::from_millis(1_000);

impl Cache {
    /// Returns at most `entries_max` entries whose log index is below `before`, newest first. The result is at least as
    /// recent as the router's view.
    pub async fn audit(&self, before: u64, entries_max: u32, deadline: Deadline) -> Result<AuditReply, Failure> {
        let view = self.dispatcher.view.load().index();
        self.ask_any_node(Method::Audit, |timeout_ms| AuditRequest { view, before, entries_max, timeout_ms }, deadline)
            .await
    }

    /// Reads the configuration's history. The request's `timeout_ms` is ignored.
    pub async fn revisions(&self, request: HistoryRequest, deadline: Deadline) -> Result<HistoryReply, Failure> {
        self.await_open(deadline).await?;
        self.ask_any_node(Method::Revisions, |timeout_ms| HistoryRequest { timeout_ms, ..request }, deadline).await
    }

    async fn ask_any_node<Q: Serialize + Sync, R: DeserializeOwned>(
        &self,
        method: Method,
        request: impl Fn(u32) -> Q,
        deadline: Deadline,
    ) -> Result<R, Failure> {
        let view = self.dispatcher.view.load_full();
        for node in self.dispatcher.view.nodes_to_try(0) {
            let attempt = Deadline::after(ATTEMPT_WAIT).earlier(deadline);
            let Ok(control) = self.dispatcher.nodes.control(&view, node) else { continue };
            match control.call_typed(method, &request(attempt.timeout_ms()), attempt).await {
                Ok(reply) => return Ok(reply),
                Err(error) => tracing::debug!(node.id = node.0, ?method, %error, "a node did not respond"),
            }
        }
        Err(Failure::not_applied(Reason::Unavailable))
    }
}
