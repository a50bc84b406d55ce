//! The level that introduced each feature.
//!
//! A gate names the feature that it depends on, as in `level >= FeatureLevel::FIELD_TTLS`, so a search for that name
//! finds all code that still serves older releases. A new feature gets a constant with the level of the next release.
//! The level of a released feature never changes.

use crate::ids::FeatureLevel;

/// The features of builds that predate feature levels.
impl FeatureLevel {
    /// The commands, strategies and value types that every build supports.
    pub const BASELINE: Self = Self::V0;
}

/// The features of commit 1168c6a.
impl FeatureLevel {
    /// Commands can name their caller for the audit log.
    pub const AUDIT_LOG: Self = Self::V1;
    /// Namespaces have quotas.
    pub const QUOTAS: Self = Self::V1;
    /// API keys can have rate limits, and nodes keep the counters of all rate limits.
    pub const RATE_LIMITS: Self = Self::V1;
    /// Values can be compressed and encrypted, and nodes report their encryption keys.
    pub const SEALED_VALUES: Self = Self::V1;
    /// The strategies write-through and write-behind exist, and nodes report their write-behind queues.
    pub const WRITE_STRATEGIES: Self = Self::V1;
    /// Values can be stored in an SQL database.
    pub const DATABASE_BACKEND: Self = Self::V1;
    /// A configuration may use sealed values, write strategies and the database backend.
    pub const STORAGE_OPTIONS: Self = Self::V1;
    /// There are faults for quotas, for lost, unreadable and oversized values, and for unfinished upgrades.
    pub const STORAGE_FAULTS: Self = Self::V1;
    /// A node's statistics include compression and write-behind.
    pub const STORAGE_STATS: Self = Self::V1;
    /// The state machine rejects a replication factor whose plan would be too large.
    pub const PLAN_SIZE_CHECK: Self = Self::V1;
    /// Calls to nodes can carry a trace context.
    pub const TRACE_CONTEXT: Self = Self::V1;
    /// The cluster state has format version 3, and routers receive it with its version byte.
    pub const STATE_FORMAT_3: Self = Self::V1;
}

/// The features of commit 1f45d4b.
impl FeatureLevel {
    /// Keys can be binary, and values can have types other than JSON, such as bytes, hashes and sets.
    pub const TYPED_VALUES: Self = Self::V2;
    /// A read can pick some members of a structure, or only the primary's clock.
    pub const PICKS: Self = Self::V2;
    /// One client can claim the right to compute a missing value.
    pub const CLAIMS: Self = Self::V2;
    /// An item can be served during a stale window after its expiry.
    pub const STALE_ITEMS: Self = Self::V2;
    /// Nodes deliver published messages to the routers' mailboxes.
    pub const PUBSUB: Self = Self::V2;
    /// Nodes list the keys that have given tags.
    pub const LISTING_BY_TAG: Self = Self::V2;
    /// A scan can return tags and metadata without the values.
    pub const DESCRIBED_SCANS: Self = Self::V2;
    /// Routers accept weak entity tags in `If-Match`.
    pub const WEAK_ETAGS: Self = Self::V2;
    /// The eviction policy can be GDSF.
    pub const GDSF_STRATEGY: Self = Self::V2;
    /// An unreachable replica stays a member until its primary excludes it (rule L9).
    pub const MEMBER_EXCLUSION: Self = Self::V2;
    /// Voters understand `PreVote` and `StepDown`.
    pub const PRE_VOTE: Self = Self::V2;
    /// Nodes request their leases with `RenewLease`.
    pub const RENEW_LEASE: Self = Self::V2;
}

/// The features of release 0.2.0.
impl FeatureLevel {
    /// Redis commands and scripts run at a key's primary.
    pub const PROGRAMS: Self = Self::V3;
    /// Transactions hold keys, and routers decide whether an operation waits for a held key.
    pub const HOLDS: Self = Self::V3;
    /// There are faults for held keys, for too many claims and for oversized structures.
    pub const HOLD_AND_LIMIT_FAULTS: Self = Self::V3;
    /// A value can be a Redis list.
    pub const LISTS: Self = Self::V3;
    /// Namespaces can reserve items and memory.
    pub const RESERVATIONS: Self = Self::V3;
    /// Nodes log changes for event streams, `CLIENT TRACKING` and keyspace notifications.
    pub const CHANGE_FEED: Self = Self::V3;
    /// A router can move its pub/sub mailbox away from a stopping node.
    pub const MOVABLE_MAILBOXES: Self = Self::V3;
    /// Nodes list the pub/sub subscriptions of a single namespace.
    pub const NAMESPACE_TOPICS: Self = Self::V3;
    /// Nodes wrap the data keys of backups, report rows of other clusters, and restore API keys.
    pub const BACKUPS: Self = Self::V3;
    /// A scan can return each item's stale window.
    pub const EXPORT_SCANS: Self = Self::V3;
    /// An import can be previewed, or refused when it does not fit.
    pub const IMPORT_MODES: Self = Self::V3;
    /// A copied record keeps the exact deadline of its source.
    pub const COPIED_TTLS: Self = Self::V3;
    /// A write can ask the primary to keep the item's TTL.
    pub const KEEP_TTL: Self = Self::V3;
    /// Nodes report the size of a value without sending the value.
    pub const VALUE_SIZES: Self = Self::V3;
    /// Routers check the level of commands from this level on, because an older leader cannot decode them.
    pub const ROUTER_LEVEL_CHECK: Self = Self::V3;
    /// The cluster state has format version 4.
    pub const STATE_FORMAT_4: Self = Self::V3;
}

/// The features of release 0.3.0.
impl FeatureLevel {
    /// The fields of a hash can have TTLs.
    pub const FIELD_TTLS: Self = Self::V4;
    /// A change to part of a string is replicated without the rest of it.
    pub const STRING_PATCHES: Self = Self::V4;
    /// Fences keep transactions from carrying data past a clear or an invalidation.
    pub const FENCES: Self = Self::V4;
    /// Nodes report whether a held key has a staged write.
    pub const STAGED_WRITE_REPORTS: Self = Self::V4;
    /// One step renews all holds of a transaction at a node.
    pub const BULK_HOLD_RENEWAL: Self = Self::V4;
    /// The duration of a hold includes the time that its request has waited.
    pub const HOLDS_TIMED_FROM_ARRIVAL: Self = Self::V4;
    /// There is a fault for oversized transactions.
    pub const TRANSACTION_SIZE_FAULT: Self = Self::V4;
    /// Single-key calls can carry options.
    pub const POINT_OPTIONS: Self = Self::V4;
    /// A node tells the caller when it delays a call.
    pub const DELAY_NOTICES: Self = Self::V4;
    /// A router may wait for any number of keys and claims at a node.
    pub const UNLIMITED_WAITS: Self = Self::V4;
    /// A node can resume the ranges that it saved at a clean stop (rule C7).
    pub const WARM_RESTARTS: Self = Self::V4;
    /// A draining node can receive the last replicas of a stopping node.
    pub const EVACUATION_TO_DRAINING_NODES: Self = Self::V4;
    /// Replicas tell each other about reads.
    pub const READ_NOTES: Self = Self::V4;
    /// A namespace can be read from the nearest replica.
    pub const NEAREST_READS: Self = Self::V4;
    /// The strategy can be `auto`.
    pub const AUTO_STRATEGY: Self = Self::V4;
    /// Nodes report simulated hit ratios.
    pub const ADVISER: Self = Self::V4;
    /// Requests that may remove keys name their client.
    pub const ATTRIBUTION: Self = Self::V4;
    /// Nodes explain misses, and report their findings and their largest keys.
    pub const DIAGNOSTICS: Self = Self::V4;
    /// Nodes relay queries between routers.
    pub const ROUTER_RELAY: Self = Self::V4;
    /// A full audit log drops the entries of the busiest tenant first.
    pub const FAIR_AUDIT_LOG: Self = Self::V4;
    /// Single fields of the configuration can be set, unset and inherited.
    pub const CONFIG_FIELDS: Self = Self::V4;
    /// The configuration has a history of revisions.
    pub const CONFIG_HISTORY: Self = Self::V4;
    /// A command can be conditional on an unchanged configuration.
    pub const GUARDED_COMMANDS: Self = Self::V4;
    /// A rejected configuration patch leaves the default backend unchanged.
    pub const ATOMIC_CONFIG_PATCHES: Self = Self::V4;
    /// The cluster state has format version 5, if version 4 cannot hold it.
    pub const STATE_FORMAT_5: Self = Self::V4;

    /// Each node records a token, by which an outdated data folder is recognised.
    pub const START_TOKENS: Self = Self::V5;
    /// The cluster has a maintenance mode.
    pub const MAINTENANCE: Self = Self::V5;
    /// Recent resets of ranges are part of the cluster state.
    pub const RECENT_LOSSES: Self = Self::V5;
    /// An item can have more than 32 tags.
    pub const MANY_TAGS: Self = Self::V5;
    /// A namespace can have its write-behind writes acknowledged from memory.
    pub const MEMORY_ACKS: Self = Self::V5;
    /// The audit entry of a document or a rollback names the fields that it changed.
    pub const AUDITED_DOCUMENTS: Self = Self::V5;
    /// A namespace can compress its values with a dictionary, and nodes can estimate what that would save.
    pub const DICTIONARIES: Self = Self::V5;
    /// The cluster state has format version 6, if version 5 cannot hold it.
    pub const STATE_FORMAT_6: Self = Self::V5;
}

/// The main features of each level from 1 on, as operators know them.
const HEADLINES: [&str; FeatureLevel::CURRENT.0 as usize] = [
    "quotas, encryption, the audit log",
    "hashes, sets, sorted sets",
    "transactions, lists, backups",
    "warm restarts, field TTLs, the configuration history",
    "maintenance mode, faster listings without a total, catching up without a full fill, the full check for outdated data folders, warnings about lost items after a restart, 128 tags per item, write-behind from memory, dictionary compression",
    "the check for outdated data folders of nodes that are down during a change of configuration, keeping stored items when a node is late after a power cut, keeping track of rows whose encryption key is missing, cheaper invalidations, pipelined PUBLISH",
    "exact hit rates with stale items, memory analytics by pattern on large nodes, checksums of rows, failover from sick disks",
    "settings that cover all backends, cache settings that follow the nodes' environment",
];

impl FeatureLevel {
    /// Lists the main features of this release that a cluster at this level lacks.
    pub fn missing_features(self) -> String {
        HEADLINES.get(usize::from(self.0)..).unwrap_or_default().join(", ")
    }
}

/// The features of release 0.4.0 that concern scans.
impl FeatureLevel {
    /// A scan can mark the records that cannot be read, and can report the encryption keys of each record.
    pub const SCAN_NOTES: Self = Self::V5;
    /// A router continues a listing, count or removal for as long as it advances, so a node may serve it in short steps.
    /// This depends on the router's release, not on the cluster's level.
    pub const WALK_STEPS: Self = Self::V5;
    /// A node can list its first keys without counting the others.
    pub const UNCOUNTED_KEYS: Self = Self::V5;
    /// A tag may follow a scan request, and the page then has only the records that carry it.
    pub const TAGGED_SCANS: Self = Self::V5;
}

/// The features of release 0.4.0 that concern fills.
impl FeatureLevel {
    /// A pending member makes room before each chunk is sent.
    pub const PREPARED_CHUNKS: Self = Self::V5;
    /// A node retains and saves the records of ended memberships, and fills reuse them (rule C9).
    pub const RETAINED_RECORDS: Self = Self::V5;
    /// A replicated removal may leave out its key's hash.
    pub const SHORT_REMOVALS: Self = Self::V5;
}

/// The features of release 0.5.0.
impl FeatureLevel {
    /// A change of configuration keeps the start tokens.
    pub const LASTING_START_TOKENS: Self = Self::V6;
    /// The rebuild of an index gives a placeholder to each row whose encryption key is missing.
    pub const PLACEHOLDERS: Self = Self::V6;
    /// A restarted node with rows waits for the absent members of its ranges (rule C10).
    pub const LATE_MEMBERS: Self = Self::V6;
    /// The response to a delete can name the other backends that hold its key.
    pub const OTHER_BACKENDS: Self = Self::V6;
    /// A node confirms the bytes of a request that arrives slowly. This depends on the caller's release.
    pub const RECEIPTS: Self = Self::V6;
    /// Removals by tag or prefix share their fences and their calls.
    pub const SHARED_REMOVALS: Self = Self::V6;
    /// One call publishes several messages.
    pub const PUBLISH_BATCHES: Self = Self::V6;
}

/// The features of release 0.6.0.
impl FeatureLevel {
    /// A new cluster applies its settings for encryption, compression, the default TTL and LFU aging to all backends.
    pub const FOUNDING_DEFAULTS: Self = Self::V7;
    /// Nodes record the first use of a shared backend (rule C11).
    pub const BACKEND_USES: Self = Self::V7;
    /// A node tells its peers that it was told to stop, before it begins its handover.
    pub const STOP_SIGNALS: Self = Self::V7;
    /// The cluster state has format version 7, if version 6 cannot hold it.
    pub const STATE_FORMAT_7: Self = Self::V7;
    /// Plans keep each range in two zones if they can, and add no replica by evicting while a zone is down and the range
    /// spans two others.
    pub const ZONE_SAFE_PLANS: Self = Self::V7;
    /// The leader removes a node that has been replaced and stays down, after `remove_after_s`.
    pub const AUTOMATIC_REMOVAL: Self = Self::V7;
    /// Rows in a node's SQLite files have a checksum, and encrypted rows on its disks name their generation (rule R7).
    pub const CHECKED_ROWS: Self = Self::V7;
    /// A replica confirms only rows that its disk has, and nodes report their disks to the leader (rule R6).
    pub const DISK_REPORTS: Self = Self::V7;
    /// A restarted node with rows becomes a standby of the ranges that nobody serves, instead of delaying its start (rule C10).
    pub const STANDBYS: Self = Self::V7;
    /// Routers ask a node for the agreed time.
    pub const ROUTER_TIME: Self = Self::V7;
    /// A stale item can be read without counting an access.
    pub const STALE_PEEKS: Self = Self::V7;
    /// A survey by pattern that ends early is extrapolated to the matching records.
    pub const SAMPLED_PATTERNS: Self = Self::V7;
    /// The response to a removal says when a warm-up last read from the namespace (rule O4). This depends on the caller's
    /// release.
    pub const WARM_UP_NOTICES: Self = Self::V7;
}

/// The features of release 0.7.0.
impl FeatureLevel {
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
}
