//! What a shard keeps of one range besides its records.

use std::{
    cell::Cell,
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use ringhold_model::{NamespaceId, NodeId, Version, config::Backend};
use smallvec::SmallVec;

use super::{
    commit::{Waiters, Woken},
    effect::Effect,
    fills::{FilledSums, Fills},
    outbox::Outbox,
    sums::Sums,
    unreported::Unreported,
};
use crate::{
    replica::{Output, Range, Submitted},
    table::feed::Feed,
};

thread_local! {
    /// Empty; kept for its memory.
    static OUTPUTS: Cell<Vec<Output>> = const { Cell::new(Vec::new()) };
}

/// What the ranges of all shards share.
#[derive(Debug, Default)]
pub(crate) struct Ranges {
    pub outbox: Outbox,
    pub filled: FilledSums,
    /// Writes answered although only this node holds them and more copies are wanted. Relaxed: a mere count.
    pub single_copy_writes: AtomicU64,
    /// A copy may be on its way in or out: some range may have a wish.
    pub has_wishes: AtomicBool,
    /// A member may not answer, or that may be believed of it somewhere.
    pub has_silences: AtomicBool,
    pub feed: Feed,
}

/// See the module. Everything under the shard's lock. Fields lie in this order, so that a read needs only the first two cache lines.
#[derive(Debug)]
#[repr(C, align(64))]
pub(crate) struct RangeState {
    /// True while its records are in the lists of eviction and in the wheel: this node is the primary that orders their end. Follows a
    /// change of role a little later; see `listing`.
    pub is_listed: bool,
    /// Whether this node was its primary in the epoch before the present one, as far as it knows.
    pub led_before: bool,
    /// True when the plan wants more than one copy.
    pub wants_copies: bool,
    pub range: Range<Effect>,
    pub sums: Sums,
    /// Until then (monotonic milliseconds) a write that is sent again and not known here may have been done before the range
    /// lost all it had, and with it what was known of operations.
    pub unsure_until_ms: u64,
    /// At a copy: the last effect before one that there was no room for.
    pub short_after: Option<u64>,
    pub waiters: Waiters,
    /// `None` until a change of the range is reported to the change feed.
    pub unreported: Option<Box<Unreported>>,
    pub fills: Fills,
    /// Peers in whose queue the range is.
    queued: SmallVec<[NodeId; 2]>,
    /// Peers that are to be told of a commit.
    telling: SmallVec<[NodeId; 2]>,
}

impl RangeState {
    pub(crate) fn new(range: Range<Effect>) -> Self {
        Self {
            range,
            sums: Sums::default(),
            is_listed: false,
            led_before: false,
            wants_copies: false,
            unsure_until_ms: 0,
            short_after: None,
            waiters: Waiters::default(),
            unreported: None,
            fills: Fills::default(),
            queued: SmallVec::new(),
            telling: SmallVec::new(),
        }
    }

    /// Whether this node was the primary when this entry of the log was applied, which may be some epochs' first entry ago.
    pub(crate) fn led_at(&self, index: u64) -> bool {
        if self.range.epoch().0 <= index { self.range.is_primary() } else { self.led_before }
    }

    /// Items of the space with this number that it holds; `None`: of all.
    pub(crate) fn items(&self, only: Option<u16>) -> u64 {
        only.map_or_else(|| self.sums.digest().items, |number| self.sums.of(number).items)
    }

    /// The bytes of the records that [`RangeState::items`] counts.
    pub(crate) fn bytes(&self, only: Option<u16>) -> u64 {
        only.map_or_else(|| self.sums.bytes(), |number| self.sums.of(number).bytes)
    }

    /// Does what the range wants done; `outputs` is empty afterwards.
    #[inline]
    pub(crate) fn act(&mut self, all: &Ranges, outputs: &mut Vec<Output>, woken: &mut Woken) {
        for &output in &*outputs {
            match output {
                Output::Send(node) => self.queue(&all.outbox, node),
                Output::Tell(node) => self.tell(&all.outbox, node),
                Output::Committed(seq) => {
                    let copies = self.range.copies();
                    let count = self.waiters.committed(seq, copies, woken);
                    if copies == 1 && self.wants_copies {
                        all.single_copy_writes.fetch_add(count as u64, Relaxed);
                    }
                    if let Some(unreported) = &mut self.unreported {
                        unreported.publish_committed(seq, &all.feed);
                    }
                }
                Output::Lost => {
                    self.waiters.lost(woken);
                    if let Some(unreported) = self.unreported.take() {
                        unreported.abandon_changes(&all.feed);
                    }
                }
            }
        }
        outputs.clear();
    }

    /// Orders an effect. What it says is only to be sent: nobody is woken by it.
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

    /// The oldest effect about a key that is not committed: what was before it is what may be shown. `None`: the table is right.
    pub(crate) fn uncommitted(&self, space: (NamespaceId, Backend), hash: u64, key: &[u8]) -> Option<&Effect> {
        if !self.range.is_uncommitted() {
            return None;
        }
        self.range.uncommitted(hash, |effect| effect.is_about(space.0, space.1, key))
    }

    /// The number of the newest commit of a transaction on a key that the replicas have not acknowledged yet.
    #[inline]
    pub(crate) fn uncommitted_transaction(&self, hash: u64) -> Option<u64> {
        if !self.range.is_uncommitted() {
            return None;
        }
        self.range.last_uncommitted(|effect| effect.hash == hash && effect.is_of_transaction())
    }

    /// The range is in no queue of `node` any more.
    pub(crate) fn unqueue(&mut self, node: NodeId) {
        self.queued.retain(|queued| *queued != node);
    }

    /// The same for the queue of commits.
    pub(crate) fn told(&mut self, node: NodeId) {
        self.telling.retain(|telling| *telling != node);
    }

    /// Puts it there again, with no word to who sends.
    pub(crate) fn requeue(&mut self, outbox: &Outbox, node: NodeId) {
        if !self.queued.contains(&node) {
            self.queued.push(node);
            outbox.push_again(node, self.range.id());
        }
    }

    fn tell(&mut self, outbox: &Outbox, node: NodeId) {
        if !self.telling.contains(&node) {
            self.telling.push(node);
            outbox.tell(node, self.range.id());
        }
    }

    fn queue(&mut self, outbox: &Outbox, node: NodeId) {
        if !self.queued.contains(&node) {
            self.queued.push(node);
            outbox.push(node, self.range.id());
        }
    }
}
