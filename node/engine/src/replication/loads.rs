//! Values that a copy is to be sent and that lie on this node's disk: they are read before the chunk that carries them is made.
//!
//! ```text
//! gather: a chunk is next ─► are its values here? ── yes ─► chunk
//!    ▲                              │ no
//!    └──── wake ◄── loaded ◄── who reads rows ◄── wanted_rows
//! ```
//!
//! What is loaded is named by its row, so a record that is written meanwhile only has to be looked at again.

use ringhold_model::{NodeId, RangeId, Version};

use crate::{
    records::{Block, WantedRow},
    table::{Engine, Now, Shard, Shared},
};

impl Shard {
    /// Whether the next chunk of a range for `to` can be made at once. If not, `to` is sent on when it can.
    pub(crate) fn is_chunk_here(&self, shared: &Shared, at: usize, to: NodeId, now: Now) -> bool {
        let range = &self.parts[at].range;
        let Some(from) = range.fills_from(to).filter(|_| shared.local.is_any()) else { return true };
        if shared.loads.is_reading(range.id()) {
            return false;
        }
        let rows: Vec<_> = self
            .chunk_slots(shared, at, from)
            .filter_map(|slot| {
                let (stub, location) = (self.local_stub(shared, slot)?, self.location_of(slot)?);
                Some((stub.stamp, WantedRow { location, block: slot.bytes().clone() }))
            })
            .collect();
        rows.is_empty() || shared.loads.are_here(range.id(), to, rows, now.mono_ms)
    }
}

impl Engine {
    /// Rows that chunks wait for, of one range. [`Engine::loaded`] is to follow, whatever was found.
    pub fn wanted_rows(&self) -> Option<(RangeId, Vec<WantedRow>)> {
        self.shared.loads.begin_reading()
    }

    /// Takes the records of a range whose values were read, by the rows that their stubs name.
    pub fn loaded(&self, range: RangeId, records: Vec<(Version, Block)>) {
        if let Some(to) = self.shared.loads.add(range, records) {
            self.shared.ranges.outbox.wake(to);
        }
    }
}
