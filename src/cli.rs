//! Defines the syntax of the command line. The commands are implemented in `commands` and `roles`.
//!
//! The flags for settings are not declared here: `cli/flags.rs` generates them from the table of variables. Their
//! values stay unparsed until all sources of settings are merged, so that all errors can be reported at once.
//!
//! Doc comments on the clap types become the `--help` text and `docs/reference/cli.md`.
//!
//! Reading order: this file → `parse` → `overview` → `flags` → the arguments of each command.

mod access;
mod backup;
mod behind;
mod certs;
mod client;
mod cluster;
mod completions;
mod config;
mod diagnostics;
mod encryption_keys;
mod examples;
mod flags;
mod help;
mod key_template;
mod migrate;
mod overview;
mod parse;
#[cfg(test)]
mod reference;
mod watch;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use ringhold_router::Secret;

pub(crate) use self::{
    access::{AccessCommand, AuditArgs, CreateKeyArgs},
    backup::{BackupArgs, RestoreBackupArgs},
    behind::BehindCommand,
    certs::{CertsCommand, CertsOptions},
    client::{
        AnalyticsArgs, BenchArgs, ClearArgs, Conflict, DeleteArgs, Dialect, DoctorArgs, ExportArgs, ExportFormat,
        GetArgs, HealthArgs, ImportArgs, IncrArgs, InvalidateArgs, KeysArgs, SetArgs, StatsArgs, StoreArgs, Topic,
        TouchArgs, WarmArgs,
    },
    cluster::{
        ChangeArgs, ClusterCommand, DrainArgs, MaintenanceCommand, NamespacesArgs, RecoverArgs, RemoveArgs,
        RestoreArgs, ScaleInArgs, StatusArgs, WeightArgs,
    },
    completions::CompletionsArgs,
    config::{ConfigCommand, DocumentArgs, FieldCommand, RevisionArgs, Syntax},
    diagnostics::{ClientsCommand, Grouping, SlowLogArgs, SlowLogCommand, TopArgs, WhyArgs},
    encryption_keys::EncryptionKeysArgs,
    flags::{ForDev, ForNode, ForRouter, ForShow, SettingFlags},
    key_template::KeyTemplate,
    migrate::{Doubt, MigrateArgs},
    parse::parse,
    watch::WatchArgs,
};
use crate::build_info::VERSION;

/// A distributed cache with a REST API and the Redis protocol.
///
/// Without arguments it runs `ringhold dev`: a cluster of three nodes and a router on http://localhost:8000.
#[derive(Debug, Parser)]
#[command(name = "ringhold", version = VERSION, max_term_width = 110)]
pub(crate) struct Cli {
    /// Options of every command.
    #[command(flatten)]
    pub(crate) global: Global,
    /// What to do; nothing: `dev`.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

/// Options that may stand before or after the command.
#[derive(Args, Clone, Debug)]
pub(crate) struct Global {
    /// URL of the router's REST API.
    #[arg(
        long, global = true, env = "RINGHOLD_URL", default_value = "http://localhost:8000",
        value_parser = parse::url, help_heading = CLIENT
    )]
    pub(crate) url: String,
    /// API key or token, if authentication is on.
    #[arg(
        long, global = true, env = "CACHE_API_KEY", hide_env_values = true, value_name = "KEY", value_parser = parse::secret,
        help_heading = CLIENT
    )]
    pub(crate) api_key: Option<Secret>,
    /// PEM file with the CAs that may have issued the router's certificate [default: the system's].
    #[arg(long, global = true, env = "RINGHOLD_CA_FILE", value_name = "FILE", help_heading = CLIENT)]
    pub(crate) ca_file: Option<PathBuf>,
    /// PEM file with a client certificate and its private key.
    #[arg(long, global = true, env = "RINGHOLD_CLIENT_CERT_FILE", value_name = "FILE", help_heading = CLIENT)]
    pub(crate) client_cert_file: Option<PathBuf>,
    /// Namespace to work in [default: `default`].
    #[arg(short, long, global = true, env = "RINGHOLD_NAMESPACE", value_parser = parse::namespace, help_heading = CLIENT)]
    pub(crate) namespace: Option<String>,
    /// Output format.
    #[arg(short, long, global = true, value_enum, default_value_t = Output::Table, help_heading = CLIENT)]
    pub(crate) output: Output,
    /// How long to wait for a response, as seconds or a duration such as 2m; for export and import, for each part of it.
    #[arg(
        long, global = true, default_value_t = 30, value_name = "TIME",
        value_parser = parse::seconds_up_to::<86_400>, help_heading = CLIENT
    )]
    pub(crate) timeout: u64,
    /// Settings file to read instead of `.env` in the working folder; it must exist.
    #[arg(long, global = true, env = "RINGHOLD_ENV_FILE", value_name = "FILE")]
    pub(crate) env_file: Option<PathBuf>,
}

const CLIENT: &str = "Client options";

/// Returns an enum value's name on the command line, which is also its name in the API.
pub(crate) fn word(value: &impl ValueEnum) -> String {
    value.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
}

/// How answers are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// Formatted for people.
    Table,
    /// The API's JSON response; `get` needs --full for more than the value.
    Json,
}

/// What can be done.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a whole cluster, nodes and a router, in this process
    Dev(SettingFlags<ForDev>),
    /// Run one node of a cluster
    Node(SettingFlags<ForNode>),
    /// Run one router, which serves the REST API and the Redis port of a cluster
    Router(SettingFlags<ForRouter>),
    /// Show every setting, its value and where it comes from
    Settings(SettingFlags<ForShow>),
    /// Check whether a node or router is ready, for container health checks
    Health(HealthArgs),
    /// Check the settings, clocks, certificates, versions and capacity of a running cluster, and suggest fixes
    Doctor(DoctorArgs),
    /// Describe an item, or explain why it is missing: expired, evicted, deleted and by whom, or lost
    Why(WhyArgs),
    /// Show the slow and the large requests of all routers; -n limits them to one namespace
    #[command(name = "slowlog")]
    SlowLog(SlowLogArgs),
    /// Show requests, CPU time, bytes and errors per second, by caller, namespace and command; -n limits them to one namespace
    Top(TopArgs),
    /// List or close client connections
    #[command(subcommand)]
    Clients(ClientsCommand),
    /// Measure the throughput and latency of the cluster.
    ///
    /// It works in a temporary namespace, which inherits the configuration of `default` and shares its limits. With
    /// --namespace it measures that namespace, and counts in its statistics. A key without the admin scope uses
    /// `ringhold-bench`, and one that is restricted to namespaces uses `default`. Requests that an overloaded cluster
    /// sheds are retried with a backoff, and reported.
    Bench(BenchArgs),
    /// Inspect, scale and maintain the cluster, and compare its namespaces
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Show, change, export, apply or roll back the configuration: limits, TTLs, quotas and replication
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Create, list, rotate and revoke API keys
    #[command(name = "apikeys", subcommand)]
    ApiKeys(AccessCommand),
    /// Show what this API key or token grants access to, and when it expires
    #[command(name = "whoami")]
    WhoAmI,
    /// Show the audit log: changes to the configuration, quotas, API keys and the cluster
    Audit(AuditArgs),
    /// Inspect pending write-behind items, and handle those that a backend rejected
    #[command(subcommand)]
    WriteBehind(BehindCommand),
    /// Create the secret or the TLS certificates with which nodes, routers and clients authenticate
    #[command(subcommand)]
    Certs(CertsCommand),
    /// Print the script that lets bash, zsh or fish complete commands and options
    #[command(alias = "completion")]
    Completions(CompletionsArgs),
    /// Print the value of a key
    Get(GetArgs),
    /// Store a value
    Set(StoreArgs),
    /// Atomically add to an integer
    Incr(IncrArgs),
    /// Store a value and print the one that it replaces
    Getset(SetArgs),
    /// Give an item a new TTL
    Touch(TouchArgs),
    /// Remove keys
    Delete(DeleteArgs),
    /// List keys
    Keys(KeysArgs),
    /// Print the changes of items as they happen.
    Watch(WatchArgs),
    /// Show hits, misses, sizes and latencies, of the cluster and of each node
    Stats(StatsArgs),
    /// Show hot keys, the largest keys, access patterns, or the distribution of memory and of TTLs
    Analytics(AnalyticsArgs),
    /// Show the hit ratio that other eviction policies and sizes would have, and what to change
    Advise,
    /// Save the configuration, namespaces, quotas, API keys and all items to a file
    Backup(BackupArgs),
    /// Load a backup into a running cluster
    ///
    /// A restore deletes nothing. The backup's configuration, quotas, reservations and cluster settings replace the
    /// cluster's, and a field that was inherited in the backup is inherited again. Quotas apply only after the items
    /// are loaded. API keys that the cluster has stay unchanged. Others are added, unless it has revoked them or
    /// authentication is off.
    ///
    /// There are some exceptions. Encryption is never turned off, and `moves_paused` stays. `default_ttl` is lowered
    /// to `CACHE_MAX_TTL`, and `min_in_sync` to the number of nodes. The cluster keeps a higher `max_items` or
    /// `max_memory` if it has items that count against it, or if the restored items would fill more than 90 % of the
    /// backup's limit. A namespace without a configuration of its own in the backup keeps its limits.
    ///
    /// The exit code is 1 if an item was rejected, such as a value above `CACHE_MAX_VALUE_SIZE`, which `--dry-run`
    /// detects too. Without `--allow-eviction`, it is also 1 if an item was evicted in any namespace.
    Restore(RestoreBackupArgs),
    /// Count the items that need each encryption key, in all namespaces and backends
    EncryptionKeys(EncryptionKeysArgs),
    /// Copy the keys of a running Redis or Valkey, with their TTLs
    Migrate(MigrateArgs),
    /// Write the items of one namespace to a file or to standard output; `backup` saves everything
    Export(ExportArgs),
    /// Load an export, other JSON that holds items or keys and values, or the rows of a table in CSV or JSON
    Import(ImportArgs),
    /// Remove all items, or those whose key matches a pattern
    Clear(ClearArgs),
    /// Remove items by tag or pattern
    Invalidate(InvalidateArgs),
    /// Store many values from a JSON object
    Warm(WarmArgs),
}

#[cfg(test)]
#[path = "cli/tests.rs"]
mod tests;
