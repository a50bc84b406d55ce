//! The hit ratio of the last minutes, and the misses by cause.

use ringhold_model::wire::{MissCounts, RECENT_MINUTES};
use ringhold_router_core::cache::ReadSums;
use serde::Serialize;
use utoipa::ToSchema;

/// The misses since the nodes started, by the reason why the key was missing.
#[derive(Serialize, ToSchema)]
pub(crate) struct MissesByCause {
    expired: u64,
    evicted: u64,
    deleted: u64,
    /// The key was removed by tag or pattern.
    invalidated: u64,
    /// The key's namespace was cleared.
    cleared: u64,
    /// The key's range lost all its replicas in the hour before, whether or not the key existed then.
    lost: u64,
    /// The key was never stored, or was removed longer ago than the node remembers.
    unknown: u64,
}

impl From<MissCounts> for MissesByCause {
    fn from(MissCounts([expired, evicted, deleted, invalidated, cleared, lost, unknown]): MissCounts) -> Self {
        Self { expired, evicted, deleted, invalidated, cleared, lost, unknown }
    }
}

/// The reads of the last minutes.
#[derive(Serialize, ToSchema)]
pub(super) struct RecentReads {
    /// The number of minutes, including the current one.
    minutes: u64,
    hits: u64,
    misses: u64,
    /// The percentage of reads that found an item. Null if there were no reads.
    #[schema(required, maximum = 100)]
    hit_rate: Option<f64>,
}

impl From<ReadSums> for RecentReads {
    fn from(sums: ReadSums) -> Self {
        Self { minutes: RECENT_MINUTES, hits: sums.recent.0, misses: sums.recent.1, hit_rate: sums.recent_hit_rate() }
    }
}

/// Describes a sharp drop of a space's hit ratio, if there is one.
pub(crate) fn drop_sentence(sums: &ReadSums) -> Option<String> {
    let (earlier, recent) = sums.sharp_drop()?;
    Some(format!(
        "the hit ratio has dropped from {earlier:.0} % in the last hour to {recent:.0} % in the last {RECENT_MINUTES} minutes"
    ))
}
