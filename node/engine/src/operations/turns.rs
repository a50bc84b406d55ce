//! Waiting for held keys, and closing ranges to new holds before a planned handover.

use ringhold_model::{RangeId, RouterId};

use crate::table::{Commit, Engine, Now, TURN_MS, Tickets, Turn};

/// How long a range refuses new holds after the leader last asked for that, in milliseconds. The leader keeps asking
/// until the range has its new primary, so this bounds the delay to transactions if the move is cancelled.
const CLOSED_MS: u64 = 1_000;

/// The state of an operation that waits for a held key.
#[derive(Debug)]
pub struct Queued {
    /// Its place in the key's queue, which it keeps until [`Engine::leave_queue`].
    pub turn: Turn,
    /// A future that completes when the operation should be retried, with the longest useful wait in milliseconds.
    /// `None` means retry now.
    pub wait: Option<(Commit, u64)>,
}

impl Engine {
    /// Queues an operation that failed with `Held`. An operation that is already queued passes its `turn` to keep its
    /// place.
    pub fn queue_for(&self, hash: u64, turn: Option<Turn>, wants_hold: bool, now: Now) -> Queued {
        let shard = &mut *self.shard_of(hash).lock();
        let turn = shard.holds.enqueue(hash, turn, wants_hold);
        let left_ms = shard
            .holds
            .live(&self.shared.total, hash, now.mono_ms)
            .map(|hold| hold.ends_at_ms.saturating_sub(now.mono_ms).max(1));
        let part = shard.part_index(&self.shared, hash);
        let commit = if left_ms.is_some()
            || shard.holds.intent(hash).is_some()
            || (wants_hold && shard.holds.check_free(hash, Some(turn), now.mono_ms).is_err())
        {
            shard.holds.wait(hash, turn)
        } else {
            let part = &mut shard.parts[part];
            part.uncommitted_transaction(hash).filter(|_| !wants_hold).and_then(|seq| {
                let mut tickets = Tickets::default();
                tickets.wait(&mut part.waiters, seq, 0);
                part.range.await_commit(seq);
                tickets.commit()
            })
        };
        Queued { turn, wait: commit.map(|commit| (commit, left_ms.unwrap_or(TURN_MS))) }
    }

    /// Gives up a place in the queue of a key.
    pub fn leave_queue(&self, hash: u64, turn: Turn) {
        self.shard_of(hash).lock().holds.dequeue(hash, turn);
    }

    /// Returns the router and transaction number of the live hold on a key with this hash, if there is one.
    pub fn holder(&self, hash: u64, now: Now) -> Option<(RouterId, u64)> {
        self.shard_of(hash).lock().holds.get(hash).filter(|hold| !hold.is_over(now.mono_ms)).map(|hold| hold.owner)
    }

    /// Refuses new holds in these ranges until their epoch changes, or for a second. Returns whether all their transactions have ended.
    pub fn close_to_holds(&self, ranges: &[RangeId], now: Now) -> bool {
        let mut are_free = true;
        for range in ranges.iter().filter(|range| u32::from(range.0) >> self.shared.range_bits == 0) {
            let shard = &mut *self.shard_of(self.start_of(*range)).lock();
            let part = shard.part_of(*range);
            let (first, last) = shard.hashes_of(&self.shared, part);
            shard.holds.closed.insert(part, now.mono_ms + CLOSED_MS);
            shard.holds.end(&self.shared.total, first..=last, now.mono_ms);
            let is_committing = shard.parts[part].range.last_uncommitted(|effect| effect.is_of_transaction()).is_some();
            are_free &= !is_committing && !shard.holds.has_any(first..=last);
        }
        are_free
    }
}
