//! Restores the rows that this node's disks have lost or damaged, before the intact replica is lost too (rule R7).
//!
//! Damage is rarely confined to one row. So any sign of it starts a *scrub*, which reads the rows of all records. The missing
//! ones are written again from memory, or with a value from another replica.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::join_all;
use ringhold_backends::{RowKey, Stamp};
use ringhold_engine::{Block, Engine, RecordLocation, Rows};
use ringhold_model::{RangeId, wire::Fault};
use ringhold_rpc::Deadline;
use tokio::time::{Instant, sleep};

use super::{LocalKey, heal::write_valueless};
use crate::tiering::{Store, Tiering, journal_folder};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// After a scrub, the next one waits this many times as long as it took.
const PAUSE_FACTOR: u32 = 4;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of rows that are read or fetched at once.
const ROWS_MAX: usize = 32;

pub(super) async fn run(tiering: &Tiering) {
    let signs = || tiering.stores.disks().map(|store| store.disk.signs(store.driver())).collect::<Vec<_>>();
    let (mut scrubbed, mut next_scrub) = (vec![0; signs().len()], Instant::now());
    tiering.base.wait_until_applied(1).await;
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(engine) = tiering.engine() else { continue };
        let (began, seen) = (Instant::now(), signs());
        if seen != scrubbed && began >= next_scrub {
            if let Some(rows) = scrub(tiering, engine).await {
                // The damaged rows that a scrub finds are signs too, so another scrub checks the repair.
                scrubbed = seen;
                if rows > 0 {
                    tracing::warn!(
                        rows,
                        "this node's disk has lost or damaged rows, which are restored from memory and from other replicas; check the disk if this recurs"
                    );
                }
            }
            next_scrub = Instant::now() + began.elapsed() * PAUSE_FACTOR;
        }
        if fetch_missing_values(tiering, engine).await {
            tiering.stores.disks().zip(&scrubbed).for_each(|(store, signs)| store.disk.set_repaired(*signs));
        }
    }
}

/// Queues the missing rows of all ranges, and returns their number. Returns `None` if a disk cannot be read.
async fn scrub(tiering: &Tiering, engine: &Engine) -> Option<u64> {
    let mut missing = 0;
    for range in (0..=u16::MAX).map(RangeId).take(tiering.base.control.state().ranges.len()) {
        let mut by_store = BTreeMap::<Rows, Vec<_>>::new();
        for (location, block) in engine.local_records(range) {
            let rows = if block.is_dirty() { Rows::Journal } else { location.backend.into() };
            by_store.entry(rows).or_default().push((location, block));
        }
        for (rows, records) in by_store {
            let Some(store) = tiering.stores.store_of(rows) else { continue };
            for records in records.chunks(ROWS_MAX) {
                missing += check(tiering, engine, store, records).await?;
            }
        }
        tokio::task::yield_now().await;
    }
    Some(missing)
}

async fn check(tiering: &Tiering, engine: &Engine, store: &Store, records: &[(RecordLocation, Block)]) -> Option<u64> {
    let row = |(location, block): &(RecordLocation, Block)| {
        let key = LocalKey { tiering, engine, location: *location, key: block.key() };
        let mut row = key.row_key(block).ok()?;
        if block.is_dirty() {
            let name = tiering.stores.name_of(location.namespace, &tiering.base.control.state())?;
            row.namespace = journal_folder(&name, location.backend);
        }
        Some((row, block.stub().map(|stub| key.stamp(stub.stamp))))
    };
    let (records, (keys, stamps)): (Vec<_>, (Vec<RowKey>, Vec<_>)) =
        records.iter().filter_map(|record| Some((record, row(record)?))).unzip();
    let bodies = store.get_encoded(&keys, Deadline::after(CALL_TIMEOUT)).await.ok()?;
    let mut missing = 0;
    for (((location, block), expected), body) in records.into_iter().zip(stamps).zip(bodies) {
        let found = body.and_then(|body| Stamp::of(&body));
        if found.is_none_or(|found| expected.is_some_and(|expected| found.is_older_than(expected))) {
            engine.note_missing_row(*location, block);
            missing += 1;
        }
    }
    Some(missing)
}

/// Writes the rows of the records that have no value on this node. Returns false if some must be tried again.
async fn fetch_missing_values(tiering: &Tiering, engine: &Engine) -> bool {
    let (mut after, mut is_complete) = (None, true);
    loop {
        let locations = engine.valueless_locations(after, ROWS_MAX);
        let Some(last) = locations.last() else { return is_complete };
        after = Some(*last);
        let now = tiering.base.clock.now();
        let mut records: Vec<_> = locations.into_iter().flat_map(|location| engine.valueless(location, now)).collect();
        // The other replicas do not show an uncommitted value, so it would seem lost. Its write's `Settle` call fetches it.
        records.retain(|record| engine.is_committed(record.location));
        let deadline = Deadline::after(CALL_TIMEOUT);
        let results = join_all(records.iter().map(|record| write_valueless(tiering, engine, record, deadline))).await;
        is_complete &= results.iter().all(|result| matches!(result, Ok(()) | Err(Fault::ValueLost)));
        for (record, _) in records.iter().zip(results).filter(|(_, result)| *result == Err(Fault::ValueLost)) {
            // A read at the primary removes the item.
            let key = LocalKey { tiering, engine, location: record.location, key: record.block.key() };
            if let Some(store) = tiering.stores.get(record.location.backend).filter(|_| engine.leads(record.location)) {
                drop(key.read(store, Deadline::after(CALL_TIMEOUT)).await);
            }
            engine.settle_valueless(record);
        }
    }
}
