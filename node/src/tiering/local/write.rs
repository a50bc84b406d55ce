//! Writes the values of records to the local disk as rows, and lets the engine replace the values with stubs.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::join_all;
use ringhold_backends::{Error, Home, Put, Row, RowKey, Stamp, row::body_of};
use ringhold_engine::{Engine, RecordLocation, Rows, Unwritten};
use ringhold_model::{Epoch, Version, config::Backend};
use ringhold_rpc::Deadline;

use crate::tiering::{Tiering, journal_folder, store::DISK_WAIT_MIN};

/// Poll interval for records that have no row yet.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Pause after the disk has rejected a write.
const PAUSE: Duration = Duration::from_millis(500);
/// The timeout of a background write. It allows for the largest values on a busy machine.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of record locations that one caller writes at the same time.
const LOCATIONS_MAX: usize = 256;
/// Number of concurrent batches, which lets the disk combine their syncs. It divides the number of key locks, so
/// batches that are split by hash never wait for each other's locks.
const BATCHES: usize = 8;
/// Target size of the values in one batch, in bytes. The last value may exceed it.
const BATCH_BYTES: usize = 1 << 20;

pub(super) async fn run(tiering: &Tiering) {
    let mut tick = tiering.base.next_poll(POLL_INTERVAL);
    loop {
        tick.await;
        // The timer starts before the work, so that the loop does not pause after an iteration that took longer than
        // the interval.
        tick = tiering.base.next_poll(POLL_INTERVAL);
        let Some(engine) = tiering.engine() else { continue };
        let (mut after, mut is_complete) = (None, true);
        while is_complete {
            let locations = engine.unwritten_locations(after, LOCATIONS_MAX);
            let Some(last) = locations.last() else { break };
            after = Some(*last);
            is_complete = write(tiering, engine, &locations, Deadline::after(CALL_TIMEOUT)).await;
        }
        if !is_complete {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Writes the missing rows of the records at these locations. Returns false if the disk failed or the deadline passed.
pub(crate) async fn write(
    tiering: &Tiering,
    engine: &Engine,
    locations: &[RecordLocation],
    deadline: Deadline,
) -> bool {
    // Rows of `memory` count as unwritten until their writes have ended, so the others need no lock.
    let is_open = |location: &RecordLocation| location.backend != Backend::Memory || engine.is_unwritten(*location);
    let locations: Vec<_> = locations.iter().copied().filter(is_open).collect();
    let mut is_complete = true;
    for locations in locations.chunks(LOCATIONS_MAX) {
        let mut parts: [Vec<RecordLocation>; BATCHES] = Default::default();
        locations.iter().for_each(|location| parts[location.hash as usize % BATCHES].push(*location));
        let parts = parts.iter().filter(|part| !part.is_empty());
        let writes: Vec<_> = parts.map(|part| write_part(tiering, engine, part, deadline)).collect();
        is_complete &= !join_all(writes).await.contains(&false);
        if !is_complete && deadline.has_passed() {
            break;
        }
    }
    is_complete
}

async fn write_part(tiering: &Tiering, engine: &Engine, locations: &[RecordLocation], deadline: Deadline) -> bool {
    let (mut rest, mut is_complete) = (locations, true);
    while !rest.is_empty() {
        let lock = tiering.stores.lock(rest.iter().map(|location| location.hash));
        let Ok(_locks) = tokio::time::timeout(deadline.remaining(), lock).await else { return false };
        let (mut batch, mut bytes, mut done) = (BTreeMap::<Rows, Vec<Unwritten>>::new(), 0, 0);
        for location in rest {
            if bytes >= BATCH_BYTES {
                break;
            }
            for record in engine.unwritten(*location, tiering.base.clock.now()) {
                bytes += record.block.value().len();
                let rows = if record.is_dirty { Rows::Journal } else { location.backend.into() };
                batch.entry(rows).or_default().push(record);
            }
            done += 1;
        }
        for (rows, records) in batch {
            is_complete &= write_batch(tiering, engine, rows, records, deadline).await;
        }
        rest = &rest[done..];
    }
    is_complete
}

async fn write_batch(
    tiering: &Tiering,
    engine: &Engine,
    rows_of: Rows,
    records: Vec<Unwritten>,
    deadline: Deadline,
) -> bool {
    let Some(store) = tiering.stores.store_of(rows_of) else { return true };
    let row = |record: Unwritten| row_of(tiering, &record, true).map(|row| (record, row));
    let (records, rows): (Vec<Unwritten>, Vec<Row>) = records.into_iter().filter_map(row).unzip();
    if rows.is_empty() {
        return true;
    }
    let mut in_flight = InFlight { engine, records };
    let is_hurried = deadline.remaining() < DISK_WAIT_MIN;
    let puts = match store.put(&rows, deadline).await {
        Ok(puts) => puts,
        // This timeout says nothing about the disk, so other writes are not refused. The guard queues the records again.
        Err(Error::Silent(_)) if is_hurried => return false,
        Err(error) => rows.iter().map(|_| Put::Refused(error.clone())).collect(),
    };
    let (mut refusal, mut orphaned_rows) = (None, Vec::new());
    let mut refused = Vec::new();
    for ((record, row), put) in std::mem::take(&mut in_flight.records).into_iter().zip(&rows).zip(puts) {
        let error = match put {
            Put::Stored => {
                // The row of a record that was overwritten meanwhile is the item's only one until the successor's is written.
                if !engine.settle(&record) && !engine.is_unwritten(record.location) {
                    orphaned_rows.push((row.key.clone(), row.stamp));
                }
                continue;
            }
            // A value that is too large for the store stays in memory and is served from there.
            Put::Refused(Error::TooLarge { .. }) => {
                refused.push((row.key.clone(), row.stamp));
                continue;
            }
            // Under rule R6 nobody acknowledges this write, so the old row may be the item's only acknowledged one.
            Put::Refused(error) => error,
            // The disk already has a row with a higher stamp. A write-through or write-behind item gets its stamp from
            // the primary, so that row can only be an orphan from an earlier membership of this node. Delete it and
            // retry.
            Put::Outdated if record.in_tiers => {
                if store.delete(&[(row.key.clone(), newest(row.stamp))], deadline).await.is_ok() {
                    engine.postpone(record.location);
                    continue;
                }
                Error::Refused("an older row cannot be removed".into())
            }
            Put::Outdated => Error::Refused(
                "found rows that this node did not write; does it share its folder or file with another node?".into(),
            ),
        };
        engine.postpone(record.location);
        refusal = Some(error);
    }
    // Remove two kinds of outdated rows, which a restart of all nodes would otherwise restore: new rows whose records
    // were removed during the write, and old rows that a rejected put failed to overwrite.
    orphaned_rows.append(&mut refused);
    if !orphaned_rows.is_empty() && store.remove(&orphaned_rows, deadline).await.is_err() {
        tracing::warn!(
            ?rows_of,
            "cannot remove outdated rows from this node's disk, so a restart of all nodes may bring them back; check the disk"
        );
    }
    let is_complete = refusal.is_none();
    store.set_refusal(refusal.map(|error| error.to_string()));
    is_complete
}

/// Returns a stamp with which a delete removes any row.
pub(super) fn newest(stamp: Stamp) -> Stamp {
    Stamp { number: Version { epoch: Epoch(u64::MAX), seq: u64::MAX }, ..stamp }
}

/// A guard for records whose rows are being written. If the write is cancelled, it queues them again.
struct InFlight<'a> {
    engine: &'a Engine,
    records: Vec<Unwritten>,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.records.iter().for_each(|record| self.engine.postpone(record.location));
    }
}

/// Builds a record's row for this node's disk (`is_local`) or for a shared backend. Returns `None` if the namespace no
/// longer exists.
pub(crate) fn row_of(tiering: &Tiering, record: &Unwritten, is_local: bool) -> Option<Row> {
    let Unwritten { location, block, ttl_ms, row, generation, since, in_tiers, is_dirty } = record;
    let namespace = tiering.stores.name_of(location.namespace, &tiering.base.control.state())?;
    let namespace = match is_local && *is_dirty {
        true => journal_folder(&namespace, location.backend),
        false => tiering.stores.folder(&namespace, location.backend, *in_tiers),
    };
    let stamp = Stamp { cluster: tiering.base.control.cluster_id(), number: *row };
    let home = Home { namespace: location.namespace, generation: *generation, since: *since };
    let times = (tiering.base.clock.now().wall_ms, *ttl_ms);
    Some(Row {
        key: RowKey { namespace, key: block.key().into() },
        stamp,
        // Local rows have no TTL, because the engine expires them by its monotonic clock.
        ttl_ms: ttl_ms.filter(|_| !is_local),
        body: body_of((block.key(), stamp), &block.record(), (None, Some(home)), times)?,
    })
}
