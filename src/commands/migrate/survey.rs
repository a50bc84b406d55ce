//! Discovers the source's servers and databases, and which commands its clients use.
//!
//! Only `SCAN` and the commands that read keys are essential. If the source refuses others, the resulting uncertainty
//! is recorded as a doubt.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    databases::{self, Database},
    doubts::Doubts,
    info::{Info, hello},
    replication::Replication,
    slots::Slots,
    source::{Address, Connection, Source},
};
use crate::{cli::Doubt, failure::Failure};

/// The administrative commands that operators, replicas, cluster clients and `migrate` itself send. The report of
/// commands that Ringhold lacks omits them, because applications do not need them.
const HOUSEKEEPING: &str = "acl asking bgrewriteaof bgsave cluster config debug failover hpttl lastsave latency memory module \
    monitor psync readonly readwrite replconf replicaof restore-asking save shutdown slaveof slowlog sync";
/// Subcommands that Ringhold accepts only with the argument that selects the default behaviour, such as `CLIENT REPLY
/// ON`.
const ONLY_OFF: [&str; 1] = ["client|reply"];
/// Commands that move keys between the nodes of a cluster. Their calls reveal a resharding that began and ended during the copy.
const RESHARDING: [&str; 2] = ["restore-asking", "cluster|setslot"];

/// A summary of the source's databases and contents.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The databases that hold keys.
    pub(super) databases: Vec<Database>,
    pub(super) slots: Slots,
    /// The number of calls of each command that Ringhold lacks.
    pub(super) missing_commands: BTreeMap<String, u64>,
    pub(super) warnings: BTreeSet<String>,
    /// `INFO commandstats` of each server before the copy.
    command_stats: BTreeMap<Address, Info>,
}

impl Survey {
    pub(super) async fn take(source: &Source, doubts: &mut Doubts) -> Result<Self, Failure> {
        let mut survey = Self::default();
        let mut first = source.connect(&source.address).await?;
        match mode(&mut first).await?.as_deref() {
            Some("sentinel") => {
                return Err(Failure::failed(format!(
                    "{} is a Sentinel; name the primary or a replica, which `SENTINEL GET-MASTER-ADDR-BY-NAME` tells",
                    source.address
                )));
            }
            Some("cluster") => {
                survey.slots = Slots::read(&mut first).await?;
                if let unassigned @ 1.. = survey.slots.unassigned() {
                    doubts.add(Doubt::HiddenKeys, format!("{unassigned} hash slots of the source have no server"));
                }
                for primary in survey.slots.primaries() {
                    survey.add_server(&mut source.connect(&primary).await?, source.database, doubts).await?;
                }
            }
            known => {
                if known.is_none() {
                    let reason = "the source refuses INFO and HELLO; if it is a cluster, only this node is copied";
                    doubts.add(Doubt::HiddenKeys, reason);
                }
                survey.add_server(&mut first, source.database, doubts).await?;
            }
        }
        Ok(survey)
    }

    /// Checks, after the copy, that no keys have moved between the servers or databases that were surveyed.
    pub(super) async fn confirm(&self, source: &Source, doubts: &mut Doubts) -> Result<(), Failure> {
        for (address, before) in &self.command_stats {
            let mut server = source.connect(address).await?;
            self.slots.check(&mut server, doubts).await?;
            let now = Info::read(&mut server, "commandstats").await?.unwrap_or_default();
            let was_called = |command: &str| now.calls(command) > before.calls(command);
            if RESHARDING.into_iter().any(was_called) {
                doubts.add(Doubt::Resharding, "the source was resharded or failed over meanwhile");
            }
            if was_called("swapdb") {
                doubts.add(Doubt::HiddenKeys, "databases of the source were swapped with SWAPDB meanwhile");
            }
        }
        Ok(())
    }

    async fn add_server(
        &mut self,
        server: &mut Connection,
        only: Option<u32>,
        doubts: &mut Doubts,
    ) -> Result<(), Failure> {
        let stats = Info::read(server, "commandstats").await?.unwrap_or_else(|| {
            self.warnings.insert("the source refuses INFO, so the commands that its clients use are unknown".into());
            Info::default()
        });
        for name in stats.0.keys().filter_map(|field| field.strip_prefix("cmdstat_")) {
            if stats.calls(name) > 0 && is_missing(name) {
                *self.missing_commands.entry(name.replace('|', " ").to_uppercase()).or_default() += stats.calls(name);
            }
        }
        self.command_stats.insert(server.address.clone(), stats);
        self.slots.check(server, doubts).await?;
        let mut replication = Replication::start(server, doubts).await?;
        let keyspace = Info::read(server, "keyspace").await?.unwrap_or_default();
        self.databases.extend(databases::find(server, &keyspace, only, doubts).await?);
        replication.check(server, doubts).await
    }
}

fn is_missing(command: &str) -> bool {
    let container = command.split('|').next().unwrap_or(command);
    let is_housekeeping = HOUSEKEEPING.split(' ').any(|name| name == container);
    !is_housekeeping && (ONLY_OFF.contains(&command) || !ringhold_router::has_redis_command(command))
}

/// Returns `standalone`, `cluster` or `sentinel`, or `None` if the server refuses both `INFO` and `HELLO`.
async fn mode(server: &mut Connection) -> Result<Option<String>, Failure> {
    let info = Info::read(server, "server").await?;
    match info.as_ref().and_then(|info| info.get("redis_mode").or(info.get("server_mode"))) {
        Some(mode) => Ok(Some(mode.to_owned())),
        None => Ok(hello(server, "mode").await?.or(info.map(|_| "standalone".to_owned()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_that_an_application_would_miss_are_reported() {
        for command in ["xadd", "pfadd", "json.set", "client|pause", "client|reply", "function|load", "restore"] {
            assert!(is_missing(command), "{command}");
        }
        for command in ["get", "evalsha", "client|tracking", "script", "script|load", "psync", "cluster|slots", "sync"]
        {
            assert!(!is_missing(command), "{command}");
        }
    }
}
