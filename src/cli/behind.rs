//! Arguments of `ringhold write-behind`.

use clap::Subcommand;

/// What can be done about what backends do not have yet.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum BehindCommand {
    /// Show how many writes are pending for each backend, and for how long
    Status,
    /// List the dead letters: items that a backend rejected
    Letters {
        /// Maximum number of items, 1 to 1000
        #[arg(short, long, value_name = "COUNT")]
        limit: Option<u32>,
    },
    /// Send rejected items to their backends again
    Replay {
        /// The key to retry [default: all of the namespace]
        key: Option<String>,
    },
    /// Delete rejected items from memory and from their backends
    Drop {
        /// The key
        #[arg(required_unless_present = "all")]
        key: Option<String>,
        /// Delete all rejected items of the namespace
        #[arg(long, conflicts_with = "key")]
        all: bool,
    },
}
