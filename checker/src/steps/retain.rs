//! A node retains its records when its membership ends or its fill restarts, and its next fill reuses those that are
//! still current (rule C9).
//!
//! As in a real node, retained records stay in the node's table. They are all the records of a node that is no member,
//! and those at or above the cursor during a fill. The exchange of fingerprints is not modelled: a chunk always has the
//! primary's record, and the member compares the versions.

use super::Successors;
use crate::{
    ids::{KEYS_MAX, MembershipId},
    model::Model,
    mutation::Mutation,
    node::{Filling, Node},
    record::{Change, Effect, Record},
    step::Step,
};

/// Offers to free any retained record whose fill has not begun.
pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    for node in model.nodes().filter(|node| only_retains(state.node(*node), model)) {
        for key in model.keys().filter(|key| state.node(node).records[key.at()].has_value) {
            all.offer(Step::FreeRetained { node, key }, |state| {
                state.node_mut(node).records[key.at()] = Record::default();
                Ok(())
            });
        }
    }
}

/// Returns whether the node has retained records, and no fill that has begun.
pub(super) fn only_retains(node: &Node, model: &Model) -> bool {
    model.retains()
        && (node.membership == MembershipId(0) || node.filling == Filling::Empty)
        && node.records.iter().any(|record| record.has_value)
}

/// Returns the records that outlast a replica: all values, whether or not they are committed, but no trace of a removal.
pub(super) fn retained_of(records: [Record; KEYS_MAX], model: &Model) -> [Record; KEYS_MAX] {
    records.map(|record| if model.retains() && record.has_value { record } else { Record::default() })
}

/// Returns the member's record after a chunk. It is the retained record only if that has the primary's version.
pub(super) fn after_chunk(retained: Record, current: Record, model: &Model) -> Record {
    let is_reused = if !current.has_value {
        model.breaks(Mutation::KeepUnverifiedRecords)
    } else if model.breaks(Mutation::ReuseIgnoresEpoch) {
        retained.version.position == current.version.position
    } else {
        retained.version == current.version || model.breaks(Mutation::ReuseOutdatedRecords)
    };
    if retained.has_value && is_reused { retained } else { current }
}

/// Applies a change of members to a retained record, for the `EditRetainedRecords` mutation. An outdated structure gets
/// the current version, but not the current value.
pub(super) fn edit_unverified(node: &mut Node, effect: Effect) {
    let record = &mut node.records[effect.key.at()];
    if record.has_value && matches!(effect.change, Change::Edit { base } if base != record.version) {
        record.version = effect.version;
    }
}
