//! The fields that an operator can configure, with their names, types, ranges and defaults.
//!
//! Every value is a `u64`, so that one mechanism can compare, record and undo all changes. A switch is 0 or 1, and a
//! word is the position of its variant, which never changes because the Raft log stores it too.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    cluster::{COPIES_MAX, Settings, WAIT_MAX_S},
    config::{
        Backend, CLEANUP_INTERVAL_MAX_SECONDS, CacheConfig, CompressionMethod, ConfigPatch, DEFAULT_TTL_MAX_SECONDS,
        LfuAging, ReadFrom, Strategy, WriteBehindAck,
    },
    events::NotifyFlags,
    units,
};

/// The maximum of a limit or quota. JSON parsers read integers exactly up to this number.
const LIMIT_MAX: u64 = 1 << 53;

/// The part of the configuration that a field belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    /// The settings of the whole cluster.
    Cluster,
    /// The settings of a namespace that apply to all its backends.
    Namespace,
    /// The quota and the reservation of a namespace.
    Quota,
    /// The cache configuration of a namespace on one backend.
    Cache,
}

/// The type of a field's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Bytes,
    Count,
    Seconds,
    Switch,
    Word,
    Flags,
}

macro_rules! fields {
    ($(#[doc = $about:literal] $variant:ident = $name:literal, $section:ident, $kind:ident;)+) => {
        /// A field of the configuration. The Raft log stores its position, so new fields are added at the end.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Field { $(#[doc = $about] $variant),+ }

        impl Field {
            /// All fields, in declaration order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// Returns the field's name within its section.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),+ }
            }

            /// Returns the section that the field belongs to.
            pub const fn section(self) -> Section {
                match self { $(Self::$variant => Section::$section),+ }
            }

            /// Returns the field's description.
            pub const fn about(self) -> &'static str {
                match self { $(Self::$variant => $about.trim_ascii_start()),+ }
            }

            pub(crate) const fn kind(self) -> Kind {
                match self { $(Self::$variant => Kind::$kind),+ }
            }
        }
    };
}

fields! {
    /// The backend for requests that name none.
    DefaultBackend = "default_backend", Cluster, Word;
    /// The number of replicas of each range, including the primary.
    ReplicationFactor = "replication_factor", Cluster, Count;
    /// The number of in-sync replicas that a range needs to accept writes.
    MinInSync = "min_in_sync", Cluster, Count;
    /// Whether rebalancing is paused. It is never exported, pruned or rolled back.
    MovesPaused = "moves_paused", Cluster, Switch;
    /// The bytes per second that each node may send to new replicas; 0 means no limit.
    FillBytesPerS = "fill_bytes_per_s", Cluster, Bytes;
    /// The time for which a node may be down before its replicas are rebuilt elsewhere.
    RehomeAfterS = "rehome_after_s", Cluster, Seconds;
    /// The time for which a range may have no serving replica before it is reset to empty.
    ResetAfterS = "reset_after_s", Cluster, Seconds;
    /// The replica that serves the namespace's reads.
    ReadFrom = "read_from", Namespace, Word;
    /// The flags of Redis' `notify-keyspace-events`. An empty string turns notifications off.
    Notifications = "notifications", Namespace, Flags;
    /// The memory of the namespace's items, without replicas, above which writes are rejected; 0 means no limit.
    QuotaMemory = "max_memory", Quota, Bytes;
    /// The number of items, without replicas, above which writes are rejected; 0 means no limit.
    QuotaItems = "max_items", Quota, Count;
    /// The maximum number of reads and writes per second; 0 means no limit.
    QuotaOperations = "max_operations_per_second", Quota, Count;
    /// The maximum size of a value; 0 means no limit.
    QuotaValueSize = "max_value_size", Quota, Bytes;
    /// The memory, without replicas, that other namespaces cannot evict.
    ReservedMemory = "reserved_memory", Quota, Bytes;
    /// The number of items, without replicas, that other namespaces cannot evict.
    ReservedItems = "reserved_items", Quota, Count;
    /// The eviction policy, or how writes reach the backend.
    Strategy = "strategy", Cache, Word;
    /// The memory per node, including replicas, above which items are evicted; 0 means no limit.
    MaxMemory = "max_memory", Cache, Bytes;
    /// The number of items per node, including replicas, above which items are evicted; 0 means no limit.
    MaxItems = "max_items", Cache, Count;
    /// The TTL of items that are stored without one; 0 means no expiry.
    DefaultTtl = "default_ttl", Cache, Seconds;
    /// The longest time for which an expired item may occupy memory.
    CleanupInterval = "cleanup_interval", Cache, Seconds;
    /// Whether values are compressed.
    Compression = "compression_enabled", Cache, Switch;
    /// Whether values are encrypted.
    Encryption = "encryption_enabled", Cache, Switch;
    /// Whether `lfu` gives older accesses less weight.
    LfuAging = "lfu_aging", Cache, Word;
    /// Whether write-behind writes are acknowledged from the disks or from the memory of their replicas.
    WriteBehindAck = "write_behind_ack", Namespace, Word;
    /// How values in memory are compressed while `compression_enabled` is on.
    CompressionMethod = "compression_method", Namespace, Word;
    /// The time for which a node that has been replaced may stay down before it is removed; 0 means never.
    RemoveAfterS = "remove_after_s", Cluster, Seconds;
}

impl Section {
    /// Returns the section's fields.
    pub fn fields(self) -> impl Iterator<Item = Field> + Clone {
        Field::ALL.iter().copied().filter(move |field| field.section() == self)
    }
}

impl Field {
    /// Returns whether the field describes maintenance in progress rather than a desired state. Such a field changes only
    /// when it is named.
    pub const fn is_temporary(self) -> bool {
        matches!(self, Self::MovesPaused)
    }

    /// Returns whether a namespace can set this cache field for all its backends.
    pub const fn covers_backends(self) -> bool {
        matches!(self, Self::MaxMemory | Self::MaxItems | Self::DefaultTtl | Self::Compression | Self::Encryption)
    }

    /// Returns the fields that [cover backends](Self::covers_backends).
    pub fn covering() -> impl Iterator<Item = Self> + Clone {
        Section::Cache.fields().filter(|field| field.covers_backends())
    }

    /// Returns whether a new cluster gives the field's founding value to all backends, configured or not.
    pub const fn is_founded_for_all_backends(self) -> bool {
        matches!(self, Self::DefaultTtl | Self::Compression | Self::Encryption | Self::LfuAging)
    }

    /// Returns whether the API shows the field next to each cache configuration, although it belongs to another section.
    pub const fn is_beside_cache_config(self) -> bool {
        matches!(self, Self::DefaultBackend | Self::ReadFrom | Self::WriteBehindAck | Self::CompressionMethod)
    }

    /// Returns whether the state keeps the field's value in a map, so that the field needs no code of its own to be stored,
    /// shown, changed or restored. That is so for the cluster's fields from `remove_after_s` on.
    pub const fn is_mapped(self) -> bool {
        self as u8 >= Self::RemoveAfterS as u8
    }

    /// Returns the [mapped](Self::is_mapped) fields.
    pub fn mapped() -> impl Iterator<Item = Self> {
        Section::Cluster.fields().filter(|field| field.is_mapped())
    }

    /// Returns the default of a mapped field in a cluster that was formed by release 0.6.0 or later.
    pub(in crate::cluster) fn in_new_cluster(self) -> u64 {
        match self {
            Self::RemoveAfterS => 3_600,
            _ => self.built_in(),
        }
    }

    /// Returns the built-in default.
    pub fn built_in(self) -> u64 {
        match self.section() {
            Section::Cluster => self.in_settings(&Settings::default()),
            Section::Cache => self.in_config(&CacheConfig::default()),
            Section::Namespace | Section::Quota => 0,
        }
    }

    /// Returns the names of the values of a field that takes a word. The list is empty for other fields.
    pub(crate) fn words(self) -> Vec<&'static str> {
        match self {
            Self::DefaultBackend => Backend::ALL.iter().map(|word| word.as_str()).collect(),
            Self::ReadFrom => ReadFrom::ALL.iter().map(|word| word.as_str()).collect(),
            Self::Strategy => Strategy::ALL.iter().map(|word| word.as_str()).collect(),
            Self::LfuAging => LfuAging::ALL.iter().map(|word| word.as_str()).collect(),
            Self::WriteBehindAck => WriteBehindAck::ALL.iter().map(|word| word.as_str()).collect(),
            Self::CompressionMethod => CompressionMethod::ALL.iter().map(|word| word.as_str()).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the valid values.
    pub fn range(self) -> RangeInclusive<u64> {
        match (self, self.kind()) {
            (Self::ReplicationFactor | Self::MinInSync, _) => 1..=COPIES_MAX.into(),
            (Self::RehomeAfterS, _) => 0..=WAIT_MAX_S.into(),
            (Self::ResetAfterS, _) => 1..=WAIT_MAX_S.into(),
            (Self::RemoveAfterS, _) => 0..=(30 * WAIT_MAX_S).into(),
            (Self::DefaultTtl, _) => 0..=DEFAULT_TTL_MAX_SECONDS,
            (Self::CleanupInterval, _) => 1..=CLEANUP_INTERVAL_MAX_SECONDS,
            (_, Kind::Switch) => 0..=1,
            (_, Kind::Word) => 0..=self.words().len() as u64 - 1,
            (_, Kind::Flags) => 0..=NotifyFlags::ALL.bits().into(),
            (_, Kind::Bytes | Kind::Count | Kind::Seconds) => 0..=LIMIT_MAX,
        }
    }

    /// Parses a value as people write it. The error describes the valid values.
    pub(crate) fn parse(self, text: &str) -> Result<u64, String> {
        let position =
            |words: &[&str]| words.iter().position(|word| word.eq_ignore_ascii_case(text)).map(|at| at as u64);
        let (parsed, expected) = match self.kind() {
            Kind::Bytes => (units::parse_size(text), "bytes, or a size such as 512mb or 1GiB".to_owned()),
            Kind::Seconds => (units::parse_seconds(text), "seconds, or a time such as 90s, 10m or 1h30m".to_owned()),
            Kind::Count => (text.replace('_', "").parse().ok(), "a whole number".to_owned()),
            Kind::Switch => (position(&["false", "true"]), "true or false".to_owned()),
            Kind::Word => (position(&self.words()), format!("one of {}", self.words().join(", "))),
            Kind::Flags => (
                text.parse::<NotifyFlags>().ok().map(|flags| flags.bits().into()),
                "letters from Ag$lshzxeKEtmdn, or \"\" for none".to_owned(),
            ),
        };
        let range = self.range();
        match parsed {
            Some(value) if range.contains(&value) => Ok(value),
            Some(_) => Err(format!("a value from {} to {}", self.text(*range.start()), self.text(*range.end()))),
            None => Err(expected),
        }
    }

    /// Returns a value as the REST API shows it, in bytes and seconds.
    pub fn plain(self, value: u64) -> Value {
        match self.kind() {
            Kind::Bytes | Kind::Count | Kind::Seconds => json!(value),
            Kind::Switch => json!(value != 0),
            Kind::Word => json!(self.words().get(value as usize)),
            Kind::Flags => json!(NotifyFlags::from_bits(value as u16).to_string()),
        }
    }

    /// Returns a value as a document shows it, in the largest unit that represents it exactly.
    pub(crate) fn with_unit(self, value: u64) -> Value {
        let units: &[(u64, &str)] = match self.kind() {
            Kind::Bytes => &[(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")],
            Kind::Seconds => &[(86_400, "d"), (3_600, "h"), (60, "m"), (1, "s")],
            _ => &[],
        };
        let exact = units.iter().find(|(size, _)| value != 0 && value.is_multiple_of(*size));
        exact.map_or_else(|| self.plain(value), |(size, unit)| json!(format!("{}{unit}", value / size)))
    }

    /// Formats a value for a message.
    pub fn text(self, value: u64) -> String {
        match self.with_unit(value) {
            Value::String(text) if !text.is_empty() => text,
            other => other.to_string(),
        }
    }

    /// Returns this field's value in `settings`, or 0 if it is not one of the replication settings.
    pub(super) fn in_settings(self, settings: &Settings) -> u64 {
        match self {
            Self::ReplicationFactor => settings.replication_factor.into(),
            Self::MinInSync => settings.min_in_sync.into(),
            Self::MovesPaused => settings.moves_paused.into(),
            Self::FillBytesPerS => settings.fill_bytes_per_s,
            Self::RehomeAfterS => settings.rehome_after_s.into(),
            Self::ResetAfterS => settings.reset_after_s.into(),
            _ => 0,
        }
    }

    /// Returns this field's value in `config`, or 0 if it is not a field of the cache configuration.
    pub fn in_config(self, config: &CacheConfig) -> u64 {
        match self {
            Self::Strategy => config.strategy as u64,
            Self::MaxMemory => config.max_memory,
            Self::MaxItems => config.max_items,
            Self::DefaultTtl => config.default_ttl,
            Self::CleanupInterval => config.cleanup_interval,
            Self::Compression => config.compression_enabled.into(),
            Self::Encryption => config.encryption_enabled.into(),
            Self::LfuAging => config.lfu_aging as u64,
            _ => 0,
        }
    }

    /// Returns this field's value in `patch`, if the patch sets it.
    pub fn in_patch(self, patch: &ConfigPatch) -> Option<u64> {
        match self {
            Self::Strategy => patch.strategy.map(|strategy| strategy as u64),
            Self::MaxMemory => patch.max_memory,
            Self::MaxItems => patch.max_items,
            Self::DefaultTtl => patch.default_ttl,
            Self::CleanupInterval => patch.cleanup_interval,
            Self::Compression => patch.compression_enabled.map(u64::from),
            Self::Encryption => patch.encryption_enabled.map(u64::from),
            Self::LfuAging => patch.lfu_aging.map(|aging| aging as u64),
            _ => None,
        }
    }

    /// Sets this field in `config`. The value must be within the field's range.
    pub(in crate::cluster) fn set_in_config(self, config: &mut CacheConfig, value: u64) {
        match self {
            Self::Strategy => config.strategy = Strategy::ALL[value as usize],
            Self::MaxMemory => config.max_memory = value,
            Self::MaxItems => config.max_items = value,
            Self::DefaultTtl => config.default_ttl = value,
            Self::CleanupInterval => config.cleanup_interval = value,
            Self::Compression => config.compression_enabled = value != 0,
            Self::Encryption => config.encryption_enabled = value != 0,
            Self::LfuAging => config.lfu_aging = LfuAging::ALL[value as usize],
            _ => {}
        }
    }
}
