//! Disk fault injection. A preloaded library stalls a process's `fsync` calls, or fails its writes with `ENOSPC`, while
//! a marker file exists.

use std::path::{Path, PathBuf};

/// The C source of the `LD_PRELOAD` library. It overrides only these three libc functions, so the rest of the process
/// keeps running.
const SHIM: &str = include_str!("disk.c");

/// The fault switches for one process's disk.
pub struct Disk {
    library: PathBuf,
    stalled: PathBuf,
    full: PathBuf,
}

impl Disk {
    /// Compiles the library, and returns disks for `count` processes.
    pub fn several(folder: &Path, count: usize) -> Vec<Self> {
        let library = crate::preload::compile(folder, "disk", SHIM);
        let file = |what: &str, number| folder.join(format!("{what}-{number}"));
        let disk =
            |number| Self { library: library.clone(), stalled: file("stalled", number), full: file("full", number) };
        (0..count).map(disk).collect()
    }

    /// Returns the environment variables that make a process use this disk.
    pub fn environment(&self) -> Vec<(String, String)> {
        let text = |path: &Path| path.to_str().expect("temporary folders have plain names").to_owned();
        let variables =
            [("LD_PRELOAD", &self.library), ("STALL_WHILE_EXISTS", &self.stalled), ("FULL_WHILE_EXISTS", &self.full)];
        variables.map(|(name, path)| (name.to_owned(), text(path))).into()
    }

    /// Like [`Self::environment`], but also delays every `fsync` by `sync_ms` milliseconds.
    pub fn throttled_environment(&self, sync_ms: u64) -> Vec<(String, String)> {
        [self.environment(), vec![("SYNC_MS".to_owned(), sync_ms.to_string())]].concat()
    }

    /// Blocks or unblocks the process's `fsync` and `fdatasync` calls.
    pub fn set_stalled(&self, is_stalled: bool) {
        set(&self.stalled, is_stalled);
    }

    /// Makes the process's `pwrite` calls fail with `ENOSPC`, or succeed again.
    pub fn set_full(&self, is_full: bool) {
        set(&self.full, is_full);
    }
}

fn set(file: &Path, exists: bool) {
    let done = if exists { std::fs::write(file, "") } else { std::fs::remove_file(file) };
    done.expect("the folder can be written");
}
