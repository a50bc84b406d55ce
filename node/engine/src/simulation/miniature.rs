//! A simulated cache: one real eviction policy over slots without keys or values.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use ringhold_model::config::{LfuAging, Strategy};

use crate::{
    policy::{Common, LISTS, Verdict, list_of, order::Policy, queue_of, queues_of, rival_of},
    records::{Slab, Wheel},
};

/// The limits of a cache. They are fractional because they get scaled, and infinite if there is no limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Size {
    pub items: f64,
    pub bytes: f64,
}

impl Size {
    pub(crate) const UNLIMITED: Self = Self { items: f64::INFINITY, bytes: f64::INFINITY };

    pub(crate) fn times(self, factor: f64) -> Self {
        Self { items: self.items * factor, bytes: self.bytes * factor }
    }
}

/// The properties of a simulated item that a write sets.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored {
    pub bytes: u64,
    pub deadline_ms: Option<u64>,
}

/// A simulated cache. Each item has an *owner*, a number that the caller gets back when the item is removed.
#[derive(Debug)]
pub(super) struct Miniature {
    list: usize,
    policy: Box<dyn Policy>,
    common: Common,
    /// The slots keep their owner in `Slot::space`.
    slots: Slab,
    wheel: Wheel,
    /// A lower bound on the next deadline.
    next_due_ms: u64,
    ticks: AtomicU64,
    bytes: u64,
    max_items: u64,
    max_bytes: u64,
}

impl Miniature {
    pub(super) fn new(policy: Strategy) -> Self {
        let list = list_of(policy);
        Self {
            list,
            policy: (LISTS[list].open)(),
            common: Common::default(),
            slots: Slab::new(),
            wheel: Wheel::new(),
            next_due_ms: u64::MAX,
            ticks: AtomicU64::new(1),
            bytes: 0,
            max_items: u64::MAX,
            max_bytes: u64::MAX,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Sets the limits. Items beyond them are evicted by the next call of [`Miniature::evict_for`].
    pub(super) fn configure(&mut self, size: Size, aging: LfuAging) {
        (self.max_items, self.max_bytes) = (size.items.round() as u64, size.bytes as u64);
        self.common.max_items.store(if size.items.is_finite() { self.max_items } else { 0 }, Relaxed);
        self.common.set_lfu_aging(aging);
    }

    /// Moves the items to another policy, in the order of their ranks.
    pub(super) fn set_policy(&mut self, policy: Strategy) {
        let list = list_of(policy);
        if list == self.list {
            return;
        }
        let mut items = Vec::with_capacity(self.len());
        for queue in 0..queues_of(self.list).len() {
            while let Some(at) = self.policy.first(queue) {
                items.push((self.slots.rank(at), at));
                self.policy.remove(&mut self.slots, &self.common, at);
            }
        }
        items.sort_unstable();
        (self.list, self.policy) = (list, (LISTS[list].open)());
        for (rank, at) in items {
            self.policy.insert(&mut self.slots, &self.common, at, rank);
        }
    }

    /// Records a read of the item in slot `at`.
    pub(super) fn read(&mut self, at: u32) {
        let (tick, slot) = (self.tick(), self.slots.get_mut(at));
        slot.access_count = slot.access_count.saturating_add(1);
        self.policy.touch(&mut self.slots, &self.common, at, tick);
    }

    /// Announces the insertion of an item, before room is made for it. Returns false if it can never fit.
    pub(super) fn expect(&self, hash: u64, bytes: u64) -> bool {
        self.common.expect(hash);
        self.max_items > 0 && bytes <= self.max_bytes
    }

    /// Adds an item, and returns its slot.
    pub(super) fn insert(&mut self, hash: u64, owner: u16, item: Stored) -> u32 {
        let (at, tick) = (self.slots.insert(hash, None), self.tick());
        self.slots.get_mut(at).space = owner;
        self.store(at, item);
        self.policy.insert(&mut self.slots, &self.common, at, tick);
        at
    }

    /// Overwrites the item in slot `at`.
    pub(super) fn overwrite(&mut self, at: u32, item: Stored) {
        let tick = self.tick();
        self.policy.touch(&mut self.slots, &self.common, at, tick);
        self.policy.prepare(&mut self.slots, at);
        self.wheel.remove(&mut self.slots, at);
        self.slots.get_mut(at).access_count = 0;
        self.store(at, item);
        self.policy.renew(&mut self.slots, &self.common, at, tick, true);
    }

    fn store(&mut self, at: u32, Stored { bytes, deadline_ms }: Stored) {
        let slot = self.slots.get_mut(at);
        self.bytes = self.bytes + bytes - slot.simulated_charge();
        slot.set_simulated_charge(bytes);
        if let Some(deadline_ms) = deadline_ms {
            self.wheel.insert(&mut self.slots, at, deadline_ms);
            self.next_due_ms = self.next_due_ms.min(deadline_ms);
        }
    }

    /// Removes the item in slot `at`, and returns its owner.
    pub(super) fn remove(&mut self, at: u32) -> u16 {
        self.policy.remove(&mut self.slots, &self.common, at);
        self.wheel.remove(&mut self.slots, at);
        let slot = self.slots.get(at);
        let owner = slot.space;
        self.bytes -= slot.simulated_charge();
        self.slots.remove(at);
        owner
    }

    /// Removes one expired item, if there is one, and returns its owner.
    #[inline]
    pub(super) fn expire(&mut self, now_ms: u64) -> Option<u16> {
        if now_ms < self.next_due_ms {
            return None;
        }
        let mut unlimited = u32::MAX;
        let due = self.wheel.pop_due(&mut self.slots, now_ms, &mut unlimited);
        if due.is_none() {
            self.next_due_ms = self.wheel.next_due_ms().unwrap_or(u64::MAX);
        }
        due.map(|at| self.remove(at))
    }

    /// Evicts one item if this many more items and bytes would not fit, and returns its owner.
    #[inline]
    pub(super) fn evict_for(&mut self, items: u64, bytes: u64) -> Option<u16> {
        let fits = self.len() as u64 + items <= self.max_items && self.bytes + bytes <= self.max_bytes;
        if fits { None } else { self.evict() }
    }

    /// Evicts the policy's next victim. These are the steps of `eviction/victim.rs`, for one shard and without exemptions.
    fn evict(&mut self) -> Option<u16> {
        let Self { list, policy, common, slots, ticks, .. } = self;
        let first = queues_of(*list).start;
        let next_queue = |policy: &dyn Policy| queue_of(*list, common, |queue| policy.len(queue - first)) - first;
        let mut queue = next_queue(&**policy);
        let (victim, is_admitted) = loop {
            match policy.examine(slots, common, queue, ticks) {
                Verdict::Victim(at) => break (at, false),
                Verdict::Spared => {}
                Verdict::Empty if policy.is_empty() => return None,
                Verdict::Empty => queue = next_queue(&**policy),
                Verdict::Contends { uses } => {
                    let rival = policy.first(rival_of(*list, |queue| policy.len(queue - first)) - first)?;
                    break if uses > policy.uses(slots, rival) { (rival, true) } else { (policy.first(queue)?, false) };
                }
            }
        };
        policy.evict(slots, common, victim);
        let owner = self.remove(victim);
        if is_admitted {
            self.policy.admit(&mut self.slots, &self.common, &self.ticks);
        }
        if LISTS[self.list].has_hand && self.len() > 0 {
            self.common.round.fetch_max(self.policy.rank(0).major, Relaxed);
        }
        Some(owner)
    }

    fn tick(&mut self) -> u64 {
        let ticks = self.ticks.get_mut();
        *ticks += 1;
        *ticks - 1
    }
}
