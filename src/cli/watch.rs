//! The arguments of `watch`.

use clap::{Args, ValueEnum};

/// `watch`.
#[derive(Args, Clone, Debug)]
pub(crate) struct WatchArgs {
    /// Only keys that match this pattern, such as 'user:*' [default: all keys]
    pub(crate) pattern: Option<String>,
    /// Only these kinds of changes, separated by commas [default: all kinds]
    #[arg(long, value_enum, value_delimiter = ',', value_name = "KINDS")]
    pub(crate) kinds: Vec<ChangeKind>,
    /// Exit after this many changes
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) count: Option<u64>,
}

/// The kinds of change events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ChangeKind {
    /// An item was stored or changed.
    Set,
    /// A client removed an item.
    Delete,
    /// An item's TTL ended.
    Expire,
    /// An item was removed to make room.
    Evict,
    /// The namespace was cleared.
    Clear,
}
