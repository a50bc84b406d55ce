//! Finds the [placeholders](crate::Block::is_placeholder), so that a primary with their encryption key can replace them.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{RangeId, config::Backend};

use crate::{
    records::{Block, PLACEHOLDER_TAG, RecordLocation},
    table::Engine,
};

impl Engine {
    /// Returns whether this node has ever held a placeholder.
    pub fn has_placeholders(&self) -> bool {
        self.shared.has_placeholders.load(Relaxed)
    }

    /// Returns a backend's placeholders in one range, grouped by namespace.
    pub fn placeholders(&self, backend: Backend, range: RangeId) -> Vec<(RecordLocation, Block)> {
        let shard = self.shard_of(self.start_of(range)).lock();
        let spaces = shard.spaces.iter().flatten().filter(|space| space.backend == backend);
        let slots = spaces.flat_map(|space| space.tags.slots(PLACEHOLDER_TAG, 0)).map(|at| shard.slots.get(at));
        let slots = slots.filter(|slot| {
            shard.part_index(&self.shared, slot.hash) == shard.part_of(range) && !shard.is_cleared(slot)
        });
        slots.filter_map(|slot| Some((shard.location_of(slot)?, slot.block().clone()))).collect()
    }
}
