//! Namespaces by their names: they are made by the first write.

use ringhold_model::{
    NamespaceId,
    cluster::{Command, Reply},
    wire::Fault,
};
use ringhold_rpc::Deadline;

use super::{Applied, Cache, Failure, Reason};

impl Cache {
    /// The namespace of this name. `None`: nobody has written to it yet, so it is empty.
    pub async fn find_namespace(&self, name: &str, deadline: Deadline) -> Result<Option<NamespaceId>, Failure> {
        self.await_view(deadline).await?;
        if let Some(id) = self.dispatcher.view.load().namespace(name) {
            return Ok(Some(id));
        }
        // Another router may have had it made a moment ago, and a write to it acknowledged.
        self.dispatcher.catch_up(deadline).await?;
        Ok(self.dispatcher.view.load().namespace(name))
    }

    /// The namespace of this name, made if it is not there yet.
    pub async fn make_namespace(&self, name: &str, deadline: Deadline) -> Result<NamespaceId, Failure> {
        self.await_view(deadline).await?;
        if let Some(id) = self.dispatcher.view.load().namespace(name) {
            return Ok(id);
        }
        match self.dispatcher.propose(Command::CreateNamespace { name: name.to_owned() }, deadline).await {
            Ok((_, Reply::Namespace(id))) => Ok(id),
            Ok(_) => Err(Failure::not_applied(Reason::Refused(Fault::Malformed))),
            // Nothing of the caller's was written, so its outcome is certain.
            Err(failure) => Err(Failure { applied: Applied::No, ..failure }),
        }
    }

    /// Waits for the first view of the cluster, so that requests right after the start are served late rather than refused.
    pub async fn await_view(&self, deadline: Deadline) -> Result<(), Failure> {
        loop {
            let (is_formed, index) = {
                let view = self.dispatcher.view.load();
                (view.state.is_formed(), view.index())
            };
            // The first entries of a log are about who has it.
            if is_formed {
                return Ok(());
            }
            if !self.dispatcher.view.at_least(index + 1, deadline).await {
                return Err(Failure::not_applied(Reason::NoView));
            }
        }
    }
}
