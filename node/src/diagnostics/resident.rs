//! Compares the resident memory with the node's limit and with its container.

use ringhold_engine::Engine;
use ringhold_model::units::bytes;

use crate::memory::{FIXED_BYTES, ProcessMemory, Resident};

/// The most resident memory that is expected beside the fixed part, in per cent of the limit.
const LIMIT_PERCENT_MAX: u64 = 130;
/// The share of its container above which a process is about to be killed, in per cent.
const CONTAINER_PERCENT_MAX: u64 = 95;

/// Returns a warning if the process has nearly filled its container.
pub(super) fn warning(memory: &ProcessMemory) -> Option<String> {
    let (container, resident) = (memory.container?, Resident::now().anonymous);
    (resident > container / 100 * CONTAINER_PERCENT_MAX).then(|| {
        format!(
            "the resident memory is {}, and the container's limit is {}, so the node may be killed. Lower max_memory, or add memory",
            bytes(resident),
            bytes(container)
        )
    })
}

/// Returns a note if the node takes far more memory than its limit. That can be intended, so it is no warning.
pub(super) fn note(memory: &ProcessMemory, engine: &Engine) -> Option<String> {
    compare(memory.resident_per_node(), engine.limits().1)
}

fn compare(resident: u64, limit: u64) -> Option<String> {
    (limit != 0 && resident.saturating_sub(FIXED_BYTES) / LIMIT_PERCENT_MAX > limit / 100).then(|| {
        format!(
            "the resident memory is {}, which is {:.1} times the limit of {} (max_memory). That limit does not count the keys of \
             external backends, change logs or requests in progress",
            bytes(resident),
            resident as f64 / limit as f64,
            bytes(limit)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_memory_far_above_a_limit_is_noted() {
        let note = |(resident, limit): (u64, u64)| compare(resident << 20, limit << 20);
        assert_eq!([(571, 400), (60, 1), (9_000, 0)].map(note), [None, None, None]);
        assert!(note((1_200, 400)).unwrap().contains("3.0 times the limit of 400.0 MiB"));
    }
}
