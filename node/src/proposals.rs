//! Changes of memberships that this node has to propose: copies that are complete, copies that serve no longer, and copies that
//! are away while something waits for them.

use std::{sync::Arc, time::Duration};

use ringhold_engine::{MembershipProposal, Silences};
use ringhold_model::cluster::{Change, Command};
use ringhold_raft::ProposeError;
use ringhold_rpc::Deadline;

use crate::{rpc::Node, tiering::local};

/// Most changes in one entry of the log, or in a renewal; far below the bounds on their bytes.
const CHANGES_MAX: usize = 500;
/// Wait for one attempt; it is repeated until its outcome is known.
const PROPOSE_WAIT: Duration = Duration::from_secs(2);
/// Pause between attempts.
const PAUSE: Duration = Duration::from_millis(50);
/// How often the engine is asked what it wishes.
const LOOK_EVERY: Duration = Duration::from_millis(25);

/// Proposes what the engine wishes.
pub(crate) async fn fulfil(node: &Arc<Node>) {
    tokio::join!(go_on_with(node), go_on_without(node));
}

/// Copies that are complete, and that serve no longer: one batch after the other.
async fn go_on_with(node: &Arc<Node>) {
    let mut tick = node.pace.next(LOOK_EVERY);
    loop {
        tick.await;
        // Set before the work: after one that takes longer, the next begins at once.
        tick = node.pace.next(LOOK_EVERY);
        let Some(engine) = node.engine() else { continue };
        let (promoted, mut removed) = sorted(engine.wishes(CHANGES_MAX));
        if node.is_leaving() {
            // A replica that the plan does not want may be the one that takes over from this node.
            removed.clear();
        }
        let promoted = local::ready(node, promoted).await;
        for command in [Command::Promote { changes: promoted }, Command::Removed { changes: removed }] {
            // The next wishes are those of an engine that acts by the outcome: nothing is proposed twice.
            if !is_empty(&command) {
                propose(node, command).await;
            }
        }
    }
}

/// Tells the leader of copies that ranges wait for in vain (rule L9).
async fn go_on_without(node: &Arc<Node>) {
    let mut silences = Silences::new();
    loop {
        node.pace.next(LOOK_EVERY).await;
        if let Some(engine) = node.engine().filter(|_| node.control.state().keeps_members()) {
            let mut members = engine.exclusions(&mut silences);
            members.truncate(CHANGES_MAX);
            node.control.set_waits_for(members);
        }
    }
}

/// Proposes the removal of copies that serve no longer, and waits until this node acts by it. False: that cannot be.
pub(crate) async fn remove(node: &Arc<Node>, changes: &[Change]) -> bool {
    for changes in changes.chunks(CHANGES_MAX) {
        if !propose(node, Command::Removed { changes: changes.to_vec() }).await {
            return false;
        }
    }
    true
}

/// Under one name until it is known what became of it; then waits until this node acts by it. False: it was not applied.
async fn propose(node: &Arc<Node>, command: Command) -> bool {
    let proposal = node.control.name(command);
    loop {
        match node.control.propose_named(proposal.clone(), Deadline::after(PROPOSE_WAIT)).await {
            Ok((index, _)) => {
                node.wait_until_applied(index).await;
                return true;
            }
            Err(ProposeError::NoLeader | ProposeError::Overloaded) => {}
            Err(ProposeError::ShuttingDown) => return false,
            Err(error @ (ProposeError::Rejected(_) | ProposeError::TooLarge { .. })) => {
                tracing::error!(%error, "a change of replicas was refused; this is a bug");
                tokio::time::sleep(PROPOSE_WAIT).await;
                return false;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn sorted(wishes: Vec<MembershipProposal>) -> (Vec<Change>, Vec<Change>) {
    let (mut promoted, mut removed) = (Vec::new(), Vec::new());
    for wish in wishes {
        match wish {
            MembershipProposal::Promote(change) => promoted.push(change),
            MembershipProposal::Removed(change) => removed.push(change),
        }
    }
    (promoted, removed)
}

fn is_empty(command: &Command) -> bool {
    matches!(command, Command::Promote { changes } | Command::Removed { changes } if changes.is_empty())
}
