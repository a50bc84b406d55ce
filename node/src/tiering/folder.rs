//! Chooses the *folder* of a row: the name under which a backend groups it.
//!
//! The folder is normally the namespace's name. Two-tier items (write-through or write-behind) get a separate folder
//! wherever their keys could collide with the rows of other items.

use std::{collections::HashMap, sync::Arc};

use ringhold_model::{NamespaceId, cluster::ClusterState, config::Backend};
use xxhash_rust::xxh3::xxh3_128;

use super::{Store, Stores};

/// Maximum length of a namespace name, in bytes. The backends rely on this limit.
const NAMESPACE_BYTES_MAX: usize = 64;

/// The space that the items in a folder (a named group of rows in a backend) belong to.
#[derive(Clone, Copy)]
pub(super) struct Folder {
    pub(super) namespace: NamespaceId,
    pub(super) backend: Backend,
}

/// The owner of a folder, according to a cluster state.
#[derive(Clone, Copy)]
pub(super) enum Owner {
    Space(Folder),
    /// The folder holds the node's bookkeeping, or an existing namespace used it under other settings.
    Other,
    /// Its namespace was deleted, is newer than the state, or belongs to another cluster.
    Unknown,
}

/// Finds the owners of one store's folders.
#[derive(Default)]
pub(super) struct Owners {
    /// The number of namespaces and the newest one. Ids only rise, so these change whenever the set does.
    version: (usize, Option<NamespaceId>),
    by_name: HashMap<Arc<str>, Owner>,
}

impl Owners {
    pub(super) fn update(&mut self, stores: &Stores, store: &Store, state: &ClusterState) {
        let version = (state.namespaces.len(), state.namespaces.keys().next_back().copied());
        if std::mem::replace(&mut self.version, version) == version {
            return;
        }
        self.by_name.clear();
        for (&namespace, record) in &state.namespaces {
            let possible = Backend::ALL.iter().map(|backend| separate_folder(&record.name, *backend));
            self.by_name.extend(possible.chain([record.name.clone()]).map(|name| (name.into(), Owner::Other)));
            for (backend, name) in stores.folders(store, &record.name) {
                self.by_name.insert(name, Owner::Space(Folder { namespace, backend }));
            }
        }
    }

    pub(super) fn of(&self, folder: &str) -> Owner {
        // The ledger's folder has no name, and the health check's starts with `@` but has no hash.
        let is_bookkeeping = folder.is_empty() || (folder.starts_with('@') && !folder.contains('.'));
        self.by_name.get(folder).copied().unwrap_or(if is_bookkeeping { Owner::Other } else { Owner::Unknown })
    }
}

impl Stores {
    /// Returns the folder of an item's row.
    pub(crate) fn folder(&self, namespace: &Arc<str>, backend: Backend, in_tiers: bool) -> Arc<str> {
        let is_local = || self.get(backend).is_some_and(|store| !store.is_shared());
        let is_apart = in_tiers && (backend == Backend::Memory || is_local());
        if is_apart { separate_folder(namespace, backend).into() } else { namespace.clone() }
    }

    /// Returns all folders in which `store` may have rows of a namespace, each with the backend that its items belong
    /// to.
    pub(crate) fn folders(&self, store: &Store, namespace: &str) -> Vec<(Backend, Arc<str>)> {
        if self.is_journal(store) {
            return Backend::ALL.iter().map(|backend| (*backend, journal_folder(namespace, *backend))).collect();
        }
        let own = store.backend();
        let mut folders = vec![(own, namespace.into())];
        if !store.is_shared() {
            folders.push((own, separate_folder(namespace, own).into()));
        }
        if own == self.write_store {
            folders.push((Backend::Memory, separate_folder(namespace, Backend::Memory).into()));
        }
        folders
    }
}

/// Returns the journal's folder for the items of a namespace and backend.
pub(crate) fn journal_folder(namespace: &str, backend: Backend) -> Arc<str> {
    separate_folder(namespace, backend).into()
}

/// Returns whether a folder's name comes from [`separate_folder`].
pub(super) fn is_separate(folder: &str) -> bool {
    folder.contains('@')
}

/// Returns a folder name that cannot collide with a namespace name and stays within the same length limit.
pub(super) fn separate_folder(namespace: &str, backend: Backend) -> String {
    let name = format!("{namespace}@{backend}");
    if name.len() <= NAMESPACE_BYTES_MAX { name } else { format!("@{backend}.{:032x}", xxh3_128(namespace.as_bytes())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_apart_and_short() {
        assert_eq!(separate_folder("default", Backend::Memory), "default@memory");
        let long = [
            separate_folder(&"a".repeat(64), Backend::Memcached),
            separate_folder(&"b".repeat(64), Backend::Memcached),
        ];
        assert!(long.iter().all(|name| name.len() <= NAMESPACE_BYTES_MAX), "{long:?}");
        assert_ne!(long[0], long[1]);
    }
}
