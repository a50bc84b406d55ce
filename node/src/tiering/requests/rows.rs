//! Helpers that join stubs with the rows that they refer to.

use bytes::Bytes;
use ringhold_backends::{RowKey, Stamp, row::value_in};
use ringhold_engine::{Item, Outcome, Page, RecordLocation};
use ringhold_model::{
    NamespaceId, Version,
    config::Backend,
    value::Stub,
    wire::{Action, Fault, PointOp},
};
use ringhold_rpc::Deadline;

use super::write_path::WritePath;
use crate::tiering::{Store, Tiering, fault_of, local::LocalKey};

/// Loads the values for a page of a scan. Items whose rows are gone are left out.
pub(crate) async fn fill(
    tiering: &Tiering,
    backend: Backend,
    namespace: NamespaceId,
    page: &mut Page,
    deadline: Deadline,
) -> Result<(), Fault> {
    if page.items.is_empty() {
        return Ok(());
    }
    let state = tiering.base.control.state();
    let store = tiering.stores.require(backend)?;
    let name = tiering.stores.name_of(namespace, &state).ok_or(Fault::UnknownNamespace)?;
    let stub = |(at, item): (usize, &Item)| Some((at, item.block.absent()?));
    let stubs: Vec<(usize, Stub)> = page.items.iter().enumerate().filter_map(stub).collect();
    let key = |(at, _): &(usize, Stub)| {
        let block = &page.items[*at].block;
        RowKey { namespace: tiering.stores.folder(&name, backend, block.is_in_tiers()), key: block.key().into() }
    };
    let keys: Vec<RowKey> = stubs.iter().map(key).collect();
    let bodies = store.get(&keys, deadline).await.map_err(|error| fault_of(store.backend(), error, false))?;
    let mut items: Vec<Option<Item>> = std::mem::take(&mut page.items).into_iter().map(Some).collect();
    for ((at, stub), body) in stubs.into_iter().zip(bodies) {
        let Some(item) = items[at].take() else { continue };
        let stamp = Stamp { cluster: state.cluster, number: stub.stamp };
        items[at] = match body.and_then(|body| filled(&item, &body, stamp)) {
            None if !store.is_shared() => read_again(tiering, store, (namespace, backend), &item, deadline).await?,
            filled => filled,
        };
    }
    page.items = items.into_iter().flatten().collect();
    Ok(())
}

/// Re-reads an item whose local row has been lost, or overwritten since the page was built.
async fn read_again(
    tiering: &Tiering,
    store: &Store,
    (namespace, backend): (NamespaceId, Backend),
    item: &Item,
    deadline: Deadline,
) -> Result<Option<Item>, Fault> {
    let engine = tiering.engine().ok_or(Fault::NotFormed)?;
    let location = RecordLocation { namespace, backend, hash: item.hash };
    match (LocalKey { tiering, engine, location, key: item.block.key() }).read(store, deadline).await? {
        Outcome::Hit(item) => Ok(Some(item)),
        Outcome::Failed(fault) => Err(fault),
        _ => Ok(None),
    }
}

/// Returns the item with the row's value, or `None` if the row does not have the expected stamp.
pub(super) fn filled(item: &Item, body: &Bytes, stamp: Stamp) -> Option<Item> {
    let block = item.block.with_value(&value_in(body, stamp)?);
    Some(Item { block, ..item.clone() })
}

pub(super) fn stubs_of(outcomes: &[Outcome]) -> Vec<(usize, Stub)> {
    let stub = |(at, outcome): (usize, &Outcome)| match outcome {
        Outcome::Hit(item) => Some((at, item.block.absent()?)),
        _ => None,
    };
    outcomes.iter().enumerate().filter_map(stub).collect()
}

/// Returns a copy of `op` for the engine to execute. For a set, the record is converted to the form in which
/// `write_path` keeps it in memory, such as a stub for the row with this `stamp`.
pub(super) fn staged<'a>(op: &PointOp<'a>, stamp: Version, write_path: WritePath) -> PointOp<'a> {
    let mut staged = op.clone();
    if let Action::Set { record, .. } = &mut staged.action {
        (record.form, record.value) = write_path.kept(stamp, record.value);
    }
    staged
}
