//! Arguments of `ringhold cluster`.

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use ringhold_raft::StoreKind;

use super::parse;

/// What can be done with a cluster.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show nodes, ranges, settings and running moves
    Status(StatusArgs),
    /// Show only the nodes
    Nodes,
    /// Show the routers, with their versions, zones and connections
    Routers,
    /// Preview how much data a change would move; without options, show what is left to move
    Plan(ChangeArgs),
    /// Pause moving replicas; lost replicas are still rebuilt
    Pause,
    /// Resume moving replicas
    Resume,
    /// Cancel running moves, and make the present layout the plan
    Cancel,
    /// Move all data off a node
    Drain(DrainArgs),
    /// Remove a node that will never return
    Remove(RemoveArgs),
    /// Drain and remove the nodes of a StatefulSet beyond a number of pods, one at a time
    ScaleIn(ScaleInArgs),
    /// Set a node's share of the ranges
    Weight(WeightArgs),
    /// Check whether a node is safe to stop
    SafeToStop {
        /// Id of the node
        node: u64,
    },
    /// Turn maintenance mode on or off; while it is on, nodes may stop and return in any order
    #[command(subcommand)]
    Maintenance(MaintenanceCommand),
    /// Save the configuration, namespaces and API keys, without items. Prefer `backup`, which saves both
    #[command(hide = true)]
    Backup {
        /// File to write
        file: PathBuf,
    },
    /// Start a new cluster without items from the file of `cluster backup`, in an empty data folder. Prefer `backup` and `restore`
    #[command(hide = true)]
    Restore(RestoreArgs),
    /// Continue with one node after a majority of the voters is permanently lost
    Recover(RecoverArgs),
    /// Compare the memory, hit ratio, load and quota of all namespaces, or remove one
    Namespaces(NamespacesArgs),
}

/// `cluster maintenance`.
#[derive(Clone, Copy, Debug, Subcommand)]
pub(crate) enum MaintenanceCommand {
    /// Expect nodes to stop: no range is reset or moved because a node is down
    On {
        /// Time after which the mode ends by itself, as seconds or a duration such as 30m; only time with a leader counts
        #[arg(long = "for", value_name = "TIME", default_value = "1h", value_parser = parse::seconds_up_to::<604_800>)]
        seconds: u64,
    },
    /// End maintenance mode
    Off,
}

/// `cluster status`.
#[derive(Args, Clone, Debug)]
pub(crate) struct StatusArgs {
    /// Refresh until Ctrl-C
    #[arg(short, long)]
    pub(crate) watch: bool,
    /// Time between refreshes, as seconds or a duration such as 500ms
    #[arg(long, value_name = "TIME", default_value = "2", value_parser = parse::interval, requires = "watch")]
    pub(crate) every: Duration,
}

/// The change that `cluster plan` previews.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ChangeArgs {
    /// Number of replicas of each range, 1 to 5
    #[arg(long, value_name = "REPLICAS")]
    pub(crate) replication_factor: Option<u8>,
    /// A node's share of the ranges, such as 4=200, or 4=default; may be repeated
    #[arg(long = "weight", value_name = "NODE=WEIGHT", value_parser = parse::node_weight)]
    pub(crate) weights: Vec<(u64, Option<u32>)>,
    /// A node to drain; may be repeated
    #[arg(long, value_name = "NODE")]
    pub(crate) drain: Vec<u64>,
    /// A node that will never return; may be repeated. Rejected if it holds the last replica of a range
    #[arg(long, value_name = "NODE")]
    pub(crate) remove: Vec<u64>,
}

/// `cluster drain`.
#[derive(Args, Clone, Debug)]
pub(crate) struct DrainArgs {
    /// Id of the node
    pub(crate) node: u64,
    /// Wait until the node is empty, and show progress
    #[arg(long, conflicts_with = "cancel")]
    pub(crate) wait: bool,
    /// Cancel the drain: the node takes its share of the ranges again
    #[arg(long)]
    pub(crate) cancel: bool,
}

/// `cluster remove`.
#[derive(Args, Clone, Debug)]
pub(crate) struct RemoveArgs {
    /// Id of the node
    pub(crate) node: u64,
    /// Remove it even if it holds the last replica of some ranges, which are then reset to empty
    #[arg(long)]
    pub(crate) force: bool,
}

/// `cluster scale-in`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ScaleInArgs {
    /// Name of the StatefulSet; the host names of its nodes start with NAME-0, NAME-1 and so on
    pub(crate) name: String,
    /// Number of pods that stay
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) pods: u32,
    /// Go on even if a node is missing or the remaining nodes are too small, which can lose items
    #[arg(long)]
    pub(crate) force: bool,
}

/// `cluster weight`.
#[derive(Args, Clone, Debug)]
pub(crate) struct WeightArgs {
    /// Id of the node
    pub(crate) node: u64,
    /// 100 is a normal share and 0 is none; `default` is the weight that the node was started with
    #[arg(value_parser = parse::weight, value_name = "WEIGHT")]
    pub(crate) weight: Weight,
}

/// An explicit weight, or `None` for the weight that the node was started with. It is a newtype because clap would
/// treat a bare `Option` as an optional argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Weight(pub(crate) Option<u32>);

/// `cluster restore`.
#[derive(Args, Clone, Debug)]
pub(crate) struct RestoreArgs {
    /// File that `cluster backup` wrote
    pub(crate) file: PathBuf,
    /// Data folder of the new cluster's first node; it must be empty or not exist yet
    #[arg(long, value_name = "FOLDER", env = "RINGHOLD_DATA")]
    pub(crate) data: PathBuf,
    /// Engine of its Raft log; the node must be started with the same one
    #[arg(long, value_name = "STORE", env = "RINGHOLD_STORE", default_value = "sled", value_parser = parse::store)]
    pub(crate) store: StoreKind,
}

/// `cluster recover`.
#[derive(Args, Clone, Debug)]
pub(crate) struct RecoverArgs {
    /// Data folder of a surviving node, which must be stopped
    #[arg(long, value_name = "FOLDER", env = "RINGHOLD_DATA")]
    pub(crate) data: PathBuf,
    /// Carry out the recovery; without this flag, only show what would be done
    #[arg(long)]
    pub(crate) yes: bool,
    /// Recover even though other nodes of the old cluster respond
    #[arg(long, requires = "yes")]
    pub(crate) force: bool,
}

/// `cluster namespaces`.
#[derive(Args, Clone, Debug)]
pub(crate) struct NamespacesArgs {
    /// Remove this namespace and everything in it
    #[arg(long, value_name = "NAME", value_parser = parse::namespace)]
    pub(crate) remove: Option<String>,
}
