//! Checks whether the cluster's feature level allows a feature.

use ringhold_model::{FeatureLevel, config::Backend, value::Kind, wire::Fault};
use ringhold_rpc::Deadline;

use crate::cache::{Cache, Failure, Reason};

impl Cache {
    /// Returns the failure with which this cluster rejects list commands, or `None` if it supports them.
    pub fn list_refusal(&self) -> Option<Failure> {
        let view = self.dispatcher.view.load();
        let reason = match view.default_backend() {
            _ if view.state.level < Kind::Sequence.level() => "lists work when all nodes are upgraded".to_owned(),
            Backend::Memory => return None,
            backend => format!("lists are kept in memory alone, not with backend={backend}"),
        };
        Some(Failure::not_applied(Reason::Refused(Fault::Unsupported(reason))))
    }

    /// Returns whether all nodes have reached `level`.
    ///
    /// A router sees level 0 before it has reached the cluster, and while the cluster is still forming. Neither means
    /// that an old release is running. So before it returns `false`, this function waits for the cluster's first plan,
    /// which the leader creates only after raising the level.
    ///
    /// # Errors
    /// The level was still unknown at the deadline.
    pub async fn supports(&self, level: FeatureLevel, deadline: Deadline) -> Result<bool, Failure> {
        loop {
            let (is_reached, is_known, index) = {
                let view = self.dispatcher.view.load();
                (view.state.level >= level, view.state.plan.is_some(), view.index())
            };
            if is_reached || is_known {
                return Ok(is_reached);
            }
            // Boxed, so that this rare wait does not enlarge the futures of the fast path.
            if !Box::pin(self.dispatcher.view.at_least(index + 1, deadline)).await {
                return Err(Failure::not_applied(Reason::NoView));
            }
        }
    }
}
