//! The arguments of `ringhold config`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::{client::Target, help, parse};

/// The subcommands of `config`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    #[command(flatten)]
    Fields(FieldCommand),
    /// Write the configuration as a document, without secrets
    Export {
        /// File to write [default: standard output]
        file: Option<PathBuf>,
        /// Syntax of the document [default: json if the file ends in .json or with -o json, and otherwise yaml]
        #[arg(long, value_enum)]
        format: Option<Syntax>,
    },
    /// Show what applying a document would change, evict and move
    Diff {
        #[command(flatten)]
        document: DocumentArgs,
        /// Exit with 4 if the cluster differs from the document
        #[arg(long)]
        exit_code: bool,
    },
    /// Apply a document, all or nothing
    Apply {
        #[command(flatten)]
        document: DocumentArgs,
        #[command(flatten)]
        change: RevisionArgs,
        /// Wait this long for a cluster that is still starting or being upgraded, such as 10m
        #[arg(long, value_name = "TIME", value_parser = parse::seconds_up_to::<86_400>)]
        wait: Option<u64>,
    },
    /// Show who changed the configuration, when and how
    History {
        /// Show only this revision, with all its changes
        revision: Option<u64>,
        /// Number of revisions to show
        #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1_000))]
        limit: u32,
    },
    /// Apply an earlier revision as a new one
    Rollback {
        /// Revision to return to; 0 is the configuration before the first one
        #[arg(value_name = "REVISION")]
        to: u64,
        /// Only show what would change
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        change: RevisionArgs,
    },
    /// Print the JSON Schema of the document, for editors
    Schema,
}

/// The subcommands for single fields.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum FieldCommand {
    /// Show the configuration of a namespace and backend, its quota, the cluster's settings, or one field
    Get {
        /// A field, such as max_items or quota.max_items, or `quota` or `cluster` for all their fields
        field: Option<String>,
        #[command(flatten)]
        target: Target,
    },
    /// Change some fields of a namespace, its quota or the cluster, and keep the others
    Set {
        #[arg(required = true, help = help::fields(), value_name = "FIELD=VALUE", value_parser = parse::pair)]
        fields: Vec<(String, String)>,
        #[command(flatten)]
        target: Target,
    },
    /// Let a namespace inherit some fields again, or return fields that are not inherited to their built-in values
    Unset {
        /// Fields to unset, such as max_items or quota.max_items, or `quota` for all limits and reservations
        #[arg(required_unless_present = "all", value_name = "FIELD")]
        fields: Vec<String>,
        /// Unset all fields of the backend's configuration, but not the quota or the cluster's settings
        #[arg(long, conflicts_with = "fields")]
        all: bool,
        #[command(flatten)]
        target: Target,
    },
}

/// The syntax of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Syntax {
    Yaml,
    Json,
}

/// The document that `diff` and `apply` read.
#[derive(Args, Clone, Debug)]
pub(crate) struct DocumentArgs {
    /// Document in YAML or JSON, or - for standard input
    pub(crate) file: PathBuf,
    /// Unset everything that the document omits; namespaces are never deleted
    #[arg(long)]
    pub(crate) prune: bool,
}

/// The options of the commands that create a revision.
#[derive(Args, Clone, Debug)]
pub(crate) struct RevisionArgs {
    /// Message for the history
    #[arg(short, long)]
    pub(crate) message: Option<String>,
    /// Fail instead of making a change that the diff against this revision did not show
    #[arg(long, value_name = "N")]
    pub(crate) revision: Option<u64>,
    /// Do not ask for confirmation on a terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
}
