//! The Raft leader's planned changes: adding or cancelling a pending replica (rule C1), and handing over the primary
//! role (rule C2).

use super::Successors;
use crate::{
    ids::{MembershipId, NodeId},
    state::State,
    step::Step,
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    let range = *state.log.last();
    cancel_step(all);
    for node in model.nodes() {
        let may_join = state.node(node).up && !range.has_member(node);
        if state.left.joins > 0 && may_join && range.pending.is_none() && range.primary.is_some() {
            all.offer(Step::AddPending { node }, |state| {
                add_pending(state, node);
                Ok(())
            });
        }
        let may_take_over = model.follows_l9() && may_take_over(state, node);
        let may_lead = range.in_sync.has(node) && range.primary != Some(node);
        if may_lead && (state.left.handovers > 0 || may_take_over) {
            all.offer(Step::HandOver { to: node }, |state| {
                state.left.handovers -= u8::from(!may_take_over);
                let mut range = range;
                range.begin_epoch(Some(node));
                state.log.commit(range);
                Ok(())
            });
        }
    }
}

/// Returns whether `node` has a lease while the primary has none. It may then take over the primary role (rule L9).
fn may_take_over(state: &State, node: NodeId) -> bool {
    let has_lease = |node: NodeId| state.node(node).lease;
    has_lease(node) && !state.log.last().primary.is_some_and(has_lease)
}

fn cancel_step(all: &mut Successors<'_>) {
    let range = *all.state.log.last();
    let Some(node) = range.pending.filter(|_| all.state.left.cancels > 0) else { return };
    all.offer(Step::CancelPending { node }, |state| {
        state.left.cancels -= 1;
        let mut range = range;
        range.pending = None;
        state.log.commit(range);
        Ok(())
    });
}

fn add_pending(state: &mut State, node: NodeId) {
    state.left.joins -= 1;
    let mut range = *state.log.last();
    range.pending = Some(node);
    range.memberships[node.at()] = MembershipId(state.log.next_index().0);
    state.log.commit(range);
}
