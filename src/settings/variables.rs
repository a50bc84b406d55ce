//! The table of all settings, with each one's variable name, flag, default, help text and roles.

use std::fmt;

use ringhold_model::config::{Backend, Strategy};
use ringhold_rpc::tls::ClusterSecret;

#[derive(Debug)]
pub(crate) struct Variable {
    /// The name in the environment and in `.env` files.
    pub(crate) name: &'static str,
    /// The name of the flag, without the leading dashes.
    pub(crate) flag: &'static str,
    /// The default value as text, or empty if there is none.
    pub(crate) default: &'static str,
    /// The one-line help text.
    pub(crate) help: &'static str,
    /// A description of the valid values, for error messages.
    pub(crate) expected: &'static str,
    /// The roles whose command accepts the flag.
    pub(crate) roles: &'static [Role],
    /// How much of the value is masked when it is displayed.
    pub(crate) secrecy: Secrecy,
}

impl Variable {
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        VARIABLES.iter().find(|variable| variable.name == name)
    }

    /// Returns a value of this variable with its secret parts masked.
    pub(crate) fn masked(&self, text: &str) -> String {
        match self.secrecy {
            // Mask a private key or a cluster secret that was pasted in place of its file's path.
            Secrecy::Open if text.contains("-----BEGIN ") || holds_cluster_secret(text) => MASK.to_owned(),
            Secrecy::Open => text.to_owned(),
            Secrecy::Secret if text.is_empty() => String::new(),
            Secrecy::Secret => MASK.to_owned(),
            Secrecy::Url => mask_url(text),
        }
    }
}

/// The kind of process that reads a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// `ringhold dev`, which runs nodes and a router in one process.
    Dev,
    Node,
    Router,
    /// `ringhold settings`, which only displays the settings.
    Show,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Dev => "dev",
            Self::Node => "node",
            Self::Router => "router",
            Self::Show => "settings",
        })
    }
}

/// How much of a value is masked when it is displayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Secrecy {
    /// Nothing is masked.
    Open,
    /// The whole value is masked.
    Secret,
    /// The URL's credentials and query string are masked.
    Url,
}

const MASK: &str = "****";

/// Returns whether `text` contains a cluster secret, or a large part of one.
pub(super) fn holds_cluster_secret(text: &str) -> bool {
    const DIGITS_MIN: usize = 16;
    let is_secret = |rest: &str| rest.bytes().take_while(u8::is_ascii_hexdigit).count() >= DIGITS_MIN;
    text.split(ClusterSecret::PREFIX).skip(1).any(is_secret)
}

fn mask_url(text: &str) -> String {
    let Some((scheme, rest)) = text.split_once("://") else {
        return if text.contains(['@', '=']) { MASK.to_owned() } else { text.to_owned() };
    };
    // Split at the last `@`, because a password may contain an unescaped one.
    let hidden = match rest.rsplit_once('@') {
        // The `@` may also be part of an option's value.
        Some((before, _)) if before.contains('=') && before.contains(['?', ';', ',']) => format!("{scheme}://{MASK}"),
        Some((_, place)) => format!("{scheme}://{MASK}@{place}"),
        None => text.to_owned(),
    };
    // Some drivers separate their options with commas or semicolons instead.
    match hidden.find(['?', '=']) {
        Some(at) => format!("{}{MASK}", &hidden[..=at]),
        None => hidden,
    }
}

const ALL: &[Role] = &[Role::Dev, Role::Node, Role::Router, Role::Show];
const NODE_ROLES: &[Role] = &[Role::Dev, Role::Node, Role::Show];
const ROUTER_ROLES: &[Role] = &[Role::Dev, Role::Router, Role::Show];
const INTERNAL_ROLES: &[Role] = &[Role::Node, Role::Router, Role::Show];
const DEV: &[Role] = &[Role::Dev];
const NODE: &[Role] = &[Role::Node];
const NODE_AND_ROUTER: &[Role] = &[Role::Node, Role::Router];
const ROUTER: &[Role] = &[Role::Router];

const fn open(
    [name, flag, default]: [&'static str; 3],
    roles: &'static [Role],
    help: &'static str,
    expected: &'static str,
) -> Variable {
    Variable { name, flag, default, help, expected, roles, secrecy: Secrecy::Open }
}

const fn hidden(variable: Variable, secrecy: Secrecy) -> Variable {
    Variable { secrecy, ..variable }
}

const BOOLEAN: &str = "true or false (also 1/0, yes/no, on/off)";
const COUNT: &str = "a whole number, 0 or more (0: no limit)";
const SECRET: &str = "text without control characters";
pub(super) const PATH: &str = "a path";
const CLAIM: &str = "the name of a claim, or a path such as realm_access.roles";
const HOST_PORT: &str = "host:port, such as 127.0.0.1:7400 or node-1:7400";
const HOST_PORTS: &str = "host:port, several separated by commas, such as node-1:7400,node-2:7400";

/// All settings, in display order.
#[rustfmt::skip]
pub(crate) const VARIABLES: &[Variable] = &[
    open(["CACHE_BACKEND", "cache-backend", "memory"], NODE_ROLES, "Default backend", Backend::ONE_OF),
    open(["CACHE_STRATEGY", "cache-strategy", "lru"], NODE_ROLES, "Eviction policy, or write_through or write_behind", Strategy::ONE_OF),
    open(["CACHE_MAX_MEMORY", "cache-max-memory", "104857600"], NODE_ROLES, "Memory that one node may use for items, including replicas; 0: no limit", "bytes, or a size such as 512mb or 1GiB (0: no limit)"),
    open(["CACHE_MAX_ITEMS", "cache-max-items", "10000"], NODE_ROLES, "Items that one node may hold, including replicas; 0: no limit", COUNT),
    open(["RINGHOLD_INITIAL_MAX_MEMORY", "initial-max-memory", ""], NODE_ROLES, "The max_memory of a new cluster if CACHE_MAX_MEMORY is not set; it never changes a running one", "a size such as 512mb or 1GiB, or bytes (0: no limit)"),
    open(["RINGHOLD_INITIAL_MAX_ITEMS", "initial-max-items", ""], NODE_ROLES, "The max_items of a new cluster if CACHE_MAX_ITEMS is not set; it never changes a running one", COUNT),
    open(["CACHE_DEFAULT_TTL", "cache-default-ttl", "3600"], NODE_ROLES, "TTL of an item that is stored without one; 0: it never expires", "seconds, or a time such as 10m (0: items never expire), at most CACHE_MAX_TTL"),
    open(["CACHE_CLEANUP_INTERVAL", "cache-cleanup-interval", "300"], NODE_ROLES, "Longest time for which an expired item may take up memory; it is never returned", "seconds, or a time such as 5m, from 1s to 1d"),
    open(["CACHE_COMPRESSION_ENABLED", "cache-compression-enabled", "false"], NODE_ROLES, "Compress values that get smaller", BOOLEAN),
    open(["CACHE_ENCRYPTION_ENABLED", "cache-encryption-enabled", "false"], NODE_ROLES, "Encrypt values; needs CACHE_ENCRYPTION_KEY", BOOLEAN),
    open(["CACHE_COMPRESSION_THRESHOLD", "cache-compression-threshold", "1024"], NODE_ROLES, "Values smaller than this are not compressed with LZ4", "bytes, or a size such as 4kb"),
    hidden(open(["CACHE_ENCRYPTION_KEY", "cache-encryption-key", ""], NODE_ROLES, "AES-256 keys, the same on every node: the first one encrypts, all decrypt", "32 random bytes as base64 or hex, or several such as id:key, separated by commas"), Secrecy::Secret),
    open(["CACHE_DISCARD_UNREADABLE", "cache-discard-unreadable", "false"], NODE_ROLES, "Delete the items on the node's disk whose encryption key is missing, instead of refusing to start", BOOLEAN),
    open(["CACHE_SERIALIZATION_FORMAT", "cache-serialization-format", "json"], NODE_ROLES, "Format in which rows are written to backends; nodes can read both", "one of json, msgpack"),
    open(["CACHE_MAX_KEY_LENGTH", "cache-max-key-length", "250"], ROUTER_ROLES, "Maximum length of a cache key over REST", "bytes, or a size such as 1kb, from 1 byte to 4KiB"),
    open(["CACHE_MAX_VALUE_SIZE", "cache-max-value-size", "1048576"], ROUTER_ROLES, "Maximum size of a value, as JSON", "bytes, or a size such as 8mb, from 1 byte to 64MiB"),
    open(["CACHE_MAX_BATCH_SIZE", "cache-max-batch-size", "1000"], ROUTER_ROLES, "Maximum number of items in a batch", "a whole number from 1 to 100000"),
    open(["CACHE_MAX_BODY_SIZE", "cache-max-body-size", "8388608"], ROUTER_ROLES, "Maximum size of a request body (imports are exempt)", "bytes, or a size such as 16mb, from 1KiB to 1GiB"),
    open(["CACHE_MAX_TTL", "cache-max-ttl", "315360000"], ALL, "Longest TTL that the REST API accepts", "seconds, or a time such as 30d, from 1s to 3650d"),
    open(["CACHE_METRICS_ENABLED", "cache-metrics-enabled", "true"], ALL, "Serve /metrics; false: 404", BOOLEAN),
    open(["CACHE_SCRIPTS_ENABLED", "cache-scripts-enabled", "true"], ROUTER_ROLES, "Run the Lua scripts of Redis clients; false: EVAL and SCRIPT are refused", BOOLEAN),
    open(["CACHE_SCRIPT_CPU_MS", "cache-script-cpu-ms", "1000"], ROUTER_ROLES, "CPU time of a Lua script; its commands extend it up to five times", "milliseconds, or a time such as 2s, from 10ms to 1m"),
    open(["RINGHOLD_REDIS_VERSION", "redis-version", ""], ROUTER_ROLES, "Version of Redis that HELLO and INFO announce, by default 7.4.0; it adds no commands", "a version such as 7.4.0"),
    open(["CACHE_CONSOLE_ENABLED", "cache-console-enabled", "true"], ROUTER_ROLES, "Serve the console; false: 404", BOOLEAN),
    open(["CACHE_ACCESS_LOG_ENABLED", "cache-access-log-enabled", "true"], ROUTER_ROLES, "Write a JSON line for every request to standard output; dev does so only if this is set", BOOLEAN),
    open(["CACHE_ACCESS_LOG_WHOLE_KEYS", "cache-access-log-whole-keys", "false"], ROUTER_ROLES, "Log whole keys; false: only up to their last colon, and a hash", BOOLEAN),
    open(["CACHE_SLOW_LOG_MS", "cache-slow-log-ms", "10"], ROUTER_ROLES, "The slow log keeps requests that take at least this long", "milliseconds, or a time such as 1s, from 0 to 1h"),
    open(["CACHE_SLOW_LOG_BYTES", "cache-slow-log-bytes", "262144"], ROUTER_ROLES, "The slow log keeps requests and responses of at least this size; 0: none", "bytes, or a size such as 256kb"),
    open(["CACHE_ACCESS_LOG_SLOW_MS", "cache-access-log-slow-ms", "0"], ROUTER_ROLES, "Log only requests that fail or take at least this long; 0: all", "milliseconds, or a time such as 1s, from 0 to 1h"),
    open(["CACHE_ADVISER_ENABLED", "cache-adviser-enabled", "true"], NODE_ROLES, "Simulate other policies and sizes on a sample of the keys, for `advise` and the strategy auto", BOOLEAN),
    open(["CACHE_PERFORMANCE_TRACKING", "cache-performance-tracking", "true"], ALL, "Keep latency histograms; false: percentiles are null", BOOLEAN),
    open(["HOST", "host", "127.0.0.1"], ROUTER_ROLES, "Address of the API; containers need ::, which includes IPv4", "an IP address or a host name"),
    open(["PORT", "port", "8000"], ROUTER_ROLES, "Port of the API; 0: any free one. If unset, dev takes the next free port when 8000 is in use", "a port from 0 to 65535"),
    open(["RINGHOLD_PROBE_PORT", "probe-port", ""], ROUTER, "A second port of the API for probes, which a surge of clients cannot crowd out", "a port from 1 to 65535"),
    open(["RINGHOLD_REDIS_PORT", "redis-port", ""], ROUTER_ROLES, "Port for Redis clients, or off; if unset there is none, except that dev uses 6379", "a port from 0 to 65535, or off"),
    hidden(open(["REDIS_URL", "redis-url", ""], NODE_ROLES, "Server, cluster nodes or sentinels of the redis backend", "a URL such as redis://localhost:6379, rediss://a,b,c or redis+sentinel://a,b,c/service"), Secrecy::Url),
    open(["REDIS_DB", "redis-db", "0"], NODE_ROLES, "Number of the Redis database, if the URL has none", "a whole number from 0 to 65535"),
    hidden(open(["REDIS_PASSWORD", "redis-password", ""], NODE_ROLES, "Password of Redis, if the URL has none", SECRET), Secrecy::Secret),
    open(["REDIS_CA_FILE", "redis-ca-file", ""], NODE_ROLES, "CA certificates for the redis backend, as PEM, which also turn TLS on; if unset, the system's", PATH),
    hidden(open(["MEMCACHED_URL", "memcached-url", ""], NODE_ROLES, "memcached servers, separated by commas", "a URL such as memcached://localhost:11211"), Secrecy::Url),
    hidden(open(["DATABASE_URL", "database-url", "sqlite:///./cache.db"], NODE_ROLES, "SQLite file or SQL server of the database backend; a relative path is inside the data folder", "a URL such as sqlite:///cache.db, sqlite:////var/lib/cache.db, postgres://host/name or mysql://host/name"), Secrecy::Url),
    open(["FILE_CACHE_PATH", "file-cache-path", "cache/"], NODE_ROLES, "Folder of the file backend; a relative path is inside the data folder", PATH),
    open(["CACHE_WRITE_STORE", "cache-write-store", "database"], NODE_ROLES, "Backend to which write_through and write_behind write the items in memory", "one of redis, memcached, database, file"),
    open(["CACHE_WRITE_BEHIND_MAX", "cache-write-behind-max", "100000"], NODE_ROLES, "Maximum number of pending write-behind items per node; further writes are refused", "a whole number from 1 to 10000000"),
    open(["CACHE_AUTH_ENABLED", "cache-auth-enabled", "false"], ROUTER_ROLES, "Require an API key or token; false: the API is open to everyone who reaches it", BOOLEAN),
    hidden(open(["CACHE_API_KEY", "cache-api-key", ""], ROUTER_ROLES, "Bootstrap API key, which grants access to everything", SECRET), Secrecy::Secret),
    hidden(open(["CACHE_JWT_SECRET", "cache-jwt-secret", ""], ROUTER_ROLES, "Secret of JSON web tokens (HS256), which are then accepted besides keys", SECRET), Secrecy::Secret),
    hidden(open(["CACHE_JWT_PREVIOUS_SECRET", "cache-jwt-previous-secret", ""], ROUTER_ROLES, "Second secret of HS256 tokens, which is also accepted during a rotation", SECRET), Secrecy::Secret),
    open(["CACHE_JWT_AUDIENCE", "cache-jwt-audience", ""], ROUTER_ROLES, "Accepted audiences of tokens (claim aud), separated by commas; unset: tokens that name one are refused", SECRET),
    hidden(open(["CACHE_JWT_JWKS", "cache-jwt-jwks", ""], ROUTER_ROLES, "URL or file of an identity provider's public keys (JWKS), whose RS256 and ES256 tokens are then accepted", "an https URL, an http URL on loopback, or a path"), Secrecy::Url),
    open(["CACHE_JWT_JWKS_CA_FILE", "cache-jwt-jwks-ca-file", ""], ROUTER_ROLES, "CA certificates for the JWKS URL, as PEM; if unset, the system's", PATH),
    open(["CACHE_JWT_ISSUER", "cache-jwt-issuer", ""], ROUTER_ROLES, "Issuer (claim iss) that the provider's tokens must name", SECRET),
    open(["CACHE_JWT_AUDIENCE_CLAIM", "cache-jwt-audience-claim", ""], ROUTER_ROLES, "Claim that must name an accepted audience if a provider's token has no aud; unset: such tokens are refused", CLAIM),
    open(["CACHE_JWT_SCOPES_CLAIM", "cache-jwt-scopes-claim", ""], ROUTER_ROLES, "Claim of the provider's tokens that holds their scopes", CLAIM),
    open(["CACHE_JWT_NAMESPACES_CLAIM", "cache-jwt-namespaces-claim", ""], ROUTER_ROLES, "Claim of the provider's tokens that holds their namespaces", CLAIM),
    open(["CACHE_JWT_ROLES_CLAIM", "cache-jwt-roles-claim", ""], ROUTER_ROLES, "Claim of the provider's tokens that holds their roles", CLAIM),
    open(["CACHE_JWT_ROLE_SCOPES", "cache-jwt-role-scopes", ""], ROUTER_ROLES, "Scopes that the provider's roles grant; other roles grant nothing", "pairs of a role and a scope, separated by commas, such as viewer=read,editor=read,editor=write"),
    open(["RINGHOLD_TRUSTED_PROXIES", "trusted-proxies", ""], ROUTER_ROLES, "Proxies whose X-Forwarded-For header gives the address of a REST client", "IP addresses or networks such as 10.0.0.0/8, or host names, separated by commas"),
    open(["ALLOWED_ORIGINS", "allowed-origins", "http://localhost:3000"], ROUTER_ROLES, "Origins that browsers may call from (CORS)", "* or origins such as http://localhost:3000, several separated by commas, without a path"),
    open(["ALLOWED_HOSTS", "allowed-hosts", ""], ROUTER_ROLES, "Host names, besides localhost and IP addresses, under which browsers may call a router without authentication", "host names such as cache.example.com, or .example.com for a domain and all names in it, several separated by commas, without a port"),
    open(["CACHE_STRICT_HOSTS", "cache-strict-hosts", "false"], ROUTER_ROLES, "Reject all clients that use a host name outside ALLOWED_HOSTS, not only browsers", BOOLEAN),
    open(["RATE_LIMIT_PER_MINUTE", "rate-limit-per-minute", "0"], ROUTER_ROLES, "Requests per minute that one caller may make, across all routers; 0: no limit", "a whole number from 0 to 4294967295 (0: no limit)"),
    open(["TLS_CERT_FILE", "tls-cert-file", ""], ROUTER_ROLES, "Certificate of the API with its chain, PEM; the API then speaks TLS only", PATH),
    open(["TLS_KEY_FILE", "tls-key-file", ""], ROUTER_ROLES, "Private key of the certificate, PEM", PATH),
    open(["TLS_CLIENT_CA_FILE", "tls-client-ca-file", ""], ROUTER_ROLES, "CA certificates for mutual TLS, as PEM; every client must then present a certificate from one of them", PATH),
    hidden(open(["RINGHOLD_CLUSTER_SECRET", "cluster-secret", ""], INTERNAL_ROLES, "Secret from which nodes and routers derive their certificates for mutual TLS; the same on all of them", "a secret from `ringhold certs secret`, or two separated by a comma during a rotation"), Secrecy::Secret),
    open(["RINGHOLD_CLUSTER_SECRET_FILE", "cluster-secret-file", ""], INTERNAL_ROLES, "File with the cluster secret, which is read only at the start", PATH),
    open(["RINGHOLD_INTERNAL_CERT_FILE", "internal-cert-file", ""], INTERNAL_ROLES, "Certificate for mutual TLS between nodes and routers, as PEM", PATH),
    open(["RINGHOLD_INTERNAL_KEY_FILE", "internal-key-file", ""], INTERNAL_ROLES, "Private key of that certificate, PEM", PATH),
    open(["RINGHOLD_INTERNAL_CA_FILE", "internal-ca-file", ""], INTERNAL_ROLES, "CA certificates against which other nodes and routers are verified, as PEM", PATH),
    open(["RINGHOLD_INTERNAL_ALLOW_PLAIN", "internal-allow-plain", "false"], INTERNAL_ROLES, "Also accept nodes and routers without a certificate, while a running cluster switches to TLS", BOOLEAN),
    open(["RINGHOLD_HEALTH_TLS", "health-tls", "false"], NODE, "Serve health and metrics over https, with the internal certificate", BOOLEAN),
    open(["RINGHOLD_MAX_CONNECTIONS", "max-connections", "10000"], ROUTER_ROLES, "Maximum number of client connections, for both ports together", "a whole number from 1 to 1000000"),
    open(["RINGHOLD_MAX_CONNECTIONS_PER_ADDRESS", "max-connections-per-address", "0"], ROUTER_ROLES, "Maximum number of connections from one IP address; further ones are closed; 0: no limit", COUNT),
    open(["RINGHOLD_ROUTER_MEMORY", "router-memory", ""], ROUTER_ROLES, "Memory that a router may use for its clients; 0: no limit; if unset, 90 % of the container's or machine's", "bytes, or a size such as 512mb or 1GiB (0: no limit)"),
    open(["CACHE_REQUEST_TIMEOUT_MS", "cache-request-timeout-ms", "5000"], ROUTER_ROLES, "Timeout of a request; for listings and removals, of the time without progress", "milliseconds, or a time such as 5s, from 1ms to 1h"),
    open(["RINGHOLD_IDLE_TIMEOUT_MS", "idle-timeout-ms", "620000"], ROUTER_ROLES, "How long a client's connection may be idle; must be longer than the idle timeout of any proxy", "milliseconds, or a time such as 10m, from 1s to 1d"),
    open(["RINGHOLD_SHUTDOWN_DELAY_MS", "shutdown-delay-ms", "0"], &[Role::Router, Role::Show], "How long a stopping router keeps serving while /readyz returns 503", "milliseconds, or a time such as 5s, from 0 to 10m"),
    open(["RUST_LOG", "rust-log", "info"], ALL, "Log filter, such as warn or info,ringhold_raft=debug; if unset, dev shows only warnings and errors", "one of off, error, warn, info, debug, trace, or a filter such as warn,ringhold=debug"),
    open(["RINGHOLD_LOG_FORMAT", "log-format", "auto"], ALL, "Format of the log; auto: text on a terminal and in dev, else json", "one of auto, text, json"),
    open(["OTEL_SDK_DISABLED", "otel-sdk-disabled", "false"], ALL, "Create no traces", "true or false"),
    open(["OTEL_TRACES_EXPORTER", "otel-traces-exporter", "otlp"], ALL, "Exporter of traces; none: no traces", "otlp or none"),
    hidden(open(["OTEL_EXPORTER_OTLP_ENDPOINT", "otel-exporter-otlp-endpoint", ""], ALL, "Collector of traces, for OTLP over HTTP; unset: no traces", "a URL such as http://localhost:4318"), Secrecy::Url),
    hidden(open(["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "otel-exporter-otlp-traces-endpoint", ""], ALL, "Overrides OTEL_EXPORTER_OTLP_ENDPOINT; this URL includes the path", "a URL such as http://localhost:4318/v1/traces"), Secrecy::Url),
    hidden(open(["OTEL_EXPORTER_OTLP_HEADERS", "otel-exporter-otlp-headers", ""], ALL, "Headers for the collector", "name=value, several separated by commas; %20 and the like stand for bytes"), Secrecy::Secret),
    hidden(open(["OTEL_EXPORTER_OTLP_TRACES_HEADERS", "otel-exporter-otlp-traces-headers", ""], ALL, "Overrides OTEL_EXPORTER_OTLP_HEADERS", "name=value, several separated by commas; %20 and the like stand for bytes"), Secrecy::Secret),
    open(["OTEL_EXPORTER_OTLP_TIMEOUT", "otel-exporter-otlp-timeout", "10000"], ALL, "Timeout for sending to the collector", "milliseconds, or a time such as 5s, from 1ms to 1h"),
    open(["OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "otel-exporter-otlp-traces-timeout", ""], ALL, "Overrides OTEL_EXPORTER_OTLP_TIMEOUT", "milliseconds, or a time such as 5s, from 1ms to 1h"),
    open(["OTEL_TRACES_SAMPLER", "otel-traces-sampler", "parentbased_traceidratio"], ALL, "Trace sampler; the parentbased ones follow the caller's decision", "one of always_on, always_off, traceidratio, parentbased_always_on, parentbased_always_off, parentbased_traceidratio"),
    open(["OTEL_TRACES_SAMPLER_ARG", "otel-traces-sampler-arg", "1"], ALL, "Fraction of traces that traceidratio keeps", "a number from 0 to 1"),
    open(["OTEL_RESOURCE_ATTRIBUTES", "otel-resource-attributes", ""], ALL, "More attributes of this process in traces", "name=value, several separated by commas; %20 and the like stand for bytes"),
    open(["OTEL_SERVICE_NAME", "otel-service-name", ""], ALL, "Name of this process in traces (default: ringhold-node, ringhold-router, ringhold-dev)", SECRET),
    open(["RINGHOLD_WORKERS", "workers", "0"], &[Role::Dev, Role::Node, Role::Router], "Worker threads; 0: as many as cores and memory allow", "a whole number from 0 to 1024"),
    open(["RINGHOLD_DATA", "data", "./ringhold-data"], &[Role::Dev, Role::Node], "Data folder", PATH),
    open(["RINGHOLD_STORE", "store", "sled"], &[Role::Dev, Role::Node], "Engine of the Raft log; fixed for a data folder", "one of sled, redb"),
    open(["RINGHOLD_RANGES", "ranges", "1024"], &[Role::Dev, Role::Node], "Number of ranges into which the key space is divided; fixed when the cluster forms", "a power of two from 2 to 8192"),
    open(["RINGHOLD_DEV_NODES", "nodes", "3"], DEV, "How many nodes to run", "a whole number from 1 to 16"),
    open(["RINGHOLD_DEV_PERSIST", "persist", "false"], DEV, "Save the items on a clean stop, and load them at the next start; if unset, RINGHOLD_PERSIST decides", BOOLEAN),
    open(["RINGHOLD_CONFIG", "config", ""], DEV, "Configuration document in YAML or JSON, which is applied at each start", PATH),
    open(["RINGHOLD_DEV_NODE_PORT", "node-port", "7400"], DEV, "First of the nodes' ports; each health port is 80 higher; 0: any free ones. If unset, other ports are used when these are taken", "a port from 0 to 65440"),
    open(["RINGHOLD_LISTEN", "listen", "127.0.0.1:7400"], NODE, "Internal address for routers and other nodes", HOST_PORT),
    open(["RINGHOLD_ADVERTISE", "advertise", ""], NODE, "Address at which others reach this node; {hostname} is the machine's name (default: --listen)", HOST_PORT),
    open(["RINGHOLD_HEALTH_LISTEN", "health-listen", "127.0.0.1:7480"], NODE, "Address of health and metrics over HTTP", HOST_PORT),
    open(["RINGHOLD_ADVERTISE_HEALTH", "advertise-health", ""], NODE, "Address at which health and metrics are reached (default: derived from --health-listen and --advertise)", HOST_PORT),
    open(["RINGHOLD_SEEDS", "seeds", ""], NODE, "Internal addresses of all nodes that form the cluster, the same list on each (default: this node alone)", HOST_PORTS),
    open(["RINGHOLD_JOIN", "join", ""], NODE, "Internal addresses of one or more nodes of a running cluster to join; with --seeds, only a node that is not a seed joins", HOST_PORTS),
    open(["RINGHOLD_REJOIN", "rejoin", "false"], NODE, "If this node was removed or its folder is outdated, move its files away and join as a new node; needs --join or --seeds", BOOLEAN),
    open(["RINGHOLD_FEATURE_LEVEL", "feature-level", ""], NODE, "Keep the cluster at this feature level, so that an upgrade can be rolled back; it never lowers the level", "a whole number from 7 to 255, because an upgrade can be rolled back only to 0.6.0"),
    open(["RINGHOLD_PERSIST", "persist", "false"], NODE, "Save the items that no other node can take on a clean stop, and load them at the next start", BOOLEAN),
    open(["RINGHOLD_STOP_TIMEOUT", "stop-timeout", "70s"], NODE, "How long a clean stop may take to hand over and save the items", "seconds, or a time such as 5m, at least 20s"),
    open(["RINGHOLD_WAIT_FOR_PEERS", "wait-for-peers", "false"], NODE, "Keep serving after the signal to stop while the cluster needs this node in place of a missing one", BOOLEAN),
    open(["RINGHOLD_DRAIN_ON_STOP", "drain-on-stop", "false"], NODE, "Drain this node at the signal to stop, and remove it from the cluster if three nodes stay; only for machines that never return", BOOLEAN),
    open(["RINGHOLD_ZONE", "zone", ""], NODE_AND_ROUTER, "Failure zone; replicas are spread across zones, and routers can read in their own", "1 to 64 letters, digits, dots, dashes or underscores"),
    open(["RINGHOLD_MACHINE", "machine", ""], NODE, "Name of the machine, so that doctor can warn about nodes that share one", "a name of up to 253 characters"),
    open(["RINGHOLD_WEIGHT", "weight", "100"], NODE, "Share of the data relative to other nodes", "a whole number from 1 to 10000"),
    open(["RINGHOLD_NODES", "nodes", "127.0.0.1:7400"], ROUTER, "Internal addresses of one or more nodes, from which the router learns the others", HOST_PORTS),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_in_urls_are_hidden() {
        for (url, shown) in [
            ("redis://localhost:6379", "redis://localhost:6379"),
            ("redis://me:pw@localhost:6379/1", "redis://****@localhost:6379/1"),
            ("mysql://u:p@ss/w@db/x", "mysql://****@db/x"),
            ("postgres://db/x?password=pw", "postgres://db/x?****"),
            ("postgres://u:p@db/x?password=pw", "postgres://****@db/x?****"),
            ("u:p@db", "****"),
            ("host=db password=pw", "****"),
            ("postgres://db/x?password=p@ss", "postgres://****"),
            ("redis://db,password=pw", "redis://db,password=****"),
        ] {
            assert_eq!(mask_url(url), shown);
        }
    }

    #[test]
    fn names_are_unique_and_so_are_the_flags_of_a_role() {
        for (at, one) in VARIABLES.iter().enumerate() {
            for other in &VARIABLES[at + 1..] {
                assert_ne!(one.name, other.name);
                let shared = one.roles.iter().any(|role| other.roles.contains(role));
                assert!(!shared || one.flag != other.flag, "{} and {}", one.name, other.name);
            }
        }
    }

    #[test]
    fn variables_of_the_cache_have_their_own_name_as_flag() {
        for variable in VARIABLES.iter().filter(|variable| !variable.name.starts_with("RINGHOLD_")) {
            assert_eq!(variable.flag, variable.name.to_lowercase().replace('_', "-"));
        }
    }
}
