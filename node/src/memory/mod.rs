//! Keeps the process within its memory (decision 34): it limits the items to what the container allows, and compacts
//! them when the resident memory grows beyond their charge.
//!
//! Reading order: this file → `trigger` → `compactor`.

mod compactor;
mod trigger;

use std::sync::{Weak, atomic::AtomicU64};

use parking_lot::Mutex;
use ringhold_engine::MemoryCap;
use tokio::sync::watch;

pub(crate) use self::compactor::Compactor;
use crate::base::Base;

/// The memory that a busy node needs for its code, threads and buffers.
pub(crate) const FIXED_BYTES: u64 = 96 << 20;
/// The smallest container in which 30 % is enough for everything but the items.
const CONTAINER_MIN: u64 = 512 << 20;

/// The memory of a process, which all its nodes share. See [`Node::with_memory`](crate::Node::with_memory).
#[derive(Debug)]
pub struct ProcessMemory {
    /// The memory limit of the process's container in bytes, if it has one.
    pub(crate) container: Option<u64>,
    node_count: u64,
    purge: fn(),
    /// The nodes that have started. The first one compacts the records of all.
    nodes: Mutex<Vec<Weak<Base>>>,
    /// Whether the workers must slow down until a compaction has ended.
    is_throttled: watch::Sender<bool>,
    pub(crate) compactions: AtomicU64,
    pub(crate) compacted_bytes: AtomicU64,
}

/// The resident memory of this process in bytes. It is 0 if the system does not report it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Resident {
    pub(crate) total: u64,
    /// The part that no file backs, which the kernel cannot reclaim.
    pub(crate) anonymous: u64,
}

impl ProcessMemory {
    /// Describes a process with `node_count` nodes, in a container of `container` bytes if it has a limit. `purge` must
    /// make the allocator return its free pages to the system.
    pub fn new(container: Option<u64>, node_count: usize, purge: fn()) -> Self {
        Self {
            container,
            node_count: node_count.max(1) as u64,
            purge,
            nodes: Mutex::default(),
            is_throttled: watch::Sender::new(false),
            compactions: AtomicU64::new(0),
            compacted_bytes: AtomicU64::new(0),
        }
    }

    /// Returns the bound on each node's `max_memory`. A very small container accepts 70 % too, which is enough for light
    /// loads, but falls back to a limit that leaves room for fills.
    pub fn cap(&self) -> Option<MemoryCap> {
        let container = self.container?;
        let accepted = room_for_items(container);
        let fallback = if container < CONTAINER_MIN { container / 2 } else { accepted };
        Some(MemoryCap::new(accepted.div_ceil(self.node_count), fallback.div_ceil(self.node_count)))
    }

    /// Returns one node's even share of the resident memory.
    pub(crate) fn resident_per_node(&self) -> u64 {
        Resident::now().total / self.node_count
    }

    /// Whether the process has used two thirds of the memory that its container has beside the items.
    fn is_critical(&self, resident: u64) -> bool {
        self.container.is_some_and(|container| resident > container - (container - room_for_items(container)) / 3)
    }
}

/// Returns the bytes of items that fit into a container. That is the manual's 70 %, or more in a large container,
/// where the fixed part matters less.
fn room_for_items(container: u64) -> u64 {
    (container - container / 10 * 3).max(container.saturating_sub(FIXED_BYTES) / 100 * 85)
}

impl Resident {
    pub(crate) fn now() -> Self {
        let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
        let pages = |column| statm.split_whitespace().nth(column).and_then(|pages| pages.parse::<u64>().ok());
        let [total, files] = [1, 2].map(|column| pages(column).unwrap_or(0) * rustix::param::page_size() as u64);
        Self { total, anonymous: total.saturating_sub(files) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seven_tenths_of_the_container_are_never_lowered() {
        for (mib, cap_mib) in [(256, 128), (512, 358), (1_024, 788), (8_192, 6_881)] {
            let cap = ProcessMemory::new(Some(mib << 20), 1, || ()).cap().unwrap();
            assert_eq!((cap.lowered(0).unwrap() >> 20, cap.lowered((mib << 20) * 7 / 10)), (cap_mib, None));
        }
        assert!(ProcessMemory::new(None, 1, || ()).cap().is_none());
    }
}
