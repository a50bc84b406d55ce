//! Records each read of an item, and decides whether the other replicas get a note about it.

use ringhold_model::wire::NotedRead;

use super::{shard::Shard, space::SpaceInfo};

/// A primary reports an item's first read in each period of this length, which is the precision of the replicas' access
/// times.
const PERIOD_MS: u64 = 4_096;
/// An item counts as hot if it is read again within this time.
const HOT_MS: u64 = 250;

impl Shard {
    /// Records a read of an item whose range this node leads, for the eviction policy and the other replicas.
    ///
    /// Few reads of a hot item get a note: the first in each period, and those that raise its access count to a number
    /// with at most three significant bits. So the replicas' counts are at most a fifth too low, unless credits run out.
    #[inline(always)]
    pub(crate) fn access_at_primary(&mut self, (info, part): (&SpaceInfo, usize), at: u32, tick: u64, wall_ms: u64) {
        self.touch(at, tick);
        let slot = self.slots.get_mut(at);
        let (hash, count, before_ms) = (slot.hash, slot.access_count.saturating_add(1), slot.accessed_at_ms());
        slot.access_count = count;
        slot.set_accessed_at_ms(wall_ms);
        self.read_notes.earn(1);
        let is_news = before_ms / PERIOD_MS != wall_ms / PERIOD_MS || count >> count.trailing_zeros() < 8;
        if is_news && self.parts[part].range.has_peers() && self.read_notes.pay(wall_ms < before_ms + HOT_MS) {
            self.read_notes.push(info, hash, NotedRead::Count(count));
        }
    }

    /// Records a read that this node has served as a replica, for the primary.
    pub(crate) fn access_at_replica(&mut self, (info, hash): (&SpaceInfo, u64), found: Option<u32>, wall_ms: u64) {
        let Some(at) = found else { return self.read_notes.push(info, hash, NotedRead::Miss) };
        let slot = self.slots.get_mut(at);
        slot.access_count = slot.access_count.saturating_add(1);
        slot.set_accessed_at_ms(wall_ms);
        self.read_notes.push(info, hash, NotedRead::Hit);
    }
}
