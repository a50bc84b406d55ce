//! The endpoints that read and change the configuration of a namespace's backends.

pub mod response;

use std::{borrow::Cow, sync::Arc};

use http::{HeaderMap, Method};
use ringhold_model::{
    FeatureLevel, NamespaceId,
    cluster::{Command, Reply},
    config::{
        Backend, CLEANUP_INTERVAL_MAX_SECONDS, CacheConfig, ConfigPatch, DEFAULT_TTL_MAX_SECONDS, LfuAging, ReadFrom,
        Strategy,
    },
    key::DEFAULT_NAMESPACE,
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts, namespace_name},
    definition::{BackendParam, Covered, Endpoint, EndpointBuilder, Input, Nothing, Success, word},
    error::{ApiError, CallKind, FieldFault},
    openapi::{
        example::COVERAGE,
        schema::{self, AnySchema, Field, optional},
    },
    parse::Limits,
};
use ringhold_router_core::cache::{ADMIN, Permission, Reach, Scope};
use ringhold_rpc::Deadline;
use serde::Deserialize;
use serde_json::{Value, json};
use utoipa::{PartialSchema, ToSchema};

use self::response::{ConfigBody, ConfigChangeResponse, ConfigResponse, lfu_aging};

/// The maximum of `max_memory` and `max_items`: 2^53 - 1, the largest integer that every JSON parser reads exactly.
const LIMIT_MAX: u64 = 9_007_199_254_740_991;

pub(super) fn definitions(limits: &Limits) -> [Endpoint; 3] {
    let (path, tag) = ("/api/cache/config", "configuration");
    let ttl_max = limits.ttl_seconds.min(DEFAULT_TTL_MAX_SECONDS);
    let config = CacheConfig::default();
    let changed = || Covered(response::config_changed(&CacheConfig::default(), Backend::Memory, 18), COVERAGE);
    let (holds_everywhere, errors) =
        ("Every serving node has applied the new configuration.", &[400, 408, 413, 415, 422, 500, 503, 504]);
    [
        EndpointBuilder::new(Method::GET, path, Permission::Granted(Scope::Read, Reach::Namespace), read)
            .about("getConfig", tag, "Read the configuration", "")
            .in_namespace()
            .backend_param()
            .responds(
                "The configuration that is in force.",
                Success(response::config(&config, Backend::Memory, 17)),
                &[422, 500, 503, 504],
            ),
        EndpointBuilder::new(Method::POST, path, ADMIN, replace)
            .about(
                "setConfig",
                tag,
                "Replace the configuration",
                "Replaces the configuration of the backend that the body names (`memory` if it names none). Omitted \
                 fields take their default values.",
            )
            .in_namespace()
            .required_body(json!(ConfigBody::from(&config)))
            .at_most("default_ttl", ttl_max)
            .responds(holds_everywhere, changed(), errors),
        EndpointBuilder::new(Method::PATCH, path, ADMIN, patch)
            .about("patchConfig", tag, "Change fields of the configuration", "")
            .in_namespace()
            .backend_param()
            .required_body(json!({"max_items": 20_000, "default_ttl": 600}))
            .at_most("default_ttl", ttl_max)
            .at_least_one("At least one field to change must be given.", &["backend"])
            .responds(holds_everywhere, changed(), errors),
    ]
}

#[derive(Deserialize)]
struct Fields {
    #[serde(default, deserialize_with = "word")]
    backend: Option<Backend>,
    #[serde(default, deserialize_with = "word")]
    strategy: Option<Strategy>,
    max_memory: Option<u64>,
    max_items: Option<u64>,
    default_ttl: Option<u64>,
    cleanup_interval: Option<u64>,
    compression_enabled: Option<bool>,
    encryption_enabled: Option<bool>,
    #[serde(default, deserialize_with = "word")]
    lfu_aging: Option<LfuAging>,
    #[serde(default, deserialize_with = "word")]
    default_backend: Option<Backend>,
    #[serde(default, deserialize_with = "word")]
    read_from: Option<ReadFrom>,
}

#[derive(Deserialize)]
#[serde(transparent)]
struct Whole(Fields);

#[derive(Deserialize)]
#[serde(transparent)]
struct Change(Fields);

impl PartialSchema for Whole {
    fn schema() -> AnySchema {
        schema::object("A complete configuration. Omitted fields take their default values.", fields(true)).into()
    }
}

impl ToSchema for Whole {
    fn name() -> Cow<'static, str> {
        "CacheConfigRequest".into()
    }
}

impl PartialSchema for Change {
    fn schema() -> AnySchema {
        let about = "The backend for requests that name none. It applies to the whole cluster.";
        let default_backend = optional("default_backend", schema::backend_word().description(Some(about)));
        let read_from = optional("read_from", response::read_from());
        schema::object("The fields to change.", fields(false).into_iter().chain([default_backend, read_from])).into()
    }
}

impl ToSchema for Change {
    fn name() -> Cow<'static, str> {
        "CacheConfigPatch".into()
    }
}

/// Returns the schemas of the fields that both `POST` and `PATCH` accept. None of them may be null.
fn fields(has_defaults: bool) -> [Field; 9] {
    let base = CacheConfig::default();
    let default = |value: Value| has_defaults.then_some(value);
    let number = |description: &str, min: u64, max: u64, value: u64| {
        schema::count(description).minimum(Some(min)).maximum(Some(max)).default(default(json!(value)))
    };
    let switch = |description: &str| schema::boolean(description).default(default(json!(false)));
    let strategy = schema::word("The strategy of items that are stored without one.", schema::strategies());
    let max_ttl = DEFAULT_TTL_MAX_SECONDS;
    let (ttl, cleanup) = (
        "The TTL in seconds of items that are stored without one; 0 means no expiry.",
        "The longest time that an expired item may occupy memory, in seconds.",
    );
    let compression = "Whether values above CACHE_COMPRESSION_THRESHOLD are compressed, if that makes them smaller.";
    let encryption = "Whether values are encrypted. This is refused unless every node has the encryption keys.";
    [
        optional("backend", schema::backend_word().default(default(json!(base.backend.as_str())))),
        optional("strategy", strategy.default(default(json!(base.strategy.as_str())))),
        optional(
            "max_memory",
            number(
                "The memory limit of each node in bytes, including replicas; 0 means no limit.",
                0,
                LIMIT_MAX,
                base.max_memory,
            ),
        ),
        optional(
            "max_items",
            number(
                "The maximum number of items on each node, including replicas; 0 means no limit.",
                0,
                LIMIT_MAX,
                base.max_items,
            ),
        ),
        optional("default_ttl", number(ttl, 0, max_ttl, base.default_ttl)),
        optional("cleanup_interval", number(cleanup, 1, CLEANUP_INTERVAL_MAX_SECONDS, base.cleanup_interval)),
        optional("compression_enabled", switch(compression)),
        optional("encryption_enabled", switch(encryption)),
        optional("lfu_aging", lfu_aging().default(default(json!(base.lfu_aging.as_str())))),
    ]
}

impl Fields {
    fn patch(&self) -> ConfigPatch {
        ConfigPatch {
            strategy: self.strategy,
            max_memory: self.max_memory,
            max_items: self.max_items,
            default_ttl: self.default_ttl,
            cleanup_interval: self.cleanup_interval,
            compression_enabled: self.compression_enabled,
            encryption_enabled: self.encryption_enabled,
            lfu_aging: self.lfu_aging,
        }
    }
}

async fn read(api: Arc<ApiState>, input: Input<Nothing, BackendParam>) -> Result<Success<ConfigResponse>, ApiError> {
    // Another router may have changed the configuration a moment ago.
    api.catch_up(CallKind::Read, input.deadline).await?;
    let namespace = api.namespace(&input.head.headers, input.deadline, CallKind::Read).await?;
    let view = api.shared.view.load_full();
    let backend = api.backend_now(input.query.backend);
    let read_from = namespace.map_or(ReadFrom::Primary, |namespace| view.state.read_from(namespace));
    let namespace = namespace.or_else(|| view.namespace(DEFAULT_NAMESPACE)).unwrap_or_default();
    let (config, version) = view.state.config_of(namespace, backend);
    let mut response = response::config(&config, view.default_backend(), version);
    response.read_from = read_from.as_str();
    Ok(Success(response))
}

async fn replace(api: Arc<ApiState>, input: Input<Whole>) -> Result<Covered<ConfigChangeResponse>, ApiError> {
    let (deadline, Whole(given)) = (input.deadline, &input.body);
    let backend = given.backend.unwrap_or(Backend::Memory);
    let config = given.patch().applied_to(&CacheConfig { backend, ..CacheConfig::default() });
    let namespace = current_namespace(&api, &input.head.headers, deadline).await?;
    api.check_configured(backend, &["body", "backend"], deadline).await?;
    change(&api, (namespace, backend), input.audited(Command::PutConfig { namespace, config }), deadline).await
}

async fn patch(
    api: Arc<ApiState>,
    input: Input<Change, BackendParam>,
) -> Result<Covered<ConfigChangeResponse>, ApiError> {
    let (deadline, Change(given)) = (input.deadline, &input.body);
    let (patch, default_backend) = (given.patch(), given.default_backend);
    let (in_body, in_query) = (given.backend, input.query.backend);
    let changes_config = !patch.is_empty() || default_backend.is_some();
    if !changes_config && given.read_from.is_none() {
        return Err(input.invalid_body("Give at least one field to change"));
    }
    if let Some((in_body, _)) = in_body.zip(in_query).filter(|(in_body, in_query)| in_body != in_query) {
        let fault =
            FieldFault::new("value_error", &["body", "backend"], "The body names another backend than the query");
        return Err(ApiError::invalid(fault.with_text(in_body.as_str())));
    }
    let namespace = current_namespace(&api, &input.head.headers, deadline).await?;
    let backend = api.backend_now(in_body.or(in_query));
    api.check_configured(backend, &["body", "backend"], deadline).await?;
    if let Some(backend) = default_backend {
        api.check_configured(backend, &["body", "default_backend"], deadline).await?;
    }
    let (space, command) = ((namespace, backend), Command::PatchConfig { namespace, backend, patch, default_backend });
    let Some(read_from) = given.read_from else { return change(&api, space, input.audited(command), deadline).await };
    // `read_from` needs a command of its own. Run the other command first, because only it can be invalid, unless the
    // cluster's feature level is too low for `read_from`. So a rejected request changes nothing.
    let mut commands = [command, Command::SetReadFrom { namespace, read_from }];
    if changes_config && api.shared.view.load().state.level < FeatureLevel::V4 {
        commands.reverse();
    }
    let [first, last] = commands;
    if changes_config {
        change(&api, space, input.audited(first), deadline).await?;
    }
    change(&api, space, input.audited(last), deadline).await
}

/// Looks up the request's namespace in an up-to-date view, and creates it if necessary.
async fn current_namespace(api: &ApiState, headers: &HeaderMap, deadline: Deadline) -> Result<NamespaceId, ApiError> {
    api.to_api_error(api.cache.present_namespace(namespace_name(headers)?, deadline).await, CallKind::Write)
}

/// Proposes a configuration change, and responds once every serving node has applied it.
async fn change(
    api: &ApiState,
    (namespace, backend): (NamespaceId, Backend),
    command: Command,
    deadline: Deadline,
) -> Result<Covered<ConfigChangeResponse>, ApiError> {
    let (reply, coverage) = api.to_api_error(api.cache.change(command, deadline).await, CallKind::Write)?;
    let view = api.shared.view.load();
    let (config, version) = match reply {
        Reply::Config(config, version) => (config, version),
        _ => view.state.config_of(namespace, backend),
    };
    let mut response = response::config_changed(&config, view.default_backend(), version);
    response.read_from = view.state.read_from(namespace).as_str();
    Ok(Covered(response, coverage_counts(&coverage)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(method: &Method, body: &str) -> Vec<&'static str> {
        let endpoints = definitions(&Limits { ttl_seconds: 1_000, ..Limits::default() });
        let endpoint = endpoints.iter().find(|endpoint| endpoint.method == *method).unwrap();
        match endpoint.validate(None, body.as_bytes()) {
            Ok(()) => Vec::new(),
            Err(ApiError::Invalid(faults)) => faults.iter().map(|fault| fault.kind).collect(),
            Err(other) => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_fault_is_listed() {
        let body = r#"{"backend": "floppy", "strategy": 1, "max_memory": -1, "max_items": 1.5, "default_ttl": 1001,
            "cleanup_interval": 0, "compression_enabled": 1, "encryption_enabled": "no", "lfu_aging": "some", "max_items": 2}"#;
        assert_eq!(faults(&Method::POST, body).len(), 10, "{:?}", faults(&Method::POST, body));
        assert_eq!(faults(&Method::PATCH, body).len(), 10);
        assert_eq!(faults(&Method::PATCH, r#"{"max_items": null}"#), ["int_type"]);
        assert_eq!(faults(&Method::POST, r#"{"backend": "memory", "max_items": 5, "default_ttl": 1000}"#), [""; 0]);
    }

    #[test]
    fn the_default_backend_is_no_part_of_a_whole_configuration() {
        let default_backend = r#"{"default_backend": "memory"}"#;
        assert_eq!(faults(&Method::POST, default_backend), ["extra_forbidden"]);
        assert_eq!(faults(&Method::PATCH, default_backend), [""; 0]);
        for unknown in [r#"{"maxItems": 5}"#, r#"{"config": {"max_items": 5}}"#] {
            assert_eq!(faults(&Method::POST, unknown), ["extra_forbidden"], "{unknown}");
        }
    }
}
