//! The room on the volume of the data folder.

use std::time::Duration;

use parking_lot::Mutex;
use rustix::fs::statvfs;
use tokio::{task::spawn_blocking, time::sleep};

use crate::{base::Base, persist::Folder};

const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// Below this many free bytes, the volume counts as full. Stored items stop well above it.
const FULL_BYTES: u64 = 1 << 20;
/// Below this many, the operator is warned.
const LOW_BYTES: u64 = 16 << 20;

/// The last measurement. It is taken on a blocking thread, because a sick volume may never respond.
#[derive(Debug, Default)]
pub(crate) struct Volume(Mutex<Option<Usage>>);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) free_bytes: u64,
    pub(crate) total_bytes: u64,
}

impl Volume {
    /// Periodically reserves the room for the next start, measures the volume, and tells the control plane whether it is
    /// full. Never returns.
    pub(crate) async fn watch<T>(&self, folder: &Folder, base: &Base) -> T {
        loop {
            let folder = folder.clone();
            let measure = move || {
                folder.reserve_room();
                statvfs(folder.path())
            };
            let disk = spawn_blocking(measure).await.ok().and_then(Result::ok);
            // Some network and FUSE file systems report no size at all.
            let usage = disk.filter(|disk| disk.f_blocks > 0).map(|disk| Usage {
                free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
                total_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
            });
            *self.0.lock() = usage;
            base.control.set_disk_full(usage.is_some_and(|usage| usage.free_bytes < FULL_BYTES));
            sleep(MEASURE_EVERY).await;
        }
    }

    pub(crate) fn usage(&self) -> Option<Usage> {
        *self.0.lock()
    }

    pub(crate) fn warning(&self) -> Option<String> {
        self.usage().filter(|usage| usage.free_bytes < LOW_BYTES).map(|usage| {
            format!(
                "the disk of the data folder has only {} KiB free. Stored items are refused below 8 MiB, and the node exits when Raft \
                 has used up its reserved disk space. Free some space, or enlarge the disk",
                usage.free_bytes >> 10
            )
        })
    }
}
