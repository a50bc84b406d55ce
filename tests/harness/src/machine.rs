//! Makes the tests independent of the machine's limit on open files and of the speed of its disk.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tempfile::TempDir;

/// A file system in memory, which Linux usually has.
const SHARED_MEMORY: &str = "/dev/shm";
/// The free space that the folders of all concurrent tests may need. A container's default of 64 MiB is too little.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Raises the soft limit on open files to the hard limit, as the binary does. Many shells start with 1,024, and a test
/// process holds both ends of every connection.
pub(crate) fn raise_open_files_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    // macOS has no hard limit, but may refuse a soft limit above `OPEN_MAX`.
    let current = maximum.or(current.map(|current| current.max(10_240)));
    // Where this is refused, most tests still fit into the soft limit.
    let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum });
}

/// Creates a temporary folder, in memory if there is room, so that its `fsync` calls do not wait for a busy disk.
pub fn fast_folder() -> TempDir {
    let has_room = rustix::fs::statvfs(SHARED_MEMORY).is_ok_and(|fs| fs.f_bavail * fs.f_frsize >= FREE_BYTES_MIN);
    let in_memory = has_room.then(|| TempDir::new_in(SHARED_MEMORY).ok()).flatten();
    in_memory.unwrap_or_else(|| TempDir::new().expect("a temporary folder"))
}
