//! The room that is reserved for writes while their keys' rows are removed. `operations/overwrite.rs` reserves it.

use std::sync::Arc;

use super::{Reservation, Shared, quota::Allowance};

/// The room for one write that replaces a stored item with one in memory.
#[derive(Debug)]
pub(crate) struct ReservedOverwrite {
    /// The room within the limits.
    pub room: Reservation,
    /// The quota in which the same bytes are reserved. The key counts there already.
    pub allowance: Option<Arc<Allowance>>,
    /// The bytes that no eviction can free meanwhile, including those of the key's record.
    pinned_bytes: u64,
}

impl ReservedOverwrite {
    /// Counts reserved `room`, and the record of `record_bytes` that it belongs to, as pinned.
    pub(crate) fn new(
        shared: &Shared,
        room: Reservation,
        allowance: Option<Arc<Allowance>>,
        record_bytes: u64,
    ) -> Self {
        let pinned_bytes = room.bytes + record_bytes;
        room.pool.overwriting.admit(1, pinned_bytes);
        if room.pool.is_in_total {
            shared.overwriting.admit(1, pinned_bytes);
        }
        allowance.iter().for_each(|allowance| allowance.led.admit(0, room.bytes));
        Self { room, allowance, pinned_bytes }
    }

    /// Undoes [`ReservedOverwrite::new`], and returns the room for the caller to use or release.
    pub(crate) fn end(self, shared: &Shared) -> Reservation {
        let Self { room, allowance, pinned_bytes } = self;
        room.pool.overwriting.release(1, pinned_bytes);
        if room.pool.is_in_total {
            shared.overwriting.release(1, pinned_bytes);
        }
        allowance.iter().for_each(|allowance| allowance.led.release(0, room.bytes));
        room
    }
}
