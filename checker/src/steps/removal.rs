//! Removes a node whose lease has expired, in separate propose and commit steps, between which the leader may change
//! (rules L3, L4, L6, L7).

use super::{Successors, exclusion, reset};
use crate::{
    ids::{NodeId, NodeSet},
    leader::{CaughtUp, Entry},
    model::Model,
    mutation::Mutation,
    state::State,
    step::{Step, Violation},
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    let takes_memberships = !model.follows_l9()
        || model.breaks(Mutation::LeaseEndTakesMembership)
        || model.breaks(Mutation::FormerRuleBesides);
    for node in model.nodes().filter(|_| takes_memberships) {
        if state.left.removals > 0 && state.leader.may_propose() && may_be_proposed(state, model, node) {
            all.offer(Step::ProposeRemoval { node }, |state| {
                propose(state, model, node);
                Ok(())
            });
        }
    }
    match state.leader.proposed {
        Some(Entry::Down { node, alive, restarted, was_allowed }) => {
            let living = alive.minus(restarted);
            let counted = if model.breaks(Mutation::AliveIgnoresIncarnation) { alive } else { living };
            all.offer(Step::CommitRemoval { node }, |state| commit(state, model, node, (living, counted), was_allowed));
        }
        Some(Entry::Reset { to, epoch, members }) => all.offer(Step::CommitReset { to }, |state| {
            state.leader.settle();
            reset::commit(state, model, to, epoch, members);
            Ok(())
        }),
        Some(Entry::Exclude { node, membership }) => all.offer(Step::CommitExclusion { member: node }, |state| {
            exclusion::commit(state, model, node, membership);
            Ok(())
        }),
        Some(Entry::Void) => all.offer(Step::LeaderEntryIsVoid, |state| {
            state.leader.settle();
            Ok(())
        }),
        None => {}
    }
    leader_steps(all);
}

/// Returns whether the leader may propose the node's removal. Its lease must have expired, and another node must be
/// alive, or the entry would have no effect.
fn may_be_proposed(state: &State, model: &Model, node: NodeId) -> bool {
    let believed_over =
        !state.node(node).lease || model.breaks(Mutation::DownWithoutLease) || state.leader.forgot_leases;
    let lets_last_go = model.breaks(Mutation::NoOtherHolderNeeded) || model.breaks(Mutation::LeaseEndTakesLastCopy);
    let any_alive = !lease_holders(state, model).without(node).is_empty();
    state.log.last().has_member(node) && believed_over && (any_alive || lets_last_go)
}

fn lease_holders(state: &State, model: &Model) -> NodeSet {
    let holds = |node: &NodeId| state.node(*node).lease;
    model.nodes().filter(holds).fold(NodeSet::default(), NodeSet::with)
}

fn propose(state: &mut State, model: &Model, node: NodeId) {
    state.left.removals -= 1;
    let alive = lease_holders(state, model).without(node);
    let judged_now = model.breaks(Mutation::AliveJudgedWhenProposed);
    let was_allowed = judged_now && !state.log.last().in_sync.without(node).and(alive).is_empty();
    state.leader.proposed = Some(Entry::Down { node, alive, restarted: NodeSet::default(), was_allowed });
    if !model.breaks(Mutation::RenewsWhileRemoving) {
        state.leader.refuses.insert(node);
    }
}

/// Applies a removal. An in-sync member is removed only if another current in-sync member was alive at the time of the
/// proposal (rule L7).
fn commit(
    state: &mut State,
    model: &Model,
    node: NodeId,
    (living, counted): (NodeSet, NodeSet),
    was_allowed: bool,
) -> Result<(), Violation> {
    state.leader.settle();
    let before = *state.log.last();
    if !before.has_member(node) {
        return Ok(());
    }
    let rest = before.in_sync.without(node);
    let any_alive = !before.in_sync.has(node) || !rest.and(living).is_empty();
    let is_broken = was_allowed
        || !rest.and(counted).is_empty()
        || model.breaks(Mutation::LeaseEndTakesLastCopy)
        || (model.breaks(Mutation::NoOtherHolderNeeded) && !rest.is_empty());
    if !any_alive && !is_broken {
        return Ok(());
    }
    let has_all = model.breaks(Mutation::LeaseEndTakesMembership) && exclusion::is_idle(state, model);
    if (!any_alive || has_all) && state.node(node).up {
        state.ghost.put_out.insert(node);
    }
    state.log.commit(before.without(node, counted));
    check_loss(state)
}

/// Reports avoidable data loss: the range has no replica left, although a node that was removed from it still has all
/// the data.
pub(super) fn check_loss(state: &State) -> Result<(), Violation> {
    let was_written = state.ghost.floors.iter().any(|floor| !floor.is_empty());
    let empty = state.log.last().in_sync.is_empty();
    match state.ghost.put_out.lowest() {
        Some(node) if empty && was_written => Err(Violation::Lost { node }),
        _ => Ok(()),
    }
}

fn leader_steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    if state.left.leader_changes == 0 {
        return;
    }
    let forgets = model.breaks(Mutation::NewLeaderForgetsLeases) || model.breaks(Mutation::DeposedLeaderGrants);
    let has_proposed = state.leader.proposed.is_some();
    if has_proposed || forgets {
        // The leader changes and the pending proposal is lost. A change without a pending proposal is not explored,
        // because it would not alter the state.
        all.offer(Step::ChangeLeader { proposal_survives: false }, |state| {
            state.leader.settle();
            begin_to_lead(state, model);
            Ok(())
        });
    }
    if has_proposed {
        all.offer(Step::ChangeLeader { proposal_survives: true }, |state| {
            begin_to_lead(state, model);
            forget_the_proposal(state, !model.breaks(Mutation::NewLeaderGrantsAtOnce));
            Ok(())
        });
        all.offer(Step::RestartLeader, |state| {
            state.left.leader_changes -= 1;
            forget_the_proposal(state, !model.breaks(Mutation::RestartedLeaderGrantsAtOnce));
            Ok(())
        });
    }
}

fn begin_to_lead(state: &mut State, model: &Model) {
    state.left.leader_changes -= 1;
    state.leader.forgot_leases = model.breaks(Mutation::NewLeaderForgetsLeases);
    if model.breaks(Mutation::DeposedLeaderGrants) {
        let range = state.log.last();
        state.leader.deposed_grants = range.in_sync;
    }
}

/// Models a new or restarted leader, which does not remember whose leases it must refuse. It knows only that its log
/// has an entry that is not applied yet (rule L3).
fn forget_the_proposal(state: &mut State, waits_for_log: bool) {
    state.leader.refuses = NodeSet::default();
    state.leader.caught_up = if waits_for_log { CaughtUp::NotYet } else { CaughtUp::Yes };
}
