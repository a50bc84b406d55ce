//! Protects large records that are in use from eviction.
//!
//! A node evicts only the records that it leads. When it evicts for a replica, it chooses only among the records that
//! this replica has. While records are small, these candidates are a fair sample of the whole cache. But one large
//! record can displace all other candidates. It would then be evicted however often it is used, while the idle records
//! of other primaries stay. So eviction skips such a record, and the node asks the other primaries for room instead.
//! The record is still evicted when nothing else makes room.

use std::sync::Arc;

use crate::{
    policy::Pool,
    records::{Budget, Margin, Slot},
    table::{Engine, Now, Shared},
};

/// A record is in use for this long after its last read or write.
const IN_USE_MS: u64 = 60_000;
/// A record that is larger than the memory limit divided by this number always counts as large.
const ALWAYS_LARGE_PARTS: u64 = 4;
/// A record that is smaller than the memory limit divided by this number never counts as large.
const NEVER_LARGE_PARTS: u64 = 1_000;
/// A record counts as large if it exceeds this many times the average size, unless `ALWAYS_LARGE_PARTS` or
/// `NEVER_LARGE_PARTS` decides otherwise.
const AVERAGES: u64 = 8;
/// A node asks other primaries for room in the background only if it holds at least this many replicated records. If
/// fewer fill its memory, they may be large records themselves.
const REPLICAS_MIN: u64 = 64;

/// Recognises the records that are large and in use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LargeInUse {
    /// The memory limit in bytes.
    bytes_max: u64,
    /// Records with a larger charge are large.
    small_bytes_max: u64,
    /// Records that were accessed since this wall clock time, in milliseconds, are in use.
    used_since_ms: u64,
}

/// The totals of a node's evictable records, split into those that it leads and those that it replicates.
#[derive(Debug, Default)]
struct Holdings {
    led_items: u64,
    led_bytes: u64,
    replica_items: u64,
    replica_bytes: u64,
    /// The number of replicated records that a node holds for each record that it leads, if the cluster is balanced. It
    /// is at least 1.
    replicas_per_led: u64,
}

impl LargeInUse {
    /// Matches no record.
    pub(crate) const NONE: Self = Self { bytes_max: 0, small_bytes_max: 0, used_since_ms: u64::MAX };

    /// Derives the threshold for large records from a budget. Without a memory limit, no record is large.
    pub(crate) fn of(budget: &Budget, now: Now) -> Self {
        let (max, average) = (budget.max_bytes(), budget.bytes() / budget.items().max(1));
        let small_bytes_max = (AVERAGES * average).clamp(max / NEVER_LARGE_PARTS, max / ALWAYS_LARGE_PARTS);
        Self { bytes_max: max, small_bytes_max, used_since_ms: now.wall_ms.saturating_sub(IN_USE_MS) }
    }

    /// Whether a record of this many bytes counts as large, and so may be protected from eviction. One that exceeds the
    /// whole memory limit, after that was lowered, does not count, because it has to be evicted in any case.
    pub(crate) const fn is_large(self, bytes: u64) -> bool {
        self.small_bytes_max < bytes && bytes <= self.bytes_max
    }

    /// Whether a record is large and in use. A value that a backend also holds needs no protection.
    pub(crate) fn covers(self, shared: &Shared, slot: &Slot) -> bool {
        slot.accessed_at_ms() >= self.used_since_ms
            && self.is_large((shared.charge)(slot.block()))
            && !slot.block().has_row()
    }
}

impl Engine {
    /// Whether replicated records crowd out the records that this node leads. They do if the records that it leads take
    /// less than half of the memory that they would on a balanced node. The eviction candidate, whose size is `bytes`,
    /// is not counted. `only` is the pool whose own limit is reached, or `None` for the node's limit.
    pub(crate) fn is_crowded_by_replicas(&self, bytes: u64, only: Option<&Arc<Pool>>) -> bool {
        let held = self.holdings(only);
        2 * held.led_bytes.saturating_sub(bytes) * held.replicas_per_led < held.replica_bytes
    }

    /// Whether this node is nearly full, and a few large records have displaced the other records that it leads. In
    /// that state, each new record evicts the previous one while idle replicated records stay, unless other primaries
    /// make room.
    pub(crate) fn is_filled_by_large_records(&self) -> bool {
        let total = &self.shared.total;
        let max = total.max_bytes();
        if max == 0 || total.bytes() + 2 * headroom(total) <= max {
            return false;
        }
        let held = self.holdings(None);
        held.led_bytes > max / ALWAYS_LARGE_PARTS
            && held.replica_items >= REPLICAS_MIN
            && 2 * held.led_items * held.replicas_per_led < held.replica_items
    }

    fn holdings(&self, only: Option<&Arc<Pool>>) -> Holdings {
        let view = self.view.load();
        let only = only.and_then(|pool| view.spaces.iter().find(|info| Arc::ptr_eq(&info.pool, pool)));
        let (only, protection) = (only.map(|info| info.number), view.protection(&self.shared));
        let mut held = Holdings { replicas_per_led: 1, ..Holdings::default() };
        for shard in &self.shards {
            for part in shard.lock().parts.iter().filter(|part| !part.range.has_retained()) {
                let (items, bytes) = match part.range.is_primary() {
                    true => (&mut held.led_items, &mut held.led_bytes),
                    false => (&mut held.replica_items, &mut held.replica_bytes),
                };
                *items += protection.evictable_items(part, only);
                *bytes += protection.evictable_bytes(part, only);
                held.replicas_per_led = held.replicas_per_led.max(part.range.copies().saturating_sub(1).into());
            }
        }
        held
    }
}

/// The extra bytes that a node requests when it asks another primary for room, so that its next writes do not have to
/// ask and wait again.
pub(crate) fn headroom(budget: &Budget) -> u64 {
    budget.max_bytes() - Margin::Replicas.of(budget.max_bytes())
}
