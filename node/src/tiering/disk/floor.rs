//! Refuses new rows while a disk is nearly full, so that Raft, deletions, a save and the next start still have room.

use std::time::Duration;

use parking_lot::Mutex;
use ringhold_backends::{DiskSpace, Driver, Error};
use ringhold_model::wire::DiskRoom;
use tokio::time::Instant;

/// The free room that new rows must leave. It lets the node refill its reserves.
const FLOOR: DiskRoom = DiskRoom { bytes: 8 << 20, inodes: 128 };
/// With less free room than this, a disk is about to refuse rows.
pub(crate) const LOW_ROOM: DiskRoom = DiskRoom { bytes: 2 * FLOOR.bytes, inodes: 2 * FLOOR.inodes };
/// Down to this many free bytes, rows may still take the place of deleted ones. SQLite's log needs the rest.
const REUSE_FLOOR_BYTES: u64 = 1 << 20;
/// The least room that a row takes.
pub(super) const BLOCK_BYTES: usize = 4_096;
/// The age at which a measurement is repeated, because other programs use the disk too.
const MEASURE_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Floor {
    /// The room that rows may take until the next measurement, and the time of the last one.
    known: Mutex<Option<(DiskRoom, Instant)>>,
    /// The inodes that the last refused write needed.
    refused_inodes: Mutex<u64>,
    /// The bytes that the node would save on this volume at a stop.
    saved_bytes: Mutex<u64>,
}

impl Floor {
    /// Takes the room for some rows.
    ///
    /// # Errors
    /// `Refused` if they do not fit.
    pub(super) async fn admit(&self, driver: &dyn Driver, needed: DiskRoom) -> Result<(), Error> {
        if needed == DiskRoom::default() || self.take(needed) {
            return Ok(());
        }
        // If the measurement fails, so will the write, with a better message.
        let Ok(space) = driver.space().await else { return Ok(()) };
        let space = space.unwrap_or(DiskSpace::with_free_bytes(u64::MAX));
        let room = self.room_for_rows(space);
        *self.known.lock() =
            Some((if room.covers(needed) { room.saturating_sub(needed) } else { room }, Instant::now()));
        if room.covers(needed) {
            return Ok(());
        }
        *self.refused_inodes.lock() = needed.inodes;
        let left = match room.bytes < needed.bytes {
            true => match self.save_on(space) {
                0 => format!("{} KiB", space.free_bytes >> 10),
                saved => format!("{} KiB to save at a stop and {} KiB", saved >> 10, space.free_bytes >> 10),
            },
            false => format!("{} inodes", space.free_inodes),
        };
        Err(Error::Refused(format!(
            "a node's disk is nearly full, with {left} free; delete stored items or enlarge the disk"
        )))
    }

    /// Returns the inodes that a test row needs, so that it fails for as long as the refused write would. A disk with room for an
    /// ordinary batch is not sick, although it may refuse larger ones.
    pub(super) fn refused_inodes(&self) -> u64 {
        FLOOR.inodes.min(*self.refused_inodes.lock())
    }

    pub(super) fn set_saved_bytes(&self, bytes: u64) {
        *self.saved_bytes.lock() = bytes;
    }

    /// Returns the bytes that rows leave for the save. One that is larger than the volume fails anyway.
    fn save_on(&self, space: DiskSpace) -> u64 {
        Some(*self.saved_bytes.lock()).filter(|bytes| *bytes < space.total.bytes).unwrap_or_default()
    }

    /// Returns the room that new rows may take.
    pub(super) fn room_for_rows(&self, space: DiskSpace) -> DiskRoom {
        let reusable = if space.free_bytes >= REUSE_FLOOR_BYTES { space.reusable_bytes } else { 0 };
        let kept = FLOOR + DiskRoom { bytes: self.save_on(space), inodes: 0 };
        space.free().saturating_sub(kept) + DiskRoom { bytes: reusable, inodes: 0 }
    }

    fn take(&self, needed: DiskRoom) -> bool {
        let mut known = self.known.lock();
        let known = known.as_mut().filter(|(room, at)| room.covers(needed) && at.elapsed() < MEASURE_EVERY);
        known.map(|(room, _)| *room = room.saturating_sub(needed)).is_some()
    }
}

/// Returns the room that the write of a row needs. It goes to a log or a temporary file first, in whole blocks, and a file may be
/// the first of its subfolder.
pub(super) fn needed_for(row_bytes: usize) -> DiskRoom {
    DiskRoom { bytes: (2 * row_bytes).max(BLOCK_BYTES) as u64, inodes: 2 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_rows_make_room_below_the_floor_unless_the_disk_is_quite_full() {
        for (free_mib, reusable_mib, room_mib) in [(20, 0, 12), (8, 0, 0), (7, 30, 30), (9, 30, 31), (0, 30, 0)] {
            let mut space = DiskSpace::with_free_bytes(free_mib << 20);
            space.reusable_bytes = reusable_mib << 20;
            assert_eq!(Floor::default().room_for_rows(space).bytes, room_mib << 20, "{space:?}");
        }
    }

    #[test]
    fn rows_leave_room_for_a_save_that_the_volume_can_hold() {
        let mut space = DiskSpace::with_free_bytes(60 << 20);
        space.total.bytes = 100 << 20;
        for (saved_mib, room_mib) in [(0, 52), (40, 12), (90, 0), (200, 52)] {
            let floor = Floor::default();
            floor.set_saved_bytes(saved_mib << 20);
            assert_eq!(floor.room_for_rows(space).bytes, room_mib << 20, "{saved_mib}");
        }
    }

    #[test]
    fn rows_leave_inodes_however_many_bytes_are_free() {
        for (free_inodes, fits) in [(0, false), (129, false), (130, true), (u64::MAX, true)] {
            let space = DiskSpace { free_inodes, ..DiskSpace::with_free_bytes(1 << 40) };
            assert_eq!(Floor::default().room_for_rows(space).covers(needed_for(10)), fits, "{free_inodes}");
        }
    }
}
