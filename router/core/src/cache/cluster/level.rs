//! Waits for a new cluster to open, and tells which commands a cluster refuses.

use ringhold_model::{FeatureLevel, config::Backend, wire::Fault};
use ringhold_rpc::Deadline;

use crate::cache::{Cache, Failure, Reason};

impl Cache {
    /// Returns the failure with which this cluster rejects list commands, or `None` if it supports them.
    pub fn list_refusal(&self) -> Option<Failure> {
        let view = self.dispatcher.view.load();
        let is_refused =
            view.default_backend() != Backend::Memory && view.state.level < FeatureLevel::STORED_STRUCTURES;
        let reason = "lists can be stored in a backend only when all nodes have been upgraded";
        is_refused.then(|| Failure::not_applied(Reason::Refused(Fault::Unsupported(reason.into()))))
    }

    /// Checks that the nodes know the bounds of increments.
    ///
    /// # Errors
    /// Some nodes have not been upgraded, or the cluster is not [open](Self::await_open).
    pub async fn check_bounded_sums(&self, deadline: Deadline) -> Result<(), Failure> {
        self.await_open(deadline).await?;
        let reason = "an increment can have `min` or `max` only when all nodes have been upgraded";
        match self.dispatcher.view.load().state.level >= FeatureLevel::BOUNDED_SUMS {
            true => Ok(()),
            false => Err(Failure::not_applied(Reason::Refused(Fault::Unsupported(reason.into())))),
        }
    }

    /// Waits until the router has a view of a cluster that is open to clients, and whose feature level is thus settled.
    ///
    /// A new cluster passes through a lower level while its nodes start. The leader then raises the level as far as the
    /// nodes allow, and creates the first plan.
    ///
    /// # Errors
    /// The cluster was unreachable or still forming at the deadline.
    pub async fn await_open(&self, deadline: Deadline) -> Result<(), Failure> {
        loop {
            let (is_open, index) = {
                let view = self.dispatcher.view.load();
                (view.state.level >= FeatureLevel::CURRENT || view.state.plan.is_some(), view.index())
            };
            if is_open {
                return Ok(());
            }
            // Boxed, so that this rare wait does not enlarge the futures of the fast path.
            if !Box::pin(self.dispatcher.view.at_least(index + 1, deadline)).await {
                return Err(Failure::not_applied(Reason::NoView));
            }
        }
    }
}
