//! The dictionaries that a node knows, and the one with which each space compresses new values (decision 40).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
};

use arc_swap::ArcSwapOption;
use parking_lot::{Mutex, RwLock};
use ringhold_model::{Generation, Incarnation, NamespaceId, NodeId};

use super::jobs::dictionary_schedule::DictionarySchedule;
use crate::seal::{Compressor, Dictionary, DictionaryId, DictionaryLabel};

/// A received dictionary that is not adopted is kept for this long, so that the records that need it can follow.
const PINNED_MS: u64 = 3_000;

/// Finds the node's dictionaries by their ids. Records and spaces keep them alive, and this registry does not.
#[derive(Debug, Default)]
pub(crate) struct Dictionaries {
    known: RwLock<BTreeMap<DictionaryId, Weak<Dictionary>>>,
    /// The dictionaries whose records are expected, each with the monotonic time until which it is kept.
    pinned: Mutex<BTreeMap<DictionaryId, (Arc<Dictionary>, u64)>>,
    /// The other nodes of the last view, to which new dictionaries are offered.
    pub peers: Mutex<BTreeMap<NodeId, Incarnation>>,
    /// The dictionaries that the file of saved ranges has so far.
    pub saved: Mutex<BTreeSet<DictionaryId>>,
}

/// The current dictionary of one generation of a space. All views of that generation share it.
#[derive(Debug)]
pub(crate) struct CurrentDictionary {
    pub generation: Generation,
    pub compressor: ArcSwapOption<Compressor>,
    /// Whether the space has stopped using dictionaries, or was cleared. `compressor` changes only under this lock.
    is_retired: Mutex<bool>,
    pub schedule: DictionarySchedule,
}

impl Dictionaries {
    pub(crate) fn get(&self, id: DictionaryId) -> Option<Arc<Dictionary>> {
        self.known.read().get(&id)?.upgrade()
    }

    /// Registers a dictionary. If the node has it already, that instance is returned.
    pub(crate) fn insert(&self, dictionary: Dictionary) -> Arc<Dictionary> {
        let mut known = self.known.write();
        let entry = known.entry(dictionary.label.id).or_default();
        entry.upgrade().unwrap_or_else(|| {
            let dictionary = Arc::new(dictionary);
            *entry = Arc::downgrade(&dictionary);
            dictionary
        })
    }

    pub(crate) fn pin(&self, dictionary: Arc<Dictionary>, now_ms: u64) {
        self.pinned.lock().insert(dictionary.label.id, (dictionary, now_ms + PINNED_MS));
    }

    /// Returns a namespace's dictionaries, of all generations.
    pub(crate) fn of(&self, namespace: NamespaceId) -> Vec<Arc<Dictionary>> {
        let ids = DictionaryId { namespace, hash: 0 }..=DictionaryId { namespace, hash: u64::MAX };
        self.known.read().range(ids).filter_map(|(_, dictionary)| dictionary.upgrade()).collect()
    }

    /// Ends the pins that are due, forgets the dictionaries that are gone, and returns the namespaces of the others.
    pub(crate) fn forget_unused(&self, now_ms: u64) -> BTreeSet<NamespaceId> {
        self.pinned.lock().retain(|_, (_, until_ms)| *until_ms > now_ms);
        let mut known = self.known.write();
        known.retain(|_, dictionary| dictionary.strong_count() > 0);
        known.keys().map(|id| id.namespace).collect()
    }
}

impl CurrentDictionary {
    pub(crate) fn new(generation: Generation) -> Self {
        Self {
            generation,
            compressor: ArcSwapOption::empty(),
            is_retired: Mutex::new(false),
            schedule: DictionarySchedule::new(),
        }
    }

    pub(crate) fn label(&self) -> Option<DictionaryLabel> {
        self.compressor.load().as_ref().map(|compressor| compressor.dictionary.label)
    }

    /// Returns whether the dictionary with this label should replace the current one.
    pub(crate) fn wants(&self, label: DictionaryLabel) -> bool {
        label.generation == self.generation && Some(label) > self.label()
    }

    /// Makes a dictionary the current one if it is [wanted](Self::wants), and returns whether it did.
    pub(super) fn adopt(&self, dictionary: &Arc<Dictionary>) -> bool {
        let is_retired = self.is_retired.lock();
        let is_wanted = !*is_retired && self.wants(dictionary.label);
        let Some(compressor) = is_wanted.then(|| Compressor::new(dictionary.clone())).flatten() else { return false };
        self.compressor.store(Some(Arc::new(compressor)));
        true
    }

    /// Stops compressing for good, even in requests that still use an older view.
    pub(crate) fn retire(&self) {
        let mut is_retired = self.is_retired.lock();
        *is_retired = true;
        self.compressor.store(None);
    }

    pub(crate) fn count_write(&self) {
        self.schedule.count_write();
    }
}
