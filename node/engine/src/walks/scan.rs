//! Reads over many records: a page in hash order, the first keys in key order, or a count.

use std::{collections::BTreeSet, ops::ControlFlow};

use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId, RangeId,
    config::Backend,
    key::range_of,
    wire::{Fault, FirstKeysRequest, REPLY_BYTES_MAX, ScanContent, ScanRequest, Selection, TaggedKeysRequest},
};

use super::{
    search::{Demand, Interest, Source},
    selection::{Selected, Stop, WalkLimits},
};
use crate::{
    records::Slot,
    table::{Commit, CommitOutcome, Engine, Item, Now, Shard},
};

/// A page of records in hash order.
#[derive(Debug)]
pub struct Page {
    /// The records, in the order of their hashes.
    pub items: Vec<Item>,
    /// The hash at which the next page starts, or `None` after the last page. In the `done` ranges, all matching
    /// records with a lower hash have been returned.
    pub next_hash: Option<u64>,
    /// The ranges that were served in the requested epoch throughout the page.
    pub done: Vec<RangeId>,
    /// The commit to wait for before responding; pass its outcome to [`Page::settle`]. `None` if there is nothing to
    /// wait for.
    pub commit: Option<Commit>,
}

impl Page {
    /// Removes from the page the ranges that this node lost before the commit, and their items. `range_bits` must be
    /// the engine's number of hash bits that select a range.
    pub fn settle(&mut self, outcome: &CommitOutcome, range_bits: u8) {
        let lost = outcome.lost_ranges();
        if !lost.is_empty() {
            self.done.retain(|range| !lost.contains(range));
            self.items.retain(|item| !lost.contains(&range_of(item.hash, range_bits)));
        }
    }
}

/// The first keys in key order.
#[derive(Debug)]
pub struct FirstKeys {
    /// The keys, in ascending byte order.
    pub keys: Vec<Box<str>>,
    /// The total number of matching keys.
    pub total: u64,
    /// The ranges that were served in the requested epoch.
    pub done: Vec<RangeId>,
    /// The commit to wait for before responding, if any. If it reports a lost range, the whole result is invalid and
    /// must be computed again.
    pub commit: Option<Commit>,
}

/// The result of counting matching records.
#[derive(Debug)]
pub struct Count {
    /// The number of live records that match.
    pub total: u64,
    /// The ranges that were served in the requested epoch.
    pub done: Vec<RangeId>,
    /// The commit to wait for before responding, if any. If it reports a lost range, the whole result is invalid and
    /// must be computed again.
    pub commit: Option<Commit>,
}

impl Engine {
    /// Estimates how many records of a space this node holds, including replicated and expired ones. It never blocks,
    /// and skips shards that are locked.
    pub fn records_about(&self, namespace: NamespaceId, backend: Backend) -> u64 {
        let view = self.view.load();
        let Some(info) = view.space(namespace, backend) else { return 0 };
        let records = |shard: &Mutex<Shard>| {
            let shard = shard.try_lock()?;
            shard.space_at(info.number).map(|space| space.index.len() as u64)
        };
        self.shards.iter().filter_map(records).sum()
    }

    /// Returns a page of records, which are shared rather than copied. Locks are held only briefly, whatever the page
    /// size. If the scan is stopped, the page ends early.
    /// With a `tag`, it returns only the records that carry it.
    pub fn scan(&self, request: &ScanRequest<'_>, tag: Option<&str>, now: Now, stop: Stop<'_>) -> Result<Page, Fault> {
        let mut selected = self.select(&request.selection, WalkLimits::whole(stop))?;
        selected.tag = tag;
        let mut page = PartialPage { request, items: Vec::new(), bytes: 0, next_hash: None };
        let first = self.shard_number(request.from_hash);
        for (passed, number) in self.shards_of(&selected).into_iter().filter(|number| *number >= first).enumerate() {
            if self.fill_page(number, &mut selected, &mut page, passed, now).is_break() {
                break;
            }
        }
        let PartialPage { mut items, next_hash, .. } = page;
        let next_hash = next_hash.or(selected.stopped_at);
        let (done, commit) = self.done(&mut selected);
        if done.len() < request.selection.ranges.len() {
            let bits = self.shared.range_bits as u8;
            items.retain(|item| done.binary_search(&range_of(item.hash, bits)).is_ok());
        }
        if request.content.has_values() {
            items = items.into_iter().filter_map(|item| item.without_due_fields(now)).collect();
        }
        Ok(Page { items, next_hash, done, commit })
    }

    /// Adds the matches of one shard to a page. Returns `Break` if the page ends there.
    fn fill_page(
        &self,
        number: usize,
        selected: &mut Selected<'_>,
        page: &mut PartialPage<'_>,
        passed: usize,
        now: Now,
    ) -> ControlFlow<()> {
        let (info, from_hash) = (selected.info.clone(), page.request.from_hash);
        let records = (page.request.records_max as usize).saturating_sub(page.items.len()).max(1);
        let source = self.source_for(number, selected, Demand::Page { records, passed }, now);
        if source == Source::Buckets {
            return self.walk_shard(number, selected, from_hash, now, &mut |shard, _, found, beyond| {
                page.add_all(found.iter().map(|at| Item::of(shard.slots.get(*at), &info, now)), beyond)
            });
        }
        // The matches come in no order, so the cursor can advance only when the whole shard has been searched.
        let mut interest = Interest { hashes: from_hash..=u64::MAX, last_key: None, must_finish: passed == 0 };
        let mut lowest = Vec::new();
        self.search_in(number, source, selected, &mut interest, now, &mut |shard, found, interest| {
            lowest.extend(found.iter().map(|at| Item::of(shard.slots.get(*at), &info, now)));
            let mut last = shard.last_hash(&self.shared).min(*interest.hashes.end());
            if lowest.len() > 2 * records {
                last = lowest.select_nth_unstable_by_key(records, |item| item.hash).1.hash;
                lowest.retain(|item| item.hash <= last);
            }
            interest.hashes = from_hash..=last;
            ControlFlow::Continue(())
        })?;
        lowest.sort_unstable_by(|a, b| a.hash.cmp(&b.hash).then_with(|| a.block.key_bytes().cmp(b.block.key_bytes())));
        let may_lack_matches = lowest.len() > records;
        // A key that was deleted and stored again may have been found in two slots.
        lowest.dedup_by(|a, b| a.hash == b.hash && a.block.key_bytes() == b.block.key_bytes());
        let beyond = interest.hashes.end().checked_add(1);
        page.add_all(lowest.into_iter(), beyond)?;
        if may_lack_matches { page.end_at(beyond) } else { ControlFlow::Continue(()) }
    }

    /// Returns the first matching keys in key order, and the total count. Memory use is bounded by `keys_max`.
    /// Unless `is_counted` is set, the total is only a lower bound.
    pub fn first_keys(
        &self,
        request: &FirstKeysRequest<'_>,
        is_counted: bool,
        now: Now,
        limits: WalkLimits<'_>,
    ) -> Result<FirstKeys, Fault> {
        let mut selected = self.select(&request.selection, limits)?;
        self.first_of(&mut selected, request.keys_max, |number, selected, first| {
            if self.skip_without_matches(number, selected, now) {
                return ControlFlow::Continue(());
            }
            // If the matches need not be counted one by one, the prefix index can skip all but the first.
            let known = if is_counted { self.count_by_sums(number, selected, now) } else { Some(0) };
            let source = self.source_for(number, selected, known.map_or(Demand::All, |_| Demand::FirstKeys), now);
            let known = known.filter(|_| source == Source::Leaves);
            let last_key = |first: &LowestKeys| known.and_then(|_| first.last_of_full().map(Box::from));
            let (before, mut interest) =
                (first.total, Interest { last_key: last_key(first), ..Interest::everything() });
            self.search_in(number, source, selected, &mut interest, now, &mut |shard, found, interest| {
                found.iter().for_each(|at| first.offer_key(shard.slots.get(*at)));
                interest.last_key = last_key(first);
                ControlFlow::Continue(())
            })?;
            first.total = first.total.max(before + known.unwrap_or(0));
            ControlFlow::Continue(())
        })
    }

    /// Like [`Engine::first_keys`], for the records that carry any of the tags, found through the tag index. If
    /// `is_union` is set and there is a pattern, records that match only the pattern count too.
    pub fn tagged_keys(
        &self,
        request: &TaggedKeysRequest<'_>,
        now: Now,
        limits: WalkLimits<'_>,
    ) -> Result<FirstKeys, Fault> {
        let is_union = request.is_union && request.selection.pattern.is_some();
        let mut selected = self.select(&request.selection, limits)?;
        self.first_of(&mut selected, request.keys_max, |number, selected, first| {
            if is_union {
                self.search_all(number, selected, now, &mut |shard, found, _| {
                    found.iter().for_each(|at| first.offer_key(shard.slots.get(*at)));
                    ControlFlow::Continue(())
                })?;
            }
            // A union has the matches of the pattern already, and an intersection wants only those.
            self.walk_tagged(number, selected, &request.tags, now, &mut |slot, is_match| {
                if is_match != is_union {
                    first.offer_key(slot);
                }
            })
        })
    }

    /// Collects the first keys, and the count, of the records that `walk` offers for each shard.
    fn first_of(
        &self,
        selected: &mut Selected<'_>,
        keys_max: u32,
        walk: impl Fn(usize, &mut Selected<'_>, &mut LowestKeys) -> ControlFlow<()>,
    ) -> Result<FirstKeys, Fault> {
        let (LowestKeys { keys, total, .. }, done, commit) = self.repeat_until_stable(selected, |selected| {
            let mut first = LowestKeys { keys: BTreeSet::new(), keys_max: keys_max as usize, total: 0 };
            self.each_shard(selected, |number, selected| walk(number, selected, &mut first));
            first
        });
        selected.require_complete(FirstKeys { keys: keys.into_iter().collect(), total, done, commit })
    }

    /// Counts the live records that match. Without a pattern, this usually reads only per-range counters.
    pub fn count(&self, selection: &Selection<'_>, now: Now, limits: WalkLimits<'_>) -> Result<Count, Fault> {
        let mut selected = self.select(selection, limits)?;
        let (total, done, commit) = self.repeat_until_stable(&mut selected, |selected| {
            let mut total = 0;
            self.each_shard(selected, |number, selected| {
                if let Some(count) = self.count_by_sums(number, selected, now) {
                    total += count;
                    return ControlFlow::Continue(());
                }
                self.search_all(number, selected, now, &mut |_, found, _| {
                    total += found.len() as u64;
                    ControlFlow::Continue(())
                })
            });
            total
        });
        selected.require_complete(Count { total, done, commit })
    }
}

/// A page that is being filled.
struct PartialPage<'a> {
    request: &'a ScanRequest<'a>,
    items: Vec<Item>,
    bytes: u64,
    next_hash: Option<u64>,
}

impl PartialPage<'_> {
    /// Adds the next matches in hash order, which are all that lie below `beyond`. Returns `Break` once the page is full.
    fn add_all(&mut self, items: impl Iterator<Item = Item>, beyond: Option<u64>) -> ControlFlow<()> {
        for item in items {
            let bytes = match self.request.content {
                ScanContent::Info => item.block.key_bytes().len() as u64,
                ScanContent::Described => {
                    (item.block.key_bytes().len() + item.block.metadata().map_or(0, <[u8]>::len)) as u64
                }
                // A scan for encryption keys returns no values, but it reads their rows and members.
                ScanContent::Full | ScanContent::Exported | ScanContent::Readable | ScanContent::EncryptionKeys => {
                    item.block.payload_bytes() as u64 + item.hidden_bytes()
                }
            };
            // A very large item may need a whole frame, so it starts a page.
            let needs_new_page = self.is_full() || bytes > REPLY_BYTES_MAX as u64;
            if needs_new_page && self.items.last().is_some_and(|last| last.hash != item.hash) {
                return self.end_at(Some(item.hash));
            }
            self.bytes += bytes;
            self.items.push(item);
        }
        if self.is_full() { self.end_at(beyond) } else { ControlFlow::Continue(()) }
    }

    fn is_full(&self) -> bool {
        let ScanRequest { records_max, bytes_max, .. } = *self.request;
        !self.items.is_empty() && (self.items.len() >= records_max as usize || self.bytes >= u64::from(bytes_max))
    }

    fn end_at(&mut self, next_hash: Option<u64>) -> ControlFlow<()> {
        self.next_hash = next_hash;
        ControlFlow::Break(())
    }
}

/// The lowest keys that a walk has found so far, and the number of all.
struct LowestKeys {
    keys: BTreeSet<Box<str>>,
    keys_max: usize,
    total: u64,
}

impl LowestKeys {
    fn offer_key(&mut self, slot: &Slot) {
        let is_low = self.last_of_full().is_none_or(|last| slot.block().key_bytes() <= last.as_bytes());
        // A key that was deleted and stored again may be found in a second slot.
        self.total += u64::from(!is_low || self.keys.insert(slot.block().key().into()));
        if self.keys.len() > self.keys_max {
            self.keys.pop_last();
        }
    }

    /// Returns the highest key, if there are enough keys.
    fn last_of_full(&self) -> Option<&str> {
        self.keys.last().filter(|_| self.keys.len() >= self.keys_max).map(|last| &**last)
    }
}
