//! Starts openraft on a node's log, for real and simulated nodes alike.

use std::sync::Arc;

use openraft::{
    Config, StorageHelper,
    error::Fatal,
    storage::{RaftLogStorage, RaftStateMachine},
};
use ringhold_model::NodeId;

use crate::{
    network::Network,
    shared::Shared,
    types::{Raft, StorageError, TypeConfig, Vote},
};

/// Starts Raft, and returns it once its metrics show the stored vote and membership. The checks of rule C8 read them.
pub(crate) async fn launch(
    shared: &Arc<Shared>,
    node: NodeId,
    config: Config,
    mut log: impl RaftLogStorage<TypeConfig> + Clone,
    mut machine: impl RaftStateMachine<TypeConfig>,
) -> Result<Raft, Fatal<u64>> {
    end_leadership(node, &mut log, &mut machine).await?;
    shared.leasing.reset_leader_contacts();
    let network = Network { shared: Arc::clone(shared), log: log.clone() };
    let raft = Raft::new(node.0, Arc::new(config), network, log, machine).await?;
    // openraft publishes its first metrics before it handles any request.
    raft.with_raft_state(|_| ()).await?;
    Ok(raft)
}

/// Makes a node that stopped as the leader win an election before it leads again (rule C8).
///
/// openraft would resume the term. On an outdated copy, the node would then reuse the ids of entries that it has
/// forgotten, its followers would acknowledge them as duplicates, and it would pass its own check.
///
/// A sole voter resumes, because an election would prove nothing. So does a leader that loses its vote by an entry that
/// is not committed yet, because it cannot stand, and the others may need that entry from it.
async fn end_leadership(
    node: NodeId,
    log: &mut impl RaftLogStorage<TypeConfig>,
    machine: &mut impl RaftStateMachine<TypeConfig>,
) -> Result<(), StorageError> {
    let led = log.read_vote().await?.filter(|vote| vote.committed && vote.leader_id().node_id == node.0);
    let Some(vote) = led else { return Ok(()) };
    let membership = StorageHelper::new(log, machine).get_membership().await?;
    let voters: Vec<u64> = membership.effective().voter_ids().collect();
    let can_others_elect = match voters.contains(&node.0) {
        true => voters.len() > 1,
        false => log.read_committed().await? >= *membership.effective().log_id(),
    };
    if can_others_elect {
        log.save_vote(&Vote::new(vote.leader_id().term, node.0)).await?;
    }
    Ok(())
}
