//! Reads over many records: a page in hash order, the first keys in key order, or a count.

use std::{collections::BinaryHeap, ops::ControlFlow};

use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId, RangeId,
    config::Backend,
    key::range_of,
    pattern::Pattern,
    wire::{Fault, FirstKeysRequest, ScanContent, ScanRequest, Selection, TaggedKeysRequest},
};

use super::selection::{Selected, Stop};
use crate::{
    records::{Block, Slot},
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
    pub fn scan(&self, request: &ScanRequest<'_>, now: Now, stop: Stop<'_>) -> Result<Page, Fault> {
        let mut selected = self.select(&request.selection, stop)?;
        let info = selected.info.clone();
        let (mut items, mut bytes, mut next_hash) = (Vec::<Item>::new(), 0u64, None);
        let is_full = |items: &[Item], bytes: u64| {
            items.len() >= request.records_max.max(1) as usize || bytes >= u64::from(request.bytes_max)
        };
        self.walk(&mut selected, request.from_hash, now, &mut |shard, _, found, beyond| {
            for at in found {
                let slot = shard.slots.get(*at);
                if items.last().is_some_and(|last| last.hash != slot.hash) && is_full(&items, bytes) {
                    next_hash = Some(slot.hash);
                    return ControlFlow::Break(());
                }
                let item = Item::of(slot, &info, now);
                bytes += match request.content {
                    ScanContent::Info => item.block.key_bytes().len() as u64,
                    ScanContent::Described => {
                        (item.block.key_bytes().len() + item.block.metadata().map_or(0, <[u8]>::len)) as u64
                    }
                    // A scan for encryption keys returns no values, but it reads their rows and members.
                    ScanContent::Full | ScanContent::Exported | ScanContent::Readable | ScanContent::EncryptionKeys => {
                        item.block.payload_bytes() as u64 + item.hidden_bytes()
                    }
                };
                items.push(item);
            }
            if is_full(&items, bytes) {
                next_hash = beyond;
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        });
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

    /// Returns the first matching keys in key order, and the total count. Memory use is bounded by `keys_max`.
    pub fn first_keys(&self, request: &FirstKeysRequest<'_>, now: Now, stop: Stop<'_>) -> Result<FirstKeys, Fault> {
        let mut selected = self.select(&request.selection, stop)?;
        self.first_of(&mut selected, request.keys_max, |selected, add| self.walk_each(selected, now, add))
    }

    /// Like [`Engine::first_keys`], for the records that carry any of the tags, found through the tag index. If
    /// `is_union` is set and there is a pattern, records that match only the pattern count too, so all records are
    /// scanned.
    pub fn tagged_keys(&self, request: &TaggedKeysRequest<'_>, now: Now, stop: Stop<'_>) -> Result<FirstKeys, Fault> {
        let TaggedKeysRequest { selection, tags, is_union, keys_max } = request;
        let Some(pattern) = selection.pattern.filter(|_| *is_union) else {
            let mut selected = self.select(selection, stop)?;
            return self.first_of(&mut selected, *keys_max, |selected, add| self.walk_tagged(selected, tags, now, add));
        };
        let pattern = Pattern::parse(pattern).map_err(|_| Fault::Malformed)?;
        let is_meant = |block: &Block| block.tags().any(|tag| tags.contains(&tag)) || pattern.matches(block.key());
        let mut selected = self.select(&Selection { pattern: None, ..selection.clone() }, stop)?;
        self.first_of(&mut selected, *keys_max, |selected, add| {
            self.walk_each(selected, now, &mut |slot| {
                if is_meant(slot.block()) {
                    add(slot);
                }
            });
        })
    }

    fn walk_each(&self, selected: &mut Selected<'_>, now: Now, visit: &mut dyn FnMut(&Slot)) {
        self.walk(selected, 0, now, &mut |shard, _, found, _| {
            found.iter().for_each(|at| visit(shard.slots.get(*at)));
            ControlFlow::Continue(())
        });
    }

    /// Collects the first keys, and the count, of the records that `walk` visits.
    fn first_of(
        &self,
        selected: &mut Selected<'_>,
        keys_max: u32,
        walk: impl Fn(&mut Selected<'_>, &mut dyn FnMut(&Slot)),
    ) -> Result<FirstKeys, Fault> {
        let keys_max = keys_max as usize;
        let ((first, total), done, commit) = self.repeat_until_stable(selected, |selected| {
            let (mut first, mut total) = (BinaryHeap::<Box<str>>::new(), 0);
            walk(selected, &mut |slot| {
                total += 1;
                let key = slot.block().key();
                if first.len() < keys_max {
                    first.push(key.into());
                } else if let Some(mut last) = first.peek_mut()
                    && key < &**last
                {
                    *last = key.into();
                }
            });
            (first, total)
        });
        selected.require_complete(FirstKeys { keys: first.into_sorted_vec(), total, done, commit })
    }

    /// Counts the live records that match. Without a pattern, this usually reads only per-range counters.
    pub fn count(&self, selection: &Selection<'_>, now: Now, stop: Stop<'_>) -> Result<Count, Fault> {
        let mut selected = self.select(selection, stop)?;
        let (total, done, commit) = self.repeat_until_stable(&mut selected, |selected| {
            let mut total = 0;
            for number in self.shards_of(selected) {
                if let Some(count) = self.count_by_sums(number, selected, now) {
                    total += count;
                    continue;
                }
                let walked = self.walk_shard(number, selected, 0, now, &mut |_, _, found, _| {
                    total += found.len() as u64;
                    ControlFlow::Continue(())
                });
                if walked.is_break() {
                    break;
                }
            }
            total
        });
        selected.require_complete(Count { total, done, commit })
    }
}
