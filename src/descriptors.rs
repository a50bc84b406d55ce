//! The process's limit on open file descriptors.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The soft limit where there is no hard limit. That is so on macOS, which starts with 256 and may refuse more than this.
const OPEN_MAX: u64 = 10_240;

/// Returns the hard limit on open file descriptors.
pub(crate) fn limit() -> usize {
    getrlimit(Resource::Nofile).maximum.map_or(usize::MAX, |maximum| usize::try_from(maximum).unwrap_or(usize::MAX))
}

/// Raises the soft limit to the hard limit. Most systems start processes with 1,024, which is fewer than a router's
/// connection limit.
pub(crate) fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let current = maximum.or(current.map(|current| current.max(OPEN_MAX)));
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, maximum }) {
        tracing::debug!(%error, "the limit of open files could not be raised");
    }
}
