//! The cache configuration that Raft replicates.

use serde::{Deserialize, Serialize};

use super::{Backend, LfuAging, Strategy};

/// The configuration of one namespace on one backend. Its fields match those of the REST API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheConfig {
    /// The backend that this configures.
    pub backend: Backend,
    /// The strategy for items that do not specify their own.
    pub strategy: Strategy,
    /// The memory limit per node, in bytes. 0 means no limit.
    pub max_memory: u64,
    /// The maximum number of items per node. 0 means no limit.
    pub max_items: u64,
    /// The TTL of items that do not specify their own, in seconds. 0 means that they never expire.
    pub default_ttl: u64,
    /// The maximum time for which an expired item may still occupy memory, in seconds (1 to 86,400).
    pub cleanup_interval: u64,
    /// Whether values are compressed when they are stored.
    pub compression_enabled: bool,
    /// Whether values are encrypted when they are stored.
    pub encryption_enabled: bool,
    /// Whether the `lfu` policy gives older accesses less weight.
    pub lfu_aging: LfuAging,
}

impl Default for CacheConfig {
    fn default() -> Self {
        Self {
            backend: Backend::Memory,
            strategy: Strategy::Lru,
            max_memory: 100 * 1024 * 1024,
            max_items: 10_000,
            default_ttl: 3_600,
            cleanup_interval: 300,
            compression_enabled: false,
            encryption_enabled: false,
            lfu_aging: LfuAging::None,
        }
    }
}

/// A partial update of a [`CacheConfig`], from a PATCH request. Fields that are `None` stay unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigPatch {
    /// The new [`CacheConfig::strategy`].
    pub strategy: Option<Strategy>,
    /// The new [`CacheConfig::max_memory`], in bytes per node.
    pub max_memory: Option<u64>,
    /// The new [`CacheConfig::max_items`], per node.
    pub max_items: Option<u64>,
    /// The new [`CacheConfig::default_ttl`], in seconds.
    pub default_ttl: Option<u64>,
    /// The new [`CacheConfig::cleanup_interval`], in seconds.
    pub cleanup_interval: Option<u64>,
    /// The new [`CacheConfig::compression_enabled`].
    pub compression_enabled: Option<bool>,
    /// The new [`CacheConfig::encryption_enabled`].
    pub encryption_enabled: Option<bool>,
    /// The new [`CacheConfig::lfu_aging`].
    pub lfu_aging: Option<LfuAging>,
}

impl ConfigPatch {
    /// Returns `config` with this patch applied.
    pub fn applied_to(&self, config: &CacheConfig) -> CacheConfig {
        CacheConfig {
            backend: config.backend,
            strategy: self.strategy.unwrap_or(config.strategy),
            max_memory: self.max_memory.unwrap_or(config.max_memory),
            max_items: self.max_items.unwrap_or(config.max_items),
            default_ttl: self.default_ttl.unwrap_or(config.default_ttl),
            cleanup_interval: self.cleanup_interval.unwrap_or(config.cleanup_interval),
            compression_enabled: self.compression_enabled.unwrap_or(config.compression_enabled),
            encryption_enabled: self.encryption_enabled.unwrap_or(config.encryption_enabled),
            lfu_aging: self.lfu_aging.unwrap_or(config.lfu_aging),
        }
    }
}

impl ConfigPatch {
    /// Returns whether the patch changes no field.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
