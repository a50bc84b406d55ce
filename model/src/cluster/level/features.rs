//! The feature levels at which this release runs, and the features that need the newer one.
//!
//! A gate names the feature that it depends on, as in `level >= FeatureLevel::REVOKED_KEYS`. The next release raises
//! [`FeatureLevel::OLDEST`], and deletes these features with their gates.

use crate::ids::FeatureLevel;

impl FeatureLevel {
    /// Level 7, the level of release 0.6.0.
    pub const V7: Self = Self(7);
    /// Level 8, the level of release 0.7.0.
    pub const V8: Self = Self(8);
    /// The level of the previous release. Peers below it are refused, and a cluster serves nothing until it has reached it.
    pub const OLDEST: Self = Self::V7;
    /// The level that this build supports and announces to its peers.
    pub const CURRENT: Self = Self::V8;

    /// A namespace can set its limits, default TTL, compression and encryption for all its backends.
    pub const COVERING_FIELDS: Self = Self::V8;
    /// Nodes report their cache settings, and a changed one takes effect.
    pub const NODE_SETTINGS: Self = Self::V8;
    /// The cluster remembers the API keys that it has revoked, and refuses to restore them.
    pub const REVOKED_KEYS: Self = Self::V8;
    /// The cluster state has format version 8, if version 7 cannot hold it.
    pub const STATE_FORMAT_8: Self = Self::V8;
    /// The response to a shared fence also says whether the namespace uses `memory`.
    pub const MEMORY_USE: Self = Self::V8;
    /// The audit log records a change of any of the cluster's settings as such.
    pub const AUDITED_SETTINGS: Self = Self::V8;
    /// The leader asks the nodes for the room on their disks, in bytes and inodes.
    pub const DISK_ROOM: Self = Self::V8;
    /// A caller can put together a response that arrives in parts.
    pub const RESPONSE_PARTS: Self = Self::V8;
    /// The cluster waits for nodes that may have saved their ranges at a clean stop.
    pub const AWAITED_NODES: Self = Self::V8;
    /// The cluster remembers the absent nodes for which a new one has joined.
    pub const SUCCEEDED_NODES: Self = Self::V8;
    /// Nodes tell routers whether they were told to stop, and which nodes some router does not reach.
    pub const STOP_REPORTS: Self = Self::V8;
    /// Stored items can be structures, have a stale window, and take part in programs and transactions.
    pub const STORED_STRUCTURES: Self = Self::V8;
    /// A caller knows the faults that tell a lack of room, a full queue and a slow backend from an overload.
    pub const DISTINCT_FAULTS: Self = Self::V8;
    /// A single-key call can have options and also wait for held keys.
    pub const WAITS_OPTION: Self = Self::V8;
    /// A node adds the statistics of stored items to its others on request.
    pub const STORED_STATS: Self = Self::V8;
    /// An increment can have a lower and an upper bound.
    pub const BOUNDED_SUMS: Self = Self::V8;
    /// Transactions commit with intents and one decision, whatever their size, and so do `MSET` and `DEL`.
    pub const ATOMIC_COMMITS: Self = Self::V8;
    /// A new TTL is replicated without its item's value.
    pub const TTL_EDITS: Self = Self::V8;

    /// Lists the main features of this release that a cluster at this level lacks, as operators know them.
    pub fn missing_features(self) -> String {
        let features = "settings that cover all backends, cache settings that follow the nodes' environment, \
            structures, stale items and transactions in backends";
        if self < Self::CURRENT { features.to_owned() } else { String::new() }
    }
}
