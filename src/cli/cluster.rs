//! Arguments of `ringhold cluster`.

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use ringhold_raft::StoreKind;
use serde::Serialize;

use super::{client::Target, help, parse};

/// What can be done with a cluster.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show nodes, ranges, settings and what moves
    Status(StatusArgs),
    /// Show the nodes alone
    Nodes,
    /// Tell what a change would move; changes nothing. Without options: what is left to do now
    Plan(ChangeArgs),
    /// Make a change. Without options: resume what was paused
    Apply(ApplyArgs),
    /// Keep copies where they are; lost ones are still restored
    Pause,
    /// Let copies move again
    Resume,
    /// Give up what is being moved: the present layout becomes the plan
    Cancel,
    /// Have a node hand over all it holds
    Drain(DrainArgs),
    /// Remove a node that will never return
    Remove(RemoveArgs),
    /// Set a node's share of the ranges
    Weight(WeightArgs),
    /// Tell whether a node may be stopped now
    SafeToStop {
        /// Id of the node
        node: u64,
    },
    /// Show or change the settings of the copies
    Settings(SettingsArgs),
    /// Show or change the configuration of a namespace and backend
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Save what the cluster agreed on: configuration, namespaces and API keys, no cached values
    Backup {
        /// File to write
        file: PathBuf,
    },
    /// Begin a cluster with a backup, in an empty data folder
    Restore(RestoreArgs),
    /// Go on with one node after the majority of the voters was lost for good
    Recover(RecoverArgs),
    /// Set what a namespace may spend; without options: as much as it likes
    Quota(QuotaArgs),
    /// List the namespaces, or remove one
    Namespaces(NamespacesArgs),
}

/// `cluster status`.
#[derive(Args, Clone, Debug)]
pub(crate) struct StatusArgs {
    /// Show it again and again, until Ctrl-C
    #[arg(short, long)]
    pub(crate) watch: bool,
    /// Seconds between two looks
    #[arg(long, value_name = "SECONDS", default_value = "2", value_parser = parse::interval, requires = "watch")]
    pub(crate) every: Duration,
}

/// What `cluster plan` looks at and `cluster apply` does.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ChangeArgs {
    /// Copies that a range should have, 1 to 5
    #[arg(long, value_name = "COPIES")]
    pub(crate) replication_factor: Option<u8>,
    /// A node's share of the ranges, such as 4=200, or 4=default; may be repeated
    #[arg(long = "weight", value_name = "NODE=WEIGHT", value_parser = parse::node_weight)]
    pub(crate) weights: Vec<(u64, Option<u32>)>,
    /// A node that is to hand over all it holds; may be repeated
    #[arg(long, value_name = "NODE")]
    pub(crate) drain: Vec<u64>,
    /// A node that will never return; may be repeated. Refused where it holds a last copy
    #[arg(long, value_name = "NODE")]
    pub(crate) remove: Vec<u64>,
}

/// `cluster apply`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ApplyArgs {
    #[command(flatten)]
    pub(crate) change: ChangeArgs,
    /// Wait until all copies are where they should be, and show how it goes
    #[arg(long)]
    pub(crate) wait: bool,
}

/// `cluster drain`.
#[derive(Args, Clone, Debug)]
pub(crate) struct DrainArgs {
    /// Id of the node
    pub(crate) node: u64,
    /// Wait until it holds nothing, and show how it goes
    #[arg(long, conflicts_with = "cancel")]
    pub(crate) wait: bool,
    /// Take it back: the node keeps what it holds and takes its share again
    #[arg(long)]
    pub(crate) cancel: bool,
}

/// `cluster remove`.
#[derive(Args, Clone, Debug)]
pub(crate) struct RemoveArgs {
    /// Id of the node
    pub(crate) node: u64,
    /// Also when it holds last copies: those ranges begin again, empty
    #[arg(long)]
    pub(crate) force: bool,
}

/// `cluster weight`.
#[derive(Args, Clone, Debug)]
pub(crate) struct WeightArgs {
    /// Id of the node
    pub(crate) node: u64,
    /// 100 is plain, 0: no ranges; `default`: what the node was started with
    #[arg(value_parser = parse::weight, value_name = "WEIGHT")]
    pub(crate) weight: Weight,
}

/// A weight that is set, or that of the node itself. (clap would take an `Option` for an argument that may be left out.)
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Weight(pub(crate) Option<u32>);

/// `cluster settings`; none given: they are shown.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct SettingsArgs {
    /// Copies that a range should have, 1 to 5
    #[arg(long, value_name = "COPIES")]
    pub(crate) replication_factor: Option<u8>,
    /// Fewest copies in sync with which a range takes writes, 1 to 5
    #[arg(long, value_name = "COPIES")]
    pub(crate) min_in_sync: Option<u8>,
    /// Most bytes a second that one node sends to fill copies; 0: no bound
    #[arg(long, value_name = "BYTES")]
    pub(crate) fill_bytes_per_s: Option<u64>,
    /// Seconds until copies of a node that is down are restored elsewhere
    #[arg(long, value_name = "SECONDS")]
    pub(crate) rehome_after_s: Option<u32>,
    /// Seconds until a range without any serving member begins again, empty
    #[arg(long, value_name = "SECONDS")]
    pub(crate) reset_after_s: Option<u32>,
}

/// What can be done with the configuration.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Show it, or one field of it
    Get {
        /// The field alone, such as max_items
        field: Option<String>,
        #[command(flatten)]
        target: Target,
    },
    /// Change fields; the others stay
    Set {
        #[arg(required = true, help = help::fields(), value_name = "FIELD=VALUE", value_parser = parse::pair)]
        fields: Vec<(String, String)>,
        #[command(flatten)]
        target: Target,
    },
}

/// `cluster restore`.
#[derive(Args, Clone, Debug)]
pub(crate) struct RestoreArgs {
    /// File that `backup` wrote
    pub(crate) file: PathBuf,
    /// Data folder of the node that will begin the cluster; empty or not there yet
    #[arg(long, value_name = "FOLDER", env = "RINGHOLD_DATA")]
    pub(crate) data: PathBuf,
    /// Store of its Raft log, as the node will be started with
    #[arg(long, value_name = "STORE", env = "RINGHOLD_STORE", default_value = "sled", value_parser = parse::store)]
    pub(crate) store: StoreKind,
}

/// `cluster recover`.
#[derive(Args, Clone, Debug)]
pub(crate) struct RecoverArgs {
    /// Data folder of a node that is left and does not run
    #[arg(long, value_name = "FOLDER", env = "RINGHOLD_DATA")]
    pub(crate) data: PathBuf,
    /// Do it; without this it is only told what would be done
    #[arg(long)]
    pub(crate) yes: bool,
    /// Also while other nodes of the old cluster answer
    #[arg(long, requires = "yes")]
    pub(crate) force: bool,
}

/// `cluster quota`; a limit that is not given is removed, a reservation that is not given stays.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct QuotaArgs {
    /// The namespace
    #[arg(value_parser = parse::namespace)]
    #[serde(skip)]
    pub(crate) namespace: String,
    /// Bytes that its items may take, copies not counted
    #[arg(long, value_name = "BYTES")]
    pub(crate) max_memory: Option<u64>,
    /// Items that it may hold
    #[arg(long, value_name = "ITEMS")]
    pub(crate) max_items: Option<u64>,
    /// Reads and writes of single keys a second
    #[arg(long, value_name = "OPERATIONS")]
    pub(crate) max_operations_per_second: Option<u64>,
    /// Bytes of its largest value
    #[arg(long, value_name = "BYTES")]
    pub(crate) max_value_size: Option<u64>,
    /// Bytes that other namespaces cannot evict, replicas not counted; 0: none [default: unchanged]
    #[arg(long, value_name = "BYTES")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reserved_memory: Option<u64>,
    /// Items that other namespaces cannot evict, replicas not counted; 0: none [default: unchanged]
    #[arg(long, value_name = "ITEMS")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reserved_items: Option<u64>,
}

/// `cluster namespaces`.
#[derive(Args, Clone, Debug)]
pub(crate) struct NamespacesArgs {
    /// Remove this namespace and everything in it
    #[arg(long, value_name = "NAME", value_parser = parse::namespace)]
    pub(crate) remove: Option<String>,
}
