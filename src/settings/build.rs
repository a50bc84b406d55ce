//! Builds the typed settings from the raw values, or returns all errors at once.

use std::{
    net::{Ipv6Addr, TcpListener},
    path::PathBuf,
    time::Duration,
};

use clap::ValueEnum;
use ringhold_model::{
    FeatureLevel,
    cluster::Field,
    config::{CacheConfig, LfuAging},
    key::{KEY_BYTES_LIMIT, is_namespace},
};
use ringhold_node::{Founding, StoreKind, backend::Settings as Backends, seal::Settings as Sealing};
use ringhold_router::{ClientTimeouts, Limits, Options};

use crate::{build_info, descriptors, units::parse_size};

use super::{
    authentication::{authentication, tls, trust},
    backends::backends,
    error::SettingErrors,
    given::Given,
    initial::InitialSettings,
    internal_tls::{health_tls, internal_tls},
    log_filter::log_filter,
    machine::Machine,
    parse, paths,
    read::Reader,
    sealing::sealing,
    traces::traces,
    types::{DevRedisPort, DevSettings, LogFormat, LogSettings, NodeSettings, RouterSettings, Settings},
    variables::Role,
};

/// The upper bound of `CACHE_MAX_VALUE_SIZE`, in bytes. A value must fit into one RPC frame.
const VALUE_BYTES_LIMIT: u64 = 64 << 20;
/// The upper bound of `CACHE_MAX_TTL`, in seconds: ten years of 365 days.
const TTL_SECONDS_LIMIT: u64 = 315_360_000;
/// The standard Redis port.
pub(crate) const REDIS_PORT: u16 = 6_379;
/// The settings that `dev` ignores. Setting one suggests that the user expects `dev` to join a larger cluster.
const NOT_FOR_DEV: [&str; 5] = [
    "RINGHOLD_SEEDS",
    "RINGHOLD_JOIN",
    "RINGHOLD_CLUSTER_SECRET",
    "RINGHOLD_CLUSTER_SECRET_FILE",
    "RINGHOLD_INTERNAL_CERT_FILE",
];
const REACHABLE: &str = "a host:port that other nodes and routers can connect to, which 0.0.0.0 and [::] are not";

/// Parses and validates the variables of all roles.
pub(crate) fn build(given: &Given) -> Result<Settings, SettingErrors> {
    build_for(Role::Show, given)
}

/// Like [`build`], but credentials and backends that `role` does not use cause no error. Other invalid settings of other
/// roles still do.
pub(crate) fn build_for(role: Role, given: &Given) -> Result<Settings, SettingErrors> {
    read_all(role, given)
        .or_else(|errors| given.without_foreign(&errors).map_or(Err(errors), |own| read_all(role, &own)))
}

fn read_all(role: Role, given: &Given) -> Result<Settings, SettingErrors> {
    let (mut reader, machine) = (Reader::for_role(role, given), Machine::here());
    let mut warnings = given.warnings.clone();
    paths::check(&mut reader);
    let limits = limits(&mut reader);
    let founding = founding(&mut reader, limits, &mut warnings);
    let backends = backends(&mut reader, founding.default_backend, &mut warnings);
    let sealing = sealing(&mut reader, founding.config.encryption_enabled);
    if limits.body_bytes < limits.value_bytes {
        warnings
            .push("CACHE_MAX_BODY_SIZE is below CACHE_MAX_VALUE_SIZE: the largest values cannot be sent".to_owned());
    }
    let settings = Settings {
        dev: DevSettings {
            nodes: reader.count("RINGHOLD_DEV_NODES", 1..=16),
            first_port: reader
                .is_given("RINGHOLD_DEV_NODE_PORT")
                .then(|| reader.integer("RINGHOLD_DEV_NODE_PORT", 0..=65_440) as u16),
            data: path(&mut reader, "RINGHOLD_DATA"),
            persist: dev_persists(&mut reader),
            config: reader.is_given("RINGHOLD_CONFIG").then(|| path(&mut reader, "RINGHOLD_CONFIG")),
            is_port_given: reader.is_given("PORT"),
            redis: dev_redis_port(&mut reader),
            access_log_enabled: reader.is_given("CACHE_ACCESS_LOG_ENABLED")
                && reader.boolean("CACHE_ACCESS_LOG_ENABLED"),
            unused: NOT_FOR_DEV.into_iter().filter(|name| reader.is_given(name)).collect(),
        },
        node: node(&mut reader, machine, founding, (backends, sealing)),
        router: router(&mut reader, machine, limits, &mut warnings),
        log: log(&mut reader, &mut warnings),
        traces: traces(given, &mut warnings),
        warnings,
    };
    if reader.errors.is_empty() { Ok(settings) } else { Err(SettingErrors(reader.errors)) }
}

/// Returns whether `dev` keeps its items. Its own setting overrides that of the nodes.
fn dev_persists(reader: &mut Reader<'_>) -> bool {
    let name = if reader.is_given("RINGHOLD_DEV_PERSIST") { "RINGHOLD_DEV_PERSIST" } else { "RINGHOLD_PERSIST" };
    reader.boolean(name)
}

fn limits(reader: &mut Reader<'_>) -> Limits {
    Limits {
        key_bytes: reader.length("CACHE_MAX_KEY_LENGTH", 1..=KEY_BYTES_LIMIT as u64),
        value_bytes: reader.length("CACHE_MAX_VALUE_SIZE", 1..=VALUE_BYTES_LIMIT),
        batch_items: reader.count("CACHE_MAX_BATCH_SIZE", 1..=100_000),
        body_bytes: reader.length("CACHE_MAX_BODY_SIZE", 1_024..=1 << 30),
        ttl_seconds: reader.seconds("CACHE_MAX_TTL", 1..=TTL_SECONDS_LIMIT),
    }
}

fn founding(reader: &mut Reader<'_>, limits: Limits, warnings: &mut Vec<String>) -> Founding {
    let mut default_ttl = reader.seconds("CACHE_DEFAULT_TTL", 0..=u64::MAX);
    if default_ttl > limits.ttl_seconds {
        if reader.is_given("CACHE_DEFAULT_TTL") {
            reader.refuse("CACHE_DEFAULT_TTL", &format!("at most CACHE_MAX_TTL, which is {}", limits.ttl_seconds));
        } else {
            default_ttl = limits.ttl_seconds;
            warnings.push(format!(
                "CACHE_DEFAULT_TTL is not set, and its default is lowered to CACHE_MAX_TTL, which is {default_ttl}"
            ));
        }
    }
    if let Some(message) = reader.parsed("CACHE_MAX_MEMORY", |text| Some(Field::MaxMemory.missing_unit(text))) {
        if reader.is_flag("CACHE_MAX_MEMORY") {
            reader.refuse("CACHE_MAX_MEMORY", "a size with a unit, such as 512MiB, or 512B for bytes");
        }
        warnings.push(format!("CACHE_MAX_MEMORY is read as bytes, and only by a new cluster: {message}"));
    }
    // Deployments supply their defaults in these, because a default in the usual setting would count as a change when the
    // user's value is removed.
    let initial_memory =
        reader.optional("RINGHOLD_INITIAL_MAX_MEMORY", parse_size).filter(|_| !reader.is_given("CACHE_MAX_MEMORY"));
    let initial_items =
        reader.optional("RINGHOLD_INITIAL_MAX_ITEMS", parse::integer).filter(|_| !reader.is_given("CACHE_MAX_ITEMS"));
    let config = CacheConfig {
        backend: reader.word("CACHE_BACKEND"),
        strategy: reader.word("CACHE_STRATEGY"),
        max_memory: initial_memory.unwrap_or(reader.size("CACHE_MAX_MEMORY", 0..=u64::MAX)),
        max_items: initial_items.unwrap_or(reader.integer("CACHE_MAX_ITEMS", 0..=u64::MAX)),
        default_ttl,
        cleanup_interval: reader.seconds("CACHE_CLEANUP_INTERVAL", 1..=86_400),
        compression_enabled: reader.boolean("CACHE_COMPRESSION_ENABLED"),
        encryption_enabled: reader.boolean("CACHE_ENCRYPTION_ENABLED"),
        lfu_aging: LfuAging::Dynamic,
    };
    let ranges = reader.parsed("RINGHOLD_RANGES", |text| small(text).filter(is_count_of_ranges));
    Founding { range_bits: ranges.ilog2() as u8, default_backend: config.backend, config }
}

fn node(
    reader: &mut Reader<'_>,
    machine: Machine,
    founding: Founding,
    (backends, sealing): (Backends, Sealing),
) -> NodeSettings {
    let listen = everywhere(reader.parsed("RINGHOLD_LISTEN", parse::host_port), has_ipv6);
    let advertise = reader.optional("RINGHOLD_ADVERTISE", on_this_host).unwrap_or_else(|| listen.clone());
    if is_unspecified(&advertise) {
        reader.refuse("RINGHOLD_ADVERTISE", REACHABLE);
    }
    let health_listen = everywhere(reader.parsed("RINGHOLD_HEALTH_LISTEN", parse::host_port), has_ipv6);
    let advertise_health = advertise_health(reader, &health_listen, &advertise);
    let seeds = addresses(reader, "RINGHOLD_SEEDS");
    let join = addresses(reader, "RINGHOLD_JOIN");
    let rejoins = reader.boolean("RINGHOLD_REJOIN");
    if rejoins && seeds.iter().chain(&join).all(|address| *address == advertise) {
        reader.refuse("RINGHOLD_REJOIN", "RINGHOLD_JOIN or RINGHOLD_SEEDS as well, with the address of another node");
    }
    let weight = reader.parsed("RINGHOLD_WEIGHT", |text| small(text).filter(|weight| (1..=10_000).contains(weight)));
    NodeSettings {
        listen,
        advertise,
        health_listen,
        advertise_health,
        data: path(reader, "RINGHOLD_DATA"),
        seeds,
        join,
        rejoins,
        feature_level: reader.optional("RINGHOLD_FEATURE_LEVEL", |text| {
            u8::try_from(small(text)?).ok().map(FeatureLevel).filter(|level| *level >= FeatureLevel::OLDEST)
        }),
        persists: reader.boolean("RINGHOLD_PERSIST"),
        stop_timeout: Duration::from_secs(reader.seconds("RINGHOLD_STOP_TIMEOUT", 20..=u32::MAX.into())),
        waits_for_peers: reader.boolean("RINGHOLD_WAIT_FOR_PEERS"),
        drains_on_stop: reader.boolean("RINGHOLD_DRAIN_ON_STOP"),
        zone: zone(reader),
        machine: reader.optional("RINGHOLD_MACHINE", |text| parse::plain(text).filter(|name| name.len() <= 253)),
        weight,
        store: reader.parsed("RINGHOLD_STORE", |text| StoreKind::named(&text.to_ascii_lowercase())),
        workers: workers(reader).unwrap_or_else(|| machine.node_workers()),
        initial: InitialSettings::new(reader, &founding, weight),
        founding,
        backends,
        row_format: reader.word("CACHE_SERIALIZATION_FORMAT"),
        sealing,
        metrics_enabled: reader.boolean("CACHE_METRICS_ENABLED"),
        discards_unreadable: reader.boolean("CACHE_DISCARD_UNREADABLE"),
        has_adviser: reader.boolean("CACHE_ADVISER_ENABLED"),
        performance_tracking: reader.boolean("CACHE_PERFORMANCE_TRACKING"),
        internal_tls: internal_tls(reader),
        health_tls: health_tls(reader),
    }
}

/// Parses `host:port`, replacing `{hostname}` with the machine's name, so that containers can share one configuration.
fn on_this_host(text: &str) -> Option<String> {
    let system = rustix::system::uname();
    parse::host_port(&text.replace("{hostname}", &system.nodename().to_string_lossy()))
}

fn advertise_health(reader: &mut Reader<'_>, listen: &str, advertise: &str) -> Option<String> {
    if let Some(given) = reader.optional("RINGHOLD_ADVERTISE_HEALTH", parse::host_port) {
        if is_unspecified(&given) {
            reader.refuse("RINGHOLD_ADVERTISE_HEALTH", REACHABLE);
        }
        return Some(given);
    }
    let ((host, _), (_, port)) = (advertise.rsplit_once(':')?, listen.rsplit_once(':')?);
    (is_unspecified(listen) && port != "0").then(|| format!("{host}:{port}"))
}

fn router(reader: &mut Reader<'_>, machine: Machine, limits: Limits, warnings: &mut Vec<String>) -> RouterSettings {
    let some_origins = |text: &str| parse::list(text, parse::origin).filter(|origins| !origins.is_empty());
    let some_nodes = |text: &str| parse::list(text, parse::host_port).filter(|nodes| !nodes.is_empty());
    let host = reader.parsed("HOST", parse::host);
    let options = Options {
        is_localhost: !reader.is_given("HOST") || host.eq_ignore_ascii_case("localhost"),
        nodes: reader.parsed("RINGHOLD_NODES", some_nodes),
        zone: zone(reader),
        workers: workers(reader).unwrap_or_else(|| machine.router_workers()),
        limits,
        request_timeout: reader.millis("CACHE_REQUEST_TIMEOUT_MS", 1..=3_600_000),
        shutdown_delay: reader.millis("RINGHOLD_SHUTDOWN_DELAY_MS", 0..=600_000),
        allowed_origins: reader.parsed("ALLOWED_ORIGINS", some_origins),
        allowed_hosts: reader
            .optional("ALLOWED_HOSTS", |text| parse::list(text, parse::allowed_host))
            .unwrap_or_default(),
        strict_hosts: reader.boolean("CACHE_STRICT_HOSTS"),
        patience: ClientTimeouts {
            idle: reader.millis("RINGHOLD_IDLE_TIMEOUT_MS", 1_000..=86_400_000),
            ..ClientTimeouts::default()
        },
        metrics: reader.boolean("CACHE_METRICS_ENABLED"),
        console: reader.boolean("CACHE_CONSOLE_ENABLED"),
        scripts: reader.boolean("CACHE_SCRIPTS_ENABLED"),
        script_time: reader.millis("CACHE_SCRIPT_CPU_MS", 10..=60_000),
        redis_version: reader.optional("RINGHOLD_REDIS_VERSION", parse::version).unwrap_or_default(),
        access_log: reader.boolean("CACHE_ACCESS_LOG_ENABLED"),
        access_log_whole_keys: reader.boolean("CACHE_ACCESS_LOG_WHOLE_KEYS"),
        access_log_slow_after: reader.millis("CACHE_ACCESS_LOG_SLOW_MS", 0..=3_600_000),
        tracking: reader.boolean("CACHE_PERFORMANCE_TRACKING"),
        slow_log: ringhold_router::SlowLogSettings {
            slower_than_us: reader.millis("CACHE_SLOW_LOG_MS", 0..=3_600_000).as_micros() as i64,
            larger_than: reader.size("CACHE_SLOW_LOG_BYTES", 0..=u64::MAX),
            ..Default::default()
        },
        requests_per_minute: reader.integer("RATE_LIMIT_PER_MINUTE", 0..=u64::from(u32::MAX)) as u32,
        connections_max: reader.count("RINGHOLD_MAX_CONNECTIONS", 1..=1_000_000),
        connections_per_address_max: reader.count("RINGHOLD_MAX_CONNECTIONS_PER_ADDRESS", 0..=u64::MAX),
        memory_bytes: reader
            .optional("RINGHOLD_ROUTER_MEMORY", |text| usize::try_from(parse_size(text)?).ok())
            .unwrap_or_else(|| machine.router_memory()),
        open_files_max: descriptors::limit(),
        authentication: authentication(reader, warnings),
        tls: tls(reader),
        release: build_info::VERSION,
        ..Options::default()
    };
    let (host, port) = (everywhere(host, has_ipv6), reader.parsed("PORT", port));
    let redis_port = redis_port(reader).flatten();
    let probe_port = reader.optional("RINGHOLD_PROBE_PORT", |text| self::port(text).filter(|port| *port > 0));
    let mistaken_for_nodes = ["RINGHOLD_SEEDS", "RINGHOLD_JOIN"]
        .into_iter()
        .find(|name| reader.is_given(name) && !reader.is_given("RINGHOLD_NODES"));
    let trust = trust(reader, warnings);
    let internal_tls = internal_tls(reader);
    RouterSettings { mistaken_for_nodes, host, port, redis_port, probe_port, internal_tls, trust, options }
}

fn zone(reader: &mut Reader<'_>) -> String {
    reader.optional("RINGHOLD_ZONE", |text| is_namespace(text).then(|| text.to_owned())).unwrap_or_default()
}

fn port(text: &str) -> Option<u16> {
    parse::integer(text).and_then(|port| u16::try_from(port).ok())
}

/// Reads `RINGHOLD_REDIS_PORT`. Returns `None` if it is unset, and `Some(None)` if it is `off`.
fn redis_port(reader: &mut Reader<'_>) -> Option<Option<u16>> {
    reader.optional("RINGHOLD_REDIS_PORT", |text| {
        if text.eq_ignore_ascii_case("off") { Some(None) } else { port(text).map(Some) }
    })
}

fn dev_redis_port(reader: &mut Reader<'_>) -> DevRedisPort {
    let names_usual = reader.parsed("REDIS_URL", |url| Some(names_port(url, REDIS_PORT)));
    match redis_port(reader) {
        Some(given) => DevRedisPort::Given(given),
        None if names_usual => DevRedisPort::LeftToBackend,
        None => DevRedisPort::Usual,
    }
}

/// Returns whether any server in a Redis URL uses `port`. A server without a port uses the standard one.
fn names_port(url: &str, port: u16) -> bool {
    let Some((_, rest)) = url.split_once("://") else { return false };
    let servers = rest.rsplit_once('@').map_or(rest, |(_, servers)| servers);
    let servers = servers.split(['/', '?']).next().unwrap_or_default();
    let port_of = |server: &str| match server.rsplit_once(':') {
        Some((_, port)) if !port.ends_with(']') => port.parse().unwrap_or_default(),
        _ => REDIS_PORT,
    };
    servers.split(',').any(|server| port_of(server) == port)
}

fn log(reader: &mut Reader<'_>, warnings: &mut Vec<String>) -> LogSettings {
    LogSettings {
        filter: log_filter(reader, warnings),
        is_given: reader.is_given("RUST_LOG"),
        format: reader.parsed("RINGHOLD_LOG_FORMAT", |text| LogFormat::from_str(text, true).ok()),
    }
}

fn addresses(reader: &mut Reader<'_>, name: &'static str) -> Vec<String> {
    reader.optional(name, |text| parse::list(text, parse::host_port)).unwrap_or_default()
}

fn path(reader: &mut Reader<'_>, name: &'static str) -> PathBuf {
    reader.parsed(name, |text| parse::plain(text).map(PathBuf::from))
}

/// Reads the number of worker threads. Returns `None` if it should be derived from the number of cores.
fn workers(reader: &mut Reader<'_>) -> Option<usize> {
    Some(reader.count("RINGHOLD_WORKERS", 0..=1_024)).filter(|count| *count > 0)
}

fn small(text: &str) -> Option<u32> {
    parse::integer(text).and_then(|number| u32::try_from(number).ok())
}

/// The maximum number of ranges, which is enough for about 1,000 nodes. With more, a plan would not fit into one Raft
/// log entry.
const RANGES_MAX: u32 = 8_192;

fn is_count_of_ranges(ranges: &u32) -> bool {
    ranges.is_power_of_two() && (2..=RANGES_MAX).contains(ranges)
}

/// Replaces the dual-stack wildcard `::` with `0.0.0.0` on a machine without IPv6, so that images and charts can use
/// `::` everywhere.
fn everywhere(address: String, has_ipv6: impl Fn() -> bool) -> String {
    match address.strip_prefix("[::]") {
        Some(port) if !has_ipv6() => format!("0.0.0.0{port}"),
        None if address == "::" && !has_ipv6() => "0.0.0.0".to_owned(),
        _ => address,
    }
}

fn has_ipv6() -> bool {
    TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok()
}

fn is_unspecified(host_port: &str) -> bool {
    let host = host_port.rsplit_once(':').and_then(|(host, _)| parse::host(host));
    host.and_then(|host| host.parse::<std::net::IpAddr>().ok()).is_some_and(|address| address.is_unspecified())
}

#[cfg(test)]
#[path = "build_tests.rs"]
mod tests;
