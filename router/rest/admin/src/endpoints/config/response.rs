//! The responses of the configuration endpoints.
#![expect(missing_docs, reason = "a comment would be published in the OpenAPI document")]

use std::collections::BTreeMap;

use ringhold_model::config::{Backend, CacheConfig, CompressionMethod, LfuAging, ReadFrom, WriteBehindAck};
use serde::Serialize;
use utoipa::{
    ToSchema,
    openapi::{
        Ref,
        schema::{ObjectBuilder, Type},
    },
};

pub(super) type Sources = BTreeMap<&'static str, Source>;

/// The origin of a value: set for this namespace, inherited from the namespace `default`, or the built-in default.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ValueSource)]
pub(super) enum Source {
    Own,
    Inherited,
    BuiltIn,
}

/// The configuration of one backend in a namespace.
#[derive(Serialize, ToSchema)]
#[schema(as = CacheConfig)]
pub(crate) struct ConfigBody {
    #[schema(schema_with = backend)]
    backend: &'static str,
    #[schema(schema_with = strategy)]
    strategy: &'static str,
    /// The memory limit of each node in bytes, including replicas; 0 means no limit.
    max_memory: u64,
    /// The maximum number of items on each node, including replicas; 0 means no limit.
    max_items: u64,
    /// The TTL in seconds of items that are stored without one; 0 means no expiry.
    default_ttl: u64,
    /// The longest time that an expired item may occupy memory, in seconds.
    cleanup_interval: u64,
    /// Whether values are compressed.
    compression_enabled: bool,
    /// Whether values are encrypted.
    encryption_enabled: bool,
    #[schema(schema_with = lfu_aging)]
    lfu_aging: &'static str,
}

#[derive(Serialize, ToSchema)]
pub struct ConfigResponse {
    config: ConfigBody,
    #[schema(schema_with = backend)]
    default_backend: &'static str,
    #[schema(schema_with = read_from)]
    pub(super) read_from: &'static str,
    #[schema(required = false, schema_with = write_behind_ack)]
    pub(super) write_behind_ack: &'static str,
    #[schema(required = false, schema_with = compression_method)]
    pub(super) compression_method: &'static str,
    /// Where each field of `config` gets its value from.  
    #[schema(required = false, value_type = BTreeMap<String, Source>)]
    pub(super) sources: Sources,
    /// The version of the configuration, which changes whenever the configuration does.
    version: u64,
}

#[derive(Serialize, ToSchema)]
pub struct ConfigChangeResponse {
    /// A human-readable message; its wording may change.
    pub(super) message: String,
    config: ConfigBody,
    #[schema(schema_with = backend)]
    default_backend: &'static str,
    #[schema(schema_with = read_from)]
    pub(super) read_from: &'static str,
    #[schema(required = false, schema_with = write_behind_ack)]
    pub(super) write_behind_ack: &'static str,
    #[schema(required = false, schema_with = compression_method)]
    pub(super) compression_method: &'static str,
    /// Where each field of `config` gets its value from.  
    #[schema(required = false, value_type = BTreeMap<String, Source>)]
    pub(super) sources: Sources,
    /// The version of the configuration, which changes whenever the configuration does.
    version: u64,
}

/// Builds the response to reading the configuration. `version` is 0 if the configuration was never changed.
pub fn config(config: &CacheConfig, default_backend: Backend, version: u64) -> ConfigResponse {
    let (default_backend, read_from) = (default_backend.as_str(), ReadFrom::Primary.as_str());
    ConfigResponse {
        config: config.into(),
        default_backend,
        read_from,
        write_behind_ack: WriteBehindAck::Disk.as_str(),
        compression_method: CompressionMethod::Lz4.as_str(),
        sources: Sources::new(),
        version,
    }
}

/// Builds the response to a configuration change that every serving node has applied.
pub fn config_changed(config: &CacheConfig, default_backend: Backend, version: u64) -> ConfigChangeResponse {
    let message = "The configuration is in force on every serving node".to_owned();
    let (default_backend, read_from) = (default_backend.as_str(), ReadFrom::Primary.as_str());
    ConfigChangeResponse {
        message,
        config: config.into(),
        default_backend,
        read_from,
        write_behind_ack: WriteBehindAck::Disk.as_str(),
        compression_method: CompressionMethod::Lz4.as_str(),
        sources: Sources::new(),
        version,
    }
}

fn backend() -> Ref {
    Ref::from_schema_name("Backend")
}

fn strategy() -> Ref {
    Ref::from_schema_name("Strategy")
}

pub(crate) fn lfu_aging() -> ObjectBuilder {
    let about = "Whether `lfu` forgets old accesses. With `none`, they count for ever. With `dynamic` (LFU-DA), an access also adds the \
        priority of the last evicted item, so idle items age out. The default is `dynamic`, or `none` in a cluster that was formed before \
        release 0.6.0.";
    let words = LfuAging::ALL.iter().map(|word| word.as_str());
    ObjectBuilder::new().schema_type(Type::String).description(Some(about)).enum_values(Some(words))
}

pub(super) fn read_from() -> ObjectBuilder {
    let about = "The replica that serves the namespace's reads. With `nearest`, a router prefers a replica in its own zone. It \
        applies to this namespace alone, and other namespaces do not inherit it.";
    let words = ReadFrom::ALL.iter().map(|word| word.as_str());
    ObjectBuilder::new().schema_type(Type::String).description(Some(about)).enum_values(Some(words))
}

pub(super) fn write_behind_ack() -> ObjectBuilder {
    let about = "Whether `write_behind` writes are acknowledged from the disks or from the memory of their replicas. With `memory`, a \
        crash of all replicas can lose the last second of writes. Other namespaces do not inherit it.";
    let words = WriteBehindAck::ALL.iter().map(|word| word.as_str());
    ObjectBuilder::new().schema_type(Type::String).description(Some(about)).enum_values(Some(words))
}

pub(crate) fn compression_method() -> ObjectBuilder {
    let about = "How values in memory are compressed while `compression_enabled` is on. `lz4` compresses those above \
        CACHE_COMPRESSION_THRESHOLD. `dictionary` also compresses values from 64 bytes on, with a dictionary that the cluster trains \
        on them. Other namespaces do not inherit it, and a request that omits it leaves it as it is.";
    let words = CompressionMethod::ALL.iter().map(|word| word.as_str());
    ObjectBuilder::new().schema_type(Type::String).description(Some(about)).enum_values(Some(words))
}

impl From<&CacheConfig> for ConfigBody {
    fn from(config: &CacheConfig) -> Self {
        Self {
            backend: config.backend.as_str(),
            strategy: config.strategy.as_str(),
            max_memory: config.max_memory,
            max_items: config.max_items,
            default_ttl: config.default_ttl,
            cleanup_interval: config.cleanup_interval,
            compression_enabled: config.compression_enabled,
            encryption_enabled: config.encryption_enabled,
            lfu_aging: config.lfu_aging.as_str(),
        }
    }
}
