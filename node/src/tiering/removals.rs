//! Removes the rows of records that went: soon, and before a removal that was asked for is answered. So it outlives a restart of all
//! nodes, after which the rows say what there is.

use std::time::Duration;

use ringhold_backends::{
    error::Error,
    row::{RowKey, Stamp},
};
use ringhold_engine::{DroppedRow, Engine, Rows};
use ringhold_model::{config::Backend, wire::Fault};
use ringhold_rpc::Deadline;

use super::{folder::journal_folder, local, store::Store, stores::fault_of};
use crate::rpc::Node;

/// How often dropped rows are looked for that nobody waits for.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// How long a backend that does not remove rows is left alone.
const PAUSE: Duration = Duration::from_millis(250);
const WAIT: Duration = Duration::from_secs(2);
const ROWS_MAX: usize = 256;

pub(super) async fn run(node: &Node, (rows, store): (Rows, &Store)) {
    let backend = backend_of(rows);
    loop {
        tokio::select! {
            () = node.pace.next(LOOK_EVERY) => {}
            () = store.removals(backend).notified() => {}
        }
        let Some(engine) = node.engine() else { continue };
        remove(node, engine, (rows, store)).await;
    }
}

/// Removes all that wait. What the backend does not remove now is tried again.
async fn remove(node: &Node, engine: &Engine, (of, store): (Rows, &Store)) {
    loop {
        let dropped = engine.take_dropped(of, ROWS_MAX);
        if dropped.is_empty() {
            return;
        }
        // All nodes name the same rows of items in two tiers: one may be named again, by a copy that was given up here and came back.
        let is_apart = |row: &&DroppedRow| row.in_tiers && !store.is_shared();
        let apart = dropped.iter().filter(is_apart).filter_map(|row| Some((row.location, named(node, of, row)?)));
        let apart: Vec<_> = apart.collect();
        while local::sweep_named(node, (of, store), &apart, Deadline::after(WAIT)).await.is_none() {
            tokio::time::sleep(PAUSE).await;
        }
        let others: Vec<&DroppedRow> = dropped.iter().filter(|row| !is_apart(row)).collect();
        let rows: Vec<(RowKey, Stamp)> = others.iter().filter_map(|row| named(node, of, row)).collect();
        while !rows.is_empty() {
            // What is written behind may be on its way, and would be there again.
            let order = node.stores.lock_rows(others.iter().map(|row| row.location.hash)).await;
            // What nobody takes in again must not hold up others.
            if store.remove(&rows, Deadline::after(WAIT)).await.is_ok() || !store.outlives_nodes() {
                break;
            }
            drop(order);
            tokio::time::sleep(PAUSE).await;
        }
        engine.rows_gone(of, &dropped);
        store.removed.notify_waiters();
    }
}

/// By which the store tells apart who is to be woken; the journal has one kind of rows.
fn backend_of(rows: Rows) -> Backend {
    match rows {
        Rows::Of(backend) => backend,
        Rows::Journal => Backend::Memory,
    }
}

fn named(node: &Node, of: Rows, row: &DroppedRow) -> Option<(RowKey, Stamp)> {
    let namespace = node.stores.name_of(row.location.namespace, &node.control.state())?;
    let namespace = match of {
        Rows::Journal => journal_folder(&namespace, row.location.backend),
        Rows::Of(backend) => node.stores.folder(&namespace, backend, row.in_tiers),
    };
    let key = RowKey { namespace, key: row.block.key().into() };
    Some((key, Stamp { cluster: node.control.cluster_id(), number: row.stamp }))
}

/// Waits until the rows of all records of a backend that went before this call are gone.
///
/// # Errors
/// The backend did not remove them in time; it will be asked to until it does.
pub(crate) async fn settled(node: &Node, rows: impl Into<Rows>, deadline: Deadline) -> Result<(), Fault> {
    let rows = rows.into();
    let (Some(engine), Some(store)) = (node.engine(), node.stores.keeper_of(rows)) else { return Ok(()) };
    if !store.outlives_nodes() {
        return Ok(());
    }
    let (before, backend) = (engine.next_dropped(rows), backend_of(rows));
    let gone = async {
        loop {
            let removed = store.removed.notified();
            tokio::pin!(removed);
            removed.as_mut().enable();
            if engine.are_rows_gone(rows, before) {
                return;
            }
            if engine.lost_rows(rows).is_some() {
                node.stores.sweep.notify_one();
            }
            store.removals(backend).notify_one();
            removed.await;
        }
    };
    tokio::time::timeout(deadline.remaining(), gone).await.map_err(|_| {
        let why = store.is_open().err().unwrap_or_else(|| Error::Silent("it does not remove rows in time".into()));
        fault_of(backend, why, true)
    })
}
