//! Changes of what the cluster agreed on.

use ringhold_model::{
    NamespaceId,
    cluster::{Command, Reply},
};
use ringhold_rpc::Deadline;

use super::{Cache, Coverage, Failure, Reason};

impl Cache {
    /// Has a command applied; its log index, and what the rule book said. Nodes may act by it a moment later.
    pub async fn propose(&self, command: Command, deadline: Deadline) -> Result<(u64, Reply), Failure> {
        self.dispatcher.propose(command, deadline).await
    }

    /// Waits until every node that serves acts by the change at `index`; who did not say so in time is missing.
    pub async fn barrier(&self, index: u64, deadline: Deadline) -> Coverage {
        self.dispatcher.barrier(index, deadline).await
    }

    /// Has a command applied, and waits until every node that serves acts by it.
    pub async fn change(&self, command: Command, deadline: Deadline) -> Result<(Reply, Coverage), Failure> {
        let (index, reply) = self.propose(command, deadline).await?;
        let coverage = self.barrier(index, deadline).await;
        match coverage.missing.is_empty() {
            true => Ok((reply, coverage)),
            false => Err(Failure::unknown(Reason::NotEverywhere)),
        }
    }

    /// Waits until the view is as new as what any node acts by, for who decides by what it holds.
    pub async fn catch_up(&self, deadline: Deadline) -> Result<(), Failure> {
        self.await_view(deadline).await?;
        self.dispatcher.catch_up(deadline).await
    }

    /// The namespace of this name, made if it is not there; not one that another router removed a moment ago.
    pub async fn present_namespace(&self, name: &str, deadline: Deadline) -> Result<NamespaceId, Failure> {
        self.catch_up(deadline).await?;
        self.make_namespace(name, deadline).await
    }
}
