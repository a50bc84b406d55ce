//! The reference model's records, and its choice of eviction victims.

use ringhold_model::{NamespaceId, Version, config::Strategy};

use super::{super::rig::OTHER, glob, write::Guard};
use crate::{Now, policy::list_of, records::charge::size_class};

#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) namespace: NamespaceId,
    pub(super) key: String,
    pub(super) value: Vec<u8>,
    pub(super) tags: Vec<&'static str>,
    pub(super) deadline: Option<u64>,
    /// The version that the engine has reported.
    pub(super) version: Version,
    pub(super) own: Option<Strategy>,
    pub(super) order: Order,
}

/// The fields that determine a record's eviction order.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Order {
    /// The logical time at which the record got its position in its eviction list. No two records have the same.
    place: u64,
    /// The use count for LFU.
    uses: u64,
    /// The LFU priority: `uses`, plus the pool's age at the last use if aging is on.
    priority: u64,
    reads: u64,
    created_ms: u64,
    accessed_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) records: Vec<Record>,
    time: u64,
    config: Setup,
    own_config: Option<Setup>,
    /// Whether `OTHER` has a config that equals `config`, and therefore still shares the default pool.
    has_equal_config: bool,
    /// The LFU ages of the default pool and of the pool of the namespace `OTHER`. A pool's age is the highest priority
    /// that it has evicted so far.
    ages: [u64; 2],
    pub(super) evicted: [u64; 2],
    pub(super) expired: [u64; 2],
    pub(super) invalidated: [u64; 2],
}

/// The part of a cache configuration that the model supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Setup {
    pub(super) strategy: Strategy,
    pub(super) max_items: u64,
    pub(super) max_bytes: u64,
    /// Whether LFU aging is on.
    pub(super) ages: bool,
}

impl Default for Setup {
    fn default() -> Self {
        Self { strategy: Strategy::Lru, max_items: 0, max_bytes: 0, ages: false }
    }
}

/// How a write changes an existing record.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Change {
    /// The write replaces the record.
    Replace,
    /// The write increments the record.
    Count,
}

pub(super) fn of(namespace: NamespaceId) -> usize {
    usize::from(namespace == OTHER)
}

impl Order {
    /// Returns the eviction state of a record that is written at `wall_ms`.
    pub(super) fn written(wall_ms: u64) -> Self {
        Self { created_ms: wall_ms, accessed_ms: wall_ms, ..Self::default() }
    }
}

impl Record {
    pub(super) fn charge(&self) -> u64 {
        let tags: usize = self.tags.iter().map(|tag| tag.len() + 1).sum();
        let bytes = 32 + self.key.len() + self.value.len() + tags;
        size_class(bytes as u64) + 56 + 4 + 48 * self.tags.len() as u64
    }

    /// Returns the record's eviction rank. The lowest rank is evicted first.
    fn rank(&self, strategy: Strategy) -> (u64, u64) {
        let place = self.order.place;
        match strategy {
            Strategy::Lfu => (self.order.priority, place),
            Strategy::Ttl => (self.deadline.unwrap_or(u64::MAX), place),
            _ => (0, place),
        }
    }
}

impl Model {
    pub(super) fn expire(&mut self, now: u64) {
        let is_due = |record: &Record| record.deadline.is_some_and(|deadline| deadline <= now);
        for record in self.records.extract_if(.., |record| is_due(record)) {
            self.expired[of(record.namespace)] += 1;
        }
    }

    pub(super) fn find(&self, namespace: NamespaceId, key: &str) -> Option<usize> {
        self.records.iter().position(|record| record.namespace == namespace && record.key == key)
    }

    /// Updates a record's eviction state for an access, in the ways that are the same for a read and a write.
    pub(super) fn touch(&mut self, at: usize) -> &mut Record {
        self.time += 1;
        let strategy = self.strategy(&self.records[at]);
        let age = self.age_of(self.records[at].namespace);
        let record = &mut self.records[at];
        if matches!(strategy, Strategy::Lru | Strategy::Lfu) {
            record.order.place = self.time;
            record.order.uses += 1;
            record.order.priority = record.order.uses + age;
        }
        record
    }

    /// Returns the index of the pool that holds a namespace's records.
    fn pool_of(&self, namespace: NamespaceId) -> usize {
        usize::from(self.own(namespace).is_some())
    }

    fn age_of(&self, namespace: NamespaceId) -> u64 {
        if self.config_of(namespace).ages { self.ages[self.pool_of(namespace)] } else { 0 }
    }

    pub(super) fn read(&mut self, at: usize, now: Now) -> &Record {
        let record = self.touch(at);
        record.order.reads += 1;
        record.order.accessed_ms = now.wall_ms;
        record
    }

    fn config_of(&self, namespace: NamespaceId) -> Setup {
        self.own(namespace).unwrap_or(self.config)
    }

    /// Returns a namespace's own configuration, if it has one.
    fn own(&self, namespace: NamespaceId) -> Option<Setup> {
        self.own_config.filter(|_| namespace == OTHER)
    }

    fn strategy(&self, record: &Record) -> Strategy {
        record.own.unwrap_or(self.config_of(record.namespace).strategy)
    }

    pub(super) fn configure(&mut self, setup: Setup) {
        if self.has_equal_config && setup != self.config {
            self.configure_pool(self.config);
        }
        self.change(|model| {
            if setup.ages && !model.config.ages {
                model.ages[0] = 0;
            }
            model.config = setup;
        });
        self.trim();
    }

    pub(super) fn configure_own(&mut self, setup: Setup) {
        self.has_equal_config = self.own_config.is_none() && setup == self.config && setup.strategy != Strategy::Lfu;
        if !self.has_equal_config {
            self.configure_pool(setup);
        }
    }

    fn configure_pool(&mut self, setup: Setup) {
        self.has_equal_config = false;
        let is_first = self.own_config.is_none();
        self.change(|model| {
            if setup.ages && model.own_config.is_none_or(|own| !own.ages) {
                model.ages[1] = 0;
            }
            model.own_config = Some(setup);
        });
        // A namespace's first own config moves its records to a new pool, where the engine recomputes their LFU counts.
        for at in 0..self.records.len() {
            if is_first && self.records[at].namespace == OTHER {
                self.count_anew(at);
            }
        }
        self.trim();
    }

    /// Recomputes a record's LFU count from its reads, as the engine does when a record changes lists.
    fn count_anew(&mut self, at: usize) {
        let age = self.age_of(self.records[at].namespace);
        let order = &mut self.records[at].order;
        order.uses = order.reads + 1;
        order.priority = order.uses + age;
    }

    /// Applies a configuration change. As in the engine, a namespace's records that change eviction lists swap their
    /// `place` values among themselves, to match the order of the new list.
    fn change(&mut self, change: impl FnOnce(&mut Self)) {
        let how = |model: &Self, record: &Record| (model.strategy(record), model.config_of(record.namespace).ages);
        let before: Vec<_> = self.records.iter().map(|record| how(self, record)).collect();
        change(self);
        let now = |model: &Self, at: usize| how(model, &model.records[at]);
        let all = 0..self.records.len();
        let moved: Vec<_> = all.clone().filter(|at| now(self, *at).0 != before[*at].0).collect();
        for at in
            all.filter(|at| now(self, *at).0 == Strategy::Lfu && now(self, *at) != before[*at]).collect::<Vec<_>>()
        {
            self.count_anew(at);
        }
        for namespace in 0..2 {
            let mut here = moved.clone();
            here.retain(|at| of(self.records[*at].namespace) == namespace);
            let mut places: Vec<_> = here.iter().map(|at| self.records[*at].order.place).collect();
            places.sort_unstable();
            // Sort the moved records as their new list requires. Which list comes first does not matter, because
            // positions are compared only within a list.
            here.sort_by_key(|at| {
                let Record { order, .. } = &self.records[*at];
                let strategy = self.strategy(&self.records[*at]);
                let by_use = matches!(strategy, Strategy::Lru | Strategy::Lfu);
                (list_of(strategy), if by_use { order.accessed_ms } else { order.created_ms }, order.place)
            });
            for (at, place) in here.into_iter().zip(places) {
                self.records[at].order.place = place;
                self.count_anew(at);
            }
        }
    }

    /// Returns the items and bytes of all records or, with `only_own`, of those in the namespace `OTHER`.
    fn held(&self, only_own: bool) -> (u64, u64) {
        let held = self.records.iter().filter(|record| !only_own || record.namespace == OTHER);
        (held.clone().count() as u64, held.map(Record::charge).sum())
    }

    /// Evicts the next victim among all records or, with `only_own`, among those in the namespace `OTHER`.
    fn evict(&mut self, only_own: bool, spared: Option<(NamespaceId, &str)>) {
        let config = self.own_config.filter(|_| only_own).unwrap_or(self.config);
        let (items, bytes) = self.held(only_own);
        let by_items =
            config.max_items != 0 && (config.max_bytes == 0 || items * config.max_bytes >= bytes * config.max_items);
        let there: Vec<_> =
            self.records.iter().filter(|record| !only_own || record.namespace == OTHER).cloned().collect();
        let held = |strategy: Strategy| -> u64 {
            let like = there.iter().filter(|record| self.strategy(record) == strategy);
            like.map(|record| if by_items { 1 } else { record.charge() }).sum()
        };
        let may_go = |record: &&Record| spared != Some((record.namespace, &*record.key));
        // With LFU aging, priorities are comparable only within a pool. So the victim comes from the larger pool,
        // unless that pool has no evictable record.
        let ages = [self.config.ages, self.own_config.is_some_and(|own| own.ages)];
        let apart = !only_own && ages[0] | ages[1];
        let in_pool = |pool: usize| {
            let like = there.iter().filter(|record| self.strategy(record) == Strategy::Lfu);
            like.filter(|record| self.pool_of(record.namespace) == pool).count()
        };
        let by_size = if in_pool(1) >= in_pool(0) { [1, 0] } else { [0, 1] };
        let can_give = |pool: &usize| {
            let like = there.iter().filter(|record| self.strategy(record) == Strategy::Lfu);
            like.filter(may_go).any(|record| self.pool_of(record.namespace) == *pool)
        };
        let from = apart.then(|| by_size.into_iter().find(can_give).unwrap_or_default());
        let candidates = |record: &&Record| {
            let is_here = from.is_none_or(|pool| self.pool_of(record.namespace) == pool);
            may_go(record) && (is_here || self.strategy(record) != Strategy::Lfu)
        };
        let strategies = there.iter().filter(candidates).map(|record| self.strategy(record));
        let most = strategies
            .max_by_key(|strategy| {
                (held(*strategy), *strategy == config.strategy, std::cmp::Reverse(list_of(*strategy)))
            })
            .expect("a single record fits");
        let like = there.iter().filter(candidates).filter(|record| self.strategy(record) == most);
        let victim = like.min_by_key(|record| record.rank(most)).expect("the list holds something");
        let pool = self.pool_of(victim.namespace);
        if most == Strategy::Lfu && ages[pool] {
            self.ages[pool] = self.ages[pool].max(victim.order.priority);
        }
        let at = self.find(victim.namespace, &victim.key).expect("it is there");
        self.evicted[of(self.records.remove(at).namespace)] += 1;
    }

    /// Evicts until the limits hold.
    fn trim(&mut self) {
        loop {
            let is_over = |config: Setup, (items, bytes): (u64, u64)| {
                (config.max_items != 0 && items > config.max_items)
                    || (config.max_bytes != 0 && bytes > config.max_bytes)
            };
            let own = self.own_config.is_some_and(|own| is_over(own, self.held(true)));
            if !own && !is_over(self.config, self.held(false)) {
                return;
            }
            self.evict(own, None);
        }
    }

    /// Evicts until a record fits, sparing the record that it overwrites.
    fn make_room(&mut self, record: &Record) {
        loop {
            let there = self.find(record.namespace, &record.key).map(|at| self.records[at].charge());
            let need = (u64::from(there.is_none()), record.charge().saturating_sub(there.unwrap_or(0)));
            let is_short = |config: Setup, (items, bytes): (u64, u64)| {
                (config.max_items != 0 && need.0 > 0 && items + need.0 > config.max_items)
                    || (config.max_bytes != 0 && need.1 > 0 && bytes + need.1 > config.max_bytes)
            };
            let own = self.own(record.namespace).is_some_and(|own| is_short(own, self.held(true)));
            if !own && !is_short(self.config, self.held(false)) {
                return;
            }
            self.evict(own, Some((record.namespace, &record.key)));
        }
    }

    /// Returns a record's version, if it exists.
    pub(super) fn version(&self, namespace: NamespaceId, key: &str) -> Option<Version> {
        self.find(namespace, key).map(|at| self.records[at].version)
    }

    /// Returns whether a write's condition holds for a key.
    pub(super) fn holds(&self, namespace: NamespaceId, key: &str, guard: Guard) -> bool {
        match guard {
            Guard::None => true,
            Guard::Absent => self.find(namespace, key).is_none(),
            Guard::Present | Guard::Same => self.find(namespace, key).is_some(),
            Guard::Other => false,
        }
    }

    pub(super) fn set(&mut self, mut record: Record, guard: Guard, change: Change) -> &'static str {
        let fits = |config: Setup| config.max_bytes == 0 || record.charge() <= config.max_bytes;
        if !fits(self.config) || !self.own(record.namespace).is_none_or(fits) {
            return "too large";
        }
        if !self.holds(record.namespace, &record.key, guard) {
            return "unmet";
        }
        if let Some(at) = self.find(record.namespace, &record.key) {
            self.touch(at);
        }
        self.make_room(&record);
        self.time += 1;
        let old = self.find(record.namespace, &record.key).map(|at| self.records.remove(at));
        let strategy = self.strategy(&record);
        let is_new = change == Change::Replace;
        let Order { created_ms, accessed_ms, .. } = record.order;
        let age = self.age_of(record.namespace);
        record.order = Order { place: self.time, uses: 1, priority: 1 + age, reads: 0, created_ms, accessed_ms };
        if let Some(old) = old {
            let reads = if is_new { 0 } else { old.order.reads };
            record.order.reads = reads;
            if !is_new {
                record.order.created_ms = old.order.created_ms;
            }
            let stays = self.strategy(&old) == strategy;
            let is_moved = is_new && matches!(strategy, Strategy::Fifo | Strategy::Ttl);
            match stays {
                true if is_moved => {}
                true => {
                    (record.order.place, record.order.uses) = (old.order.place, old.order.uses);
                    record.order.priority = old.order.priority;
                }
                false => (record.order.uses, record.order.priority) = (reads + 1, reads + 1 + age),
            }
        }
        self.records.push(record);
        "stored"
    }

    pub(super) fn remove(&mut self, namespace: NamespaceId, matches: impl Fn(&Record) -> bool) -> u64 {
        let victims = self.records.extract_if(.., |record| record.namespace == namespace && matches(record));
        let removed = victims.count() as u64;
        self.invalidated[of(namespace)] += removed;
        removed
    }

    pub(super) fn keys(&self, namespace: NamespaceId, pattern: Option<&str>) -> Vec<String> {
        let mine = self.records.iter().filter(|record| record.namespace == namespace && glob(pattern, &record.key));
        let mut keys: Vec<_> = mine.map(|record| record.key.clone()).collect();
        keys.sort();
        keys
    }
}
