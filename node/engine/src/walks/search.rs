//! Finds the matching records of one shard in the cheapest way, for walks that do not need them in hash order.
//!
//! Whatever the source, a record that exists throughout the search is visited exactly once.

use std::{
    collections::BTreeSet,
    ops::{ControlFlow, RangeInclusive},
};

use xxhash_rust::xxh3::xxh3_128;

use super::selection::{SLOTS_PER_LOCK, Selected};
use crate::table::{Engine, INDEXED_RECORDS_MIN, Now, PrefixIndex, Shard};

/// Following a pointer to a record costs about as much as reading this many records in the order of their slots.
const READS_PER_LOOKUP: usize = 3;
/// It also costs about as much as skipping this many slots of other ranges or spaces.
const SKIPS_PER_LOOKUP: usize = 12;

/// The structure in which a search looks for records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The leaves of the prefix index that may hold matches.
    Leaves,
    /// The slots that the tag index has for the walk's tag.
    Tag,
    /// All slots of the shard, which lie side by side in memory.
    Slots,
    /// The buckets of the hash index, in the requested ranges.
    Buckets,
}

/// The matches that a walk needs from a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Demand {
    All,
    /// The first ones in key order.
    FirstKeys,
    /// This many, in hash order. `passed` is the number of shards that have not filled the page.
    Page {
        records: usize,
        passed: usize,
    },
}

/// The part of a search that is still of interest. Its visitor may narrow it.
#[derive(Debug)]
pub(crate) struct Interest {
    /// Records with other hashes may be left out.
    pub hashes: RangeInclusive<u64>,
    /// Records with higher keys may be left out.
    pub last_key: Option<Box<str>>,
    /// Whether the search ignores a stop once it has begun.
    pub must_finish: bool,
}

impl Interest {
    pub(crate) const fn everything() -> Self {
        Self { hashes: 0..=u64::MAX, last_key: None, must_finish: false }
    }
}

/// The callback of a search, which gets the slots of some matches under the shard's lock.
pub(crate) type Found<'a> = dyn FnMut(&mut Shard, &[u32], &mut Interest) -> ControlFlow<()> + 'a;

/// The position of a search in the prefix index.
struct LeafCursor {
    /// The position in the prefixes of [`Selected::keys`].
    prefix: usize,
    /// The lowest key that has not been visited, or nothing before the prefix's first leaf.
    key: Vec<u8>,
}

impl Engine {
    /// Chooses the cheapest source for a shard. If a prefix index could serve the walk, it asks for one to be built.
    pub(crate) fn source_for(&self, number: usize, selected: &Selected<'_>, demand: Demand, now: Now) -> Source {
        let (mut shard, space) = (self.shards[number].lock(), selected.info.number);
        let records = shard.space_at(space).map_or(0, |space| space.index.len());
        if let (Some(tag), Demand::Page { records: wanted, .. }) = (selected.tag, demand) {
            // The tag index costs all records with the tag. If there are more than this, hash order fills the page sooner.
            let tagged_max = wanted.saturating_mul(records).isqrt();
            let is_rare = shard.space_at(space).is_some_and(|space| space.tags.slots(tag, 0).nth(tagged_max).is_none());
            return if is_rare { Source::Tag } else { Source::Buckets };
        }
        let is_plain_page = !selected.has_pattern() && matches!(demand, Demand::Page { .. });
        if records < INDEXED_RECORDS_MIN || is_plain_page {
            return Source::Buckets;
        }
        let wants_index = !selected.keys.prefixes.is_empty() && (selected.has_pattern() || demand == Demand::FirstKeys);
        let first_hash = shard.first_hash(&self.shared);
        let index = wants_index.then(|| shard.want_prefix_index(space, first_hash, now)).flatten();
        let candidates: Option<usize> = index.map(|index| {
            let prefixes = selected.keys.prefixes.iter().filter(|prefix| index.may_have(prefix));
            prefixes.map(|prefix| index.tree.slots_about(prefix.as_bytes())).sum()
        });
        if candidates.is_some_and(|candidates| candidates <= INDEXED_RECORDS_MIN || demand == Demand::FirstKeys) {
            return Source::Leaves;
        }
        // The costs are counted in lookups.
        let parts = shard.parts.iter().filter(|part| selected.wants(part.range.id()));
        let requested = parts.map(|part| part.items(Some(space))).sum::<u64>() as usize;
        let in_slots = shard.slots.capacity() / SKIPS_PER_LOOKUP + requested / READS_PER_LOOKUP;
        let in_buckets = match demand {
            // In hash order, the walk ends as soon as the page is full. That is unlikely once a whole shard has not
            // filled it. The first one does not count, because the page may have begun at its very end.
            Demand::Page { records: wanted, passed: 0 | 1 } => {
                requested.min(wanted.saturating_mul(records) / candidates.unwrap_or(records))
            }
            _ => requested,
        };
        match candidates {
            Some(candidates) if candidates < in_slots.min(in_buckets) => Source::Leaves,
            // A stopped pass over the slots does not advance the cursor, so a page must not begin with one.
            _ if in_slots < in_buckets && !matches!(demand, Demand::Page { passed: 0, .. }) => Source::Slots,
            _ => Source::Buckets,
        }
    }

    /// Returns whether the prefix index shows that a shard has no match. The shard then counts as searched.
    pub(crate) fn skip_without_matches(&self, number: usize, selected: &mut Selected<'_>, now: Now) -> bool {
        let mut shard = self.shards[number].lock();
        let is_skipped = selected.keys.is_ruled_out(&mut shard, selected.info.number, now);
        if is_skipped {
            selected.note_skipped(&mut shard);
        }
        is_skipped
    }

    /// Passes all matches of a shard to `found`. Returns `Break` if that or a stop has ended the search.
    pub(crate) fn search_all(
        &self,
        number: usize,
        selected: &mut Selected<'_>,
        now: Now,
        found: &mut Found<'_>,
    ) -> ControlFlow<()> {
        if self.skip_without_matches(number, selected, now) {
            return ControlFlow::Continue(());
        }
        let source = self.source_for(number, selected, Demand::All, now);
        self.search_in(number, source, selected, &mut Interest::everything(), now, found)
    }

    /// Like [`Engine::search_all`], in a given source and only for the matches of interest.
    pub(crate) fn search_in(
        &self,
        number: usize,
        source: Source,
        selected: &mut Selected<'_>,
        interest: &mut Interest,
        now: Now,
        found: &mut Found<'_>,
    ) -> ControlFlow<()> {
        if source == Source::Buckets {
            return self.walk_shard(number, selected, 0, now, &mut |shard, _, slots, _| found(shard, slots, interest));
        }
        let first_hash = (number as u64).checked_shl(64 - self.shared.shard_bits).unwrap_or(0);
        let _pinned = (source != Source::Leaves).then(|| self.shards[number].lock().pin());
        let (mut cursor, mut next_slot) = (LeafCursor { prefix: 0, key: Vec::new() }, 0);
        let (mut slots, mut may_stop, mut seen) = (Vec::new(), true, BTreeSet::new());
        loop {
            selected.begin_lock_if(may_stop, first_hash.max(*interest.hashes.start()))?;
            let mut shard = self.shards[number].lock();
            may_stop = !interest.must_finish;
            let (served, space) = (selected.serve(&mut shard), selected.info.number);
            slots.clear();
            let (mut next_key, mut next_tagged) = (None, None);
            if source == Source::Slots {
                slots.extend(next_slot..next_slot + SLOTS_PER_LOCK as u32);
                next_slot += SLOTS_PER_LOCK as u32;
            } else if source == Source::Tag {
                (slots, next_tagged) = shard.some_tagged_slots(space, selected.tag.as_slice(), next_slot);
                next_slot = next_tagged.unwrap_or(next_slot);
            } else if let Some((index, slab)) = shard.prefix_index(space).filter(|(index, _)| index.is_built()) {
                index.tree.flush(slab);
                next_key = cursor.read_leaf(index, &selected.keys.prefixes, interest, &mut slots);
                slots.iter().for_each(|at| slab.prefetch_slot(*at));
            } else {
                // The index was dropped meanwhile, so the router has to ask for these ranges again.
                selected.lose_all(&shard);
                return ControlFlow::Continue(());
            }
            selected.examined += slots.len();
            #[cfg(test)]
            shard.note_examined(slots.len() as u32);
            slots.retain(|at| {
                let slot =
                    shard.slots.live(*at).filter(|slot| slot.space == space && interest.hashes.contains(&slot.hash));
                slot.filter(|slot| served.holds(&self.shared, slot.hash)).inspect(|slot| slot.prefetch_key()).is_some()
            });
            slots.retain(|at| {
                let slot = shard.slots.get(*at);
                selected.selects(&shard, slot, now)
                    && (source != Source::Leaves
                        || cursor.is_new_key(&selected.keys.prefixes, slot.block().key_bytes()))
            });
            if source == Source::Slots && selected.replicas_min == 0 {
                // A key that was deleted and stored again may be in a later slot, and a read must not count it twice.
                slots.retain(|at| seen.insert(xxh3_128(shard.slots.get(*at).block().key_bytes())));
            }
            found(&mut shard, &slots, interest)?;
            let has_more = match source {
                Source::Slots => shard.slots.has(next_slot),
                Source::Tag => next_tagged.is_some(),
                _ => cursor.move_to(next_key) < selected.keys.prefixes.len(),
            };
            selected.end_lock(shard);
            if !has_more {
                return ControlFlow::Continue(());
            }
        }
    }
}

impl LeafCursor {
    /// Appends the slots of the current leaf. Returns the bound of the next leaf, if that is of interest for the prefix.
    fn read_leaf(
        &mut self,
        index: &PrefixIndex,
        prefixes: &[String],
        interest: &Interest,
        slots: &mut Vec<u32>,
    ) -> Option<Vec<u8>> {
        while !index.may_have(prefixes.get(self.prefix)?) {
            self.move_to(None);
        }
        let prefix = prefixes[self.prefix].as_bytes();
        let (leaf, next) = index.tree.leaf_at(prefix.max(&self.key));
        slots.extend(leaf);
        let is_of_interest = |next: &&[u8]| interest.last_key.as_ref().is_none_or(|last| *next <= last.as_bytes());
        next.filter(|next| next.starts_with(prefix)).filter(is_of_interest).map(<[u8]>::to_vec)
    }

    /// Whether a key of the current leaf is visited now. Leaves may have been merged while the shard was unlocked, and
    /// one leaf may hold the keys of several prefixes.
    fn is_new_key(&self, prefixes: &[String], key: &[u8]) -> bool {
        *key >= *self.key && key.starts_with(prefixes[self.prefix].as_bytes())
    }

    /// Continues at a key, or else with the next prefix. Returns the position of the prefix.
    fn move_to(&mut self, key: Option<Vec<u8>>) -> usize {
        self.prefix += usize::from(key.is_none());
        self.key = key.unwrap_or_default();
        self.prefix
    }
}

impl Shard {
    /// Notes that a walk wants a space's prefix index, and returns it if it is built.
    fn want_prefix_index(&mut self, number: u16, first_hash: u64, now: Now) -> Option<&PrefixIndex> {
        let space = self.spaces[usize::from(number)].as_deref_mut()?;
        let index = space.prefixes.get_or_insert_with(|| {
            self.indexed_spaces.push(number);
            Box::new(PrefixIndex::new(space.pool.clone(), first_hash))
        });
        index.wanted_at_ms = now.mono_ms;
        index.is_built().then_some(index)
    }
}
