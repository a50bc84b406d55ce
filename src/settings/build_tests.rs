//! Tests that every variable has an effect, and that every error is reported.

use std::{collections::BTreeMap, time::Duration};

use ringhold_model::config::{Backend, CacheConfig, LfuAging, Strategy};
use ringhold_node::backend::{DatabaseSettings, Format};

use super::*;
use crate::settings::{Role, VARIABLES};

fn given(pairs: &[(&'static str, &str)]) -> Given {
    let mut given = Given::default();
    given.add_flags(&pairs.iter().map(|(name, value)| (*name, (*value).to_owned())).collect::<BTreeMap<_, _>>());
    given
}

fn built(pairs: &[(&'static str, &str)]) -> Settings {
    build(&given(pairs)).unwrap_or_else(|errors| panic!("{errors}"))
}

fn errors(pairs: &[(&'static str, &str)]) -> String {
    build(&given(pairs)).expect_err("a fault").to_string()
}

/// The expected effect of setting a variable to a non-default value.
enum Effect {
    /// The value appears in the typed settings.
    Sets(fn(&Settings) -> bool),
    /// The value appears in the typed settings if the named variable is also set to the given value.
    Unlocks(&'static str, &'static str, fn(&Settings) -> bool),
    /// The value alone is an error, whose message contains this text about the missing variable.
    Asks(&'static str),
    /// The value causes a warning.
    Warned,
}
use Effect::{Asks, Sets, Unlocks, Warned};

const KEY: &str = "0707070707070707070707070707070707070707070707070707070707070707";

#[rustfmt::skip]
const EFFECTS: &[(&str, &str, Effect)] = &[
    ("CACHE_BACKEND", "database", Sets(|s| s.node.founding.default_backend == Backend::Database)),
    ("CACHE_STRATEGY", "lfu", Sets(|s| s.node.founding.config.strategy == Strategy::Lfu)),
    ("CACHE_MAX_MEMORY", "0", Sets(|s| s.node.founding.config.max_memory == 0)),
    ("CACHE_MAX_ITEMS", "7", Sets(|s| s.node.founding.config.max_items == 7)),
    ("RINGHOLD_INITIAL_MAX_MEMORY", "0", Sets(|s| s.node.founding.config.max_memory == 0 && s.node.initial.cache.is_empty())),
    ("RINGHOLD_INITIAL_MAX_ITEMS", "7", Sets(|s| s.node.founding.config.max_items == 7 && s.node.initial.cache.is_empty())),
    ("CACHE_DEFAULT_TTL", "7", Sets(|s| s.node.founding.config.default_ttl == 7)),
    ("CACHE_CLEANUP_INTERVAL", "1", Sets(|s| s.node.founding.config.cleanup_interval == 1)),
    ("CACHE_COMPRESSION_ENABLED", "true", Sets(|s| s.node.founding.config.compression_enabled)),
    ("CACHE_ENCRYPTION_ENABLED", "1", Unlocks("CACHE_ENCRYPTION_KEY", KEY, |s| s.node.founding.config.encryption_enabled)),
    ("CACHE_COMPRESSION_THRESHOLD", "1", Sets(|s| s.node.sealing.threshold == 1)),
    ("CACHE_ENCRYPTION_KEY", KEY, Sets(|s| !s.node.sealing.keys.is_empty())),
    ("CACHE_DISCARD_UNREADABLE", "true", Sets(|s| s.node.discards_unreadable)),
    ("CACHE_SERIALIZATION_FORMAT", "msgpack", Sets(|s| s.node.row_format == Format::Msgpack)),
    ("CACHE_MAX_KEY_LENGTH", "10", Sets(|s| s.router.options.limits.key_bytes == 10)),
    ("CACHE_MAX_VALUE_SIZE", "10", Sets(|s| s.router.options.limits.value_bytes == 10)),
    ("CACHE_MAX_BATCH_SIZE", "10", Sets(|s| s.router.options.limits.batch_items == 10)),
    ("CACHE_MAX_BODY_SIZE", "2048", Sets(|s| s.router.options.limits.body_bytes == 2_048)),
    ("CACHE_MAX_TTL", "60", Sets(|s| s.router.options.limits.ttl_seconds == 60 && s.node.founding.config.default_ttl == 60)),
    ("CACHE_METRICS_ENABLED", "false", Sets(|s| !s.node.metrics_enabled && !s.router.options.metrics)),
    ("CACHE_SCRIPTS_ENABLED", "false", Sets(|s| !s.router.options.scripts)),
    ("CACHE_SCRIPT_CPU_MS", "2s", Sets(|s| s.router.options.script_time == Duration::from_secs(2))),
    ("RINGHOLD_REDIS_VERSION", "7.4", Sets(|s| s.router.options.redis_version == "7.4.0")),
    ("CACHE_CONSOLE_ENABLED", "false", Sets(|s| !s.router.options.console)),
    ("CACHE_ACCESS_LOG_ENABLED", "no", Sets(|s| !s.router.options.access_log)),
    ("CACHE_ACCESS_LOG_WHOLE_KEYS", "yes", Sets(|s| s.router.options.access_log_whole_keys)),
    ("CACHE_SLOW_LOG_MS", "50", Sets(|s| s.router.options.slow_log.slower_than_us == 50_000)),
    ("CACHE_SLOW_LOG_BYTES", "1mb", Sets(|s| s.router.options.slow_log.larger_than == 1 << 20)),
    ("CACHE_ACCESS_LOG_SLOW_MS", "50", Sets(|s| s.router.options.access_log_slow_after.as_millis() == 50)),
    ("CACHE_ADVISER_ENABLED", "off", Sets(|s| !s.node.has_adviser)),
    ("CACHE_PERFORMANCE_TRACKING", "off", Sets(|s| !s.node.performance_tracking && !s.router.options.tracking)),
    ("HOST", "0.0.0.0", Sets(|s| s.router.host == "0.0.0.0")),
    ("PORT", "0", Sets(|s| s.router.port == 0)),
    ("RINGHOLD_PROBE_PORT", "8001", Sets(|s| s.router.probe_port == Some(8001))),
    ("RINGHOLD_REDIS_PORT", "0", Sets(|s| s.router.redis_port == Some(0) && s.dev.redis == DevRedisPort::Given(Some(0)))),
    ("REDIS_URL", "redis://localhost:6379", Sets(|s| s.node.backends.redis.as_ref().is_some_and(|redis| redis.url == "redis://localhost:6379"))),
    ("REDIS_DB", "3", Unlocks("REDIS_URL", "redis://localhost", |s| s.node.backends.redis.as_ref().is_some_and(|redis| redis.db == 3))),
    ("REDIS_PASSWORD", "pw", Unlocks("REDIS_URL", "redis://localhost", |s| s.node.backends.redis.as_ref().is_some_and(|redis| redis.password.as_deref() == Some("pw")))),
    ("REDIS_CA_FILE", "ca.pem", Unlocks("REDIS_URL", "rediss://localhost", |s| s.node.backends.redis.as_ref().is_some_and(|redis| redis.ca_file == Some("ca.pem".into())))),
    ("MEMCACHED_URL", "memcached://localhost:11211", Sets(|s| s.node.backends.memcached == ["localhost:11211"])),
    ("DATABASE_URL", "postgres://db/cache", Sets(|s| s.node.backends.database == Some(DatabaseSettings::Server("postgres://db/cache".into())))),
    ("FILE_CACHE_PATH", "/var/cache", Sets(|s| s.node.backends.file.as_deref() == Some("/var/cache".as_ref()))),
    ("CACHE_WRITE_STORE", "file", Sets(|s| s.node.backends.write_store == Backend::File)),
    ("CACHE_WRITE_BEHIND_MAX", "7", Sets(|s| s.node.backends.behind_max == 7)),
    ("CACHE_AUTH_ENABLED", "true", Sets(|s| s.router.options.authentication.is_some())),
    ("CACHE_API_KEY", "an-api-key-without-authentication", Warned),
    ("CACHE_JWT_SECRET", "s", Warned),
    ("CACHE_JWT_PREVIOUS_SECRET", "p", Unlocks("CACHE_JWT_SECRET", "s", |s| s.router.trust.previous_jwt_secret.is_some())),
    ("CACHE_JWT_AUDIENCE", "cache, api", Asks("CACHE_JWT_SECRET as well")),
    ("CACHE_JWT_JWKS", "keys.json", Asks("CACHE_JWT_ISSUER and CACHE_JWT_AUDIENCE as well")),
    ("CACHE_JWT_JWKS_CA_FILE", "ca.pem", Asks("CACHE_JWT_JWKS as well")),
    ("CACHE_JWT_ISSUER", "idp", Asks("CACHE_JWT_JWKS as well")),
    ("CACHE_JWT_AUDIENCE_CLAIM", "client_id", Asks("CACHE_JWT_JWKS as well")),
    ("CACHE_JWT_SCOPES_CLAIM", "scp", Asks("CACHE_JWT_JWKS as well")),
    ("CACHE_JWT_NAMESPACES_CLAIM", "teams", Asks("CACHE_JWT_JWKS as well")),
    ("CACHE_JWT_ROLES_CLAIM", "roles", Asks("CACHE_JWT_JWKS as well")),
    ("CACHE_JWT_ROLE_SCOPES", "viewer=read", Asks("CACHE_JWT_JWKS as well")),
    ("RINGHOLD_TRUSTED_PROXIES", "10.0.0.0/8, ::1, balancer", Sets(|s| s.router.trust.proxies.len() == 3)),
    ("ALLOWED_ORIGINS", "http://localhost:3000, https://YourDomain.com", Sets(|s| s.router.options.allowed_origins == ["http://localhost:3000", "https://yourdomain.com"])),
    ("ALLOWED_HOSTS", "Cache.test, b", Sets(|s| s.router.options.allowed_hosts == ["cache.test", "b"])),
    ("CACHE_STRICT_HOSTS", "true", Sets(|s| s.router.options.strict_hosts)),
    ("RATE_LIMIT_PER_MINUTE", "60", Sets(|s| s.router.options.requests_per_minute == 60)),
    ("TLS_CERT_FILE", "cert.pem", Asks("TLS_KEY_FILE as well")),
    ("TLS_KEY_FILE", "key.pem", Asks("TLS_CERT_FILE as well")),
    ("TLS_CLIENT_CA_FILE", "ca.pem", Asks("TLS_KEY_FILE as well")),
    ("RINGHOLD_CLUSTER_SECRET", "rhs_0707070707070707070707070707070707070707070707070707070707070707", Sets(|s| s.node.internal_tls.is_some() && s.router.internal_tls.is_some())),
    ("RINGHOLD_CLUSTER_SECRET_FILE", "secret", Sets(|s| s.node.internal_tls.is_some() && s.router.internal_tls.is_some())),
    ("RINGHOLD_INTERNAL_CERT_FILE", "n.crt", Asks("_KEY_FILE and _CA_FILE")),
    ("RINGHOLD_INTERNAL_KEY_FILE", "n.key", Asks("all of RINGHOLD_INTERNAL_CERT_FILE")),
    ("RINGHOLD_INTERNAL_CA_FILE", "ca.crt", Asks("all of RINGHOLD_INTERNAL_CERT_FILE")),
    ("RINGHOLD_INTERNAL_ALLOW_PLAIN", "true", Asks("RINGHOLD_INTERNAL_CERT_FILE as well")),
    ("RINGHOLD_HEALTH_TLS", "true", Asks("RINGHOLD_INTERNAL_CERT_FILE as well")),
    ("RINGHOLD_MAX_CONNECTIONS", "7", Sets(|s| s.router.options.connections_max == 7)),
    ("RINGHOLD_MAX_CONNECTIONS_PER_ADDRESS", "7", Sets(|s| s.router.options.connections_per_address_max == 7)),
    ("RINGHOLD_ROUTER_MEMORY", "64mb", Sets(|s| s.router.options.memory_bytes == 64 << 20)),
    ("CACHE_REQUEST_TIMEOUT_MS", "250", Sets(|s| s.router.options.request_timeout == Duration::from_millis(250))),
    ("RINGHOLD_IDLE_TIMEOUT_MS", "1000", Sets(|s| s.router.options.patience.idle == Duration::from_secs(1))),
    ("RINGHOLD_SHUTDOWN_DELAY_MS", "250", Sets(|s| s.router.options.shutdown_delay == Duration::from_millis(250))),
    ("RUST_LOG", "warn,ringhold=debug", Sets(|s| s.log.filter == "warn,ringhold=debug")),
    ("RINGHOLD_LOG_FORMAT", "json", Sets(|s| s.log.format == LogFormat::Json)),
    ("OTEL_SDK_DISABLED", "true", Unlocks("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c", |s| s.traces.endpoint.is_none())),
    ("OTEL_TRACES_EXPORTER", "none", Unlocks("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c", |s| s.traces.endpoint.is_none())),
    ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4318", Sets(|s| s.traces.endpoint.as_deref() == Some("http://collector:4318/v1/traces"))),
    ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://collector/t", Sets(|s| s.traces.endpoint.as_deref() == Some("http://collector/t"))),
    ("OTEL_EXPORTER_OTLP_HEADERS", "a=b", Sets(|s| s.traces.headers.len() == 1)),
    ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "a=b", Sets(|s| s.traces.headers.len() == 1)),
    ("OTEL_EXPORTER_OTLP_TIMEOUT", "250", Sets(|s| s.traces.timeout == Duration::from_millis(250))),
    ("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "250", Sets(|s| s.traces.timeout == Duration::from_millis(250))),
    ("OTEL_TRACES_SAMPLER", "always_on", Sets(|s| !s.traces.sampler.follows_parent)),
    ("OTEL_TRACES_SAMPLER_ARG", "0.01", Sets(|s| s.traces.sampler.share < 0.02)),
    ("OTEL_RESOURCE_ATTRIBUTES", "a=b", Sets(|s| s.traces.attributes == [("a".to_owned(), "b".to_owned())])),
    ("OTEL_SERVICE_NAME", "eu", Sets(|s| s.traces.attributes == [("service.name".to_owned(), "eu".to_owned())])),
    ("RINGHOLD_WORKERS", "5", Sets(|s| s.node.workers == 5 && s.router.options.workers == 5)),
    ("RINGHOLD_DATA", "/data", Sets(|s| s.node.data.starts_with("/data") && s.dev.data.starts_with("/data"))),
    ("RINGHOLD_STORE", "redb", Sets(|s| s.node.store == StoreKind::Redb)),
    ("RINGHOLD_RANGES", "64", Sets(|s| s.node.founding.range_bits == 6)),
    ("RINGHOLD_DEV_NODES", "5", Sets(|s| s.dev.nodes == 5)),
    ("RINGHOLD_DEV_PERSIST", "true", Sets(|s| s.dev.persist)),
    ("RINGHOLD_CONFIG", "c.yaml", Sets(|s| s.dev.config == Some("c.yaml".into()))),
    ("RINGHOLD_DEV_NODE_PORT", "17400", Sets(|s| s.dev.first_port == Some(17_400))),
    ("RINGHOLD_LISTEN", "10.0.0.1:1", Sets(|s| s.node.listen == "10.0.0.1:1" && s.node.advertise == "10.0.0.1:1")),
    ("RINGHOLD_ADVERTISE", "node-1:7400", Sets(|s| s.node.advertise == "node-1:7400" && s.node.listen == "127.0.0.1:7400")),
    ("RINGHOLD_HEALTH_LISTEN", "[::1]:0", Sets(|s| s.node.health_listen == "[::1]:0")),
    ("RINGHOLD_ADVERTISE_HEALTH", "node-1:7480", Sets(|s| s.node.advertise_health.as_deref() == Some("node-1:7480"))),
    ("RINGHOLD_SEEDS", "a:1,b:1", Sets(|s| s.node.seeds == ["a:1", "b:1"])),
    ("RINGHOLD_JOIN", "a:1", Sets(|s| s.node.join == ["a:1"])),
    ("RINGHOLD_REJOIN", "true", Asks("RINGHOLD_JOIN or RINGHOLD_SEEDS as well")),
    ("RINGHOLD_FEATURE_LEVEL", "7", Sets(|s| s.node.feature_level.is_some_and(|level| level.0 == 7))),
    ("RINGHOLD_PERSIST", "true", Sets(|s| s.node.persists)),
    ("RINGHOLD_STOP_TIMEOUT", "5m", Sets(|s| s.node.stop_timeout.as_secs() == 300)),
    ("RINGHOLD_WAIT_FOR_PEERS", "true", Sets(|s| s.node.waits_for_peers)),
    ("RINGHOLD_DRAIN_ON_STOP", "true", Sets(|s| s.node.drains_on_stop)),
    ("RINGHOLD_ZONE", "eu-1", Sets(|s| s.node.zone == "eu-1" && s.router.options.zone == "eu-1")),
    ("RINGHOLD_MACHINE", "ip-10-0-0-1.ec2.internal", Sets(|s| s.node.machine.as_deref() == Some("ip-10-0-0-1.ec2.internal"))),
    ("RINGHOLD_WEIGHT", "200", Sets(|s| s.node.weight == 200)),
    ("RINGHOLD_NODES", "a:1, b:2", Sets(|s| s.router.options.nodes == ["a:1", "b:2"])),
];

#[test]
fn every_variable_has_an_effect() {
    let quiet = built(&[]);
    for (name, value, effect) in EFFECTS {
        match effect {
            Sets(is_set) => {
                assert!(!is_set(&quiet), "{name}: the effect is there without it");
                assert!(is_set(&built(&[(name, value)])), "{name}={value} has no effect");
            }
            Unlocks(other, with, is_set) => {
                assert!(!is_set(&built(&[(other, with)])), "{name}: the effect is there without it");
                assert!(is_set(&built(&[(other, with), (name, value)])), "{name}={value} has no effect");
            }
            Asks(wanted) => {
                let errors = errors(&[(name, value)]);
                assert!(errors.contains(name) && errors.contains(wanted), "{name}: {errors}");
            }
            Warned => {
                let warnings = built(&[(name, value)]).warnings;
                assert!(warnings.iter().any(|warning| warning.starts_with(name)), "{name}: {warnings:?}");
            }
        }
    }
    let tested: Vec<_> = EFFECTS.iter().map(|(name, ..)| *name).collect();
    assert_eq!(
        tested,
        VARIABLES.iter().map(|variable| variable.name).collect::<Vec<_>>(),
        "every variable is in the table"
    );
}

#[test]
fn nothing_given_means_the_defaults_and_no_warning() {
    let settings = built(&[]);
    assert_eq!(settings.node.founding.config, CacheConfig { lfu_aging: LfuAging::Dynamic, ..CacheConfig::default() });
    assert_eq!(settings.router.listen_addr().unwrap().to_string(), "127.0.0.1:8000");
    assert_eq!(settings.router.options.nodes, std::slice::from_ref(&settings.node.listen));
    assert!(settings.node.workers > 0);
    assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
}

#[test]
fn a_memory_limit_whose_unit_was_probably_forgotten_is_refused_as_a_flag() {
    let mut given = Given::default();
    given.add_flags(&[("CACHE_MAX_MEMORY", "256".to_owned())].into());
    assert!(build(&given).is_err_and(|errors| errors.to_string().contains("a size with a unit")));
    let warnings = |size| built(&[("CACHE_MAX_MEMORY", size)]).warnings.concat();
    assert_eq!(["256mb", "268435456", "0"].map(warnings), ["", "", ""]);
}

#[test]
fn a_router_with_seeds_and_no_nodes_is_warned() {
    let warns = |pairs: &[_], role| built(pairs).warnings_for(role).concat().contains("in RINGHOLD_NODES");
    let (seeds, nodes) = (("RINGHOLD_SEEDS", "a:1"), ("RINGHOLD_NODES", "a:1"));
    assert!(warns(&[seeds], Role::Router) && warns(&[("RINGHOLD_JOIN", "a:1")], Role::Router));
    assert!(!warns(&[seeds, nodes], Role::Router) && !warns(&[seeds], Role::Node));
}

#[test]
fn dev_leaves_the_port_of_redis_to_the_one_that_a_url_names() {
    let port = |pairs: &[_]| built(pairs).dev.redis;
    assert_eq!(port(&[]), DevRedisPort::Usual);
    for (url, expected) in [
        ("redis://localhost", DevRedisPort::LeftToBackend),
        ("redis://me:pw:7@cache:6379/1", DevRedisPort::LeftToBackend),
        ("redis://a:7000,b", DevRedisPort::LeftToBackend),
        ("redis://[::1]", DevRedisPort::LeftToBackend),
        ("redis://localhost:6380", DevRedisPort::Usual),
    ] {
        assert_eq!(port(&[("REDIS_URL", url)]), expected, "{url}");
        assert_eq!(port(&[("REDIS_URL", url), ("RINGHOLD_REDIS_PORT", "off")]), DevRedisPort::Given(None));
    }
}

#[rustfmt::skip]
const WRONG: &[(&str, &str)] = &[
    ("CACHE_BACKEND", "disk"), ("CACHE_STRATEGY", "newest"), ("CACHE_MAX_MEMORY", "100 megs"), ("CACHE_MAX_ITEMS", "-1"),
    ("RINGHOLD_INITIAL_MAX_MEMORY", "100 megs"), ("RINGHOLD_INITIAL_MAX_ITEMS", "-1"),
    ("CACHE_DEFAULT_TTL", "1.5"), ("CACHE_CLEANUP_INTERVAL", "0"), ("CACHE_COMPRESSION_ENABLED", "maybe"),
    ("CACHE_DISCARD_UNREADABLE", "2"),
    ("CACHE_ENCRYPTION_ENABLED", "2"), ("CACHE_COMPRESSION_THRESHOLD", "x"), ("CACHE_ENCRYPTION_KEY", "a\tb"),
    ("CACHE_SERIALIZATION_FORMAT", "xml"), ("CACHE_MAX_KEY_LENGTH", "4097"), ("CACHE_MAX_VALUE_SIZE", "0"),
    ("CACHE_MAX_BATCH_SIZE", "0"), ("CACHE_MAX_BODY_SIZE", "10"), ("CACHE_MAX_TTL", "315360001"),
    ("CACHE_METRICS_ENABLED", "x"), ("CACHE_CONSOLE_ENABLED", "x"), ("CACHE_SCRIPTS_ENABLED", "x"), ("CACHE_SCRIPT_CPU_MS", "0"),
    ("RINGHOLD_REDIS_VERSION", "7.4.0\r\nrole:slave"),
    ("CACHE_ACCESS_LOG_ENABLED", "x"), ("CACHE_ADVISER_ENABLED", "x"), ("CACHE_PERFORMANCE_TRACKING", "x"),
    ("HOST", "http://a"), ("PORT", "65536"), ("RINGHOLD_PROBE_PORT", "0"), ("RINGHOLD_REDIS_PORT", "on"), ("REDIS_URL", "localhost:6379"), ("REDIS_DB", "x"),
    ("REDIS_PASSWORD", "a\tb"), ("REDIS_CA_FILE", "a\tb"), ("MEMCACHED_URL", "redis://a"), ("DATABASE_URL", "oracle://a"),
    ("FILE_CACHE_PATH", "a\tb"), ("CACHE_WRITE_STORE", "memory"), ("CACHE_WRITE_BEHIND_MAX", "0"), ("CACHE_AUTH_ENABLED", "x"),
    ("CACHE_API_KEY", "a\tb"), ("CACHE_JWT_SECRET", "a\tb"), ("CACHE_JWT_AUDIENCE", "a\tb"), ("RINGHOLD_TRUSTED_PROXIES", "10.0.0/8"),
    ("ALLOWED_ORIGINS", "localhost"), ("ALLOWED_HOSTS", "a:1"), ("CACHE_STRICT_HOSTS", "x"), ("RINGHOLD_IDLE_TIMEOUT_MS", "0"),
    ("RATE_LIMIT_PER_MINUTE", "x"), ("RINGHOLD_MAX_CONNECTIONS", "0"), ("RINGHOLD_MAX_CONNECTIONS_PER_ADDRESS", "x"), ("RINGHOLD_ROUTER_MEMORY", "x"), ("CACHE_REQUEST_TIMEOUT_MS", "0"), ("RINGHOLD_SHUTDOWN_DELAY_MS", "x"), ("RUST_LOG", "ringhold=loud"),
    ("RINGHOLD_LOG_FORMAT", "xml"), ("RINGHOLD_WORKERS", "x"), ("RINGHOLD_DATA", "a\tb"), ("RINGHOLD_STORE", "rocks"),
    ("RINGHOLD_RANGES", "1000"), ("RINGHOLD_DEV_NODES", "0"), ("RINGHOLD_DEV_NODE_PORT", "65500"), ("RINGHOLD_LISTEN", "7400"),
    ("RINGHOLD_ADVERTISE", "0.0.0.0:7400"), ("RINGHOLD_ADVERTISE_HEALTH", "[::]:7480"), ("RINGHOLD_HEALTH_LISTEN", "x"), ("RINGHOLD_SEEDS", "a"),
    ("RINGHOLD_FEATURE_LEVEL", "6"), ("RINGHOLD_STOP_TIMEOUT", "19"), ("RINGHOLD_WAIT_FOR_PEERS", "x"), ("RINGHOLD_DRAIN_ON_STOP", "x"),
    ("RINGHOLD_JOIN", "a"), ("RINGHOLD_REJOIN", "x"), ("RINGHOLD_PERSIST", "x"), ("RINGHOLD_ZONE", "a b"), ("RINGHOLD_MACHINE", "a\tb"), ("RINGHOLD_WEIGHT", "0"), ("RINGHOLD_NODES", ","),
];

#[test]
fn all_faults_are_named_at_once_and_each_once() {
    let all = errors(WRONG);
    assert!(all.starts_with(&format!("{} settings cannot be used", WRONG.len())), "{all}");
    for (name, _) in WRONG {
        assert_eq!(all.matches(&format!("  {name} = ")).count(), 1, "{name} in {all}");
    }
}

#[test]
fn a_fault_says_value_origin_and_what_is_expected() {
    let error = errors(&[("CACHE_MAX_ITEMS", "many")]);
    assert!(
        error.contains(r#"CACHE_MAX_ITEMS = "many" (flag): expected a whole number, 0 or more (0: no limit)"#),
        "{error}"
    );
}

#[test]
fn a_fault_never_shows_a_secret() {
    let all = errors(&[
        ("REDIS_PASSWORD", "hush\t"),
        ("REDIS_URL", "http://me:hush@host"),
        ("CACHE_API_KEY", "hush\t"),
        ("CACHE_ENCRYPTION_KEY", "a:hush"),
    ]);
    assert!(!all.contains("hush"), "{all}");
}

#[test]
fn settings_that_exclude_each_other_are_refused() {
    assert!(errors(&[("RINGHOLD_LISTEN", "0.0.0.0:7400")]).contains("RINGHOLD_ADVERTISE"));
    assert!(errors(&[("CACHE_BACKEND", "redis")]).contains("REDIS_URL"));
    assert!(errors(&[("CACHE_BACKEND", "memcached")]).contains("MEMCACHED_URL"));
    assert!(errors(&[("CACHE_ENCRYPTION_ENABLED", "true")]).contains("CACHE_ENCRYPTION_KEY as well"));
    assert!(errors(&[("CACHE_MAX_TTL", "60"), ("CACHE_DEFAULT_TTL", "61")]).contains("CACHE_DEFAULT_TTL"));
}

#[test]
fn the_advertised_address_may_hold_the_name_of_the_machine() {
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let node = built(&[("RINGHOLD_LISTEN", "0.0.0.0:7400"), ("RINGHOLD_ADVERTISE", "{hostname}:7400")]).node;
    assert_eq!(node.advertise, format!("{name}:7400"));
}

#[test]
fn every_address_is_that_of_both_families_where_there_are_both() {
    for (given, alone) in
        [("::", "0.0.0.0"), ("[::]:7400", "0.0.0.0:7400"), ("[::1]:1", "[::1]:1"), ("0.0.0.0", "0.0.0.0")]
    {
        assert_eq!(everywhere(given.to_owned(), || true), given);
        assert_eq!(everywhere(given.to_owned(), || false), alone);
    }
}

#[test]
fn health_on_every_address_is_advertised_on_the_host_of_the_node() {
    let everywhere = [("RINGHOLD_ADVERTISE", "node-1:7400"), ("RINGHOLD_HEALTH_LISTEN", "0.0.0.0:7480")];
    assert_eq!(built(&everywhere).node.advertise_health.as_deref(), Some("node-1:7480"));
    assert_eq!(built(&[]).node.advertise_health, None);
}

#[test]
fn the_documented_quick_start_file_starts_without_warnings() {
    let settings = built(&[
        ("CACHE_BACKEND", "memory"),
        ("CACHE_STRATEGY", "lru"),
        ("CACHE_MAX_MEMORY", "104857600"),
        ("CACHE_MAX_ITEMS", "10000"),
        ("CACHE_DEFAULT_TTL", "3600"),
        ("CACHE_CLEANUP_INTERVAL", "300"),
        ("REDIS_URL", "redis://localhost:6379"),
        ("REDIS_DB", "0"),
        ("REDIS_PASSWORD", ""),
        ("MEMCACHED_URL", "memcached://localhost:11211"),
        ("DATABASE_URL", "sqlite:///./cache.db"),
        ("CACHE_COMPRESSION_ENABLED", "false"),
        ("CACHE_ENCRYPTION_ENABLED", "false"),
        ("CACHE_SERIALIZATION_FORMAT", "json"),
        ("CACHE_MAX_KEY_LENGTH", "250"),
        ("CACHE_METRICS_ENABLED", "true"),
        ("CACHE_ACCESS_LOG_ENABLED", "true"),
        ("CACHE_PERFORMANCE_TRACKING", "true"),
        ("CACHE_AUTH_ENABLED", "false"),
        ("CACHE_API_KEY", "your_cache_api_key"),
        ("ALLOWED_ORIGINS", "http://localhost:3000,https://yourdomain.com"),
    ]);
    assert_eq!(settings.warnings, [""; 0]);
}

#[test]
fn the_api_speaks_tls_with_certificate_and_key() {
    let files = [("TLS_CERT_FILE", "c.pem"), ("TLS_KEY_FILE", "k.pem"), ("TLS_CLIENT_CA_FILE", "a.pem")];
    let tls = built(&files).router.options.tls.expect("it is on");
    assert_eq!((tls.certificate, tls.key, tls.client_ca), ("c.pem".into(), "k.pem".into(), Some("a.pem".into())));
    assert_eq!(built(&files[..2]).router.options.tls.expect("it is on").client_ca, None);
    assert!(built(&[]).router.options.tls.is_none());
}

#[test]
fn nodes_and_routers_know_each_other_by_a_certificate() {
    let files = [
        ("RINGHOLD_INTERNAL_CERT_FILE", "n.crt"),
        ("RINGHOLD_INTERNAL_KEY_FILE", "n.key"),
        ("RINGHOLD_INTERNAL_CA_FILE", "ca.crt"),
    ];
    let settings = built(&files);
    let tls = settings.node.internal_tls.expect("it is on");
    assert_eq!(settings.router.internal_tls.as_ref(), Some(&tls));
    let expected = ringhold_rpc::tls::Files { certificate: "n.crt".into(), key: "n.key".into(), ca: "ca.crt".into() };
    assert_eq!(tls.source, crate::settings::CertificateSource::Files(expected));
    assert!(!tls.allows_plain && !settings.node.health_tls);
    let more = [("RINGHOLD_INTERNAL_ALLOW_PLAIN", "true"), ("RINGHOLD_HEALTH_TLS", "true")];
    let settings = built(&[&files[..], &more].concat());
    assert!(settings.node.internal_tls.is_some_and(|tls| tls.allows_plain) && settings.node.health_tls);
}

#[test]
fn accepted_token_audiences_can_be_configured() {
    let secret = ("CACHE_JWT_SECRET", "x".repeat(32));
    let pairs = [("CACHE_AUTH_ENABLED", "true"), (secret.0, &secret.1), ("CACHE_JWT_AUDIENCE", "cache, https://api")];
    let authentication = built(&pairs).router.options.authentication.expect("it is on");
    assert_eq!(authentication.jwt_audiences, ["cache", "https://api"]);
}

#[test]
fn authentication_is_on_only_when_asked_for_and_weak_secrets_are_warned_about() {
    let secrets = [("CACHE_API_KEY", "k"), ("CACHE_JWT_SECRET", "s")];
    let off = built(&secrets);
    assert!(
        off.router.options.authentication.is_none() && off.warnings.iter().all(|warning| warning.contains("is open"))
    );
    let on = built(&[&secrets[..], &[("CACHE_AUTH_ENABLED", "true")]].concat());
    let authentication = on.router.options.authentication.expect("it is on");
    assert!(authentication.api_key.is_some() && authentication.jwt_secret.is_some());
    assert_eq!(on.warnings.iter().filter(|warning| warning.contains("may be guessed")).count(), 2, "{:?}", on.warnings);
    let alone = built(&[("CACHE_AUTH_ENABLED", "true")]);
    assert!(alone.warnings[0].contains("only API keys that the cluster already has"), "{:?}", alone.warnings);
    let long = "x".repeat(32);
    let strong = built(&[("CACHE_AUTH_ENABLED", "true"), ("CACHE_API_KEY", &long), ("CACHE_JWT_SECRET", &long)]);
    assert!(strong.warnings.is_empty(), "{:?}", strong.warnings);
}

#[test]
fn the_reference_file_starts_without_a_warning() {
    let uncommented: Vec<_> = VARIABLES.iter().map(|variable| (variable.name, variable.default)).collect();
    assert!(built(&uncommented).warnings.is_empty());
    let mut given = Given::default();
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/ringhold.env");
    given.add_file(file.as_ref()).unwrap_or_else(|errors| panic!("{errors}"));
    assert!(build(&given).unwrap_or_else(|errors| panic!("{errors}")).warnings.is_empty());
}

#[test]
fn dev_follows_the_persistence_of_nodes_unless_its_own_setting_is_given() {
    let mut reference = Given::default();
    reference.add_file(concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/ringhold.env").as_ref()).unwrap();
    reference.add_flags(&[("RINGHOLD_PERSIST", "true".to_owned())].into());
    assert!(build(&reference).unwrap().dev.persist);
    let overridden = built(&[("RINGHOLD_PERSIST", "true"), ("RINGHOLD_DEV_PERSIST", "false")]);
    assert!(!overridden.dev.persist && overridden.warnings_for(Role::Dev).concat().contains("RINGHOLD_PERSIST"));
    assert!(overridden.warnings_for(Role::Node).is_empty());
}
