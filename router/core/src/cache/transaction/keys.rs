//! The keys and namespaces of a transaction.

use std::collections::HashMap;

use ringhold_model::NamespaceId;

use crate::cache::OtherBackends;

/// The number of keys above which a transaction is wide: it works in small batches, and counts the memory of each key. During an
/// upgrade it is then atomic only for each single key, except that a script tries to hold all its keys first.
pub const ISOLATED_KEYS_MAX: usize = 1_000;

/// Identifies a key within its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct KeyIndex(pub(super) usize);

impl KeyIndex {
    /// Returns the key's position in the order in which the keys were first declared.
    pub const fn position(self) -> usize {
        self.0
    }
}

#[derive(Debug)]
pub(super) struct Namespace {
    pub(super) name: String,
    /// The namespace's id, or `None` if it does not exist or has not been looked up.
    pub(super) id: Option<NamespaceId>,
    /// Whether an attempt has tried to store an item in the namespace, so that the next attempt has to create it.
    pub(super) is_needed: bool,
    /// The other backends that may hold its keys, as the responses so far have reported them.
    pub(super) others: OtherBackends,
    by_text: HashMap<Box<str>, KeyIndex>,
}

#[derive(Debug)]
pub(super) struct Key {
    /// The index of the key's namespace.
    pub(super) namespace: usize,
    pub(super) text: Box<str>,
    /// The number of the key's commit wave (a group of keys that are committed together, if there are no intents). Waves are committed one after
    /// another, starting at 0. A command such as `RENAME` puts its source key in a later wave than its destination.
    pub(super) wave: u8,
    /// The number of stepwise commands that have used the key, over all attempts.
    pub(super) uses: u32,
    /// Whether the key's commands run in the router, and its writes stay in the buffer until the commit.
    pub(super) is_buffered: bool,
    /// Whether this attempt assumes that the key is missing instead of reading it, because it is a dry run.
    pub(super) is_guessed: bool,
    /// Whether this attempt deletes the key from all backends.
    pub(super) is_removed: bool,
    /// Whether a command of this attempt may have written the key.
    pub(super) is_changed: bool,
}

#[derive(Debug, Default)]
pub(super) struct Keys {
    pub(super) namespaces: Vec<Namespace>,
    pub(super) all: Vec<Key>,
}

impl Keys {
    /// The highest number of a commit wave (a group of keys that are committed together). It limits the round trips of
    /// a commit: if commands such as `RENAME` would need more waves to order their keys, the remaining keys all share
    /// the last wave.
    pub(super) const WAVE_MAX: u8 = 7;

    /// Adds a key, unless it is there already.
    pub(super) fn add(&mut self, namespace: &str, text: &str) -> KeyIndex {
        self.find(namespace, text).unwrap_or_else(|| {
            let at = self.namespaces.iter().position(|known| known.name == namespace).unwrap_or_else(|| {
                self.namespaces.push(Namespace {
                    name: namespace.to_owned(),
                    id: None,
                    is_needed: false,
                    others: OtherBackends::default(),
                    by_text: HashMap::new(),
                });
                self.namespaces.len() - 1
            });
            let key = KeyIndex(self.all.len());
            self.namespaces[at].by_text.insert(text.into(), key);
            self.all.push(Key {
                namespace: at,
                text: text.into(),
                wave: 0,
                uses: 0,
                is_buffered: false,
                is_guessed: false,
                is_removed: false,
                is_changed: false,
            });
            key
        })
    }

    pub(super) fn find(&self, namespace: &str, text: &str) -> Option<KeyIndex> {
        self.namespaces.iter().find(|known| known.name == namespace)?.by_text.get(text).copied()
    }

    pub(super) fn get(&self, key: KeyIndex) -> &Key {
        &self.all[key.0]
    }

    pub(super) fn namespace_id(&self, key: KeyIndex) -> Option<NamespaceId> {
        self.namespaces[self.get(key).namespace].id
    }

    pub(super) fn indices(&self) -> impl Iterator<Item = KeyIndex> + use<> {
        (0..self.all.len()).map(KeyIndex)
    }

    /// Records that data moves from one key to another. The destination is then committed first, so that a failure
    /// between the two commits cannot lose the data.
    pub(super) fn note_move(&mut self, from: KeyIndex, to: KeyIndex) {
        if from != to {
            let wave = (self.get(to).wave + 1).min(Self::WAVE_MAX);
            self.all[from.0].wave = self.get(from).wave.max(wave);
        }
    }
}
