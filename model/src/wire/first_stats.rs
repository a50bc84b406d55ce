//! The encoding of statistics that routers request below [`STORAGE_STATS`](crate::FeatureLevel::STORAGE_STATS). It
//! omits the compression and write-behind fields, which are always zero at that level.

use serde::{Deserialize, Serialize};

use super::stats::{NodeStats, SpaceStats, StatsReply};
use crate::{config::Backend, ids::NamespaceId};

/// [`SpaceStats`] in the encoding of level 0, which omits the compression and write-behind fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstSpaceStats(#[serde(with = "Written")] SpaceStats);

#[derive(Serialize, Deserialize)]
#[serde(remote = "SpaceStats")]
struct Written {
    namespace: NamespaceId,
    backend: Backend,
    items: u64,
    bytes: u64,
    copy_items: u64,
    copy_bytes: u64,
    hits: u64,
    misses: u64,
    sets: u64,
    deletes: u64,
    evictions: u64,
    expired: u64,
    invalidated: u64,
    evictions_10s: u64,
    ops_10s: u64,
    max_memory: u64,
    max_items: u64,
    #[serde(skip)]
    uncompressed_bytes: u64,
    #[serde(skip)]
    compressed_bytes: u64,
    #[serde(skip)]
    unwritten_items: u64,
    #[serde(skip)]
    unwritten_ms: u64,
}

impl From<SpaceStats> for FirstSpaceStats {
    fn from(stats: SpaceStats) -> Self {
        Self(stats)
    }
}

impl From<FirstSpaceStats> for SpaceStats {
    fn from(stats: FirstSpaceStats) -> Self {
        stats.0
    }
}

impl<S> StatsReply<S> {
    /// Converts the per-space statistics to another encoding, such as [`FirstSpaceStats`].
    pub fn into_form<T: From<S>>(self) -> StatsReply<T> {
        let Self { view, stats } = self;
        StatsReply {
            view,
            stats: NodeStats {
                node: stats.node,
                incarnation: stats.incarnation,
                uptime_ms: stats.uptime_ms,
                primary_ranges: stats.primary_ranges,
                total_bytes: stats.total_bytes,
                total_records: stats.total_records,
                rss_bytes: stats.rss_bytes,
                latency_us: stats.latency_us,
                spaces: stats.spaces.into_iter().map(T::from).collect(),
                backends: stats.backends,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ids::{Incarnation, NodeId},
        wire::{decode, encode},
    };

    /// The encoding of [`reply`] by builds of level 0.
    const GOLDEN: [u8; 28] = [9, 1, 2, 3, 4, 5, 6, 7, 0, 1, 8, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 0];

    fn reply() -> StatsReply {
        let space = SpaceStats {
            items: 1,
            bytes: 2,
            copy_items: 3,
            copy_bytes: 4,
            hits: 5,
            misses: 6,
            sets: 7,
            deletes: 8,
            evictions: 9,
            expired: 10,
            invalidated: 11,
            evictions_10s: 12,
            ops_10s: 13,
            max_memory: 14,
            max_items: 15,
            ..SpaceStats::empty(NamespaceId(8), Backend::Memory)
        };
        let stats = NodeStats {
            node: NodeId(1),
            incarnation: Incarnation(2),
            uptime_ms: 3,
            primary_ranges: 4,
            total_bytes: 5,
            total_records: 6,
            rss_bytes: 7,
            latency_us: None,
            spaces: vec![space],
            backends: Vec::new(),
        };
        StatsReply { view: 9, stats }
    }

    #[test]
    fn level_zero_statistics_keep_their_encoding() {
        let written = encode(&reply().into_form::<FirstSpaceStats>()).unwrap();
        assert_eq!(written, GOLDEN);
        assert_eq!(decode::<StatsReply<FirstSpaceStats>>(&written).unwrap().into_form(), reply());
        assert!(decode::<StatsReply>(&written).is_err(), "the present form has more fields");
    }
}
