//! The state that the operations of one request share, and the commits that their responses wait for.

use std::{
    cell::Cell,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use ringhold_model::{
    OpId, RouterId, Version,
    events::EventNames,
    fail_point::FailPoint,
    value::Tier,
    wire::{Action, PointFrame, PointOp},
};

use super::{lookups::Lookups, work::Work};
use crate::{
    replica::{OpResult, message::OpRecord},
    table::{Item, Now, RangeState, Shard, Shared, SpaceInfo, Tickets, Turn, View},
};

/// The state that all operations of one request share.
#[derive(Clone)]
pub(crate) struct RequestContext<'a> {
    pub(crate) info: &'a Arc<SpaceInfo>,
    /// The space of the intents and decisions.
    pub(crate) transactions: &'a SpaceInfo,
    pub(crate) view: u64,
    pub(crate) router: RouterId,
    pub(crate) lowest_open: u64,
    pub(crate) now: Now,
    /// Set if the node has locked the keys and takes care of their rows: the records whose values it has loaded.
    pub(crate) loaded: Option<&'a [Item]>,
    /// The stub's tier in the record that a change is about to store.
    pub(crate) tier: Option<Tier>,
    /// Whether the request comes from `Engine::restore`, which needs no lease and no replicas.
    pub(crate) is_restored: bool,
    /// Whether the items have been stored before, so that no quota may refuse them.
    pub(crate) ignores_quota: bool,
    /// Whether the eviction policies must admit the items that the request stores.
    pub(crate) is_warm_up: bool,
    pub(crate) retry: bool,
    pub(crate) any_replica: bool,
    /// The minimum number of in-sync replicas that a write needs.
    pub(crate) replicas_min: u8,
    /// The request's place in the queue of a held key, if it has waited.
    pub(crate) turn: Option<Turn>,
    /// The time that this request has spent waiting for held keys, in milliseconds. It is deducted from the lifetime of
    /// the holds that the request acquires.
    pub(crate) waited_ms: u64,
    /// The total size of the replies that the request's programs have produced so far, and of its intents.
    pub(crate) reply_bytes: Cell<usize>,
    /// The CPU time that the request's scripts have taken so far.
    pub(crate) script_time: Cell<Duration>,
    /// The keyspace event names for the staged record that is being applied, as its program set them.
    pub(crate) event_names: Cell<EventNames>,
    /// The lookups of the program that ran last.
    pub(crate) lookups: Cell<Lookups>,
    /// The work of the current operation.
    pub(crate) work: Work,
}

/// The reply bytes and the script time that a request has used. The node keeps them between the steps of a request for stored items.
#[derive(Debug, Default)]
pub struct Spent {
    reply_bytes: AtomicUsize,
    script_time_ns: AtomicU64,
}

impl Spent {
    /// Runs `act` with these amounts in its context, and keeps what it has added.
    pub(super) fn within<T>(&self, context: &RequestContext<'_>, act: impl FnOnce() -> T) -> T {
        context.reply_bytes.set(self.reply_bytes.load(Relaxed));
        context.script_time.set(Duration::from_nanos(self.script_time_ns.load(Relaxed)));
        let result = act();
        self.reply_bytes.store(context.reply_bytes.get(), Relaxed);
        self.script_time_ns.store(context.script_time.get().as_nanos() as u64, Relaxed);
        result
    }

    /// Returns the total size of the replies.
    pub(super) fn reply_bytes(&self) -> usize {
        self.reply_bytes.load(Relaxed)
    }

    /// Counts replies that were produced without these amounts in their context.
    pub fn add_reply_bytes(&self, bytes: usize) {
        self.reply_bytes.fetch_add(bytes, Relaxed);
    }

    /// Sets the total size of the replies, which includes those of the items in memory.
    pub fn set_reply_bytes(&self, bytes: usize) {
        self.reply_bytes.store(bytes, Relaxed);
    }
}

/// Registers the commits that one operation's response must wait for.
pub(crate) struct Waits<'a> {
    pub(crate) tickets: &'a mut Tickets,
    /// The operation's position in its request.
    pub(crate) at: u32,
}

impl Waits<'_> {
    /// Makes the response wait until the effect `seq` is committed. `None` means that it is committed already.
    pub(crate) fn on(&mut self, part: &mut RangeState, seq: Option<u64>) {
        if let Some(seq) = seq.filter(|_| !FailPoint::AnswerBeforeCommit.is_set()) {
            self.tickets.wait(&mut part.waiters, seq, self.at);
            part.range.await_commit(seq);
        }
    }

    /// Makes the response wait for all uncommitted effects on the key, because the result may depend on them (rule S5).
    pub(crate) fn on_key(&mut self, part: &mut RangeState, hash: u64) {
        if part.range.is_uncommitted() {
            let seq = part.range.last_uncommitted(|effect| effect.hash == hash);
            self.on(part, seq);
        }
    }
}

impl<'a> RequestContext<'a> {
    pub(crate) fn of<O>(request: &PointFrame<O>, view: &'a View, info: &'a Arc<SpaceInfo>, now: Now) -> Self {
        Self {
            info,
            transactions: view.transactions().unwrap_or(info),
            view: view.index,
            router: request.router,
            lowest_open: request.lowest_open,
            now,
            loaded: None,
            tier: None,
            is_restored: false,
            ignores_quota: false,
            is_warm_up: false,
            retry: request.retry,
            any_replica: request.any_copy,
            replicas_min: view.min_in_sync,
            turn: None,
            waited_ms: 0,
            script_time: Cell::default(),
            event_names: Cell::default(),
            reply_bytes: Cell::new(0),
            lookups: Cell::default(),
            work: Work::at(None),
        }
    }

    /// Returns the token of the key's claim, if the write may use it. This depends on the write's tags, because a claim
    /// does not allow storing an item with a tag that has been invalidated since the claim was granted.
    pub(crate) fn token(&self, shared: &Shared, shard: &Shard, op: &PointOp<'_>) -> Option<Version> {
        let tags = match &op.action {
            Action::Set { record, .. } | Action::Swap { record, .. } | Action::Increment { record, .. } => {
                &record.tags[..]
            }
            _ => &[],
        };
        shard.claims.token((self.info.number, op.hash), tags, &shared.invalidations, self.now.mono_ms)
    }

    /// Converts a TTL into a deadline on the monotonic clock.
    pub(crate) fn deadline_ms(&self, ttl_ms: Option<u64>) -> Option<u64> {
        ttl_ms.map(|ttl_ms| self.now.mono_ms.saturating_add(ttl_ms))
    }

    /// Builds the operation record that is replicated with the write's effect (rule S4).
    pub(crate) fn op_record(&self, id: OpId, result: OpResult) -> OpRecord {
        OpRecord { id, lowest_open: self.lowest_open, result }
    }
}
