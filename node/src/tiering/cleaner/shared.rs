//! Deletes the orphans in the folders of existing namespaces from a shared store.

use ringhold_backends::{RowKey, Stamp};
use ringhold_engine::Outcome;
use ringhold_model::{
    config::Backend,
    key::key_hash,
    wire::{Action, PointOp},
};
use ringhold_rpc::Deadline;

use super::deleted::{Origin, current_state, origins};
use crate::tiering::{Store, Tiering, folder::Folder, index_rebuild::Index};

/// Deletes the orphans among `rows`, which this cluster has written. Returns their number, or `None` on an error. Only
/// ranges that this node leads are checked.
pub(super) async fn sweep_rows(
    tiering: &Tiering,
    store: &Store,
    Folder { namespace, backend }: Folder,
    rows: &[(RowKey, Stamp)],
    deadline: Deadline,
) -> Option<u64> {
    // Each call gets the whole time, so that waiting for the keys' locks does not make the backend look slow.
    let time = deadline.remaining();
    let next_deadline = || Deadline::after(time);
    let (engine, state) = (tiering.engine()?, tiering.base.control.state());
    let me = tiering.base.control.node_id()?;
    let op = |key: &'_ str| {
        let hash = key_hash(state.hash_seed, namespace, key);
        let record = state.range(state.range_of(hash)).filter(|record| record.primary == Some(me))?;
        Some((hash, record.epoch))
    };
    let mut mine: Vec<_> = rows.iter().filter_map(|(row, stamp)| Some((row, stamp, op(&row.key)?))).collect();
    // Skip the ranges whose stubs are being rebuilt from the backend. Their valid rows may have no stubs yet, and would
    // be mistaken for orphans.
    let ranges = mine.iter().map(|(_, _, (hash, _))| state.range_of(*hash));
    let incomplete =
        Index::at(tiering, engine, backend, state.clone()).map(|index| index.incomplete(ranges)).unwrap_or_default();
    mine.retain(|(_, _, (hash, _))| !incomplete.contains_key(&state.range_of(*hash)));
    // Lock the keys to wait for writes in progress. A write stores its row before its stub, and in between the row
    // would be mistaken for an orphan.
    let _locks = tiering.stores.lock(mine.iter().map(|(_, _, (hash, _))| *hash)).await;
    let ops = mine.iter().map(|&(row, _, (hash, epoch))| PointOp { hash, epoch, key: &row.key, action: Action::Peek });
    let request = tiering.stores.operations.request(state.applied, (namespace, backend), 0, ops.collect());
    let outcomes = engine.execute(&request, tiering.base.clock.now()).outcomes;
    let is_orphan = |outcome: &Outcome, stamp: &Stamp| match outcome {
        Outcome::Miss => true,
        // The journals may lack the new value, and a crash would then lose the whole item. The flush replaces the row.
        Outcome::Hit(item) if item.block.is_dirty() && engine.defers_rows(namespace) => false,
        Outcome::Hit(item) => item.block.stub().map_or(backend == Backend::Memory, |stub| stamp.number < stub.stamp),
        _ => false,
    };
    // A row of a former namespace with this name can have a higher stamp than the item, and then blocks its flush.
    let is_ahead = |outcome: &Outcome, stamp: &Stamp| matches!(outcome, Outcome::Hit(item) if item.block.stub().is_some_and(|stub| stamp.number > stub.stamp));
    let suspects = mine.iter().zip(&outcomes);
    let suspects: Vec<_> = suspects.filter(|((_, stamp, _), it)| is_orphan(it, stamp) || is_ahead(it, stamp)).collect();
    let rows: Vec<(RowKey, Stamp)> = suspects.iter().map(|&(&(key, stamp, _), _)| (key.clone(), *stamp)).collect();
    // A range that is changing its primary, or whose lease has lapsed, cannot say which rows are orphans.
    let mut are_judged = !outcomes.iter().any(|it| matches!(it, Outcome::Failed(fault) if fault.is_retryable()));
    let origins = origins(store, &rows, next_deadline()).await;
    let (mut orphans, mut former, mut too_old) = (Vec::new(), Vec::new(), Vec::new());
    for ((row, origin), (&(_, stamp, (_, epoch)), outcome)) in rows.into_iter().zip(origins).zip(suspects) {
        match origin {
            Origin::Namespace(id) if id < namespace => former.push(row),
            // The name was deleted and created again, and this node has not applied that yet.
            Origin::Namespace(id) if id > namespace => {}
            Origin::Namespace(_) | Origin::Unstated if is_orphan(outcome, stamp) => orphans.push(row),
            // An unreadable row that still belongs to an item has a stub or a placeholder.
            Origin::Unreadable if is_orphan(outcome, stamp) => former.push(row),
            // Epochs and namespace ids are both log indexes. If the range's epoch is older than the namespace, all of
            // the namespace's rows have at least that epoch. Other unreadable rows stay, because a node with the right
            // encryption key may be able to read them.
            Origin::Unreadable if stamp.number.epoch < epoch && epoch.0 < namespace.0 => too_old.push(row),
            Origin::Unreachable => are_judged = false,
            _ => {}
        }
    }
    // The argument about epochs holds only if no newer namespace has taken over the name.
    if !too_old.is_empty() && current_state(tiering, next_deadline()).await?.namespaces.contains_key(&namespace) {
        former.extend(too_old);
    }
    let removed = store.remove(&orphans, next_deadline()).await.ok()?;
    let deleted = store.delete_unchanged(&former, next_deadline()).await.ok()?;
    are_judged.then_some(removed + deleted)
}
