//! Deletes the rows of deleted namespaces from a shared store.
//!
//! An unknown folder proves nothing, because another node may already write to a namespace that this one has not heard
//! of. A namespace's id is the log index of its creation, so it is deleted if a state at or after that index lacks it.
//! That is final, so no lease or lock is needed, and any node may delete the rows.

use std::sync::Arc;

use bytes::Bytes;
use ringhold_backends::{Envelope, Error, RowKey, Stamp, row::is_tombstone};
use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Command},
    key::DEFAULT_NAMESPACE,
};
use ringhold_rpc::Deadline;

use crate::tiering::{
    Store, Tiering,
    folder::{Owner, Owners},
};

/// The namespace in which a listed row was written, as far as the row tells.
pub(super) enum Origin {
    Namespace(NamespaceId),
    /// The row has no namespace id, like those of the first releases.
    Unstated,
    /// The row cannot be decrypted or decoded.
    Unreadable,
    /// The row was removed or replaced since it was listed, or is a tombstone, which expires by its own TTL.
    Gone,
    /// The row's server is down.
    Unreachable,
}

/// Deletes those of this cluster's `rows` whose namespace is deleted. Returns their number, or `None` on an error.
pub(super) async fn sweep_rows(
    tiering: &Tiering,
    store: &Store,
    rows: &[(RowKey, Stamp)],
    deadline: Deadline,
) -> Option<u64> {
    let (time, state) = (deadline.remaining(), tiering.base.control.state());
    let is_deleted = |id: NamespaceId| id.0 <= state.applied && !state.namespaces.contains_key(&id);
    let (mut deleted, mut without_id, mut are_judged) = (Vec::new(), Vec::new(), true);
    for (row, origin) in rows.iter().zip(origins(store, rows, deadline).await) {
        match origin {
            Origin::Namespace(id) if is_deleted(id) => deleted.push(row.clone()),
            Origin::Unstated | Origin::Unreadable => without_id.push(row.clone()),
            Origin::Unreachable => are_judged = false,
            Origin::Namespace(_) | Origin::Gone => {}
        }
    }
    if !without_id.is_empty() {
        // Whatever their ids are, the rows' namespaces were created before the listing, and so before this state.
        let (current, mut owners) = (current_state(tiering, Deadline::after(time)).await?, Owners::default());
        owners.update(&tiering.stores, store, &current);
        deleted.extend(without_id.into_iter().filter(|(key, _)| matches!(owners.of(&key.namespace), Owner::Unknown)));
    }
    let removed = store.delete_unchanged(&deleted, Deadline::after(time)).await.ok()?;
    are_judged.then_some(removed)
}

/// Reads the origin of each row.
pub(super) async fn origins(store: &Store, rows: &[(RowKey, Stamp)], deadline: Deadline) -> Vec<Origin> {
    if rows.is_empty() {
        return Vec::new();
    }
    let keys: Vec<RowKey> = rows.iter().map(|(key, _)| key.clone()).collect();
    let bodies = store.get_each(&keys, deadline).await;
    rows.iter().zip(bodies).map(|((_, stamp), body)| origin(*stamp, body)).collect()
}

fn origin(listed: Stamp, body: Result<Option<Bytes>, Error>) -> Origin {
    match body {
        Ok(Some(body)) if Stamp::of(&body) == Some(listed) && !is_tombstone(&body) => {
            let home = serde_json::from_slice::<Envelope<'_>>(&body).ok().and_then(|row| row.home);
            home.map_or(Origin::Unstated, |home| Origin::Namespace(home.namespace))
        }
        Err(Error::Unreadable(_)) => Origin::Unreadable,
        Err(error) if error.is_outage() => Origin::Unreachable,
        _ => Origin::Gone,
    }
}

/// Returns a state that includes everything that was committed before this call.
pub(super) async fn current_state(tiering: &Tiering, deadline: Deadline) -> Option<Arc<ClusterState>> {
    // This namespace always exists, so the entry changes nothing, and every release can apply it.
    let command = Command::CreateNamespace { name: DEFAULT_NAMESPACE.into() };
    let (index, _) = tiering.base.control.propose(command, deadline).await.ok()?;
    tokio::time::timeout(deadline.remaining(), tiering.base.wait_until_applied(index)).await.ok()?;
    Some(tiering.base.control.state())
}
