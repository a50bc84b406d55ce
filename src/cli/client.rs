//! The arguments of the commands that work on items, and of `health`, `doctor` and `bench`.

use std::{path::PathBuf, time::Duration};

use clap::{Args, ValueEnum};

use super::{help, parse};

/// The backend that a command works on.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Target {
    #[arg(short, long, value_name = "NAME", value_parser = parse::name, help = help::backends())]
    pub(crate) backend: Option<String>,
}

/// The backend to which a command is limited, if it covers all of them otherwise.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct BackendFilter {
    #[arg(short, long, value_name = "NAME", value_parser = parse::name, help = help::backend_filter())]
    pub(crate) backend: Option<String>,
}

/// `get`.
#[derive(Args, Clone, Debug)]
pub(crate) struct GetArgs {
    /// The key
    pub(crate) key: String,
    /// Print the whole item: value, TTL, timestamps, access count and metadata
    #[arg(long, conflicts_with = "or_run")]
    pub(crate) full: bool,
    /// Write the value's bytes unchanged and without a line break, whatever --output says
    #[arg(long, conflicts_with_all = ["full", "or_run"])]
    pub(crate) raw: bool,
    /// On a miss, run this in a shell, then store and print its output. Only one caller in the cluster runs it;
    /// the others wait for the value
    #[arg(long, value_name = "COMMAND")]
    pub(crate) or_run: Option<String>,
    /// TTL of the stored value, as seconds or a duration such as 10m or 1h30m; 0 means no expiry [default: the configured TTL]
    #[arg(short, long, value_name = "TIME", value_parser = parse::ttl, requires = "or_run")]
    pub(crate) ttl: Option<u64>,
    /// How long the command may take before another caller runs it
    #[arg(long, value_name = "TIME", value_parser = parse::ttl, default_value = "60s", requires = "or_run")]
    pub(crate) lease: u64,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// `health`.
#[derive(Args, Clone, Debug)]
pub(crate) struct HealthArgs {
    /// URLs to check; the first that accepts a connection is used [default: a node on port 7480 of this machine, then --url]
    #[arg(value_name = "URL", value_parser = parse::url)]
    pub(crate) places: Vec<String>,
    /// Check only that the process is alive, not that it is ready for requests
    #[arg(long)]
    pub(crate) live: bool,
}

/// `doctor`.
#[derive(Args, Clone, Debug)]
pub(crate) struct DoctorArgs {
    /// Further routers to check besides the one at --url, or nodes by their health address
    #[arg(value_name = "URL", value_parser = parse::url)]
    pub(crate) places: Vec<String>,
}

/// `bench`.
#[derive(Args, Clone, Debug)]
pub(crate) struct BenchArgs {
    /// How long to run each kind of request, as seconds or a duration such as 1m
    #[arg(short, long, value_name = "TIME", default_value_t = 3, value_parser = parse::seconds_up_to::<3_600>)]
    pub(crate) seconds: u64,
    /// Number of concurrent requests
    #[arg(short, long, default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) callers: u32,
    /// Number of distinct keys; if they do not fit, they evict other items
    #[arg(short, long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    pub(crate) keys: u32,
    /// Size of each value, as bytes or with a unit such as 4kb
    #[arg(long, value_name = "SIZE", default_value_t = 100, value_parser = parse::value_size)]
    pub(crate) value_size: u32,
    /// Number of items per batch
    #[arg(long, value_name = "ITEMS", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) batch: u32,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// `set`.
#[derive(Args, Clone, Debug)]
pub(crate) struct StoreArgs {
    #[command(flatten)]
    pub(crate) item: SetArgs,
    /// Store the value's bytes unchanged, instead of as JSON
    #[arg(long, conflicts_with_all = ["string", "metadata", "data_type"])]
    pub(crate) raw: bool,
    /// Media type of the bytes, such as image/png
    #[arg(long, value_name = "TYPE", requires = "raw")]
    pub(crate) content_type: Option<String>,
}

/// The arguments that `set` and `getset` share.
#[derive(Args, Clone, Debug)]
pub(crate) struct SetArgs {
    /// The key
    pub(crate) key: String,
    /// The value: JSON if it parses as JSON, otherwise a string; `-` reads standard input; put `--` before a value
    /// that begins with a dash
    #[arg(required_unless_present = "file", conflicts_with = "file", allow_negative_numbers = true)]
    pub(crate) value: Option<String>,
    /// Read the value from a file; `-` reads standard input
    #[arg(short, long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Store the value as a string even if it parses as JSON
    #[arg(short, long)]
    pub(crate) string: bool,
    /// TTL, as seconds or a duration such as 10m or 1h30m; 0 means no expiry [default: the configured TTL]
    #[arg(short, long, value_name = "TIME", value_parser = parse::ttl)]
    pub(crate) ttl: Option<u64>,
    /// A tag to invalidate it by; may be repeated
    #[arg(long = "tag", value_name = "TAG")]
    pub(crate) tags: Vec<String>,
    /// Metadata, a JSON object
    #[arg(short, long, value_name = "JSON")]
    pub(crate) metadata: Option<String>,
    #[arg(long = "type", value_name = "TYPE", value_parser = parse::name, help = help::types())]
    pub(crate) data_type: Option<String>,
    #[arg(long, value_name = "NAME", value_parser = parse::name, help = help::strategies())]
    pub(crate) strategy: Option<String>,
    /// Store only if the key does not exist
    #[arg(long)]
    pub(crate) if_absent: bool,
    /// Store only if the item has this version, as `get --full` shows it
    #[arg(long, value_name = "VERSION", conflicts_with = "if_absent")]
    pub(crate) if_version: Option<String>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// `incr`.
#[derive(Args, Clone, Debug)]
pub(crate) struct IncrArgs {
    /// The key
    pub(crate) key: String,
    /// The amount to add; may be negative
    #[arg(default_value_t = 1, allow_negative_numbers = true)]
    pub(crate) by: i64,
    /// The starting value if the key does not exist
    #[arg(long, default_value_t = 0, value_name = "NUMBER", allow_negative_numbers = true)]
    pub(crate) initial: i64,
    /// Fail and change nothing if the sum would be lower than this
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    pub(crate) min: Option<i64>,
    /// Fail and change nothing if the sum would be higher than this
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    pub(crate) max: Option<i64>,
    /// TTL of a new item; an existing one keeps its own. Given as seconds or a duration such as 10m or 1h30m; 0 means no expiry
    /// [default: the configured TTL]
    #[arg(short, long, value_name = "TIME", value_parser = parse::ttl)]
    pub(crate) ttl: Option<u64>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// `touch`.
#[derive(Args, Clone, Debug)]
pub(crate) struct TouchArgs {
    /// The key
    pub(crate) key: String,
    /// The new TTL, as seconds or a duration such as 10m or 1h30m; 0 means no expiry [default: the configured TTL]
    #[arg(short, long, value_name = "TIME", value_parser = parse::ttl)]
    pub(crate) ttl: Option<u64>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// `delete`.
#[derive(Args, Clone, Debug)]
pub(crate) struct DeleteArgs {
    /// The keys
    #[arg(required = true)]
    pub(crate) keys: Vec<String>,
    #[command(flatten)]
    pub(crate) target: BackendFilter,
}

/// `keys`.
#[derive(Args, Clone, Debug)]
pub(crate) struct KeysArgs {
    /// Only keys that match: `*` is any text, `?` any character, and `[abc]` one of these characters
    pub(crate) pattern: Option<String>,
    /// Number of keys per page, 1 to 1000
    #[arg(short, long, default_value_t = 100)]
    pub(crate) limit: u32,
    /// Number of keys to skip, in key order, up to 100000
    #[arg(long, default_value_t = 0)]
    pub(crate) offset: u32,
    /// List all keys in no particular order, one key or JSON object per line
    #[arg(short, long, conflicts_with = "offset")]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// `stats`.
#[derive(Args, Clone, Debug)]
pub(crate) struct StatsArgs {
    #[command(flatten)]
    pub(crate) target: Target,
}

/// What `analytics` shows, by the last part of the path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Topic {
    /// The most used keys.
    HotKeys,
    /// The keys that take the most memory.
    LargestKeys,
    /// Requests and errors by minute, and failovers and other events.
    Timeline,
    /// Usage by prefix and by minute, and causes of evictions.
    AccessPatterns,
    /// Memory by type and prefix.
    Memory,
    /// Remaining TTLs.
    Ttl,
    /// Load and latency of the backends.
    Backends,
}

/// `analytics`.
#[derive(Args, Clone, Debug)]
pub(crate) struct AnalyticsArgs {
    /// The report to show
    #[arg(value_enum)]
    pub(crate) topic: Topic,
    /// Only the keys that match this glob, for memory, ttl and largest-keys
    #[arg(long)]
    pub(crate) pattern: Option<String>,
    /// Maximum number of keys or prefixes
    #[arg(short, long)]
    pub(crate) limit: Option<u32>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// Format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExportFormat {
    /// One item per line.
    Ndjson,
    /// One JSON document.
    Json,
}

/// `export`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ExportArgs {
    /// File to write, `-` for standard output, or a folder for a file named by the time. The file gets its name only once it
    /// is complete
    #[arg(default_value = "-")]
    pub(crate) file: PathBuf,
    /// Number of exports to keep in the folder; the oldest are deleted, but never the last complete one or the last with items
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) keep: Option<u32>,
    /// Keep running and export at this interval, such as 30m, 6h or 1d
    #[arg(long, value_name = "TIME", value_parser = parse::period)]
    pub(crate) every: Option<Duration>,
    /// Name of this run, for schedulers that retry: once a run has written its file to the folder, a retry writes no other
    #[arg(long, env = "RINGHOLD_RUN_ID", value_name = "NAME", conflicts_with = "every")]
    pub(crate) run_id: Option<String>,
    /// File format
    #[arg(short, long, value_enum, default_value_t = ExportFormat::Ndjson)]
    pub(crate) format: ExportFormat,
    /// Only items whose key matches
    #[arg(short, long)]
    pub(crate) pattern: Option<String>,
    #[command(flatten)]
    pub(crate) target: BackendFilter,
}

/// What happens to a key that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Conflict {
    /// Overwrite the existing item.
    Replace,
    /// Keep the existing item.
    Skip,
}

/// `import`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ImportArgs {
    /// File to read: an export, items as a list or one per line, an object {key: value}, or with --key a table. `-` reads standard
    /// input, and a folder stands for the newest export in it
    pub(crate) file: PathBuf,
    /// Read the file as a table (CSV with a header row, or JSON objects), and store each row under this key, with the names of columns
    /// in braces, such as 'user:{id}'
    #[arg(long, value_name = "TEMPLATE", value_parser = super::KeyTemplate::parse)]
    pub(crate) key: Option<super::KeyTemplate>,
    /// TTL of the rows, as seconds or a duration such as 10m or 1h30m; 0 means no expiry [default: the configured TTL]
    #[arg(short, long, value_name = "TIME", value_parser = parse::ttl, requires = "key")]
    pub(crate) ttl: Option<u64>,
    /// Character between the columns of a CSV file [default: the comma, semicolon, tab or bar that the header has]
    #[arg(long, value_name = "CHARACTER", value_parser = parse::separator, requires = "key")]
    pub(crate) separator: Option<u8>,
    /// How the cells of the table are quoted and escaped [default: csv, unless the file looks like a database's dump]
    #[arg(long, value_enum, requires = "key")]
    pub(crate) dialect: Option<Dialect>,
    /// How to handle keys that already exist
    #[arg(long, value_enum, default_value_t = Conflict::Replace)]
    pub(crate) on_conflict: Conflict,
    /// Store the items even if that evicts others, or some of their own. Without it, items that do not fit are refused
    #[arg(long)]
    pub(crate) allow_eviction: bool,
}

/// The rules for quotes, escapes and nulls in a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Dialect {
    /// Quotes enclose cells, and a backslash is text, as in spreadsheets and `psql --csv`
    Csv,
    /// Quotes and backslashes are text
    Plain,
    /// The text format of PostgreSQL's COPY
    Postgres,
    /// The output of `mysql --batch` or `mariadb --batch`
    MysqlBatch,
    /// SELECT INTO OUTFILE of MySQL or MariaDB
    MysqlOutfile,
    /// SELECT INTO OUTFILE with ENCLOSED BY '"'
    MysqlCsv,
}

/// `clear`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ClearArgs {
    /// Only items whose key matches
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    pub(crate) pattern: Option<String>,
    /// Remove everything in the namespace
    #[arg(long)]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) target: BackendFilter,
}

/// `invalidate`.
#[derive(Args, Clone, Debug)]
pub(crate) struct InvalidateArgs {
    /// Remove items with this tag; may be repeated
    #[arg(short, long = "tag", value_name = "TAG", required_unless_present = "pattern")]
    pub(crate) tags: Vec<String>,
    /// Remove items whose key matches as well
    #[arg(short, long)]
    pub(crate) pattern: Option<String>,
    #[command(flatten)]
    pub(crate) target: BackendFilter,
}

/// `warm`.
#[derive(Args, Clone, Debug)]
pub(crate) struct WarmArgs {
    /// File with a JSON object {key: value}, which replaces existing items and their tags; `-` reads standard input
    #[arg(required_unless_present = "from")]
    pub(crate) file: Option<PathBuf>,
    /// Copy the items of this backend instead; existing items are kept
    #[arg(long, value_name = "BACKEND", value_parser = parse::name, conflicts_with = "file")]
    pub(crate) from: Option<String>,
    /// Only keys that match
    #[arg(short, long, requires = "from")]
    pub(crate) pattern: Option<String>,
    /// Maximum number of items per second
    #[arg(long, value_name = "ITEMS", requires = "from")]
    pub(crate) per_second: Option<u32>,
    /// TTL of the values in the file, as seconds or a duration such as 10m or 1h30m; 0 means no expiry [default: the configured TTL]
    #[arg(short, long, value_name = "TIME", value_parser = parse::ttl, conflicts_with = "from")]
    pub(crate) ttl: Option<u64>,
    /// Backend to store them in [default: the cluster's default backend]
    #[arg(short, long, value_parser = parse::name)]
    pub(crate) backend: Option<String>,
}
