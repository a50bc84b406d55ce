//! Fills a new replica (rule C1). The replica wipes its data, receives the live effects, and gets the existing records
//! as chunks between those effects. It is promoted once writes wait for its acknowledgement and it has every committed
//! effect.

use super::{Reception, Successors, apply, commit, retain};
use crate::{
    ids::{KEYS_MAX, Key, MembershipId, NodeId, OpSet, Position, Version},
    message::{Body, Chunk, Digest, Letter, Message, Proposal, Verdict},
    model::Model,
    mutation::Mutation,
    node::{Filling, Node},
    primary::Fill,
    record::Record,
    state::State,
    step::{Step, Violation},
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    for primary in model.nodes() {
        let node = state.node(primary);
        let Some(feed) = node.primary.feed.filter(|feed| node.primary.is_open() && !feed.in_ack_set) else { continue };
        for key in model.keys().filter(|key| key.0 >= feed.filled) {
            all.offer(Step::SendChunk { primary, key }, |state| {
                send_chunk(state, model, primary, feed, key);
                Ok(())
            });
        }
        if state.left.refills > 0 && node.last > feed.start {
            all.offer(Step::BeginAnew { primary }, |state| {
                state.left.refills -= 1;
                state.node_mut(primary).primary.feed = None;
                begin(state, primary);
                Ok(())
            });
        }
        if feed.filled == model.key_set().len() {
            all.offer(Step::AddToAckSet { primary }, |state| {
                add_to_ack_set(state, model, primary, feed);
                commit::advance(state, model, primary)
            });
        }
    }
}

/// Starts the fill of the pending replica, whose history begins at the primary's current last position.
pub(super) fn begin(state: &mut State, primary: NodeId) {
    let view = *state.view(primary);
    let node = state.node_mut(primary);
    let Some(pending) = view.pending.filter(|_| node.primary.is_open() && node.primary.feed.is_none()) else { return };
    let start = node.last;
    node.primary.feed = Some(Fill::starting_at(pending, view.membership(pending), start));
    node.primary.acked[pending.at()] = start;
    state.tell(primary, pending, Body::Begin { start });
}

/// Decides how a replica treats a `Begin` message. A delayed one from an earlier fill is rejected.
pub(super) fn reception_of_begin(node: &Node, start: Position) -> Reception {
    match node.filling {
        Filling::Empty => Reception::Done,
        Filling::Keys(begun, _) if begun < start => Reception::Done,
        _ => Reception::Refused,
    }
}

/// Wipes the replica and starts its history after `start`.
pub(super) fn on_begin(state: &mut State, model: &Model, letter: Letter, start: Position) {
    apply::wipe(state, model, letter.to);
    let node = state.node_mut(letter.to);
    node.start_history(start);
    node.filling = Filling::Keys(start, 0);
}

/// Sends the primary's current record of `key` as a chunk.
fn send_chunk(state: &mut State, model: &Model, primary: NodeId, feed: Fill, key: Key) {
    let node = state.node(primary);
    let (start, at, record) = (feed.start, node.last, node.records[key.at()]);
    let (is_first, is_last) = (key == Key(0), key.0 + 1 == model.key_set().len());
    let operations = if is_first { node.operations } else { OpSet::default() };
    let digest = if is_last { digest_of(&node.records) } else { Digest::default() };
    forget_chunk(state, feed, key);
    state.tell(primary, feed.node, Body::Chunk(Chunk { start, at, key, record, operations, digest }));
}

/// Drops an earlier chunk of the same key from the network, to keep the state space small. No behaviour is lost: only
/// one of the two chunks can be applied, and the search also explores the run in which the second is never sent.
fn forget_chunk(state: &mut State, feed: Fill, key: Key) {
    state.network.keep(|message| match message {
        Message::Between(Letter { to, membership, body: Body::Chunk(chunk), .. }) => {
            (*to, *membership, chunk.start, chunk.key) != (feed.node, feed.membership, feed.start, key)
        }
        _ => true,
    });
}

fn digest_of(records: &[Record; KEYS_MAX]) -> [Version; KEYS_MAX] {
    records.map(Record::digested)
}

/// Decides whether a replica applies, delays or rejects a chunk. The replica must be at the same position in the
/// history as the primary was when it read the chunk, and must have the previous chunk.
pub(super) fn reception_of_chunk(node: &Node, model: &Model, chunk: Chunk) -> Reception {
    let Chunk { start, at, key, .. } = chunk;
    let Filling::Keys(begun, filled) = node.filling else {
        return if node.filling == Filling::Empty { Reception::Held } else { Reception::Refused };
    };
    let is_late = at < node.last && !model.breaks(Mutation::ChunkAtAnotherPosition);
    let takes_late = is_late && model.breaks(Mutation::LostChunkCounts);
    if start < begun || key.0 < filled || (is_late && !takes_late) {
        Reception::Refused
    } else if start > begun || key.0 > filled || at > node.last {
        Reception::Held
    } else {
        Reception::Done
    }
}

/// Applies a chunk and acknowledges it. After the last chunk, also compares the digests.
pub(super) fn on_chunk(state: &mut State, model: &Model, letter: Letter, chunk: Chunk) -> Result<(), Violation> {
    let Chunk { at, key, record, operations, digest, .. } = chunk;
    let generation = state.view(letter.to).generation;
    let node = state.node_mut(letter.to);
    let Filling::Keys(start, _) = node.filling else { return Ok(()) };
    let record = if model.breaks(Mutation::ChunksWithoutGeneration) { Record { generation, ..record } } else { record };
    if at == node.last || model.breaks(Mutation::ChunkAtAnotherPosition) {
        let held = &mut node.records[key.at()];
        match model.retains() {
            true => *held = retain::after_chunk(*held, record, model),
            false => held.take_chunk(record),
        }
    }
    if !model.breaks(Mutation::ChunksWithoutOperations) {
        node.operations = node.operations.or(operations);
    }
    let filled = key.0 + 1;
    node.filling = Filling::Keys(start, filled);
    let differs = filled == model.key_set().len() && digest != digest_of(&node.records);
    if differs && !model.is_broken() {
        return Err(Violation::Diverged { first: letter.from, second: letter.to });
    }
    state.answer(letter, Body::ChunkAck { start, filled });
    Ok(())
}

/// Records that the replica has received `filled` keys.
pub(super) fn on_chunk_ack(state: &mut State, model: &Model, letter: Letter, start: Position, filled: u8) {
    let feed = state.node_mut(letter.to).primary.feed.as_mut().filter(|feed| feed.node == letter.from);
    if let Some(feed) = feed.filter(|feed| feed.start == start || model.breaks(Mutation::NoTransferId)) {
        feed.filled = feed.filled.max(filled);
    }
}

/// Makes the primary's writes wait for the filled replica's acknowledgement, which must happen before the replica is
/// promoted.
fn add_to_ack_set(state: &mut State, model: &Model, primary: NodeId, feed: Fill) {
    let role = &mut state.node_mut(primary).primary;
    role.feed = Some(Fill { in_ack_set: true, ..feed });
    if !model.breaks(Mutation::PromoteBeforeAckSet) {
        role.ack_set.insert(feed.node);
    }
}

/// Proposes the filled replica's promotion once it has every committed effect, and all effects from before the fill are
/// committed. The second condition is needed because chunks can contain uncommitted writes, which the replica would
/// serve as if they were committed.
pub(super) fn propose_promotion(state: &mut State, model: &Model, primary: NodeId) {
    let node = state.node_mut(primary);
    let role = &mut node.primary;
    let Some(feed) = role.feed.filter(|feed| feed.in_ack_set && !feed.is_proposed) else { return };
    let is_behind = role.acked_by(feed.node) < node.committed && !model.breaks(Mutation::PromoteWhileBehind);
    let is_early = node.committed < feed.start && !model.breaks(Mutation::PromoteBeforeStartCommitted);
    if is_behind || is_early {
        return;
    }
    role.feed = Some(Fill { is_proposed: true, ..feed });
    let proposal =
        Proposal { verdict: Verdict::Promote, epoch: role.epoch, node: feed.node, membership: feed.membership };
    state.network.send(Message::Proposal(proposal));
}

/// Applies a promotion. It is void if the epoch or the membership has changed.
pub(super) fn commit_promotion(state: &mut State, model: &Model, proposal: Proposal) {
    let mut range = *state.log.last();
    let Proposal { epoch, node, membership, .. } = proposal;
    let is_same = |of: MembershipId| of == membership || model.breaks(Mutation::ProposalsWithoutMembership);
    if range.epoch == epoch && range.pending == Some(node) && is_same(range.membership(node)) {
        range.in_sync.insert(node);
        range.pending = None;
        state.log.commit(range);
    }
}
