//! Reads values from disk for replication, before the engine builds the messages that carry them to other replicas.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::join_all;
use ringhold_backends::{Error, row::value_in};
use ringhold_engine::{Block, Engine, WantedRow};
use ringhold_model::{RangeId, Version, config::Backend};
use ringhold_rpc::{Backoff, Deadline};
use tokio::time::Instant;

use super::LocalKey;
use crate::tiering::{Tiering, form::is_corrupt};

/// Bounds of the interval at which the engine is polled for rows that replication needs from disk. The interval is
/// short while a fill is running.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);
/// Pause after a failed disk read.
const PAUSE: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const LOG_INTERVAL: Duration = Duration::from_secs(60);

pub(super) async fn run(tiering: &Tiering) {
    let (mut backoff, mut logged_at) = (Backoff::new(PAUSE_MIN, PAUSE_MAX), None);
    loop {
        let pause = backoff.pause();
        if pause < PAUSE_MAX / 2 {
            tokio::time::sleep(pause).await;
        } else {
            tiering.base.next_poll(PAUSE_MAX).await;
        }
        let Some(engine) = tiering.engine() else { continue };
        let wanted: Vec<_> = std::iter::from_fn(|| engine.wanted_rows()).collect();
        if !wanted.is_empty() {
            backoff.reset();
            let failures = join_all(wanted.into_iter().map(|(range, rows)| read(tiering, engine, range, rows))).await;
            if let Some((backend, error)) = failures.into_iter().flatten().next()
                && logged_at.is_none_or(|at: Instant| at.elapsed() >= LOG_INTERVAL)
            {
                tracing::warn!(%backend, %error, "a fill waits, because rows on this node's disk cannot be read");
                logged_at = Some(Instant::now());
            }
        }
    }
}

/// Passes the rows of one range to the engine, and returns the last error.
async fn read(tiering: &Tiering, engine: &Engine, range: RangeId, wanted: Vec<WantedRow>) -> Option<(Backend, Error)> {
    let mut by_backend = BTreeMap::<Backend, Vec<WantedRow>>::new();
    for row in wanted {
        by_backend.entry(row.location.backend).or_default().push(row);
    }
    let (mut records, mut failure) = (Vec::new(), None);
    for (backend, rows) in by_backend {
        let (read, error) = read_rows(tiering, engine, backend, &rows).await;
        records.extend(read);
        if let Some(error) = error {
            failure = Some((backend, error));
            tokio::time::sleep(PAUSE).await;
        }
    }
    engine.loaded(range, records);
    failure
}

/// Reads the rows that replication needs. Returns the complete records, each with its row's stamp, and the last error
/// of a read.
///
/// If a row is missing because it was overwritten, the engine requests the new one. If the disk has lost or corrupted
/// it, it is fetched from another replica. If none has it, the item is removed.
async fn read_rows(
    tiering: &Tiering,
    engine: &Engine,
    backend: Backend,
    rows: &[WantedRow],
) -> (Vec<(Version, Block)>, Option<Error>) {
    let Some(store) = tiering.stores.get(backend) else { return (Vec::new(), None) };
    let rows: Vec<_> =
        rows.iter().filter_map(|row| Some((row, local_key(tiering, engine, row).row_key(&row.block).ok()?))).collect();
    let keys: Vec<_> = rows.iter().map(|(_, key)| key.clone()).collect();
    let bodies = store.get_each(&keys, Deadline::after(CALL_TIMEOUT)).await;
    let (mut records, mut failure) = (Vec::new(), None);
    for ((row, key), body) in rows.iter().zip(bodies) {
        let Some(stub) = row.block.absent() else { continue };
        let stamp = local_key(tiering, engine, row).stamp(stub.stamp);
        let body = match body {
            Err(Error::Unreadable(why)) if is_corrupt(&why) => {
                tracing::warn!(%backend, "discarding a corrupt row on this node's disk, found while copying it to another replica; check the disk");
                let deleted = store.delete(&[(key.clone(), stamp)], Deadline::after(CALL_TIMEOUT)).await;
                deleted.and_then(|deleted| deleted.contains(&true).then_some(None).ok_or(Error::Unreadable(why)))
            }
            body => body,
        };
        let body = match body {
            Ok(body) => body,
            Err(error) => {
                failure = Some(error);
                continue;
            }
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
    (records, failure)
}

fn local_key<'a>(tiering: &'a Tiering, engine: &'a Engine, row: &'a WantedRow) -> LocalKey<'a> {
    LocalKey { tiering, engine, location: row.location, key: row.block.key() }
}
