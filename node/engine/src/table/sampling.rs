//! Passes the operations on sampled keys to the simulations (see `crate::simulation`).

use super::{
    shard::{Shard, Shared},
    space::SpaceInfo,
};
use crate::{
    records::Block,
    simulation::{Event, EventKind},
};

/// An item's block, and its deadline or 0.
pub(crate) type Sampled<'a> = (&'a Block, u64);

impl Shard {
    /// Counts a read in a range that this node leads, and samples it. `found` is the item's slot, if it has one.
    #[inline(always)]
    pub(crate) fn sample_read(
        &mut self,
        shared: &Shared,
        (info, hash): (&SpaceInfo, u64),
        kind: EventKind,
        found: Option<u32>,
        now_ms: u64,
    ) {
        if info.is_sampled {
            self.read_totals.reads += 1;
            self.read_totals.misses += u64::from(kind != EventKind::Hit);
            if shared.sampler.covers(hash) {
                let item = found.map(|at| self.slots.get(at)).map(|slot| (slot.block(), slot.deadline_ms()));
                shared.queue_event((info, hash), kind, item, now_ms);
            }
        }
    }
}

impl Shared {
    /// Samples a write.
    #[inline(always)]
    pub(crate) fn sample_write(
        &self,
        (info, hash): (&SpaceInfo, u64),
        item: Sampled<'_>,
        is_new_key: bool,
        now_ms: u64,
    ) {
        if self.sampler.covers(hash) && info.is_sampled {
            let kind = if is_new_key && info.reads_nearest { EventKind::EarlyRefill } else { EventKind::Write };
            self.queue_event((info, hash), kind, Some(item), now_ms);
        }
    }

    /// Samples a delete, even of a missing key, because a larger cache may still have held it.
    #[inline]
    pub(crate) fn sample_delete(&self, hash: u64, at_ms: u64) {
        if self.sampler.covers(hash) {
            self.sampler.push(Event {
                hash,
                at_ms,
                bytes: 0,
                ttl_ms: 0,
                generation: 0,
                space: 0,
                kind: EventKind::Delete,
            });
        }
    }

    #[inline(never)]
    fn queue_event(&self, (info, hash): (&SpaceInfo, u64), kind: EventKind, item: Option<Sampled<'_>>, now_ms: u64) {
        let at_least_one = |number: u64| number.clamp(1, u64::from(u32::MAX)) as u32;
        let deadline_ms = item.map(|(_, deadline_ms)| deadline_ms).filter(|deadline_ms| *deadline_ms != 0);
        self.sampler.push(Event {
            hash,
            at_ms: now_ms,
            bytes: at_least_one(item.map_or(0, |(block, _)| (self.charge)(block))),
            ttl_ms: deadline_ms.map_or(0, |deadline_ms| at_least_one(deadline_ms.saturating_sub(now_ms))),
            generation: info.generation.0 as u32,
            space: info.number,
            kind,
        });
    }
}
