//! Starts openraft on a node's log, for real and simulated nodes alike.

use std::sync::Arc;

use openraft::{
    Config,
    error::Fatal,
    storage::{RaftLogReader, RaftLogStorage, RaftStateMachine},
};
use ringhold_model::NodeId;

use crate::{
    network::Network,
    shared::Shared,
    types::{Raft, TypeConfig},
};

/// Starts Raft, and returns it once its metrics show the stored vote and membership. The checks of rule C8 read them.
pub(crate) async fn launch(
    shared: &Arc<Shared>,
    node: NodeId,
    config: Config,
    log: impl RaftLogStorage<TypeConfig> + RaftLogReader<TypeConfig> + Clone,
    machine: impl RaftStateMachine<TypeConfig>,
) -> Result<Raft, Fatal<u64>> {
    shared.leasing.reset_leader_contacts();
    let network = Network { shared: Arc::clone(shared), log: log.clone() };
    let raft = Raft::new(node.0, Arc::new(config), network, log, machine).await?;
    // openraft publishes its first metrics before it handles any request.
    raft.with_raft_state(|_| ()).await?;
    Ok(raft)
}
