//! Keeps the keys of the hottest hashes, so that a key can be reported although it has no record.

/// The most keys that one space keeps in one shard. With 64 shards, that covers the longest report.
const NAMES_MAX: usize = 8;

/// The keys of the most used hashes.
#[derive(Debug, Default)]
pub(super) struct Names(Vec<(u64, Box<[u8]>)>);

impl Names {
    /// Keeps a key, if necessary in place of a less used one. `uses` returns the count of a hash.
    pub(super) fn offer(&mut self, hash: u64, key: &[u8], uses: impl Fn(u64) -> u64) {
        if self.get(hash).is_some() {
            return;
        }
        if self.0.len() < NAMES_MAX {
            return self.0.push((hash, key.into()));
        }
        let least = self.0.iter_mut().map(|name| (uses(name.0), name)).min_by_key(|(count, _)| *count);
        if let Some((_, name)) = least.filter(|(count, _)| *count < uses(hash)) {
            *name = (hash, key.into());
        }
    }

    /// Returns the key of a hash, if it is kept.
    pub(super) fn get(&self, hash: u64) -> Option<&[u8]> {
        self.0.iter().find(|(known, _)| *known == hash).map(|(_, key)| &**key)
    }

    /// Forgets the keys whose hashes are no longer counted.
    pub(super) fn retain(&mut self, is_counted: impl Fn(u64) -> bool) {
        self.0.retain(|(hash, _)| is_counted(*hash));
    }
}
