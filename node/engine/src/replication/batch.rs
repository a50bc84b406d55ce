//! A batch of replication messages for one peer, and its encoding.

use std::{
    cell::Cell,
    mem,
    ops::{ControlFlow, Deref},
};

use bytes::Bytes;
use ringhold_model::{
    NodeId, RangeId,
    cluster::Member,
    wire::{encode, parts::append},
};

use crate::{
    records::Block,
    replica::{
        Addressee, Entry, Next,
        message::{Body, Message},
    },
    table::{Change, Now, RangeState, RoomRequest, Shortage, View},
};

/// The largest size of a request's header in bytes: two varints, for the applied index and the number of messages.
const HEAD_BYTES: usize = 20;
/// The estimated size of a message with a small record, in bytes, for preallocating the buffer.
const MESSAGE_BYTES: usize = 512;

/// The largest buffer that a thread keeps for the next batch. It fits a value of the default maximum size.
const SPARE_BYTES_MAX: usize = 2 << 20;

/// The limits of one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GatherLimits {
    /// The approximate size limit in bytes. It may be exceeded by one large record, or by the effects that a full
    /// replica must receive together.
    pub bytes_max: usize,
    /// The approximate limit on the bytes of chunks. With 0, no chunks are sent.
    pub fill_bytes_max: usize,
    /// Whether to include the commit notices that may be delayed.
    pub tells: bool,
}

/// A batch of replication messages for one peer.
#[derive(Debug)]
pub struct Batch {
    /// The encoded [`Request`](crate::replica::message::Request).
    pub body: EncodedBatch,
    /// The bytes of chunks in `body`.
    pub fill_bytes: u64,
    /// The bytes of the records that the batch's chunks cover or announce, as a measure of the receiver's work.
    pub fill_work: usize,
    /// Whether the queue of delayed commit notices was drained into the batch.
    pub tells: bool,
    pub(crate) sent: Vec<Sent>,
}

impl Batch {
    /// Returns the range of each message.
    pub fn ranges(&self) -> impl Iterator<Item = RangeId> {
        self.sent.iter().map(|sent| sent.range)
    }
}

/// The encoded bytes of a batch, preceded by the unused part of the space that was reserved for its header.
///
/// When this is dropped, the thread keeps the buffer for its next batch. If such a large buffer were freed, the
/// allocator would return it to the OS, and each new one would cause page faults.
#[derive(Clone, Debug, Default)]
pub struct EncodedBatch {
    bytes: Vec<u8>,
    start: usize,
    shared: Vec<(usize, Bytes)>,
}

impl EncodedBatch {
    /// Returns the records that [`Engine::gather`](crate::Engine::gather) has left out, in order. Each has the
    /// offset at which it belongs between the encoded bytes.
    pub fn shared(&self) -> &[(usize, Bytes)] {
        &self.shared
    }
}

thread_local! {
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

impl Deref for EncodedBatch {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[self.start..]
    }
}

impl Drop for EncodedBatch {
    fn drop(&mut self) {
        // Keep the buffer for this thread's next batch unless it is too large. A batch whose bytes were moved out has
        // no allocation, and must not overwrite the buffer that is kept already.
        if (1..=SPARE_BYTES_MAX).contains(&self.bytes.capacity()) {
            SPARE.set(mem::take(&mut self.bytes));
        }
    }
}

/// The details of a sent message that are needed to handle its response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    pub(crate) range: RangeId,
    pub(crate) to: Addressee,
    /// The numbers of records and bytes, if the message is a chunk. Both are 0 if it announces one.
    pub(crate) chunk: Option<(u64, u64)>,
    /// Whether the message is only a commit notice.
    pub(crate) is_commit_notice: bool,
}

/// A batch under construction. Each message is encoded at once, while its data is in the CPU cache, so a record is
/// copied only once, under its shard's lock.
pub(super) struct BatchBuilder {
    pub(super) limits: GatherLimits,
    pub(super) now: Now,
    /// The seed of the keys' hashes, with which those of removals are left out.
    hash_seed: Option<u64>,
    /// The space reserved for the header, followed by the encoded messages.
    bytes: Vec<u8>,
    /// The size from which a written record is shared instead of copied into `bytes`.
    pub(super) shared_bytes_min: usize,
    /// The shared records with their offsets in `bytes`, and their total size.
    shared: Vec<(usize, Bytes)>,
    shared_bytes: usize,
    pub(super) fill_bytes: usize,
    pub(super) fill_work: usize,
    pub(super) tells: bool,
    sent: Vec<Sent>,
}

impl BatchBuilder {
    pub(super) fn new(limits: GatherLimits, now: Now, ranges: usize) -> Self {
        let mut bytes = SPARE.take();
        bytes.clear();
        bytes.reserve(HEAD_BYTES + (ranges * MESSAGE_BYTES).min(limits.bytes_max));
        bytes.resize(HEAD_BYTES, 0);
        let sent = Vec::with_capacity(ranges);
        Self {
            limits,
            now,
            hash_seed: None,
            bytes,
            shared_bytes_min: usize::MAX,
            shared: Vec::new(),
            shared_bytes: 0,
            fill_bytes: 0,
            fill_work: 0,
            tells: false,
            sent,
        }
    }

    /// Leaves out the hashes of removals, which the peer computes from their keys.
    pub(super) fn shorten_removals(&mut self, view: &View) {
        self.hash_seed = Some(view.hash_seed);
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() - HEAD_BYTES + self.shared_bytes >= self.limits.bytes_max
    }

    /// Adds a range's pending messages to the batch, except chunks. Returns `Break` if the batch is full first.
    pub(super) fn add_range(&mut self, part: &mut RangeState, to: Addressee) -> ControlFlow<()> {
        // A full replica must receive the refused effect and the evictions that make room for it in the same batch.
        let sends_all = part.range.refusals(to.member.node) > 0;
        loop {
            if self.is_full() && !sends_all {
                return ControlFlow::Break(());
            }
            let Some(next) = part.range.next(to.member.node, false) else { return ControlFlow::Continue(()) };
            self.add_message(part, to, next);
        }
    }

    fn add_message(&mut self, part: &mut RangeState, to: Addressee, next: Next) {
        let now_ms = self.now.mono_ms;
        let sent =
            Sent { range: part.range.id(), to, chunk: None, is_commit_notice: matches!(next, Next::Committed { .. }) };
        let mut stored = None;
        let body = match next {
            Next::Take { applied } => Body::Take { applied },
            Next::Begin { start } => {
                part.fills.begin(to.member.node, now_ms);
                Body::Begin { start }
            }
            Next::Append { seq, committed, is_whole } => {
                let Some(Entry { version, effect }) = part.range.entry(seq) else {
                    debug_assert!(false, "effect {seq} is to be sent and not kept");
                    return;
                };
                let mut wire = effect.to_ref(*version, is_whole, now_ms);
                wire.omit_hash(self.hash_seed);
                if let Change::Store(record) = &effect.change {
                    stored = Some(&record.block);
                }
                Body::Append { effect: wire, committed }
            }
            Next::Committed { seq } => Body::Committed { seq },
            Next::Chunk { .. } => return debug_assert!(false, "no chunk was asked for"),
            Next::Compare { at } => Body::Compare { at, digest: part.sums.digest() },
            Next::Retire => Body::Retire,
        };
        self.add_sharing(sent, body, stored);
    }

    /// Adds an eviction request for the primary of a range. Unlike other messages, it names this node's membership, not
    /// the receiver's.
    pub(super) fn add_room_request(&mut self, room_request: &RoomRequest) {
        let member = Member { node: NodeId(0), membership: room_request.membership };
        let to = Addressee { member, epoch: room_request.epoch };
        let Shortage { space, items, bytes } = room_request.shortage;
        self.add(
            Sent { range: room_request.range, to, chunk: None, is_commit_notice: false },
            Body::Evict { space, items, bytes },
        );
    }

    pub(super) fn add(&mut self, sent: Sent, body: Body<'_>) {
        self.add_sharing(sent, body, None);
    }

    /// Adds a message. `stored` is the record that it stores, if any.
    fn add_sharing(&mut self, sent: Sent, body: Body<'_>, stored: Option<&Block>) {
        let Sent { range, to, .. } = sent;
        let message = Message { range, epoch: to.epoch, membership: to.member.membership, body };
        let put_record = |out: &mut Vec<u8>, bytes: &[u8]| match stored
            .filter(|_| bytes.len() >= self.shared_bytes_min)
            .and_then(Block::shared_payload)
        {
            Some(shared) => {
                self.shared_bytes += shared.len();
                self.shared.push((out.len(), shared));
            }
            None => append(out, bytes),
        };
        message.write(&mut self.bytes, put_record).expect("a message has nothing that cannot be written");
        self.sent.push(sent);
    }

    /// Completes the batch by writing its header, which is known only now. Returns `None` if it has no messages.
    pub(super) fn finish(mut self, view: u64) -> Option<Batch> {
        if self.sent.is_empty() {
            SPARE.set(self.bytes);
            return None;
        }
        let head = encode(&(view, self.sent.len())).expect("numbers can be written");
        let start = HEAD_BYTES - head.len();
        self.bytes[start..HEAD_BYTES].copy_from_slice(&head);
        self.shared.iter_mut().for_each(|(at, _)| *at -= start);
        let body = EncodedBatch { bytes: self.bytes, start, shared: self.shared };
        Some(Batch {
            body,
            fill_bytes: self.fill_bytes as u64,
            fill_work: self.fill_work,
            tells: self.tells,
            sent: self.sent,
        })
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{Epoch, MembershipId, wire::decode};

    use super::*;
    use crate::replica::message::Request;

    #[test]
    fn the_buffer_of_a_sent_batch_serves_the_next_one() {
        let mut in_batch = EncodedBatch { bytes: vec![0; 100_000], start: 0, shared: Vec::new() };
        drop(mem::take(&mut in_batch));
        drop(in_batch);
        let limits = GatherLimits { bytes_max: 100, fill_bytes_max: 0, tells: false };
        assert_eq!(BatchBuilder::new(limits, Now::default(), 1).bytes.capacity(), 100_000);
    }

    #[test]
    fn a_batch_is_the_request_that_nodes_have_always_read() {
        let to = Addressee { member: Member { node: NodeId(2), membership: MembershipId(300) }, epoch: Epoch(7) };
        let sent = |range| Sent { range: RangeId(range), to, chunk: None, is_commit_notice: true };
        for count in [1, 127, 128, 1_000] {
            for view in [0, 200, u64::MAX] {
                let limits = GatherLimits { bytes_max: 100, fill_bytes_max: 0, tells: false };
                let mut builder = BatchBuilder::new(limits, Now::default(), count);
                (0..count).for_each(|range| builder.add(sent(range as u16), Body::Committed { seq: 9 }));
                let body = builder.finish(view).expect("it has messages").body;
                let message = |range| Message {
                    range: RangeId(range as u16),
                    epoch: Epoch(7),
                    membership: MembershipId(300),
                    body: Body::Committed { seq: 9 },
                };
                let request = Request { view, messages: (0..count).map(message).collect() };
                assert_eq!(decode::<Request<'_>>(&body).as_ref(), Ok(&request));
                assert_eq!(*body, *encode(&request).unwrap());
            }
        }
    }
}
