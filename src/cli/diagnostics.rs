//! The arguments of `why`, `slowlog`, `top` and `clients`.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use serde::Serialize;

use super::{client::Target, parse};

/// `why`.
#[derive(Args, Clone, Debug)]
pub(crate) struct WhyArgs {
    /// The key
    pub(crate) key: String,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// `slowlog`.
#[derive(Args, Clone, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct SlowLogArgs {
    /// Maximum number of entries
    #[arg(short, long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1_024))]
    pub(crate) limit: u32,
    #[command(subcommand)]
    pub(crate) command: Option<SlowLogCommand>,
}

/// The changes of the slow log.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum SlowLogCommand {
    /// Empty the slow log
    Reset,
    /// Change which requests the running routers log
    Set(SlowLogSettingsArgs),
}

/// `slowlog set`.
#[derive(Args, Clone, Debug)]
#[group(required = true)]
pub(crate) struct SlowLogSettingsArgs {
    /// Log requests that take at least this long, as milliseconds or a duration such as 1s; 0 logs all
    #[arg(long, value_name = "TIME", value_parser = millis)]
    pub(crate) slower_than: Option<u64>,
    /// Log requests and responses of at least this size, such as 100kb; 0: the size does not matter
    #[arg(long, value_name = "SIZE", value_parser = parse::size)]
    pub(crate) larger_than: Option<u64>,
    /// Number of entries to keep, up to 1024
    #[arg(long, value_name = "COUNT")]
    pub(crate) max_entries: Option<u64>,
}

fn millis(text: &str) -> Result<u64, &'static str> {
    crate::units::parse_millis(text).ok_or("expected milliseconds, or a duration such as 50ms or 1s")
}

/// `top`.
#[derive(Args, Clone, Debug)]
pub(crate) struct TopArgs {
    /// Field to group the rows by
    #[arg(long, value_enum, default_value_t = Grouping::All)]
    pub(crate) by: Grouping,
    /// Figure to sort by
    #[arg(long, value_enum, default_value_t = Order::Cpu)]
    pub(crate) sort: Order,
    /// Maximum number of rows
    #[arg(short, long, default_value_t = 15, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(crate) limit: u32,
    /// Print once instead of refreshing until Ctrl-C; this is the default if the output is not a terminal
    #[arg(long)]
    pub(crate) once: bool,
    /// Time between refreshes, as seconds or a duration such as 500ms
    #[arg(long, value_name = "TIME", default_value = "2", value_parser = parse::interval)]
    pub(crate) every: Duration,
}

/// The grouping of `top`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Grouping {
    /// One row for each command of each caller in each namespace.
    All,
    /// One row for each caller.
    Caller,
    /// One row for each namespace.
    Namespace,
    /// One row for each command or route.
    Command,
}

/// The order of `top`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Order {
    /// The routers' CPU time.
    Cpu,
    /// Requests per second.
    Requests,
    /// Errors per second.
    Errors,
    /// Bytes received and sent.
    Bytes,
    /// The time that all requests took together.
    Duration,
}

/// The commands for client connections.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ClientsCommand {
    /// List the connections of all routers, those with the most traffic first
    List {
        /// Only those of this caller: its name in the audit log, or the id or name of an API key
        #[arg(long)]
        caller: Option<String>,
        /// Only those from this IP address
        #[arg(long)]
        address: Option<String>,
        /// Maximum number of connections
        #[arg(short, long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
        limit: u32,
    },
    /// Close the connections that meet all given conditions
    Close(CloseArgs),
}

/// `clients close`.
#[derive(Args, Clone, Debug, Serialize)]
#[group(required = true)]
pub(crate) struct CloseArgs {
    /// Id of a connection
    pub(crate) id: Option<u64>,
    /// A caller: its name in the audit log, or the id or name of an API key
    #[arg(long)]
    pub(crate) caller: Option<String>,
    /// An IP address, with or without a port
    #[arg(long)]
    pub(crate) address: Option<String>,
}
