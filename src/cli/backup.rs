//! The arguments of `backup` and `restore`.

use std::{path::PathBuf, time::Duration};

use clap::Args;

use super::{client::Conflict, parse};

/// `backup`.
#[derive(Args, Clone, Debug)]
pub(crate) struct BackupArgs {
    /// File to write, or a folder for a file named by the time. The file gets its name only once it is complete
    pub(crate) path: PathBuf,
    /// Number of backups to keep in the folder; the oldest are deleted, but never the last complete one or the last with items
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) keep: Option<u32>,
    /// Keep running, and take a backup whenever the newest one in the folder is this old, such as 30m, 6h or 1d
    #[arg(long, value_name = "TIME", value_parser = parse::period)]
    pub(crate) every: Option<Duration>,
    /// Name of this run, for schedulers that retry: once a run has written its file to the folder, a retry writes no other
    #[arg(long, env = "RINGHOLD_RUN_ID", value_name = "NAME", conflicts_with = "every")]
    pub(crate) run_id: Option<String>,
}

/// `restore`.
#[derive(Args, Clone, Debug)]
pub(crate) struct RestoreBackupArgs {
    /// File that `ringhold backup` wrote; a folder stands for the newest backup in it
    pub(crate) path: PathBuf,
    /// How to handle keys that already exist. Without it, a cluster that holds items is refused. Items that another
    /// cluster wrote to a backend server are overwritten even with `skip`
    #[arg(long, value_enum)]
    pub(crate) on_conflict: Option<Conflict>,
    /// Restore even if not all items and reservations fit
    #[arg(long)]
    pub(crate) allow_eviction: bool,
    /// Leave out the items of backends that the nodes do not have or cannot reach
    #[arg(long)]
    pub(crate) skip_missing_backends: bool,
    /// Leave out the backup's API keys. Those that this cluster has revoked are always left out
    #[arg(long)]
    pub(crate) skip_api_keys: bool,
    /// Verify the backup and check the cluster, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
}
