//! Deletes orphaned rows from this node's disk: those of a previous incarnation, and those whose removal was lost.

use ringhold_backends::{RowKey, Stamp};
use ringhold_engine::{Engine, RecordLocation, Rows};
use ringhold_model::key::key_hash;
use ringhold_rpc::Deadline;
use tokio::sync::MutexGuard;

use super::write::newest;
use crate::tiering::{
    Store, Tiering,
    folder::{Folder, is_separate},
};

type LocatedRow = (RecordLocation, (RowKey, Stamp));

/// Deletes the orphans among `rows`. Returns their number, or `None` on an error.
pub(in crate::tiering) async fn sweep_rows(
    tiering: &Tiering,
    store: &Store,
    Folder { namespace, backend }: Folder,
    rows: &[(RowKey, Stamp)],
    deadline: Deadline,
) -> Option<u64> {
    let state = tiering.base.control.state();
    let of = if tiering.stores.is_journal(store) { Rows::Journal } else { backend.into() };
    let named = |row: &(RowKey, Stamp)| {
        (RecordLocation { namespace, backend, hash: key_hash(state.hash_seed, namespace, &row.0.key) }, row.clone())
    };
    let rows: Vec<_> = rows.iter().map(named).collect();
    // A row stays until its successor is written, and a journal's row until the backend's older row is gone.
    let is_spared = |engine: &Engine, location: RecordLocation| {
        engine.is_unwritten(location)
            || !engine.valueless(location, tiering.base.clock.now()).is_empty()
            || engine.has_dropped(location.backend, location)
    };
    let (orphans, _locks) = lock_orphans(tiering, of, &rows, is_spared).await?;
    let orphans: Vec<_> = orphans.into_iter().map(|(_, row)| row.clone()).collect();
    store.delete_unchanged(&orphans, deadline).await.ok()
}

/// Deletes the orphans among rows whose record locations are already known. Returns their number, or `None` on an
/// error.
pub(in crate::tiering) async fn sweep_located(
    tiering: &Tiering,
    (of, store): (Rows, &Store),
    rows: &[LocatedRow],
    deadline: Deadline,
) -> Option<u64> {
    let (orphans, _locks) = lock_orphans(tiering, of, rows, |_, _| false).await?;
    if orphans.is_empty() {
        return Some(0);
    }
    let engine = tiering.engine()?;
    // An interrupted write may have left a newer row, which must go too unless the key still has a record (rule R3).
    let widened = |(location, (key, stamp)): &LocatedRow| {
        let any = newest(*stamp);
        let is_unused =
            of != Rows::Journal && !engine.names_row(*location, &key.key, any.number, is_separate(&key.namespace));
        (key.clone(), if is_unused { any } else { *stamp })
    };
    let orphans: Vec<_> = orphans.into_iter().map(widened).collect();
    let gone = store.delete(&orphans, deadline).await.ok()?;
    Some(gone.into_iter().filter(|is_gone| *is_gone).count() as u64)
}

/// Returns the orphans among `rows`, and the locks that must be held until they are deleted.
async fn lock_orphans<'a>(
    tiering: &'a Tiering,
    of: Rows,
    rows: &'a [LocatedRow],
    is_spared: impl Fn(&Engine, RecordLocation) -> bool,
) -> Option<(Vec<&'a LocatedRow>, Vec<MutexGuard<'a, ()>>)> {
    let (engine, cluster) = (tiering.engine()?, tiering.base.control.cluster_id());
    // Lock the keys to wait for writes in progress. A write stores its row before its stub, and in between the row
    // would be mistaken for an orphan.
    let locks = tiering.stores.lock(rows.iter().map(|(location, _)| location.hash)).await;
    let (state, standby_ranges) = (tiering.base.control.state(), tiering.standby_ranges.lock());
    let is_orphan = |(location, (key, stamp)): &&LocatedRow| {
        let is_named = match of {
            Rows::Of(_) => engine.names_row(*location, &key.key, stamp.number, is_separate(&key.namespace)),
            Rows::Journal => engine.names_journal_row(*location, &key.key, stamp.number),
        };
        stamp.cluster != cluster
            || !(is_named || is_spared(engine, *location) || standby_ranges.contains(&state.range_of(location.hash)))
    };
    Some((rows.iter().filter(is_orphan).collect(), locks))
}
