//! Adds chunks to a batch. They have a queue of their own, so that the writes of all ranges overtake them.
//!
//! A chunk is sent once the member has made room for it. Each chunk is followed by the `Prepare` for the next one, so
//! only a range's first chunk takes an extra round trip.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use ringhold_model::NodeId;

use super::batch::{Batch, BatchBuilder, GatherLimits, Sent};
use crate::{
    replica::{Addressee, Next, message::Body},
    table::{Engine, Now, Shard},
};

impl Engine {
    /// Returns whether [`Engine::gather`] has held back chunks for a peer.
    pub fn has_fills(&self, to: NodeId) -> bool {
        self.shared.ranges.outbox.has_fills(to)
    }

    /// Returns a batch of the chunks that [`Engine::gather`] has held back, without the messages of other ranges. The chunks
    /// are at most about as large as `limits.bytes_max`.
    pub fn gather_fills(&self, to: NodeId, now: Now, limits: GatherLimits) -> Option<Batch> {
        let mut builder = BatchBuilder::new(limits, now, 0);
        self.add_fills(to, limits.bytes_max.min(self.shared.chunk_bytes), &mut builder);
        builder.finish(self.applying_index.load(SeqCst))
    }

    pub(super) fn add_fills(&self, to: NodeId, chunk_bytes: usize, builder: &mut BatchBuilder) {
        let (outbox, mut loading) = (&self.shared.ranges.outbox, Vec::new());
        while builder.fill_work < builder.limits.fill_bytes_max
            && !builder.is_full()
            && let Some(range) = outbox.pop_fill(to)
        {
            let mut shard = self.shard_of(self.start_of(range)).lock();
            let part = shard.part_of(range);
            let Some(addressee) = shard.parts[part].range.addressee(to) else { continue };
            // The range's own effects go first, because a chunk is applied at the position at which it was read.
            if builder.add_range(&mut shard.parts[part], addressee).is_break() {
                shard.parts[part].requeue(outbox, to);
            } else if shard.parts[part].fills.is_prepared(to)
                && !shard.is_chunk_loaded(&self.shared, part, to, chunk_bytes, builder.now)
            {
                loading.push(range);
            } else if let Some(Next::Chunk { from, .. }) = shard.parts[part].range.next(to, true) {
                self.add_chunk((&mut shard, part), addressee, (from, chunk_bytes), builder);
            }
        }
        loading.into_iter().rev().for_each(|range| outbox.push_fill(to, range, true));
    }

    /// Adds the chunk that starts at the hash `from`, or its announcement if the member has not made room yet.
    fn add_chunk(
        &self,
        (shard, part): (&mut Shard, usize),
        to: Addressee,
        (from, chunk_bytes): (u64, usize),
        builder: &mut BatchBuilder,
    ) {
        let sent = Sent { range: shard.parts[part].range.id(), to, chunk: Some((0, 0)), is_commit_notice: false };
        let inventory = shard.parts[part].fills.take_prepared(to.member.node, from);
        // The window may have grown since the member made room, and a chunk that does not fit would be sent again.
        let room_bytes =
            shard.parts[part].fills.announced_bytes(to.member.node).map_or(chunk_bytes, |bytes| bytes.min(chunk_bytes));
        shard.parts[part].fills.announce(to.member.node, chunk_bytes);
        let prepare = |from| Body::Prepare(shard.preparation(&self.shared, part, from, chunk_bytes));
        let Some(inventory) = inventory else {
            builder.fill_work += chunk_bytes.min(shard.parts[part].sums.bytes() as usize);
            return builder.add(sent, prepare(from));
        };
        let mut read = shard.read_chunk(&self.shared, part, &inventory, room_bytes);
        builder.fill_bytes += read.bytes;
        builder.fill_work += read.covered_bytes;
        let (reuse, may_evict) =
            (std::mem::take(&mut read.reuse), !self.shared.ranges.fills_without_evicting.load(Relaxed));
        let chunk = read.to_ref(builder.now.mono_ms);
        let body = match (reuse.current.items, may_evict) {
            (0, true) => Body::Chunk(chunk),
            (0, false) => Body::ChunkIfRoom(chunk),
            _ => Body::Difference { chunk, reuse, may_evict },
        };
        builder.add(Sent { chunk: Some((read.len() as u64, read.bytes as u64)), ..sent }, body);
        if let Some(next) = read.next {
            builder.add(sent, prepare(next));
        }
    }
}
