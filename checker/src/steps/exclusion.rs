//! Excludes unreachable members (rule L9). An expired lease costs a node only its primary role. Its membership ends
//! only when the range has to wait for its acknowledgement or promise.

use super::{Successors, commit, takeover};
use crate::{
    ids::{MembershipId, NodeId},
    leader::Entry,
    model::Model,
    mutation::Mutation,
    primary::Phase,
    state::State,
    step::{Step, Violation},
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    let range = state.log.last();
    let Some(primary) = range.primary.filter(|_| model.follows_l9()) else { return };
    if !state.leader.may_propose() || model.breaks(Mutation::ExcludesNobody) {
        return;
    }
    for member in range.in_sync.without(primary).iter() {
        let is_over = !state.node(member).lease || model.breaks(Mutation::ExcludesWhileLeased);
        if is_over && is_waited_for(state, primary, member) {
            all.offer(Step::ProposeExclusion { member }, |state| propose(state, model, primary, member));
        }
    }
}

/// Returns whether the current primary has a lease and is blocked by `member`.
fn is_waited_for(state: &State, primary: NodeId, member: NodeId) -> bool {
    let node = state.node(primary);
    let role = &node.primary;
    if !node.lease || !role.leads(state.log.last().epoch) || !role.ack_set.has(member) {
        return false;
    }
    match role.phase {
        Phase::Closed => false,
        Phase::Asking => !role.promised_by.has(member) && (!node.tail.is_empty() || needs_open_primary(state)),
        Phase::Streaming | Phase::Open => role.acked_by(member) < node.last,
    }
}

/// Returns whether anything needs the primary to finish its takeover: a client may still write, or a pending replica
/// must be filled.
fn needs_open_primary(state: &State) -> bool {
    let left = &state.left;
    left.operations + left.retries + left.invalidations > 0 || state.log.last().pending.is_some()
}

fn propose(state: &mut State, model: &Model, primary: NodeId, node: NodeId) -> Result<(), Violation> {
    let range = state.log.last();
    state.leader.proposed = Some(Entry::Exclude { node, membership: range.membership(node) });
    if !model.breaks(Mutation::RenewsWhileExcluding) {
        state.leader.refuses.insert(node);
    }
    if model.breaks(Mutation::GoesOnWhenProposed) {
        state.node_mut(primary).primary.ack_set.remove(node);
        takeover::proceed(state, model, primary)?;
        return commit::advance(state, model, primary);
    }
    Ok(())
}

/// Applies an exclusion. It is void if the membership has changed or the member has become the primary.
pub(super) fn commit(state: &mut State, model: &Model, node: NodeId, membership: MembershipId) {
    state.leader.settle();
    let mut range = *state.log.last();
    let is_same = range.membership(node) == membership || model.breaks(Mutation::ExclusionIgnoresMembership);
    if is_same && range.in_sync.has(node) && range.primary != Some(node) {
        range.in_sync.remove(node);
        state.log.commit(range);
    }
}

/// Returns whether no node has uncommitted effects, in which case an unreachable member lacks nothing.
pub(super) fn is_idle(state: &State, model: &Model) -> bool {
    model.nodes().all(|node| state.node(node).tail.is_empty())
}
