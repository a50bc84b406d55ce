//! Operations on all replicas of a node: retiring them at shutdown, reporting their progress, and finding unresponsive
//! members.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{
    NodeId,
    cluster::Change,
    wire::{Fill, ProgressReply},
};

use crate::{
    replica::{Role, Silences},
    table::{Engine, Now},
};

impl Engine {
    /// Retires this node's in-sync replicas before it shuts down: they serve no more reads in their current epochs
    /// (rule C5). Returns the changes that the caller must propose as `Removed`.
    /// Only the ranges whose primary is selected are affected.
    pub fn retire_copies(&self, is_selected: impl Fn(NodeId) -> bool) -> Vec<Change> {
        let mut changes = Vec::new();
        for shard in &self.shards {
            for part in &mut shard.lock().parts {
                let range = &mut part.range;
                if range.role() == Role::Copy && range.copies() > 1 && range.primary().is_some_and(&is_selected) {
                    range.retire();
                    let (range, epoch) = (range.id(), range.epoch());
                    changes.extend(part.range.member().map(|member| Change { range, epoch, member }));
                }
            }
        }
        changes
    }

    /// Makes this node's fills wait for free room at their receivers, instead of evicting records.
    pub fn fill_without_evicting(&self) {
        self.shared.ranges.fills_without_evicting.store(true, Relaxed);
    }

    /// Returns this node's numbers of ranges by role, and its running fills. The lease flag is left `false` for the
    /// caller to set.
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

    /// Returns the late members that should be excluded from the ranges that this node leads (rule L9). It must be
    /// called frequently, with the same `silences`, which carries state between calls.
    pub fn exclusions(&self, silences: &mut Silences) -> Vec<Change> {
        let has_late_members = &self.shared.ranges.has_late_members;
        if silences.is_empty() && !has_late_members.swap(false, Relaxed) {
            return Vec::new();
        }
        let replicas_min = self.view.load().min_in_sync;
        let (mut found, mut changes) = (Silences::new(), Vec::new());
        for shard in &self.shards {
            for part in shard.lock().parts.iter_mut().filter(|part| part.range.has_peers()) {
                part.range.compare_silences(silences, &mut found);
                changes.extend(part.range.exclusions(replicas_min));
            }
        }
        if !silences.is_empty() || !found.is_empty() {
            // Make the next call scan the ranges again, even if all members have recovered by then. The ranges have
            // stored the counts of missed responses, and only another scan resets them.
            has_late_members.store(true, Relaxed);
        }
        *silences = found;
        changes
    }
}
