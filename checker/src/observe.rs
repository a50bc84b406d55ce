//! Models reads, and checks that none of them is stale.
//!
//! A read changes nothing except what later reads may return. It is therefore enough to read from every serving node in
//! every state: that is the strictest possible order of reads, and any violation that it finds is one that real reads
//! could observe.

use crate::{
    ids::{Key, NodeId},
    model::Model,
    mutation::Mutation,
    node::Filling,
    record::{Effect, Observed, Record},
    state::State,
    step::{Step, Violation},
    steps::Successors,
};

/// Returns the node's response to a read of `key`, or `None` if it would redirect or reject the read.
///
/// A primary that has finished its takeover serves `strict` and `fresh` reads from its committed records. Another
/// in-sync replica serves a `fresh` read if it knows that its last effect on the key is committed. Both need a lease.
pub fn answers(state: &State, model: &Model, id: NodeId, key: Key) -> Option<Observed> {
    let node = state.node(id);
    if !node.up || !node.lease {
        return None;
    }
    let view = state.view(id);
    let as_primary = view.primary == Some(id) && node.primary.is_open();
    let in_sync = view.in_sync.has(id) && node.filling == Filling::No && !state.is_retired(id);
    let is_clean = node.last_uncommitted(key).is_none() || model.breaks(Mutation::FreshShowsUncommitted);
    let as_copy = in_sync && is_clean && !view.copies_silent;
    let shows_all = model.breaks(Mutation::VisibleBeforeCommit);
    let record = if shows_all { node.records[key.at()] } else { held(state, id, key) };
    (as_primary || as_copy).then(|| record.seen_in(view.generation))
}

/// Returns the record that the node would serve for `key`, without checking its role or lease.
pub fn held(state: &State, id: NodeId, key: Key) -> Record {
    let node = state.node(id);
    if node.primary.is_open() { node.primary.shown[key.at()] } else { node.records[key.at()] }
}

/// Returns whether `saw` is older than `floor`, the newest state that was acknowledged or read.
///
/// If both are misses, a client cannot tell that `saw` is older. That case counts as stale only for the correct
/// protocol, and not when a rule is deliberately broken.
pub fn is_stale(model: &Model, saw: Observed, floor: Observed) -> bool {
    let looks_right = saw.is_empty() && floor.is_empty();
    saw.rank < floor.rank && !(looks_right && model.is_broken())
}

/// Reads every key on every node. Checks that no result is older than a state that was already acknowledged or read,
/// including on another node just now.
pub fn check(state: &mut State, model: &Model) -> Result<(), Violation> {
    if !model.is_broken() {
        histories_agree(state, model)?;
    }
    for key in model.keys() {
        if model.reduces() {
            for node in model.nodes() {
                if let Some(saw) = answers(state, model, node, key) {
                    state.ghost.promise(key, saw)?;
                }
            }
        }
        let floor = state.ghost.floors[key.at()];
        for node in model.nodes() {
            if let Some(saw) = answers(state, model, node, key).filter(|saw| is_stale(model, *saw, floor)) {
                return Err(Violation::Stale { node, key, saw, floor });
            }
        }
    }
    Ok(())
}

/// Checks the invariant that takeovers rely on: all in-sync members hold prefixes of one history, and have equal
/// records at equal positions. It is not checked when a rule is deliberately broken.
fn histories_agree(state: &State, model: &Model) -> Result<(), Violation> {
    let range = state.log.last();
    let is_filled = |node: &NodeId| {
        let (node, membership) = (state.node(*node), range.membership(*node));
        node.up && node.membership == membership && node.filling == Filling::No
    };
    let members: Vec<_> = model.nodes().filter(|node| range.in_sync.has(*node)).filter(is_filled).collect();
    for (at, first) in members.iter().copied().enumerate() {
        for second in members[at + 1..].iter().copied() {
            let (one, other) = (state.node(first), state.node(second));
            let agree = |effect: &Effect| {
                let mut same_position =
                    other.tail.iter().filter(|theirs| theirs.version.position == effect.version.position);
                same_position.all(|theirs| theirs == effect)
            };
            let same_table = one.last != other.last || one.records == other.records;
            if !same_table || !one.tail.iter().all(agree) {
                return Err(Violation::Diverged { first, second });
            }
        }
    }
    Ok(())
}

/// Returns a violation if there is a key that no node serves, although an in-sync member is running.
pub(crate) fn unserved(state: &State, model: &Model) -> Option<Violation> {
    let range = state.log.last();
    let node = range.in_sync.iter().find(|member| state.node(*member).up)?;
    let is_answered = |key: &Key| model.nodes().any(|node| answers(state, model, node, *key).is_some());
    model.keys().find(|key| !is_answered(key)).map(|key| Violation::Unserved { node, key })
}

/// Adds each possible read as a separate step. Only `Search::Plain` needs this, because the reduced search reads from
/// every node in every state.
pub(crate) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    if model.reduces() {
        return;
    }
    for node in model.nodes() {
        for key in model.keys() {
            let Some(saw) = answers(state, model, node, key) else { continue };
            let floor = state.ghost.floors[key.at()];
            if saw.rank >= floor.rank && saw != floor {
                all.offer(Step::Read { node, key, saw }, |state| state.ghost.promise(key, saw));
            }
        }
    }
}
