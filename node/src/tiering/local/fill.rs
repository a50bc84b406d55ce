//! Reads values from disk for replication, before the engine builds the messages that carry them to other replicas.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::join_all;
use ringhold_backends::{Error, row::value_in};
use ringhold_engine::{Block, Engine, WantedRow};
use ringhold_model::{RangeId, Version, config::Backend};
use ringhold_rpc::Deadline;

use super::LocalKey;
use crate::tiering::{Tiering, form::is_corrupt};

/// Bounds of the interval at which the engine is polled for rows that replication needs from disk. The interval is
/// short while a fill is running.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);
/// Pause after a failed disk read.
const PAUSE: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn run(tiering: &Tiering) {
    let mut pause = PAUSE_MAX;
    loop {
        if pause < PAUSE_MAX {
            tokio::time::sleep(pause).await;
        } else {
            tiering.base.pace.next(PAUSE_MAX).await;
        }
        pause = (pause * 2).min(PAUSE_MAX);
        let Some(engine) = tiering.engine() else { continue };
        let wanted: Vec<_> = std::iter::from_fn(|| engine.wanted_rows()).collect();
        if !wanted.is_empty() {
            pause = PAUSE_MIN;
            join_all(wanted.into_iter().map(|(range, rows)| read(tiering, engine, range, rows))).await;
        }
    }
}

async fn read(tiering: &Tiering, engine: &Engine, range: RangeId, wanted: Vec<WantedRow>) {
    let mut by_backend = BTreeMap::<Backend, Vec<WantedRow>>::new();
    for row in wanted {
        by_backend.entry(row.location.backend).or_default().push(row);
    }
    let mut records = Vec::new();
    for (backend, rows) in by_backend {
        let (read, is_complete) = read_rows(tiering, engine, backend, &rows).await;
        records.extend(read);
        if !is_complete {
            tokio::time::sleep(PAUSE).await;
        }
    }
    engine.loaded(range, records);
}

/// Reads the rows that replication needs. Returns the complete records, each with its row's stamp, and whether all
/// reads succeeded.
///
/// If a row is missing because it was overwritten, the engine requests the new one. If the disk has lost or corrupted
/// it, it is fetched from another replica. If none has it, the item is removed.
async fn read_rows(
    tiering: &Tiering,
    engine: &Engine,
    backend: Backend,
    rows: &[WantedRow],
) -> (Vec<(Version, Block)>, bool) {
    let Some(store) = tiering.stores.get(backend) else { return (Vec::new(), true) };
    let rows: Vec<_> =
        rows.iter().filter_map(|row| Some((row, local_key(tiering, engine, row).row_key(&row.block).ok()?))).collect();
    let keys: Vec<_> = rows.iter().map(|(_, key)| key.clone()).collect();
    let bodies = store.get_each(&keys, Deadline::after(CALL_TIMEOUT)).await;
    let (mut records, mut is_complete) = (Vec::new(), true);
    for ((row, key), body) in rows.iter().zip(bodies) {
        let Some(stub) = row.block.absent() else { continue };
        let stamp = local_key(tiering, engine, row).stamp(stub.stamp);
        let body = match body {
            Err(Error::Unreadable(why)) if is_corrupt(&why) => {
                tracing::warn!(%backend, "discarding a corrupt row on this node's disk, found while copying it to another replica; check the disk");
                let deleted = store.delete(&[(key.clone(), stamp)], Deadline::after(CALL_TIMEOUT)).await;
                deleted.ok().filter(|deleted| deleted.contains(&true)).map(|_| None)
            }
            body => body.ok(),
        };
        let Some(body) = body else {
            is_complete = false;
            continue;
        };
        let value = body.as_ref().and_then(|body| value_in(body, stamp));
        match value {
            Some(value) => {
                if let Ok(whole) = engine.whole(row.location, &row.block, &value) {
                    records.push((stub.stamp, whole));
                }
            }
            None => drop(local_key(tiering, engine, row).read(store, Deadline::after(CALL_TIMEOUT)).await),
        }
    }
    (records, is_complete)
}

fn local_key<'a>(tiering: &'a Tiering, engine: &'a Engine, row: &'a WantedRow) -> LocalKey<'a> {
    LocalKey { tiering, engine, location: row.location, key: row.block.key() }
}
