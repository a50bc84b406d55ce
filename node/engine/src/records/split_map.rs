//! A hash map with string keys that never rehashes more than a few hundred entries at once.
//!
//! It consists of small tables, and grows by splitting one of them at a time (linear hashing, as in `index`).

use std::hash::{BuildHasher, RandomState};

use hashbrown::HashTable;

/// The average number of entries per table above which a table is split.
const LOAD_MAX: usize = 128;

/// A map from strings to `V`. It allocates nothing while it is empty.
#[derive(Debug)]
pub(super) struct SplitMap<V> {
    tables: Vec<HashTable<(Box<str>, V)>>,
    len: usize,
    hasher: RandomState,
}

impl<V> Default for SplitMap<V> {
    fn default() -> Self {
        Self { tables: Vec::new(), len: 0, hasher: RandomState::new() }
    }
}

impl<V> SplitMap<V> {
    pub(super) fn get(&self, key: &str) -> Option<&V> {
        let hash = hash_of(&self.hasher, key);
        let table = self.tables.get(table_of(hash, self.tables.len()))?;
        table.find(hash, |(known, _)| **known == *key).map(|(_, value)| value)
    }

    pub(super) fn get_mut(&mut self, key: &str) -> Option<&mut V> {
        let (hash, tables) = (hash_of(&self.hasher, key), self.tables.len());
        let table = self.tables.get_mut(table_of(hash, tables))?;
        table.find_mut(hash, |(known, _)| **known == *key).map(|(_, value)| value)
    }

    /// Adds a key that is not in the map.
    pub(super) fn insert(&mut self, key: Box<str>, value: V) {
        if self.len >= self.tables.len() * LOAD_MAX {
            self.split();
        }
        self.place(key, value);
        self.len += 1;
    }

    pub(super) fn remove(&mut self, key: &str) {
        let (hash, tables) = (hash_of(&self.hasher, key), self.tables.len());
        let Some(table) = self.tables.get_mut(table_of(hash, tables)) else { return };
        if let Ok(entry) = table.find_entry(hash, |(known, _)| **known == *key) {
            entry.remove();
            self.len -= 1;
            if table.len() * 3 < table.capacity() {
                table.shrink_to_fit(|(key, _)| hash_of(&self.hasher, key));
            }
        }
        if self.is_empty() {
            self.tables = Vec::new();
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    fn place(&mut self, key: Box<str>, value: V) {
        let (hash, tables) = (hash_of(&self.hasher, &key), self.tables.len());
        self.tables[table_of(hash, tables)].insert_unique(hash, (key, value), |(key, _)| hash_of(&self.hasher, key));
    }

    /// Adds a table, which takes half of the entries of an older one.
    fn split(&mut self) {
        let new = self.tables.len();
        self.tables.push(HashTable::new());
        let old = new - self.tables.len().next_power_of_two() / 2;
        for (key, value) in std::mem::take(&mut self.tables[old]) {
            self.place(key, value);
        }
    }
}

fn hash_of(hasher: &RandomState, key: &str) -> u64 {
    #[cfg(test)]
    super::visits::note();
    hasher.hash_one(key)
}

/// Selects one of `tables` by bits of the hash that the tables do not use internally.
pub(crate) fn table_of(hash: u64, tables: usize) -> usize {
    let span = tables.next_power_of_two();
    let at = (hash >> 32) as usize & (span - 1);
    if at < tables { at } else { at - span / 2 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_survive_splits_and_no_table_grows_large() {
        let mut map = SplitMap::default();
        (0..10_000).for_each(|n| map.insert(n.to_string().into(), n));
        assert!(map.tables.iter().all(|table| table.len() < 4 * LOAD_MAX));
        for n in 0..10_000 {
            let key = n.to_string();
            assert_eq!(map.get(&key), Some(&n));
            map.remove(&key);
            assert_eq!(map.get_mut(&key), None);
            assert!(map.tables.iter().map(HashTable::capacity).sum::<usize>() <= 4 * map.len);
        }
        assert!(map.tables.is_empty());
    }
}
