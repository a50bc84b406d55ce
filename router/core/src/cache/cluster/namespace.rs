//! Resolves namespaces by name. A namespace is created by its first write.

use ringhold_model::{
    NamespaceId,
    cluster::{Command, Reply},
    wire::Fault,
};
use ringhold_rpc::Deadline;

use crate::cache::{Applied, Cache, Failure, Reason};

impl Cache {
    /// Returns the id of the namespace, or `None` if it does not exist and is therefore empty.
    pub async fn find_namespace(&self, name: &str, deadline: Deadline) -> Result<Option<NamespaceId>, Failure> {
        self.await_open(deadline).await?;
        if let Some(id) = self.dispatcher.view.load().namespace(name) {
            return Ok(Some(id));
        }
        // Update the view before concluding that the namespace does not exist. Another router may have just created it
        // and acknowledged a write to it.
        self.dispatcher.catch_up(deadline).await?;
        Ok(self.dispatcher.view.load().namespace(name))
    }

    /// Returns the id of the namespace, and creates it if it does not exist.
    pub async fn make_namespace(&self, name: &str, deadline: Deadline) -> Result<NamespaceId, Failure> {
        self.await_open(deadline).await?;
        if let Some(id) = self.dispatcher.view.load().namespace(name) {
            return Ok(id);
        }
        match self.dispatcher.propose(Command::CreateNamespace { name: name.to_owned() }, deadline).await {
            Ok((_, Reply::Namespace(id))) => Ok(id),
            Ok(_) => Err(Failure::not_applied(Reason::Refused(Fault::Malformed))),
            // Whether or not the namespace was created, the caller's own write has not been sent.
            Err(failure) => Err(Failure { applied: Applied::No, ..failure }),
        }
    }

    /// Waits for the first view of the cluster, so that requests right after startup are delayed instead of rejected.
    pub async fn await_view(&self, deadline: Deadline) -> Result<(), Failure> {
        loop {
            let (is_formed, index) = {
                let view = self.dispatcher.view.load();
                (view.state.is_formed(), view.index())
            };
            // A view can arrive before the cluster is formed, because the first log entries only describe Raft
            // membership.
            if is_formed {
                return Ok(());
            }
            if !self.dispatcher.view.at_least(index + 1, deadline).await {
                return Err(Failure::not_applied(Reason::NoView));
            }
        }
    }
}
