//! Collects the pending replication messages for one peer, from all ranges, into a batch.

use std::{ops::ControlFlow, sync::atomic::Ordering::SeqCst};

use ringhold_model::{NodeId, RangeId};

use super::batch::{Batch, BatchBuilder, GatherLimits};
use crate::table::{Backlog, Effects, Engine, Now, PrefetchTarget, ROUND, Wake};

impl Engine {
    /// Sets the callback that is invoked with a peer's id when there are messages to send to it.
    ///
    /// The callback runs under a shard's lock, so it must be cheap and must not call the engine. It must be set once,
    /// before the first cluster state is applied.
    pub fn set_wake(&self, wake: Wake) {
        self.shared.ranges.outbox.set_wake(wake);
    }

    /// Returns the next batch for a peer, or `None` if there is nothing to send.
    ///
    /// After each wake-up, the caller must call this until it returns `None`. Chunks that `fill_bytes_max` held back
    /// are available at the next call, without another wake-up.
    ///
    /// Written records of at least `shared_bytes_min` bytes are not copied into the batch's body. The caller must send
    /// them too: see [`EncodedBatch::shared`](crate::EncodedBatch::shared).
    pub fn gather(&self, to: NodeId, now: Now, limits: GatherLimits, shared_bytes_min: usize) -> Option<Batch> {
        let outbox = &self.shared.ranges.outbox;
        let Backlog { ranges: mut waiting, has_dictionaries } = outbox.begin_drain(to);
        let mut builder = BatchBuilder::new(limits, now, waiting);
        builder.shared_bytes_min = shared_bytes_min;
        if has_dictionaries {
            self.gather_dictionaries(to, &mut builder);
        }
        if waiting > 0 {
            builder.shorten_removals(&self.view.load());
        }
        while waiting > 0 && !builder.is_full() {
            let ranges = outbox.pop(to, waiting.min(ROUND));
            waiting = if ranges.is_empty() { 0 } else { waiting - ranges.len() };
            self.gather_round(to, &ranges, &mut builder);
        }
        while limits.tells && !builder.is_full() {
            let ranges = outbox.pop_notices(to, ROUND);
            if ranges.is_empty() {
                break;
            }
            self.gather_round(to, &ranges, &mut builder);
            builder.tells = true;
        }
        if let Some(room_request) = outbox.take_room_request(to) {
            builder.add_room_request(&room_request);
        }
        if limits.fill_bytes_max > 0 {
            self.add_fills(to, self.shared.chunk_bytes, &mut builder);
        }
        // The receiver catches up to this applied index before it handles the batch. Read the index last, because the
        // messages above may already reflect a cluster state that is still being applied.
        builder.finish(self.applying_index.load(SeqCst))
    }

    /// Returns whether any range has a message for a peer that may not be delayed.
    pub fn has_urgent_messages(&self, to: NodeId) -> bool {
        self.shared.ranges.outbox.has_ranges(to)
    }

    /// Estimates the bytes of the writes that clients are waiting for, and that have yet to be gathered for a peer. It visits
    /// every range.
    pub fn unsent_bytes(&self, to: NodeId) -> usize {
        self.shards
            .iter()
            .map(|shard| shard.lock().parts.iter().map(|part| part.range.awaited_bytes(to)).sum::<usize>())
            .sum()
    }

    /// Adds the messages of `ranges` to the batch, grouped by shard. A range whose messages do not all fit is queued
    /// again.
    fn gather_round(&self, to: NodeId, ranges: &[RangeId], builder: &mut BatchBuilder) {
        let target = |at| PrefetchTarget::effects(self.start_of(ranges[at]), Effects::Unsent(to));
        for (shard, indexes) in self.prefetch_round(ranges.len(), target).each() {
            let mut shard = self.shards[shard].lock();
            for range in indexes.map(|at| ranges[at]) {
                let part = shard.part_of(range);
                shard.parts[part].unqueue(to);
                shard.parts[part].unqueue_notice(to);
                let Some(addressee) = shard.parts[part].range.addressee(to) else { continue };
                let flow = match builder.is_full() {
                    true => ControlFlow::Break(()),
                    false => builder.add_range(&mut shard.parts[part], addressee),
                };
                let part = &mut shard.parts[part];
                if flow.is_break() {
                    part.requeue(&self.shared.ranges.outbox, to);
                } else if part.range.wants_to_fill(to) {
                    self.shared.ranges.outbox.push_fill(to, range, part.fills.is_prepared(to));
                }
            }
        }
    }
}
