//! Under which names rows lie: that of their namespace, and others for items in two tiers where an item of another kind could have a row
//! of the same key.

use std::sync::Arc;

use ringhold_model::config::Backend;
use xxhash_rust::xxh3::xxh3_128;

use super::{Store, Stores};

/// Longest name of a namespace, which backends rely on.
const NAMESPACE_BYTES_MAX: usize = 64;

impl Stores {
    /// Under which name the row of an item lies.
    pub(crate) fn folder(&self, namespace: &Arc<str>, backend: Backend, in_tiers: bool) -> Arc<str> {
        let is_local = || self.get(backend).is_some_and(|store| !store.is_shared());
        let is_apart = in_tiers && (backend == Backend::Memory || is_local());
        if is_apart { apart(namespace, backend).into() } else { namespace.clone() }
    }

    /// All names under which a store has rows of a namespace, and the backend whose items they are of.
    pub(crate) fn folders(&self, store: &Store, namespace: &str) -> Vec<(Backend, Arc<str>)> {
        if self.is_journal(store) {
            return Backend::ALL.iter().map(|backend| (*backend, journal_folder(namespace, *backend))).collect();
        }
        let own = store.backend();
        let mut folders = vec![(own, namespace.into())];
        if !store.is_shared() {
            folders.push((own, apart(namespace, own).into()));
        }
        if own == self.write_store {
            folders.push((Backend::Memory, apart(namespace, Backend::Memory).into()));
        }
        folders
    }
}

/// Under which name the journal has the rows of a backend's items.
pub(crate) fn journal_folder(namespace: &str, backend: Backend) -> Arc<str> {
    apart(namespace, backend).into()
}

/// A name that no namespace has, and no longer than one may be.
pub(super) fn apart(namespace: &str, backend: Backend) -> String {
    let name = format!("{namespace}@{backend}");
    if name.len() <= NAMESPACE_BYTES_MAX { name } else { format!("@{backend}.{:032x}", xxh3_128(namespace.as_bytes())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_apart_and_short() {
        assert_eq!(apart("default", Backend::Memory), "default@memory");
        let long = [apart(&"a".repeat(64), Backend::Memcached), apart(&"b".repeat(64), Backend::Memcached)];
        assert!(long.iter().all(|name| name.len() <= NAMESPACE_BYTES_MAX), "{long:?}");
        assert_ne!(long[0], long[1]);
    }
}
