//! Loads the values that a fill needs from this node's disk, before the chunk that carries them is built.
//!
//! ```text
//! gather: a chunk is due ─► are its values loaded? ── yes ─► chunk
//!    ▲                              │ no
//!    └──── wake ◄── loaded ◄── disk reader ◄── wanted_rows
//! ```
//!
//! Loaded values are keyed by their row's stamp and their record's version, so a record that is overwritten in the
//! meantime only needs to be checked again.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{NodeId, RangeId, Version};

use crate::{
    records::{Block, WantedRow},
    table::{Engine, Now, Shard, Shared},
};

impl Shard {
    /// Returns whether all values of the next chunk for `to` are in memory. If not, it requests them, and the sender
    /// for `to` is woken when they are loaded.
    pub(crate) fn is_chunk_loaded(&self, shared: &Shared, at: usize, to: NodeId, chunk_bytes: usize, now: Now) -> bool {
        let range = &self.parts[at].range;
        let is_local = |number| self.space_at(number).is_some_and(|space| shared.local.has(space.backend));
        let may_have_rows =
            || shared.has_tiers.load(Relaxed) || self.parts[at].sums.all().any(|sum| is_local(sum.space));
        let Some(from) = range.fills_from(to).filter(|_| shared.local.is_any() && may_have_rows()) else { return true };
        if shared.loads.is_reading(range.id()) {
            return false;
        }
        let (slots, _) = self.chunk_slots(shared, (from, self.hashes_of(shared, at).1), chunk_bytes);
        let rows: Vec<_> = slots
            .filter_map(|slot| {
                let (stub, location) = (self.local_stub(shared, slot)?, self.location_of(slot)?);
                Some((stub.stamp, WantedRow { location, block: slot.block().clone() }))
            })
            .collect();
        rows.is_empty() || shared.loads.request_or_ready(range.id(), to, rows, now.mono_ms)
    }
}

impl Engine {
    /// Returns the rows that one range's next chunk is waiting for. The caller must call [`Engine::loaded`] afterwards,
    /// even if it finds none of them.
    pub fn wanted_rows(&self) -> Option<(RangeId, Vec<WantedRow>)> {
        self.shared.loads.begin_reading()
    }

    /// Stores the records that were read from disk for a range's next chunk, each with its row's stamp. It then wakes
    /// the task that sends chunks to the replica that is being filled.
    pub fn loaded(&self, range: RangeId, records: Vec<(Version, Block)>) {
        if let Some(to) = self.shared.loads.add(range, records) {
            self.shared.ranges.outbox.wake(to);
        }
    }
}
