//! The keys that a connection watches.
//!
//! `EXEC` compares each key's version with the one that `WATCH` saw. A missing key has no version, so that comparison
//! cannot see a key that was created and deleted in between. This matters only if the client saw the key meanwhile, so
//! the connection's own commands look out for it:
//!
//! - A command whose outcome shows that the key exists reports that with [`Watches::note_exists`].
//! - Any other command first runs on the condition that the key is still missing. If that condition fails, the watch is
//!   lost, and the command runs again without it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use ringhold_model::{Version, key::key_text};
use ringhold_router_core::{
    cache::Watched,
    usage::{OutOfMemory, Reservation},
};

/// The memory of one watched key apart from its name, in bytes.
const KEY_BYTES: usize = 128;

/// The watched keys of one connection.
#[derive(Debug, Default)]
pub(super) struct Watches {
    /// The version that each key must still have at `EXEC`, by namespace and key. It is `None` for a missing key.
    versions: BTreeMap<(String, String), Option<Version>>,
    has_missing: bool,
    /// Whether a key that was missing has been seen since. It is atomic because a batch's commands share the session.
    is_lost: AtomicBool,
    memory: Reservation,
}

impl Watches {
    pub(super) fn len(&self) -> usize {
        self.versions.len()
    }

    pub(super) fn contains(&self, namespace: &str, key: &str) -> bool {
        self.versions.contains_key(&(namespace.to_owned(), key.to_owned()))
    }

    /// Adds all of these keys, or none if the router's memory budget is short.
    pub(super) fn add(&mut self, keys: Vec<Watched>) -> Result<(), OutOfMemory> {
        let bytes: usize = keys.iter().map(|watched| watched.namespace.len() + watched.key.len() + KEY_BYTES).sum();
        self.memory.reassign();
        self.memory.resize(self.memory.bytes() + bytes)?;
        self.has_missing |= keys.iter().any(|watched| watched.version.is_none());
        self.versions.extend(keys.into_iter().map(|watched| ((watched.namespace, watched.key), watched.version)));
        Ok(())
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Ends all watches. Returns the keys that `EXEC` must check, or `None` if one is already known to have changed.
    pub(super) fn take(&mut self) -> Option<Vec<Watched>> {
        let Self { versions, is_lost, .. } = std::mem::take(self);
        let watched = versions.into_iter().map(|((namespace, key), version)| Watched { namespace, key, version });
        (!is_lost.into_inner()).then(|| watched.collect())
    }

    /// Returns whether commands must look out for a watched key that was missing.
    #[inline]
    pub(super) fn has_missing(&self) -> bool {
        self.has_missing && !self.is_lost.load(Relaxed)
    }

    /// Returns all keys that must still be missing.
    pub(super) fn missing(&self) -> Vec<Watched> {
        let missing = self.versions.iter().filter(|(_, version)| self.has_missing() && version.is_none());
        missing.map(|(place, _)| missing_key(place.clone())).collect()
    }

    /// Returns those of `keys`, each with its namespace, that must still be missing.
    pub(super) fn missing_among<'k>(&self, keys: impl IntoIterator<Item = (&'k str, &'k [u8])>) -> Vec<Watched> {
        if !self.has_missing() {
            return Vec::new();
        }
        let places = keys.into_iter().map(|(namespace, key)| (namespace.to_owned(), key_text(key).into_owned()));
        let missing: BTreeSet<_> = places.filter(|place| self.versions.get(place) == Some(&None)).collect();
        missing.into_iter().map(missing_key).collect()
    }

    /// Records that a command has found or stored a key.
    pub(super) fn note_exists(&self, namespace: &str, key: &[u8]) {
        if !self.missing_among([(namespace, key)]).is_empty() {
            self.mark_lost();
        }
    }

    /// Makes the next `EXEC` abort.
    pub(super) fn mark_lost(&self) {
        self.is_lost.store(true, Relaxed);
    }
}

fn missing_key((namespace, key): (String, String)) -> Watched {
    Watched { namespace, key, version: None }
}
