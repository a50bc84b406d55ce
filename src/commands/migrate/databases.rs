//! Finds the databases of a source server that hold keys, and counts their keys to verify a scan.
//!
//! `INFO keyspace` alone is not enough: the user may not be allowed to run it, and some servers leave it empty. So each
//! database is also selected and probed.

use std::collections::BTreeSet;

use redis::{Value, cmd};

use super::{
    doubts::Doubts,
    info::Info,
    source::{Address, Connection},
    values::scan_page,
};
use crate::{cli::Doubt, failure::Failure};

/// The maximum number of databases that are probed one by one.
const DATABASES_MAX: u32 = 1_024;
/// The number of databases that Redis has by default. They are all tried, even if the user may not select some of them.
const DATABASES_USUAL: u32 = 16;

/// One database on one server.
#[derive(Clone, Debug)]
pub(super) struct Database {
    pub(super) server: Address,
    pub(super) number: u32,
    pub(super) keys: u64,
    /// The number of hashes with TTLs on their fields, if `INFO` counts them.
    pub(super) hashes_with_field_ttls: Option<u64>,
}

/// Returns the databases that hold keys, or just the database `only` if it holds any. `keyspace` is the reply to `INFO
/// keyspace`.
pub(super) async fn find(
    server: &mut Connection,
    keyspace: &Info,
    only: Option<u32>,
    doubts: &mut Doubts,
) -> Result<Vec<Database>, Failure> {
    if let Some(number) = only {
        if number > 0 {
            server.call(cmd("SELECT").arg(number)).await?;
        }
        return Ok(Vec::from_iter(inspect(server, keyspace, number).await?));
    }
    let listed: BTreeSet<u32> = keyspace.0.keys().filter_map(|name| name.strip_prefix("db")?.parse().ok()).collect();
    let mut found = Vec::from_iter(inspect(server, keyspace, 0).await?);
    // Some proxies accept `SELECT` with any number but stay in the same database. Detect them with a number that cannot
    // exist.
    let ignores_select = server.try_call(cmd("SELECT").arg(i32::MAX)).await?.is_ok();
    let mut tries_unlisted = !ignores_select;
    for number in (1..DATABASES_MAX).chain(listed.range(DATABASES_MAX..).copied()) {
        let is_listed = listed.contains(&number);
        if !is_listed && !tries_unlisted {
            continue;
        }
        match server.try_call(cmd("SELECT").arg(number)).await? {
            Ok(_) => found.extend(inspect(server, keyspace, number).await?),
            Err(refusal) if is_listed => doubts.add(
                Doubt::HiddenKeys,
                format!("database {number} holds keys, but the source refuses to select it: {refusal}"),
            ),
            Err(refusal) if is_past_the_last(&refusal.text) => tries_unlisted = false,
            Err(_) => {
                if listed.is_empty() {
                    let reason = "the source refuses SELECT, and INFO does not say which databases hold keys; allow the user \
                        +select, or end the URL with the number of the one database to copy";
                    doubts.add(Doubt::HiddenKeys, reason);
                }
                tries_unlisted = number + 1 < DATABASES_USUAL;
            }
        }
    }
    if tries_unlisted && listed.is_empty() && server.try_call(cmd("SELECT").arg(DATABASES_MAX)).await?.is_ok() {
        let reason =
            format!("INFO does not say which databases hold keys, and only the first {DATABASES_MAX} were tried");
        doubts.add(Doubt::HiddenKeys, reason);
    }
    Ok(found)
}

/// Returns whether an error reply to `SELECT` means that the database does not exist.
fn is_past_the_last(error: &str) -> bool {
    let error = error.to_lowercase();
    ["out of range", "invalid db index", "invalid database index", "cluster mode"]
        .iter()
        .any(|part| error.contains(part))
}

/// Describes the selected database, or returns `None` if it is empty. A server that is still loading its data rejects
/// the scan, which fails the migration.
async fn inspect(server: &mut Connection, keyspace: &Info, number: u32) -> Result<Option<Database>, Failure> {
    let reply = server.call(cmd("SCAN").arg(0).arg("COUNT").arg(1)).await?;
    let (cursor, names) = scan_page(reply).ok_or_else(|| server.unexpected())?;
    let field = format!("db{number}");
    let keys = match keyspace.figure(&field, "keys") {
        Some(keys) => keys,
        None => match server.try_call(&cmd("DBSIZE")).await? {
            Ok(Value::Int(keys)) => keys.unsigned_abs(),
            _ => 0,
        },
    };
    // Redis and Valkey have different names for this number.
    let hashes_with_field_ttls =
        keyspace.figure(&field, "subexpiry").or(keyspace.figure(&field, "keys_with_volatile_items"));
    let database = Database { server: server.address.clone(), number, keys, hashes_with_field_ttls };
    Ok((keys > 0 || cursor != 0 || !names.is_empty()).then_some(database))
}

/// The number of keys that a scan must list if nothing is written meanwhile.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Census {
    /// The number of keys without a TTL. Keys with one are excluded, because Redis still counts them for a while after
    /// they expire.
    pub(super) lasting_keys: u64,
    /// The server's write counters. If they are equal in two readings, nothing was written in between.
    writes: [Option<u64>; 3],
}

impl Census {
    /// Reads the counts of one database. Returns `None` if `INFO` lacks them.
    pub(super) async fn take(server: &mut Connection, number: u32) -> Result<Option<Self>, Failure> {
        let keyspace = Info::read(server, "keyspace").await?.unwrap_or_default();
        let persistence = Info::read(server, "persistence").await?.unwrap_or_default();
        let writes =
            ["rdb_changes_since_last_save", "rdb_last_save_time", "rdb_saves"].map(|name| persistence.number(name));
        let [keys, expiring] = ["keys", "expires"].map(|name| keyspace.figure(&format!("db{number}"), name));
        let counts = keys.zip(expiring).filter(|_| writes[0].is_some());
        Ok(counts.map(|(keys, expiring)| Self { lasting_keys: keys.saturating_sub(expiring), writes }))
    }
}
