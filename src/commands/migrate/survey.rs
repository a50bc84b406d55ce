//! Finds out which servers and databases the source has, and which commands its clients use.
//!
//! Only `SCAN` and the reads of keys are essential. An ACL user who may not run `INFO` or `SELECT` gets a warning about what stays unknown.

use std::collections::{BTreeMap, BTreeSet};

use redis::{Value, cmd};

use super::source::{Address, Connection, Source};
use crate::failure::Failure;

const SLOTS: i64 = 16_384;
/// Without `INFO`, this many databases are tried one by one.
const DATABASES_MAX: u32 = 1_024;
/// Commands with which operators, replicas, cluster clients and `migrate` itself look after a Redis server. No application misses them.
const HOUSEKEEPING: &str = "acl asking bgrewriteaof bgsave cluster config debug failover hpttl lastsave latency memory module \
    monitor psync readonly readwrite replconf replicaof restore-asking save shutdown slaveof slowlog sync";
/// Subcommands that Ringhold knows only in the form that turns their feature off.
const ONLY_OFF: [&str; 2] = ["client|reply", "client|tracking"];

/// One database on one server.
#[derive(Clone, Debug)]
pub(super) struct Database {
    pub(super) server: Address,
    pub(super) number: u32,
    pub(super) keys: u64,
    pub(super) may_have_field_ttls: bool,
}

/// A range of hash slots and its primary.
type Slots = (i64, i64, Address);

/// A summary of the source's databases and contents.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The databases that hold keys.
    pub(super) databases: Vec<Database>,
    /// Empty unless the source is a cluster.
    pub(super) slots: Vec<Slots>,
    /// The calls of each command that Ringhold lacks.
    pub(super) missing_commands: BTreeMap<String, u64>,
    pub(super) warnings: BTreeSet<String>,
}

impl Survey {
    pub(super) async fn take(source: &Source) -> Result<Self, Failure> {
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
                survey.slots = slots(&mut first).await?;
                for primary in survey.primaries() {
                    survey.add_server(&mut source.connect(&primary).await?, source.database).await?;
                }
            }
            known => {
                if known.is_none() {
                    survey.warn("the source refuses INFO and HELLO; if it is a cluster, only this node is copied");
                }
                survey.add_server(&mut first, source.database).await?;
            }
        }
        Ok(survey)
    }

    pub(super) fn primaries(&self) -> BTreeSet<Address> {
        self.slots.iter().map(|(.., primary)| primary.clone()).collect()
    }

    /// Fails if keys of a cluster may have been missed, because no server has their slot or because it has moved.
    pub(super) async fn check_slots(&self, source: &Source) -> Result<(), Failure> {
        if self.slots.is_empty() {
            return Ok(());
        }
        let unassigned = SLOTS - self.slots.iter().map(|(first, last, _)| last - first + 1).sum::<i64>();
        if unassigned > 0 {
            return Err(Failure::failed(format!("{unassigned} hash slots of the source have no server")));
        }
        if slots(&mut source.connect(&source.address).await?).await? != self.slots {
            return Err(Failure::failed("the source was resharded or failed over meanwhile, so keys may be missing"));
        }
        Ok(())
    }

    fn warn(&mut self, text: &str) {
        self.warnings.insert(text.to_owned());
    }

    async fn add_server(&mut self, server: &mut Connection, only: Option<u32>) -> Result<(), Failure> {
        let Some(keyspace) = info(server, "keyspace").await? else {
            self.warn("the source refuses INFO, so the commands that its clients use are unknown");
            return self.probe_databases(server, only).await;
        };
        for (name, figures) in &keyspace {
            let number = name.strip_prefix("db").and_then(|number| number.parse().ok());
            let Some(number) = number.filter(|number| only.is_none_or(|only| only == *number)) else { continue };
            // Redis and Valkey have different names for the number of hashes with TTLs on fields.
            let hashes = figure(figures, "subexpiry").or(figure(figures, "keys_with_volatile_items"));
            let (keys, may_have_field_ttls) = (figure(figures, "keys").unwrap_or(0), hashes.unwrap_or(0) > 0);
            self.databases.push(Database { server: server.address.clone(), number, keys, may_have_field_ttls });
        }
        for (name, figures) in info(server, "commandstats").await?.unwrap_or_default() {
            let calls = figure(&figures, "calls").unwrap_or(0);
            if let Some(name) = name.strip_prefix("cmdstat_").filter(|name| calls > 0 && is_missing(name)) {
                *self.missing_commands.entry(name.replace('|', " ").to_uppercase()).or_default() += calls;
            }
        }
        let replication = info(server, "replication").await?.unwrap_or_default();
        if replication.get("master_link_status").is_some_and(|status| status != "up") {
            self.warn(
                "the source is a replica that is not connected to its primary, so its keys may be old or incomplete",
            );
        }
        Ok(())
    }

    async fn probe_databases(&mut self, server: &mut Connection, only: Option<u32>) -> Result<(), Failure> {
        for number in only.map_or(0..=DATABASES_MAX - 1, |only| only..=only) {
            if number > 0 && only.is_some() {
                server.call(cmd("SELECT").arg(number)).await?;
            } else if number > 0
                && let Err(refusal) = server.try_call(cmd("SELECT").arg(number)).await?
            {
                if refusal.code == "NOPERM" {
                    self.warn("the source refuses SELECT, so only database 0 is read");
                }
                break;
            }
            let Value::Int(keys) = server.call(&cmd("DBSIZE")).await? else { return Err(server.unexpected()) };
            if keys > 0 {
                let (server, keys) = (server.address.clone(), keys.unsigned_abs());
                self.databases.push(Database { server, number, keys, may_have_field_ttls: true });
            }
        }
        Ok(())
    }
}

fn is_missing(command: &str) -> bool {
    let container = command.split('|').next().unwrap_or(command);
    let is_housekeeping = HOUSEKEEPING.split(' ').any(|name| name == container);
    !is_housekeeping && (ONLY_OFF.contains(&command) || !ringhold_router::has_redis_command(command))
}

/// Returns `standalone`, `cluster` or `sentinel`. Every ACL user may run `HELLO`, and servers too old for it have no ACLs.
async fn mode(server: &mut Connection) -> Result<Option<String>, Failure> {
    if let Some(mut fields) = info(server, "server").await? {
        return Ok(fields.remove("redis_mode").or(fields.remove("server_mode")).or(Some("standalone".into())));
    }
    let Ok(Value::Array(fields)) = server.try_call(cmd("HELLO").arg(2)).await? else { return Ok(None) };
    Ok(fields.chunks_exact(2).find(|pair| text(&pair[0]).as_deref() == Some("mode")).and_then(|pair| text(&pair[1])))
}

/// Returns the fields of one section of `INFO`, or `None` if the server refuses it.
async fn info(server: &mut Connection, section: &str) -> Result<Option<BTreeMap<String, String>>, Failure> {
    let Ok(reply) = server.try_call(cmd("INFO").arg(section)).await? else { return Ok(None) };
    let text = text(&reply).ok_or_else(|| server.unexpected())?;
    let fields: BTreeMap<String, String> =
        text.lines().filter_map(|line| line.split_once(':')).map(|(name, value)| (name.into(), value.into())).collect();
    Ok(Some(fields))
}

/// Finds a number in a list such as `keys=3,expires=0`.
fn figure(figures: &str, name: &str) -> Option<u64> {
    figures.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
}

fn text(value: &Value) -> Option<String> {
    if let Value::BulkString(bytes) = value { Some(String::from_utf8_lossy(bytes).into_owned()) } else { None }
}

async fn slots(server: &mut Connection) -> Result<Vec<Slots>, Failure> {
    let reply = server.call(cmd("CLUSTER").arg("SLOTS")).await;
    let reply =
        reply.map_err(|failure| failure.about("the source is a cluster, and CLUSTER SLOTS must list its nodes"))?;
    let parse = |range: &Value| {
        let [Value::Int(first), Value::Int(last), Value::Array(primary), ..] = range.as_sequence()? else {
            return None;
        };
        let [host, Value::Int(port), ..] = &primary[..] else { return None };
        // A node without an announced host is reached like the node that was asked.
        let host = text(host).filter(|host| !host.is_empty()).unwrap_or_else(|| server.address.host.clone());
        Some((*first, *last, Address { host, port: u16::try_from(*port).ok()? }))
    };
    let slots: Option<Vec<Slots>> = reply.as_sequence().and_then(|ranges| ranges.iter().map(parse).collect());
    let mut slots = slots.ok_or_else(|| server.unexpected())?;
    if slots.is_empty() {
        return Err(Failure::failed(format!("the source {} is in a cluster that has no hash slots", server.address)));
    }
    slots.sort();
    Ok(slots)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_that_an_application_would_miss_are_reported() {
        for command in ["xadd", "pfadd", "json.set", "client|kill", "client|tracking", "function|load", "restore"] {
            assert!(is_missing(command), "{command}");
        }
        for command in ["get", "evalsha", "client|setname", "script", "script|load", "psync", "cluster|slots", "sync"] {
            assert!(!is_missing(command), "{command}");
        }
    }
}
