//! A shard's state for one range, and how it carries out the outputs of the range's state machine.

use std::{
    cell::Cell,
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use ringhold_model::{NamespaceId, NodeId, Version, config::Backend};
use smallvec::SmallVec;

use super::{
    commit::{Waiters, Wakeups},
    effect::Effect,
    fills::{ChunkRoom, FilledSums, Fills},
    outbox::Outbox,
    sums::Sums,
    unreported::Unreported,
};
use crate::{
    replica::{Output, Range, Submitted},
    table::{feed::Feed, jobs::relisting::Relisting},
};

thread_local! {
    /// An empty buffer for outputs, reused to avoid an allocation for each write.
    static OUTPUTS: Cell<Vec<Output>> = const { Cell::new(Vec::new()) };
}

/// The replication state that the ranges of all shards share.
#[derive(Debug, Default)]
pub(crate) struct Ranges {
    pub outbox: Outbox,
    pub filled: FilledSums,
    /// The number of writes that were acknowledged with a single replica although the plan wants more. It is only a
    /// statistic.
    pub single_copy_writes: AtomicU64,
    /// Whether a range may need a membership change. While this is unset, no scan for proposals is needed.
    pub has_proposals: AtomicBool,
    /// Whether a member may be late, or a range may still record it as late. While this is unset, no scan for
    /// exclusions is needed.
    pub has_late_members: AtomicBool,
    /// Whether fills use only the free room of their receivers. It is set when a node that saves its ranges stops.
    pub fills_without_evicting: AtomicBool,
    /// The monotonic time from which this node evicts for a chunk even if its replicas lag.
    pub next_chunk_eviction_ms: AtomicU64,
    /// The monotonic time until which fills leave room free for writes, because a replicated message did not fit.
    pub spare_room_until_ms: AtomicU64,
    /// Whether a range may have retained records to free. Only the thread that applies states and runs steps writes it.
    pub has_retained: AtomicBool,
    pub feed: Feed,
}

/// A shard's state for one range, protected by the shard's lock. The field order lets a read touch only the first two
/// cache lines.
#[derive(Debug)]
#[repr(C, align(64))]
pub(crate) struct RangeState {
    /// Whether the range's records belong in the eviction lists and the timing wheel, which is the case on the primary.
    pub is_listed: bool,
    /// Whether the records have followed the last change of `is_listed`; see `eviction::listing`.
    pub relisting: Relisting,
    /// Whether this node was the range's primary before the latest change of epoch that it has applied.
    pub led_before: bool,
    /// Whether the plan wants more than one replica of the range.
    pub wants_replicas: bool,
    pub range: Range<Effect>,
    pub sums: Sums,
    /// A reset of the range discards the stored results of its writes. Until this monotonic time, a retry that has no
    /// stored result may therefore have been applied before, and fails with `Unknown`.
    pub unsure_until_ms: u64,
    /// At a replica, the range's fill cursor or applied sequence number when a message last did not fit. If it is
    /// unchanged at the next shortage, the same chunk or effect has failed to fit again.
    pub short_after: Option<u64>,
    /// At a replica, the last effect whose lack of room held up a dirty record, and the monotonic time of its first refusal.
    pub blocked_since: Option<(Version, u64)>,
    /// The monotonic time since which this node has been in sync without a break, and so has seen all removals.
    pub in_sync_since_ms: u64,
    /// The monotonic time at which this node last saw the range being reset.
    pub lost_at_ms: Option<u64>,
    pub waiters: Waiters,
    /// The change events that wait for their effects to be committed. It is `None` until the range's first event.
    pub unreported: Option<Box<Unreported>>,
    pub fills: Fills,
    pub chunk_room: ChunkRoom,
    /// The peers in whose send queue the range is.
    queued: SmallVec<NodeId, 2>,
    /// The peers in whose queue of commit notices the range is.
    notice_queued: SmallVec<NodeId, 2>,
}

impl RangeState {
    pub(crate) fn new(range: Range<Effect>) -> Self {
        Self {
            range,
            sums: Sums::default(),
            is_listed: false,
            relisting: Relisting::Done,
            led_before: false,
            wants_replicas: false,
            unsure_until_ms: 0,
            short_after: None,
            blocked_since: None,
            in_sync_since_ms: 0,
            lost_at_ms: None,
            waiters: Waiters::default(),
            unreported: None,
            fills: Fills::default(),
            chunk_room: ChunkRoom::default(),
            queued: SmallVec::new(),
            notice_queued: SmallVec::new(),
        }
    }

    /// Returns whether this node was the primary when the Raft log entry `index` was applied. An entry from before the
    /// current epoch is assumed to belong to the previous epoch.
    pub(crate) fn led_at(&self, index: u64) -> bool {
        if self.range.epoch().0 <= index { self.range.is_primary() } else { self.led_before }
    }

    /// Whether this node leads the range, and some of its records may not be in the eviction lists yet.
    pub(crate) fn is_entering_lists(&self) -> bool {
        self.is_listed && self.relisting != Relisting::Done
    }

    /// Whether any of the range's records may be in the eviction lists.
    pub(crate) fn may_be_in_lists(&self) -> bool {
        self.is_listed || self.relisting != Relisting::Done
    }

    /// Returns the range's number of items in the space `only`, or in all spaces if that is `None`.
    pub(crate) fn items(&self, only: Option<u16>) -> u64 {
        only.map_or_else(|| self.sums.digest().items, |number| self.sums.of(number).items)
    }

    /// Returns the bytes of the records that [`RangeState::items`] counts.
    pub(crate) fn bytes(&self, only: Option<u16>) -> u64 {
        only.map_or_else(|| self.sums.bytes(), |number| self.sums.of(number).bytes)
    }

    /// Carries out the state machine's `outputs` and clears them. Resolved tickets are added to `wakeups`.
    #[inline]
    pub(crate) fn apply_outputs(&mut self, all: &Ranges, outputs: &mut Vec<Output>, wakeups: &mut Wakeups) {
        for &output in &*outputs {
            match output {
                Output::Send(node) => self.queue(&all.outbox, node),
                Output::Tell(node) => self.queue_notice(&all.outbox, node),
                Output::Committed(seq) => {
                    let copies = self.range.copies();
                    let count = self.waiters.committed(seq, copies, wakeups);
                    if copies == 1 && self.wants_replicas {
                        all.single_copy_writes.fetch_add(count as u64, Relaxed);
                    }
                    if let Some(unreported) = &mut self.unreported {
                        unreported.publish_committed(seq, &all.feed);
                    }
                }
                Output::Lost => {
                    self.waiters.lost(wakeups);
                    if let Some(unreported) = self.unreported.take() {
                        unreported.abandon_changes(&all.feed);
                    }
                }
            }
        }
        outputs.clear();
    }

    /// Appends an effect to the range's history as its primary, and queues the range for sending to the other members.
    /// This never commits an earlier effect, so there are no waiting requests to wake.
    pub(crate) fn submit(&mut self, all: &Ranges, effect: impl FnOnce(Version) -> Effect) -> Submitted {
        if !self.range.has_peers() {
            return self.range.submit(effect, &mut Vec::new());
        }
        let mut outputs = OUTPUTS.take();
        let submitted = self.range.submit(effect, &mut outputs);
        for output in outputs.drain(..) {
            if let Output::Send(node) = output {
                self.queue(&all.outbox, node);
            }
        }
        OUTPUTS.set(outputs);
        submitted
    }

    /// Returns the oldest uncommitted effect on a key, whose previous record is the one that readers may see. `None`
    /// means that the table's record is committed.
    pub(crate) fn uncommitted(&self, space: (NamespaceId, Backend), hash: u64, key: &[u8]) -> Option<&Effect> {
        if !self.range.is_uncommitted() {
            return None;
        }
        self.range.uncommitted(hash, |effect| effect.changes_key(space.0, space.1, key))
    }

    /// Returns the sequence number of the newest effect with which a transaction wrote this key, if the replicas have
    /// not acknowledged that effect yet.
    #[inline]
    pub(crate) fn uncommitted_transaction(&self, hash: u64) -> Option<u64> {
        if !self.range.is_uncommitted() {
            return None;
        }
        self.range.last_uncommitted(|effect| effect.hash == hash && effect.is_of_transaction())
    }

    /// Records that the range has been removed from the send queue of `node`.
    pub(crate) fn unqueue(&mut self, node: NodeId) {
        self.queued.retain(|queued| *queued != node);
    }

    /// Records that the range has been removed from the commit-notice queue of `node`.
    pub(crate) fn unqueue_notice(&mut self, node: NodeId) {
        self.notice_queued.retain(|notice_queued| *notice_queued != node);
    }

    /// Puts the range back into the send queue of `node`, without waking the sender.
    pub(crate) fn requeue(&mut self, outbox: &Outbox, node: NodeId) {
        if !self.queued.contains(&node) {
            self.queued.push(node);
            outbox.push_again(node, self.range.id());
        }
    }

    fn queue_notice(&mut self, outbox: &Outbox, node: NodeId) {
        if !self.notice_queued.contains(&node) {
            self.notice_queued.push(node);
            outbox.push_notice(node, self.range.id());
        }
    }

    fn queue(&mut self, outbox: &Outbox, node: NodeId) {
        if !self.queued.contains(&node) {
            self.queued.push(node);
            outbox.push(node, self.range.id());
        }
    }
}
