//! The responses of the configuration endpoints.

use std::collections::BTreeMap;

use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Section},
    config::{Backend, CacheConfig, CompressionMethod, LfuAging, ReadFrom, WriteBehindAck},
};
use ringhold_rest_core::openapi::schema;
use serde::Serialize;
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{
        Ref, RefOr,
        schema::{ObjectBuilder, Schema, Type},
    },
};

/// The origin of a value: set for this namespace, inherited from the namespace `default`, or the built-in default.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ValueSource)]
enum Source {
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
pub(super) struct ConfigResponse {
    config: ConfigBody,
    #[schema(schema_with = backend)]
    default_backend: &'static str,
    #[schema(schema_with = read_from)]
    read_from: &'static str,
    #[schema(required = false, schema_with = write_behind_ack)]
    write_behind_ack: &'static str,
    #[schema(required = false, schema_with = compression_method)]
    compression_method: &'static str,
    /// Where each field of `config` gets its value from.
    #[schema(required = false, value_type = BTreeMap<String, Source>)]
    sources: BTreeMap<&'static str, Source>,
    /// The version of the configuration, which changes whenever the configuration does.
    pub(super) version: u64,
}

/// A [`ConfigResponse`] that begins with a message.
#[derive(Serialize)]
pub(super) struct ConfigChangeResponse {
    pub(super) message: String,
    #[serde(flatten)]
    config: ConfigResponse,
}

impl ConfigResponse {
    /// Describes the configuration of one backend in a namespace. Its version is 0 if it was never changed.
    pub(super) fn of(state: &ClusterState, namespace: NamespaceId, backend: Backend) -> Self {
        let (config, version) = state.config_of(namespace, backend);
        let unset = if state.usual_space().0 == namespace { Source::BuiltIn } else { Source::Inherited };
        let source = |field| if state.sets(namespace, backend, field) { Source::Own } else { unset };
        Self {
            config: (&config).into(),
            default_backend: state.default_backend.unwrap_or(Backend::Memory).as_str(),
            read_from: state.read_from(namespace).as_str(),
            write_behind_ack: state.write_behind_ack(namespace).as_str(),
            compression_method: state.compression_method(namespace).as_str(),
            sources: Section::Cache.fields().map(|field| (field.name(), source(field))).collect(),
            version,
        }
    }

    /// Returns the example in the OpenAPI document.
    pub(super) fn example(version: u64) -> Self {
        Self {
            config: (&CacheConfig::default()).into(),
            default_backend: Backend::Memory.as_str(),
            read_from: ReadFrom::Primary.as_str(),
            write_behind_ack: WriteBehindAck::Disk.as_str(),
            compression_method: CompressionMethod::Lz4.as_str(),
            sources: BTreeMap::new(),
            version,
        }
    }

    /// Turns this into the response to a change that every serving node has applied.
    pub(super) fn changed(self) -> ConfigChangeResponse {
        ConfigChangeResponse { message: "The configuration is in force on every serving node".to_owned(), config: self }
    }
}

// A derived schema would be an `allOf`, which generated clients do not turn into one plain type.
impl PartialSchema for ConfigChangeResponse {
    fn schema() -> RefOr<Schema> {
        let RefOr::T(Schema::Object(config)) = ConfigResponse::schema() else { unreachable!("a struct is an object") };
        let message = schema::text("A human-readable message; its wording may change.");
        let mut object = ObjectBuilder::new().property("message", message).required("message").build();
        object.properties.extend(config.properties);
        object.required.extend(config.required);
        object.into()
    }
}

impl ToSchema for ConfigChangeResponse {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        ConfigResponse::schemas(schemas);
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
