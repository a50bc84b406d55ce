//! Checks that a restarted node runs on the data folder of its previous start, and not on an older copy (rule C8).
//!
//! The state machine rejects a copy that lacks the token of that start or its last [renewal](crate::token_renewal). A
//! later copy may lack log entries that the node has acknowledged, and the leader reports that. A copy from the time
//! when the node was the only voter needs no other leader, and is recognised when it meets one.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Command, NodeState, Rejection},
    fail_point::FailPoint,
    wire::Method,
};
use ringhold_rpc::Deadline;
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use crate::{
    announce::{announce_to, peers},
    handle::ProposeError,
    propose::propose_own,
    runtime::CALL_MAX,
    shared::Shared,
    types::{LogId, Vote},
};

/// The explanation with which a node refuses to start on an outdated folder.
pub(crate) const OUTDATED: &str = "this data folder is an outdated copy, because the node has run since the copy was taken; put the \
    current folder back, or start the node with an empty folder and the addresses of the other nodes, so that it joins under a new id";

/// The time that a restarted sole voter waits for a message from a later leader. It covers that leader's backoff.
const LISTEN_FOR: Duration = Duration::from_millis(1_500);

/// The longest time for which a restarted node refuses log entries because it cannot ask their leader about its tokens.
const SCREENING_MAX: Duration = Duration::from_secs(3);

/// The progress of the check.
#[derive(Default)]
pub(crate) struct FolderCheck {
    phase: Mutex<Phase>,
    /// Set when a leader has looked at this folder's tokens, or could not do so by `screening_ends`.
    screened: OnceCell<()>,
    screening_ends: OnceLock<Deadline>,
    /// Cancelled when the folder is found to be outdated. The lifecycle task then marks it and ends the node.
    pub(crate) outdated: CancellationToken,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Checking,
    /// The start may be proposed. The cluster's last record of this node had the given boot count.
    Passed { previous_boot: u64 },
    /// The node began to stop before the check had passed, so its start is never proposed.
    Withdrawn,
}

impl FolderCheck {
    pub(crate) fn has_passed(&self) -> bool {
        matches!(*self.phase.lock(), Phase::Passed { .. })
    }

    /// Keeps the start from being proposed. If it is too late for that, returns the boot count of the previous start.
    pub(crate) fn withdraw(&self) -> Option<u64> {
        let mut phase = self.phase.lock();
        if let Phase::Passed { previous_boot } = *phase {
            return Some(previous_boot);
        }
        *phase = Phase::Withdrawn;
        None
    }

    fn pass(&self, previous_boot: u64) -> Result<(), ProposeError> {
        let mut phase = self.phase.lock();
        if *phase == Phase::Withdrawn || self.outdated.is_cancelled() {
            return Err(ProposeError::ShuttingDown);
        }
        *phase = Phase::Passed { previous_boot };
        Ok(())
    }
}

/// Runs the check, unless it has passed already. An outdated folder fails with [`Rejection::OldStart`].
pub(crate) async fn run(shared: &Arc<Shared>, node: NodeId, timeout: Duration) -> Result<(), ProposeError> {
    let (check, me) = (&shared.folder_check, shared.me());
    if check.outdated.is_cancelled() {
        return Err(Rejection::OldStart(node).into());
    }
    if check.has_passed() {
        return Ok(());
    }
    // Every copy of a folder contains its first start.
    if me.boot == 1 || FailPoint::TrustOutdatedFolder.is_set() {
        return check.pass(0);
    }
    // The voters are unknown until Raft has started.
    if shared.settings.has_raft && me.raft.is_none() {
        return Err(ProposeError::NoLeader);
    }
    if shared.is_sole_voter() && hears_of_other_leader(shared).await {
        tracing::warn!(
            "the other nodes follow another leader, so this data folder may be an outdated copy; startup waits. If it is one, restart with the current folder or an empty one"
        );
        return Err(ProposeError::NoLeader);
    }
    // This command changes nothing. It makes this node's state current, and keeps a log that has
    // gone backwards from recording a token that the current folder would lack.
    commit(shared, node, Command::Promote { changes: Vec::new() }, timeout).await?;
    commit(shared, node, Command::NoteStart { node, birth: me.birth, starts: me.starts.clone() }, timeout).await?;
    check.pass(shared.view.state().nodes.get(&node).map_or(0, |known| known.boot))
}

/// Returns whether this node may store the entries of the leader with this `vote`. A restarted node first shows that leader
/// its tokens. If an outdated copy acknowledged entries, the current folder would lack them, and be refused too.
pub(crate) async fn may_store_entries(shared: &Shared, vote: &Vote) -> bool {
    let (check, me) = (&shared.folder_check, shared.me());
    if me.boot == 1 || check.has_passed() || FailPoint::TrustOutdatedFolder.is_set() {
        return true;
    }
    let screen = || async {
        if check.screening_ends.get_or_init(|| Deadline::after(SCREENING_MAX)).has_passed() {
            return Ok(());
        }
        let leader = shared.control_channel(NodeId(vote.leader_id().node_id)).ok_or(())?;
        match leader.call_typed(Method::CheckTokens, &me.starts, Deadline::after(CALL_MAX)).await {
            Ok(true) => check.outdated.cancel(),
            Ok(false) => {}
            Err(_) => return Err(()),
        }
        Ok(())
    };
    check.screened.get_or_try_init(screen).await.is_ok() && !check.outdated.is_cancelled()
}

/// Gives a later leader time to reach this node, and then asks the configured peers for their leader.
async fn hears_of_other_leader(shared: &Arc<Shared>) -> bool {
    let asking = async {
        tokio::time::sleep(LISTEN_FOR).await;
        announce_to(shared, &peers(shared)).await
    };
    let (responses, me) = (shared.cancel.run_until_cancelled(asking).await.unwrap_or_default(), shared.me());
    let mut replies = responses.into_iter().filter_map(|(_, reply)| reply);
    replies.any(|reply| reply.cluster == me.cluster && reply.leader.is_some() && reply.leader != me.node)
}

/// Proposes a command, and waits until this node has applied it from its own log. A log that has gone backwards gets no
/// entries, so such a node waits here until the leader's report ends it.
async fn commit(shared: &Shared, node: NodeId, command: Command, timeout: Duration) -> Result<(), ProposeError> {
    let (index, _) = propose_own(shared, command, timeout).await?;
    let boot = shared.me().boot;
    // The leader sends no entries to a removed node, nor to the new address of a copy whose boot count is too low.
    let rejection = |state: &ClusterState| match state.nodes.get(&node)? {
        known if known.state == NodeState::Gone => Some(Rejection::NodeGone(node)),
        known => (known.boot >= boot).then_some(Rejection::OldStart(node)),
    };
    let (mut own, mut newest) = (shared.view.subscribe_own(), shared.view.subscribe());
    tokio::select! {
        biased;
        () = shared.cancel.cancelled() => return Err(ProposeError::ShuttingDown),
        _ = newest.wait_for(|state| rejection(state).is_some()) => {}
        _ = own.wait_for(|state| state.applied >= index) => {}
    }
    rejection(&shared.view.state()).map_or(Ok(()), |rejection| Err(rejection.into()))
}

/// Handles the leader's report that this node's log lacks the entry `acknowledged`.
pub(crate) async fn on_log_rewound(shared: &Shared, acknowledged: LogId) {
    // A log with a vote floor at that entry was rewound on purpose, and is about to get the leader's snapshot.
    let is_missing = shared.log_end().await.is_some_and(|end| end.max(shared.me().vote_floor) < Some(acknowledged));
    if is_missing && !FailPoint::TrustOutdatedFolder.is_set() {
        shared.folder_check.outdated.cancel();
    }
}

/// Returns whether a peer's `vote` names a leader that was elected without this node, although this node's log makes it
/// the only voter. The folder is then outdated. openraft must not see that vote, because this node would elect itself in a
/// later term and overwrite the others' logs.
pub(crate) fn is_disproved_by(shared: &Shared, vote: &Vote) -> bool {
    let Some(metrics) = shared.raft().map(|raft| raft.metrics()) else { return false };
    let metrics = metrics.borrow();
    let (membership, own) = (&metrics.membership_config, metrics.vote.leader_id());
    let is_other_leader = vote.committed && vote.leader_id() != own && vote.leader_id().term >= own.term;
    let is_disproved =
        is_other_leader && *membership.log_id() <= metrics.last_applied && membership.voter_ids().eq([metrics.id]);
    if is_disproved {
        shared.folder_check.outdated.cancel();
    }
    is_disproved
}
