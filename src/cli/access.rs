//! Arguments of `ringhold apikeys`.

use clap::{Args, Subcommand, ValueEnum};

use super::parse;

/// What can be done with API keys.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum AccessCommand {
    /// Create an API key and print its secret, which is not shown again
    Create(CreateKeyArgs),
    /// List the API keys, without their secrets
    List,
    /// Give an API key a new secret and print it; the old secret stays valid for a grace period
    Rotate {
        /// Id or name of the API key
        id: String,
        /// How long the old secret stays valid, as seconds or a duration such as 10m or 1h30m [default: 1h]
        #[arg(long, value_name = "TIME", value_parser = parse::ttl)]
        overlap: Option<u64>,
    },
    /// Revoke an API key on all routers
    Revoke {
        /// Id or name of the API key
        id: String,
    },
}

/// `apikeys create`.
#[derive(Args, Clone, Debug)]
pub(crate) struct CreateKeyArgs {
    /// A name for the API key
    pub(crate) name: String,
    /// A scope to grant; may be repeated
    #[arg(short, long = "scope", value_enum, required = true, value_name = "SCOPE")]
    pub(crate) scopes: Vec<ScopeWord>,
    /// A namespace to grant access to; may be repeated [default: all]
    #[arg(long = "allow-namespace", value_name = "NAME", value_parser = parse::namespace)]
    pub(crate) namespaces: Vec<String>,
    /// A pattern of the cache keys to grant access to; may be repeated [default: all]
    #[arg(long = "allow-keys", value_name = "PATTERN")]
    pub(crate) patterns: Vec<String>,
    /// Time until it expires, as seconds or a duration such as 12h or 90d [default: never]
    #[arg(long, value_name = "TIME", value_parser = parse::ttl)]
    pub(crate) expires_in: Option<u64>,
    /// Requests per minute; 0 means no limit [default: RATE_LIMIT_PER_MINUTE]
    #[arg(long, value_name = "REQUESTS")]
    pub(crate) rate_limit: Option<u32>,
}

/// `audit`.
#[derive(Args, Clone, Debug)]
pub(crate) struct AuditArgs {
    /// Maximum number of entries, 1 to 1000
    #[arg(short, long, value_name = "COUNT")]
    pub(crate) limit: Option<u32>,
    /// The next_cursor of the previous page (see -o json)
    #[arg(long)]
    pub(crate) cursor: Option<String>,
}

/// What a key may be used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ScopeWord {
    /// Read items and statistics.
    Read,
    /// Write and delete items.
    Write,
    /// Everything, including administration.
    Admin,
}
