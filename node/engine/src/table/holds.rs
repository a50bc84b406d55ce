//! The keys of a shard that transactions hold, and the operations that wait for them (rule S6).
//!
//! Holds exist only in the memory of a range's primary, and end with its epoch. Waiting operations queue up per key. A
//! hold is granted only to the head of the queue, so a stream of transactions starves neither other transactions nor
//! plain operations.
//!
//! An [intent](super::intent_record) blocks its key like a hold, but at every replica, and until its record is removed (rule S8).

use std::{
    collections::{BTreeMap, VecDeque},
    ops::RangeInclusive,
    sync::Arc,
};

use ringhold_model::{RouterId, fail_point::FailPoint, wire::Fault};

use super::{
    intent_record::IntentHead,
    overwrites::ReservedOverwrite,
    quota::Allowance,
    range::{Commit, Tickets, Waiters, Wakeups},
    staged::Staged,
};
use crate::{policy::Pool, records::Budget};

/// The most holds of one space in one shard, so that one namespace cannot use up the holds of another. It is twice a shard's part of
/// the largest transaction.
const SPACE_HOLDS_MAX: usize = 32_768;

/// The time that the head of a queue has to take a free key. After that, its router or connection is assumed to have
/// stalled, and it loses its place.
pub(crate) const TURN_MS: u64 = 250;

/// The holds of a shard.
#[derive(Debug, Default)]
pub(crate) struct Holds {
    /// The entries by key hash. Every entry has a hold, an intent or a waiter.
    keys: BTreeMap<u64, Entry>,
    /// The number of holds of each space that has any.
    counts: BTreeMap<u16, usize>,
    /// Ranges that are about to be handed over, by their index in the shard, with the time until which they grant no holds.
    pub closed: BTreeMap<usize, u64>,
    /// By key hash and space number, the room that is reserved for writes that are removing their keys' rows.
    pub overwrites: BTreeMap<(u64, u16), ReservedOverwrite>,
    last_turn: u64,
}

#[derive(Debug, Default)]
struct Entry {
    hold: Option<Box<Hold>>,
    intent: Option<IntentHead>,
    queue: VecDeque<Waiter>,
    /// The waiter at the head of the queue that has not taken the free key yet, and the time when another request first
    /// found it in the way. It loses its place [`TURN_MS`] after that time.
    slow_head: Option<(Turn, u64)>,
}

/// A transaction's exclusive right to a key.
#[derive(Debug)]
pub(crate) struct Hold {
    /// The transaction's id: its router, and that router's transaction number.
    pub owner: (RouterId, u64),
    pub space: u16,
    pub key: Box<str>,
    /// The operation number of the transaction's last step. A step with a lower number is a late duplicate, and is
    /// refused.
    pub last_n: u64,
    pub ends_at_ms: u64,
    pub staged: Staged,
    /// Whether a clear or an invalidation has begun that would remove the staged record.
    pub is_invalidated: bool,
    /// Whether a fence waits for this hold to end.
    pub is_fenced: bool,
    pub purpose: HoldPurpose,
    /// The room that the staged record needs beyond the live one.
    pub reserved: Option<Reservation>,
}

/// The purpose of a hold, which its first step determines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HoldPurpose {
    /// The transaction may read and write anything.
    Any,
    /// The transaction replaces or removes the item, and keeps nothing of it, not even the TTL.
    Replace,
    /// The transaction reads the item, and writes no key at all.
    Reread,
}

impl HoldPurpose {
    /// Returns whether the transaction could store something of this item elsewhere. Fences ignore all other holds.
    pub(crate) const fn may_carry_data(self) -> bool {
        matches!(self, Self::Any)
    }
}

/// Room that has been reserved from the limits and the quota, but that no record uses yet.
#[derive(Debug)]
pub(crate) struct Reservation {
    pub pool: Arc<Pool>,
    pub allowance: Option<Arc<Allowance>>,
    pub items: u64,
    pub bytes: u64,
}

impl Reservation {
    /// Returns whether this is enough for a record that needs these items and bytes in `pool`.
    pub(crate) fn covers(&self, pool: &Arc<Pool>, items: u64, bytes: u64) -> bool {
        Arc::ptr_eq(&self.pool, pool) && self.items >= items && self.bytes >= bytes
    }

    /// Releases the reservation, except for the `items` and `bytes` that a record is about to use. The quota's part is
    /// released in full, because inserting the record counts it again.
    pub(crate) fn release_but(self, total: &Budget, items: u64, bytes: u64) {
        self.pool.release(total, self.items - items, self.bytes - bytes);
        if let Some(allowance) = self.allowance {
            allowance.led.release(self.items, self.bytes);
        }
    }
}

impl Hold {
    pub(crate) fn is_over(&self, now_ms: u64) -> bool {
        self.ends_at_ms <= now_ms && !FailPoint::KeepHoldsForever.is_set()
    }

    /// Ends the hold without a commit.
    pub(crate) fn discard(self, total: &Budget) {
        if let Some(reserved) = self.reserved {
            reserved.release_but(total, 0, 0);
        }
    }
}

/// A place in the queue of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Turn(u64);

#[derive(Debug)]
struct Waiter {
    turn: Turn,
    wants_hold: bool,
    wake: Waiters,
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let mut wakeups = Wakeups::default();
        self.wake.lost(&mut wakeups);
        wakeups.wake();
    }
}

impl Entry {
    const fn is_free(&self) -> bool {
        self.hold.is_none() && self.intent.is_none()
    }

    /// Wakes the waiters that can proceed if the key is free: all plain operations, and a transaction at the head of
    /// the queue.
    fn wake(&mut self) {
        if self.is_free() {
            let mut wakeups = Wakeups::default();
            let runnable = self.queue.iter_mut().enumerate().filter(|(at, waiter)| *at == 0 || !waiter.wants_hold);
            runnable.for_each(|(_, waiter)| waiter.wake.lost(&mut wakeups));
            wakeups.wake();
        }
    }
}

impl Holds {
    /// Returns whether a key with this hash has a hold, even an expired one, an intent, or room for an overwrite.
    #[inline]
    pub(crate) fn has(&self, hash: u64) -> bool {
        (!self.keys.is_empty() && self.keys.get(&hash).is_some_and(|entry| !entry.is_free()))
            || self.is_overwritten(hash)
    }

    /// Returns whether room is reserved for an overwrite of a key with this hash.
    #[inline]
    pub(crate) fn is_overwritten(&self, hash: u64) -> bool {
        !self.overwrites.is_empty() && self.overwrites.range((hash, 0)..=(hash, u16::MAX)).next().is_some()
    }

    /// Returns whether any key in this interval of hashes has a hold.
    pub(crate) fn has_any(&self, hashes: RangeInclusive<u64>) -> bool {
        self.keys.range(hashes).any(|(_, entry)| entry.hold.is_some())
    }

    /// Returns all holds with their key hashes, including expired holds.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Hold)> {
        self.keys.iter().filter_map(|(hash, entry)| Some((*hash, entry.hold.as_deref()?)))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Hold> {
        self.keys.values_mut().filter_map(|entry| entry.hold.as_deref_mut())
    }

    pub(crate) fn get(&self, hash: u64) -> Option<&Hold> {
        self.keys.get(&hash)?.hold.as_deref()
    }

    pub(crate) fn get_mut(&mut self, hash: u64) -> Option<&mut Hold> {
        self.keys.get_mut(&hash)?.hold.as_deref_mut()
    }

    #[inline]
    pub(crate) fn intent(&self, hash: u64) -> Option<IntentHead> {
        if self.keys.is_empty() { None } else { self.keys.get(&hash)?.intent }
    }

    /// Returns the intent on a key if it belongs to this transaction.
    pub(crate) fn intent_of(&self, hash: u64, transaction: u64) -> Option<IntentHead> {
        self.intent(hash).filter(|intent| intent.transaction == transaction)
    }

    /// Returns all intents with their key hashes.
    pub(crate) fn intents(&self) -> impl Iterator<Item = (u64, IntentHead)> {
        self.keys.iter().filter_map(|(hash, entry)| Some((*hash, entry.intent?)))
    }

    /// Notes that a key has got an intent, or has lost it.
    pub(super) fn set_intent(&mut self, hash: u64, intent: Option<IntentHead>) {
        self.keys.entry(hash).or_default().intent = intent;
        if intent.is_none() {
            self.wake_or_forget(hash);
        }
    }

    /// Returns whether a plain write of this key has to wait. An expired hold is discarded.
    #[inline]
    pub(crate) fn blocks(&mut self, total: &Budget, space: u16, hash: u64, now_ms: u64) -> bool {
        !self.keys.is_empty()
            && (self.live(total, hash, now_ms).is_some_and(|hold| hold.space == space)
                || (self.intent(hash).is_some() && !FailPoint::WritesIgnoreIntents.is_set()))
    }

    /// Returns whether a plain read of this key has to wait.
    ///
    /// A transaction stages all its writes before it commits any, so a key without a staged write can be read as it is.
    /// The exception is a record that has expired under the hold: the read would miss it, and the transaction could
    /// still extend its TTL. The same can happen to any field of a hash that has a TTL.
    #[inline]
    pub(crate) fn blocks_reads(&mut self, total: &Budget, space: u16, hash: u64, now_ms: u64) -> bool {
        let blocks = |hold: &Hold| {
            let has_expired = hold.staged.record.as_ref().is_some_and(|it| (1..=now_ms).contains(&it.deadline_ms));
            let may_lose_fields = hold.staged.record.as_ref().is_some_and(|it| it.block.has_field_ttls());
            hold.space == space && (hold.staged.has_effect() || has_expired || may_lose_fields)
        };
        !self.keys.is_empty() && (self.live(total, hash, now_ms).is_some_and(blocks) || self.intent(hash).is_some())
    }

    /// Returns the hold on a key. An expired hold is discarded instead.
    pub(crate) fn live(&mut self, total: &Budget, hash: u64, now_ms: u64) -> Option<&Hold> {
        if self.get(hash)?.is_over(now_ms) {
            // The hold has timed out, so its router may have stalled. Each transaction that this router has queued
            // would then take the key and block it for another full timeout. So drop all queued transactions; those of
            // working routers will retry.
            self.keys.get_mut(&hash)?.queue.retain(|waiter| !waiter.wants_hold);
            self.take(hash)?.discard(total);
        }
        self.get(hash)
    }

    /// Checks that the key is not held and that no waiter is ahead of `turn`.
    ///
    /// # Errors
    /// `Held` if the key is held or another waiter is first, and `HoldLost` if `turn` has lost its place in the queue.
    pub(crate) fn check_free(&mut self, hash: u64, turn: Option<Turn>, now_ms: u64) -> Result<(), Fault> {
        let entry = self.keys.get_mut(&hash);
        if turn
            .is_some_and(|turn| entry.as_ref().is_none_or(|entry| entry.queue.iter().all(|waiter| waiter.turn != turn)))
        {
            return Err(Fault::HoldLost);
        }
        let Some(entry) = entry else { return Ok(()) };
        let head = entry.queue.front().map(|head| head.turn).filter(|head| Some(*head) != turn);
        match (entry.is_free(), head, entry.slow_head) {
            (false, ..) => return Err(Fault::Held),
            (true, None, _) => return Ok(()),
            (true, Some(head), Some((slow, since_ms))) if slow == head => {
                if now_ms >= since_ms + TURN_MS {
                    self.dequeue(hash, head);
                    return self.check_free(hash, turn, now_ms);
                }
            }
            (true, Some(head), _) => entry.slow_head = Some((head, now_ms)),
        }
        Err(Fault::Held)
    }

    /// Returns whether a space is below its limit of holds.
    pub(crate) fn has_room(&self, space: u16) -> bool {
        self.counts.get(&space).is_none_or(|count| *count < SPACE_HOLDS_MAX)
    }

    /// Returns whether a range grants no holds because it is about to be handed over.
    pub(crate) fn is_closed(&self, part: usize, now_ms: u64) -> bool {
        self.closed.get(&part).is_some_and(|until_ms| now_ms < *until_ms)
    }

    /// Inserts a hold on a key that has none.
    pub(crate) fn insert(&mut self, hash: u64, hold: Hold) {
        *self.counts.entry(hold.space).or_default() += 1;
        let entry = self.keys.entry(hash).or_default();
        (entry.hold, entry.slow_head) = (Some(Box::new(hold)), None);
    }

    /// Removes a hold and wakes its waiters. The caller is responsible for its reservation.
    pub(crate) fn take(&mut self, hash: u64) -> Option<Hold> {
        let hold = self.keys.get_mut(&hash)?.hold.take()?;
        match self.counts.get_mut(&hold.space) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = self.counts.remove(&hold.space),
        }
        self.wake_or_forget(hash);
        Some(*hold)
    }

    /// Discards the holds in this interval of hashes that have expired by `now_ms`.
    pub(crate) fn end(&mut self, total: &Budget, hashes: RangeInclusive<u64>, now_ms: u64) {
        let held: Vec<u64> = self.keys.range(hashes).map(|(hash, _)| *hash).collect();
        held.into_iter().for_each(|hash| _ = self.live(total, hash, now_ms));
    }

    /// Sets `is_invalidated` on the space's holds that a clear or an invalidation affects: those whose key `matches`,
    /// or whose staged record has one of `tags`.
    pub(crate) fn invalidate(&mut self, space: u16, tags: &[&str], matches: impl Fn(&str) -> bool) {
        let holds = self.keys.values_mut().filter_map(|entry| entry.hold.as_mut());
        for hold in holds.filter(|hold| hold.space == space && hold.purpose != HoldPurpose::Reread) {
            let is_tagged = hold.staged.record.iter().any(|record| record.block.tags().any(|tag| tags.contains(&tag)));
            hold.is_invalidated |= is_tagged || matches(&hold.key);
        }
    }

    /// Queues an operation for a key, or keeps its place if it has a turn already.
    pub(crate) fn enqueue(&mut self, hash: u64, turn: Option<Turn>, wants_hold: bool) -> Turn {
        let is_queued = |turn: &Turn| {
            self.keys.get(&hash).is_some_and(|entry| entry.queue.iter().any(|waiter| waiter.turn == *turn))
        };
        // A transaction that has lost its place is not queued again: `check_free` fails it, and it restarts.
        turn.filter(|turn| wants_hold || is_queued(turn)).unwrap_or_else(|| {
            self.last_turn += 1;
            let turn = Turn(self.last_turn);
            self.keys.entry(hash).or_default().queue.push_back(Waiter { turn, wants_hold, wake: Waiters::default() });
            turn
        })
    }

    /// Returns a future that completes when the operation with this turn should check the key again.
    pub(crate) fn wait(&mut self, hash: u64, turn: Turn) -> Option<Commit> {
        let waiter = self.keys.get_mut(&hash)?.queue.iter_mut().find(|waiter| waiter.turn == turn)?;
        waiter.wake.forget_gone();
        let mut tickets = Tickets::default();
        tickets.wait(&mut waiter.wake, 0, 0);
        tickets.commit()
    }

    /// Removes a waiter from a key's queue.
    pub(crate) fn dequeue(&mut self, hash: u64, turn: Turn) {
        if let Some(entry) = self.keys.get_mut(&hash) {
            entry.queue.retain(|waiter| waiter.turn != turn);
            self.wake_or_forget(hash);
        }
    }

    fn wake_or_forget(&mut self, hash: u64) {
        match self.keys.get_mut(&hash) {
            Some(entry) if entry.is_free() && entry.queue.is_empty() => _ = self.keys.remove(&hash),
            Some(entry) => entry.wake(),
            None => {}
        }
    }
}
