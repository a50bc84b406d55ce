//! A common interface for the compared caches. Each adapter uses its cache as an ordinary user would.

use std::sync::Arc;

use bytes::Bytes;

/// A 16-byte key.
pub type Key = [u8; 16];

/// A bounded cache shared by threads.
pub trait Cache: Send + Sync {
    /// Reads a key. Returns the length of its value, so that the read is not optimised away.
    fn get(&self, key: &Key) -> Option<usize>;
    /// Stores a value.
    fn insert(&self, key: &Key, value: &[u8]);
    /// Returns the number of stored items.
    fn len(&self) -> usize;
    /// Reads a batch of keys and returns the number of hits, or `None` if the cache has no batch API.
    fn get_many(&self, _keys: &[&Key]) -> Option<usize> {
        None
    }
}

/// A cache's name, and a constructor that takes its capacity in items.
pub type Maker = (&'static str, fn(usize) -> Arc<dyn Cache>);

/// All compared caches.
pub const ALL: &[Maker] = &[
    ("ringhold", |items| Arc::new(crate::ringhold::Ringhold::new(items))),
    ("quick_cache", |items| Arc::new(Quick(quick_cache::sync::Cache::new(items)))),
    ("foyer", |items| {
        let lru = foyer_memory::LruConfig::default();
        Arc::new(Foyer(foyer_memory::CacheBuilder::new(items).with_shards(64).with_eviction_config(lru).build()))
    }),
    ("moka", |items| Arc::new(Moka(moka::sync::Cache::new(items as u64)))),
];

struct Quick(quick_cache::sync::Cache<Box<[u8]>, Bytes>);

impl Cache for Quick {
    fn get(&self, key: &Key) -> Option<usize> {
        self.0.get(&key[..]).map(|value| value.len())
    }

    fn insert(&self, key: &Key, value: &[u8]) {
        self.0.insert(key[..].into(), Bytes::copy_from_slice(value));
    }

    fn len(&self) -> usize {
        self.0.len()
    }
}

struct Foyer(foyer_memory::Cache<Box<[u8]>, Bytes>);

impl Cache for Foyer {
    fn get(&self, key: &Key) -> Option<usize> {
        self.0.get(&key[..]).map(|entry| entry.value().len())
    }

    fn insert(&self, key: &Key, value: &[u8]) {
        self.0.insert(key[..].into(), Bytes::copy_from_slice(value));
    }

    fn len(&self) -> usize {
        self.0.usage()
    }
}

struct Moka(moka::sync::Cache<Box<[u8]>, Bytes>);

impl Cache for Moka {
    fn get(&self, key: &Key) -> Option<usize> {
        self.0.get(&key[..]).map(|value| value.len())
    }

    fn insert(&self, key: &Key, value: &[u8]) {
        self.0.insert(key[..].into(), Bytes::copy_from_slice(value));
    }

    fn len(&self) -> usize {
        self.0.run_pending_tasks();
        self.0.entry_count() as usize
    }
}
