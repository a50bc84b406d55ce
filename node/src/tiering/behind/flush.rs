//! Flushes dirty records to their backend. Each primary flushes its own ranges.

use std::time::Duration;

use ringhold_backends::{Error, Put, Row};
use ringhold_engine::{Engine, RecordLocation, Unwritten};
use ringhold_model::{
    config::Backend,
    value::{Stub, Tier},
    wire::{Action, Condition, History, NewRecord, PointOp, Ttl},
};
use ringhold_rpc::{Backoff, Deadline};

use crate::tiering::{
    Store, Tiering,
    budget::Budget,
    local::{LocalKey, row_of},
};

/// Poll interval for dirty records.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a record stays dirty before it is flushed, so that consecutive writes of a key coalesce.
const COALESCE_MS: u64 = 500;
/// Bounds of the exponential backoff after a failed flush.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Limits of one flush: the number of record locations, and the bytes of values. The last location may exceed the byte
/// limit.
const LOCATIONS_MAX: usize = 256;
const BYTES_MAX: usize = 4 << 20;
/// How long a stopping node waits for the flush: in total, and without any progress.
const DRAIN_MAX: Duration = Duration::from_secs(20);
const STALL_MAX: Duration = Duration::from_secs(2);

/// The state that lets a pass get further than the failed one before it.
#[derive(Default)]
struct Progress {
    budget: Budget,
    /// The end of the batch that failed. The next pass starts after it, so that a locked row does not block the others.
    resume_after: Option<RecordLocation>,
}

pub(in crate::tiering) async fn run(tiering: &Tiering, (backend, store): (Backend, &Store)) {
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    let mut progress = Progress::default();
    loop {
        tiering.base.next_poll(POLL_INTERVAL).await;
        let Some(engine) = tiering.engine().filter(|engine| engine.has_behind()) else { continue };
        let is_resumed = progress.resume_after.is_some();
        match pass(tiering, engine, (backend, store), &mut progress).await {
            // The batch that failed is still to be retried.
            Ok(()) if is_resumed => {}
            Ok(()) => backoff.reset(),
            Err(error) => {
                tiering.stores.behind.count_retry(backend);
                tracing::debug!(%backend, %error, "pending write-behind items cannot be written yet");
                tokio::time::sleep(backoff.pause()).await;
            }
        }
    }
}

/// Flushes all records that are due for a backend. Stops at the first outage of the whole backend, but continues if
/// only an item or one of several servers fails.
async fn pass(
    tiering: &Tiering,
    engine: &Engine,
    (backend, store): (Backend, &Store),
    progress: &mut Progress,
) -> Result<(), Error> {
    let now = tiering.base.clock.now();
    let until_ms = if tiering.base.is_leaving() { u64::MAX } else { now.mono_ms.saturating_sub(COALESCE_MS) };
    let (state, me, mut after) =
        (tiering.base.control.state(), tiering.base.control.node_id(), progress.resume_after.take());
    let mut failure = None;
    let is_mine =
        |location: &RecordLocation| state.range(state.range_of(location.hash)).is_some_and(|range| range.primary == me);
    loop {
        let locations = engine.dirty_locations(backend, after, (until_ms, LOCATIONS_MAX));
        let Some(last) = locations.last() else { return failure.map_or(Ok(()), Err) };
        after = Some(*last);
        let led: Vec<RecordLocation> = locations.into_iter().filter(is_mine).collect();
        let mut rest = &led[..];
        while !rest.is_empty() {
            let (done, outage) = flush(tiering, engine, (backend, store), rest, &progress.budget).await;
            let end = rest[done - 1];
            rest = &rest[done..];
            failure = outage.or(failure);
            if let Some(error) = failure.take_if(|_| !store.is_partly_down()) {
                progress.resume_after = Some(end);
                return Err(error);
            }
        }
    }
}

/// Writes the dirty records at `locations` to the backend, up to the limits of one batch. Returns the number of
/// locations that it handled, and the error if the backend had an outage.
async fn flush(
    tiering: &Tiering,
    engine: &Engine,
    (backend, store): (Backend, &Store),
    locations: &[RecordLocation],
    budget: &Budget,
) -> (usize, Option<Error>) {
    let locations = &locations[..budget.rows(locations.len())];
    let behind = &tiering.stores.behind;
    // Lock the rows, so that none of them is deleted during this flush. Otherwise a put could reach the backend after
    // the delete and recreate the row.
    let _locks = tiering.stores.lock_rows(locations.iter().map(|location| location.hash)).await;
    let (mut records, mut bytes, mut done) = (Vec::new(), 0, 0);
    for location in locations {
        if bytes >= BYTES_MAX {
            break;
        }
        for record in engine
            .dirty(*location, tiering.base.clock.now())
            .into_iter()
            .filter(|record| record.has_expired() || behind.dead_letters.is_due(record))
        {
            bytes += record.block.value().len();
            records.push(record);
        }
        done += 1;
    }
    let (expired, records): (Vec<_>, Vec<_>) = records.into_iter().partition(Unwritten::has_expired);
    let row = |record: Unwritten| row_of(tiering, &record, false).map(|row| (record, row));
    let (records, rows): (Vec<Unwritten>, Vec<Row>) = records.into_iter().filter_map(row).unzip();
    let mut result = Ok(());
    if !expired.is_empty() {
        result = budget.run(done, |deadline| remove_expired(tiering, engine, store, &expired, deadline)).await;
    }
    if !rows.is_empty() {
        result = budget
            .run(done, |deadline| write(tiering, engine, (backend, store), &records, &rows, deadline))
            .await
            .and(result);
    }
    (done, result.err())
}

/// Flushes records that have expired, by deleting the rows of their keys' previous values.
async fn remove_expired(
    tiering: &Tiering,
    engine: &Engine,
    store: &Store,
    records: &[Unwritten],
    deadline: Deadline,
) -> Result<(), Error> {
    let row = |record: &Unwritten| {
        let key = LocalKey { tiering, engine, location: record.location, key: record.block.key() };
        Some((key.row_key(&record.block).ok()?, key.stamp(record.row)))
    };
    let (records, rows): (Vec<_>, Vec<_>) = records.iter().filter_map(|record| Some((record, row(record)?))).unzip();
    let mut result = Ok(());
    for (record, removed) in records.into_iter().zip(store.remove_each(&rows, deadline).await) {
        match removed {
            Err(error) if store.outlives_nodes() => result = Err(error),
            _ => _ = engine.clean(record.location, &record.block),
        }
    }
    result
}

/// Writes the `rows` of these `records`, and marks each record as flushed or rejected.
async fn write(
    tiering: &Tiering,
    engine: &Engine,
    (backend, store): (Backend, &Store),
    records: &[Unwritten],
    rows: &[Row],
    deadline: Deadline,
) -> Result<(), Error> {
    let (behind, puts) = (&tiering.stores.behind, tiering.put_items(store, rows, deadline).await?);
    let mut failure = None;
    for (record, put) in records.iter().zip(puts) {
        match put {
            Put::Stored => {
                behind.dead_letters.remove(record);
                behind.count_written(backend, 1);
                // Mark the record as flushed. If that cannot be replicated now, the record stays dirty and is flushed
                // again.
                engine.clean(record.location, &record.block);
            }
            Put::Outdated => rewrite_with_new_stamp(tiering, engine, record),
            Put::Refused(error) if error.is_outage() => failure = Some(error),
            Put::Refused(error) => {
                if behind.dead_letters.add(record, &error, tiering.base.clock.now().wall_ms) {
                    tracing::warn!(%backend, %error, "the backend rejects a write-behind item; `ringhold write-behind letters` lists such items");
                }
            }
        }
    }
    failure.map_or(Ok(()), Err)
}

/// Writes a dirty record again with a higher stamp, so that its next flush succeeds. This is needed when the backend
/// has rejected the flush because it holds a newer row, left by a write that was never committed.
fn rewrite_with_new_stamp(tiering: &Tiering, engine: &Engine, record: &Unwritten) {
    let state = tiering.base.control.state();
    let (location, block) = (record.location, &record.block);
    let Some(epoch) = state.range(state.range_of(location.hash)).map(|range| range.epoch) else { return };
    let stub = Stub::new(tiering.stores.next_stamp(epoch), Tier::Dirty, block.data_type(), block.value());
    let (operation, now) = (tiering.stores.operations.begin(), tiering.base.clock.now());
    let history = History { created_at_ms: block.created_at_ms(), accessed_at_ms: now.wall_ms, access_count: 0 };
    let new = NewRecord {
        form: stub.into(),
        ttl: Ttl::ending_in(record.ttl_ms, block.stale_ms()),
        history: Some(history),
        when: vec![Condition::OneOf(vec![block.version()])],
        ..block.record()
    };
    let action = Action::Set { n: operation.n, record: new };
    let ops = vec![PointOp { hash: location.hash, epoch, key: block.key(), action }];
    let space = (location.namespace, location.backend);
    let request = tiering.stores.operations.request(state.applied, space, operation.lowest_open, ops);
    // The result is ignored. If the record does not get its new stamp, its next flush is rejected again and repeats
    // this call.
    drop(engine.execute_without_quota(&request, now));
}

/// Waits, before the node stops, until the write-behind items of the ranges that it leads are flushed. Gives up if the
/// flush stalls or takes too long.
pub(crate) async fn drain(tiering: &Tiering) {
    let Some(engine) = tiering.engine() else { return };
    let waiting = || engine.lags(tiering.base.clock.now()).iter().map(|lag| lag.records).sum::<u64>();
    let (began, mut before) = (tokio::time::Instant::now(), waiting());
    let mut moved_at = began;
    while before > 0 && began.elapsed() < DRAIN_MAX && moved_at.elapsed() < STALL_MAX {
        tokio::time::sleep(POLL_INTERVAL).await;
        let now = waiting();
        if now < before {
            moved_at = tokio::time::Instant::now();
        }
        before = now;
    }
    if before > 0 {
        tracing::warn!(
            items = before,
            "this node stops before all write-behind items are in their backends; replicas and journals hold the rest"
        );
    }
}
