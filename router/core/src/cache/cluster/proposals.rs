//! Changes the cluster state through Raft proposals.

use ringhold_model::{
    NamespaceId,
    cluster::{Command, Reply},
};
use ringhold_rpc::Deadline;

use crate::cache::{Cache, Coverage, Failure, Reason};

impl Cache {
    /// Proposes a command, and returns its log index and the state machine's response. Some nodes may not have applied
    /// it yet.
    pub async fn propose(&self, command: Command, deadline: Deadline) -> Result<(u64, Reply), Failure> {
        self.dispatcher.propose(command, deadline).await
    }

    /// Waits until every serving node has applied the log entry at `index`. The coverage lists the nodes that did not
    /// confirm in time as missing.
    pub async fn barrier(&self, index: u64, deadline: Deadline) -> Coverage {
        self.dispatcher.barrier(index, deadline).await
    }

    /// Proposes a command, and waits until every serving node has applied it.
    pub async fn change(&self, command: Command, deadline: Deadline) -> Result<(Reply, Coverage), Failure> {
        let (index, reply) = self.propose(command, deadline).await?;
        let coverage = self.barrier(index, deadline).await;
        match coverage.missing.is_empty() {
            true => Ok((reply, coverage)),
            false => Err(Failure::unknown(Reason::NotEverywhere)),
        }
    }

    /// Waits until the router's view is at least as new as that of every serving node. Call this before a decision that
    /// depends on the view being current.
    pub async fn catch_up(&self, deadline: Deadline) -> Result<(), Failure> {
        self.await_view(deadline).await?;
        self.dispatcher.catch_up(deadline).await
    }

    /// Returns the id of the namespace, and creates it if needed. Updates the view first, so that it never returns a
    /// namespace that another router has just removed.
    pub async fn present_namespace(&self, name: &str, deadline: Deadline) -> Result<NamespaceId, Failure> {
        self.catch_up(deadline).await?;
        self.make_namespace(name, deadline).await
    }
}
