//! What a node holds for others, and who does not answer it: for those who stop it, and for those who watch it.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{
    RangeId,
    cluster::Change,
    wire::{Fill, ProgressReply},
};

use crate::{
    replica::{Role, Silences},
    table::{Engine, Now},
};

impl Engine {
    /// This node's in-sync copies of ranges that have other members serve reads no longer (in their present epochs). The
    /// changes are to be proposed as `Removed`. For a node that stops.
    pub fn retire_copies(&self) -> Vec<Change> {
        let mut changes = Vec::new();
        for shard in &self.shards {
            for part in &mut shard.lock().parts {
                let range = &mut part.range;
                if range.role() == Role::Copy && range.copies() > 1 {
                    range.retire();
                    let (range, epoch) = (range.id(), range.epoch());
                    changes.extend(part.range.member().map(|member| Change { range, epoch, member }));
                }
            }
        }
        changes
    }

    /// Ranges that would lose records if this node went: it is their only in-sync member, and they hold some.
    pub fn sole_copies(&self) -> Vec<RangeId> {
        let mut ranges = Vec::new();
        for shard in &self.shards {
            let shard = shard.lock();
            let is_sole = |range: &crate::replica::Range<_>| range.is_in_sync() && range.copies() == 1;
            let sole = shard.parts.iter().filter(|part| is_sole(&part.range) && part.sums.digest().items > 0);
            ranges.extend(sole.map(|part| part.range.id()));
        }
        ranges
    }

    /// What this node holds and fills; whether it has a lease is left open (`false`).
    pub fn progress(&self, now: Now) -> ProgressReply {
        let mut progress = ProgressReply {
            view: self.applied_index(),
            single_copy_writes: self.shared.ranges.single_copy_writes.load(Relaxed),
            filled: self.shared.ranges.filled.report(),
            ..ProgressReply::default()
        };
        for shard in &self.shards {
            for part in &shard.lock().parts {
                let count = match part.range.role() {
                    Role::Primary if part.range.shows_all(part.range.epoch()) => &mut progress.primaries,
                    Role::Primary => &mut progress.taking_over,
                    Role::Copy => &mut progress.copies,
                    Role::Pending => &mut progress.pending,
                    Role::None => continue,
                };
                *count += 1;
                let fills = part.fills.report(part.range.id(), part.sums.digest().items, now.mono_ms);
                progress.fills.extend::<Vec<Fill>>(fills.collect());
            }
        }
        progress
    }

    /// The members without which ranges that this node leads have to go on. `silences`: what the last look left there. To be called often.
    pub fn exclusions(&self, silences: &mut Silences) -> Vec<Change> {
        let has_silences = &self.shared.ranges.has_silences;
        if silences.is_empty() && !has_silences.swap(false, Relaxed) {
            return Vec::new();
        }
        let copies_min = self.view.load().min_in_sync;
        let (mut found, mut changes) = (Silences::new(), Vec::new());
        for shard in &self.shards {
            for part in shard.lock().parts.iter_mut().filter(|part| part.range.has_peers()) {
                part.range.compare_silences(silences, &mut found);
                changes.extend(part.range.exclusions(copies_min));
            }
        }
        if !silences.is_empty() || !found.is_empty() {
            // When all answer again, one more look tells all ranges.
            has_silences.store(true, Relaxed);
        }
        *silences = found;
        changes
    }
}
