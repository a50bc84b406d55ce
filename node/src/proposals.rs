//! Proposes this node's membership changes to Raft: promoting filled replicas (rule C1) and removing retired ones (rule
//! C3). Also reports unreachable replicas that block a request (rule L9).

use std::time::Duration;

use ringhold_engine::{MembershipProposal, Silences};
use ringhold_model::cluster::{Change, Command};
use ringhold_raft::ProposeError;
use ringhold_rpc::Deadline;

use crate::{
    base::Base,
    tiering::{Tiering, local},
};

/// Maximum number of membership changes in one log entry or lease renewal. It keeps both messages far below their size
/// limits.
const CHANGES_MAX: usize = 500;
/// Timeout of one attempt. A proposal is retried until its outcome is known.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between attempts.
const PAUSE: Duration = Duration::from_millis(50);
/// Poll interval for the engine's membership proposals.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Sends the engine's membership changes to Raft, and reports replicas that block a range, until the future is dropped.
pub(crate) async fn run(base: &Base, tiering: &Tiering) {
    tokio::join!(propose_changes(base, tiering), report_exclusions(base, tiering));
}

/// Proposes promotions of filled replicas and removals of retired ones, one batch at a time.
async fn propose_changes(base: &Base, tiering: &Tiering) {
    let mut tick = base.next_poll(POLL_INTERVAL);
    loop {
        tick.await;
        // The timer starts before the work, so that the loop does not pause after an iteration that took longer than
        // the interval.
        tick = base.next_poll(POLL_INTERVAL);
        let Some(engine) = base.engine() else { continue };
        let (promoted, mut removed) = partition(engine.proposals(CHANGES_MAX));
        if base.is_leaving() {
            // A stopping node does not remove other nodes' replicas. Even a replica that the plan no longer wants may
            // have to take over as primary.
            removed.clear();
        }
        if let Some(me) = base.control.node_id().filter(|_| base.control.lease().holds_now()) {
            // This node serves again, so its ranges no longer need the rows of their standbys (rule C10).
            removed.extend(base.control.state().standby_releases(me).take(CHANGES_MAX.saturating_sub(removed.len())));
        }
        let promoted = local::ready(tiering, promoted).await;
        for command in [Command::Promote { changes: promoted }, Command::Removed { changes: removed }] {
            // `propose` waits until the engine has applied the result, so the next iteration does not propose the same
            // change again.
            if !is_empty(&command) {
                propose(base, command).await;
            }
        }
    }
}

/// Tells the leader which unresponsive replicas are blocking a range, so that the leader can remove them from it (rule
/// L9).
async fn report_exclusions(base: &Base, tiering: &Tiering) {
    let mut silences = Silences::new();
    loop {
        tokio::select! {
            biased;
            () = base.next_poll(POLL_INTERVAL) => {}
            () = base.late_members.notified() => {}
        }
        let awaited_disks = tiering.exclusions();
        if let Some(engine) = base.engine() {
            let mut members = engine.exclusions(&mut silences);
            members.extend(awaited_disks);
            members.truncate(CHANGES_MAX);
            base.control.set_waits_for(members);
        }
    }
}

/// Proposes the removal of retired replicas, and waits until this node has applied it. Returns false if it was not
/// applied.
pub(crate) async fn remove(base: &Base, changes: &[Change]) -> bool {
    for changes in changes.chunks(CHANGES_MAX) {
        if !propose(base, Command::Removed { changes: changes.to_vec() }).await {
            return false;
        }
    }
    true
}

/// Retries a proposal under the same id until its outcome is known, and then waits until this node has applied it.
/// Returns false if it was not applied.
async fn propose(base: &Base, command: Command) -> bool {
    let proposal = base.control.name(command);
    loop {
        match base.control.propose_named(proposal.clone(), Deadline::after(PROPOSE_TIMEOUT)).await {
            Ok((index, _)) => {
                base.wait_until_applied(index).await;
                return true;
            }
            Err(ProposeError::NoLeader | ProposeError::Overloaded) => {}
            Err(ProposeError::ShuttingDown) => return false,
            Err(error @ (ProposeError::Rejected(_) | ProposeError::TooLarge { .. })) => {
                tracing::error!(%error, "the cluster refused this node's change to the replicas of its ranges; please report it as a bug");
                tokio::time::sleep(PROPOSE_TIMEOUT).await;
                return false;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn partition(proposals: Vec<MembershipProposal>) -> (Vec<Change>, Vec<Change>) {
    let (mut promoted, mut removed) = (Vec::new(), Vec::new());
    for proposal in proposals {
        match proposal {
            MembershipProposal::Promote(change) => promoted.push(change),
            MembershipProposal::Removed(change) => removed.push(change),
        }
    }
    (promoted, removed)
}

fn is_empty(command: &Command) -> bool {
    matches!(command, Command::Promote { changes } | Command::Removed { changes } if changes.is_empty())
}
