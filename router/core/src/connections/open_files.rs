//! Divides a low limit of open files between a router's clients and its own connections.

/// The files of the process itself: standard streams, the threads besides the workers, name lookups and certificates.
const PER_PROCESS: usize = 40;

/// The listeners and event queues of one worker, and the connections that it has accepted but not admitted yet.
const PER_WORKER: usize = 12;

/// The connections of one thread to one node: for requests, for calls that wait, and the control channel.
const PER_NODE: usize = 3;

/// The most connections that are accepted beyond the limit if authentication is on.
pub(super) const OVERFLOW_SLOTS_MAX: usize = 256;

/// A router's limit of open files, and the settings that decide how many it needs for itself.
#[derive(Clone, Copy, Debug)]
pub struct OpenFiles {
    limit: usize,
    workers: usize,
    has_tenants: bool,
}

impl OpenFiles {
    /// Describes a router that may open `limit` files. `has_tenants` is true if authentication is on.
    pub const fn new(limit: usize, workers: usize, has_tenants: bool) -> Self {
        Self { limit, workers, has_tenants }
    }

    /// Returns the number of client connections that fit in a cluster of `nodes`. Clients get at least a quarter of the files.
    pub fn for_clients(&self, nodes: usize) -> usize {
        let own = PER_PROCESS + PER_WORKER * self.workers + PER_NODE * (self.workers + 1) * nodes;
        self.limit.saturating_sub(own + self.overflow_slots().unwrap_or(0)).max(self.limit / 4)
    }

    pub(super) fn overflow_slots(&self) -> Option<usize> {
        self.has_tenants.then(|| (self.limit / 16).clamp(1, OVERFLOW_SLOTS_MAX))
    }
}
