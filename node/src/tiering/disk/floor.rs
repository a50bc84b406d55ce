//! Refuses new rows while a disk is nearly full, so that Raft, deletions and the next start still have room.

use std::time::Duration;

use parking_lot::Mutex;
use ringhold_backends::{DiskSpace, Driver, Error};
use tokio::time::Instant;

/// The free bytes that new rows must leave.
const FLOOR_BYTES: u64 = 8 << 20;
/// Down to this many free bytes, rows may still take the place of deleted ones. SQLite's log needs the rest.
const REUSE_FLOOR_BYTES: u64 = 1 << 20;
/// The least room that a row takes.
pub(super) const BLOCK_BYTES: usize = 4_096;
/// The age at which a measurement is repeated, because other programs use the disk too.
const MEASURE_EVERY: Duration = Duration::from_secs(1);

/// The bytes that rows may take until the next measurement, and the time of the last one.
#[derive(Debug, Default)]
pub(super) struct Floor(Mutex<Option<(u64, Instant)>>);

impl Floor {
    /// Takes the room for rows of these sizes.
    ///
    /// # Errors
    /// `Refused` if they do not fit.
    pub(super) async fn admit(&self, driver: &dyn Driver, sizes: impl Iterator<Item = usize>) -> Result<(), Error> {
        // A row is written to a log or a temporary file first, in whole blocks.
        let needed: u64 = sizes.map(|bytes| (2 * bytes).max(BLOCK_BYTES) as u64).sum();
        if needed == 0 || self.take(needed) {
            return Ok(());
        }
        // If the measurement fails, so will the write, with a better message.
        let Ok(space) = driver.space().await else { return Ok(()) };
        let room = space.map_or(u64::MAX, room_for_rows);
        *self.0.lock() = Some((room.checked_sub(needed).unwrap_or(room), Instant::now()));
        if room >= needed {
            return Ok(());
        }
        Err(Error::Refused(format!(
            "a node's disk is nearly full, with {} KiB free; delete stored items or enlarge the disk",
            space.unwrap_or_default().free_bytes >> 10
        )))
    }

    /// Returns the room for rows at the last measurement, less what has been taken since.
    pub(super) fn room(&self) -> Option<u64> {
        self.0.lock().map(|(room, _)| room)
    }

    fn take(&self, needed: u64) -> bool {
        let mut known = self.0.lock();
        let known = known.as_mut().filter(|(room, at)| *room >= needed && at.elapsed() < MEASURE_EVERY);
        known.map(|(room, _)| *room -= needed).is_some()
    }
}

fn room_for_rows(space: DiskSpace) -> u64 {
    let reusable = if space.free_bytes >= REUSE_FLOOR_BYTES { space.reusable_bytes } else { 0 };
    space.free_bytes.saturating_sub(FLOOR_BYTES).saturating_add(reusable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_rows_make_room_below_the_floor_unless_the_disk_is_quite_full() {
        for (free_mib, reusable_mib, room_mib) in [(20, 0, 12), (8, 0, 0), (7, 30, 30), (9, 30, 31), (0, 30, 0)] {
            let mut space = DiskSpace::with_free_bytes(free_mib << 20);
            space.reusable_bytes = reusable_mib << 20;
            assert_eq!(room_for_rows(space), room_mib << 20, "{space:?}");
        }
    }
}
