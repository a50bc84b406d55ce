//! The arguments of `migrate`.

use std::{num::NonZeroU32, path::PathBuf};

use clap::{Args, ValueEnum};
use ringhold_router::Secret;

use super::{client::Conflict, parse};

/// `migrate`.
#[derive(Args, Clone, Debug)]
pub(crate) struct MigrateArgs {
    /// URL of the server, or of any node of a cluster, such as redis://user@host:6379; use rediss:// for TLS, and add /2 to copy only
    /// database 2. The password is taken from the URL, or else from the environment variable RINGHOLD_SOURCE_PASSWORD
    #[arg(value_parser = parse::secret)]
    pub(crate) source: Secret,
    /// Copy only the keys that match this pattern, as in `SCAN … MATCH`
    #[arg(long)]
    pub(crate) pattern: Option<String>,
    /// How to handle keys that already exist
    #[arg(long, value_enum, default_value_t = Conflict::Skip)]
    pub(crate) on_conflict: Conflict,
    /// Read at most this many keys per second [default: no limit]
    #[arg(long, value_name = "KEYS")]
    pub(crate) rate: Option<NonZeroU32>,
    /// Keep copying when the cache is full, which evicts items
    #[arg(long)]
    pub(crate) allow_eviction: bool,
    /// Exit with 0 although keys may be missing for one of these reasons, separated by commas
    #[arg(long, value_enum, value_name = "DOUBT", value_delimiter = ',')]
    pub(crate) accept: Vec<Doubt>,
    /// Read all keys and report what would not work, but store nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// PEM file with the CAs that may have issued the source's certificate [default: the system's]
    #[arg(long, value_name = "FILE")]
    pub(crate) source_ca_file: Option<PathBuf>,
    /// PEM file with a client certificate for the source, and its private key
    #[arg(long, value_name = "FILE")]
    pub(crate) source_cert_file: Option<PathBuf>,
}

/// A reason to doubt that every key of the source was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Doubt {
    /// The source is a replica that may not be in sync with its primary.
    Replica,
    /// The source is a cluster whose hash slots may be moving.
    Resharding,
    /// The source may have keys, databases or nodes that it does not show.
    HiddenKeys,
}
