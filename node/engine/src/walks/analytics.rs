//! Combines the shards' usage counters into per-space analytics: hot keys, prefixes and timelines.

use std::collections::BTreeMap;

use ringhold_model::{
    NamespaceId,
    config::Backend,
    wire::{EvictionCauses, HotKey, HotKeys, KeyUse, Prefixes, Usage},
};

use crate::table::{Engine, Now, Shard, Space};

/// The maximum number of key prefixes that a node reports for one space, after merging those of all its shards.
const ROWS_MAX: usize = 256;

impl Engine {
    /// Whether the space exists in the engine's current view.
    pub fn has_space(&self, namespace: NamespaceId, backend: Backend) -> bool {
        self.view.load().space(namespace, backend).is_some()
    }

    /// Returns the usage counters of one space, or `None` if it does not exist. Latencies are left out, because the
    /// caller measures them.
    pub fn usage(&self, namespace: NamespaceId, backend: Backend, hot_keys_max: usize, now: Now) -> Option<Usage> {
        let view = self.view.load();
        let info = view.space(namespace, backend)?;
        let times = self.jobs.usage_history.up_to_date(&self.view, &self.shards, now);
        let mut usage = Usage {
            minutes: times.lines.minutes(info.key(), now),
            recent: times.lines.recent(info.key(), now),
            hot_keys: HotKeys { window_ms: times.window_ms(now), ..HotKeys::default() },
            ..Usage::default()
        };
        drop(times);
        let mut rows = BTreeMap::<Option<String>, KeyUse>::new();
        for shard in &self.shards {
            let shard = shard.lock();
            let Some(space) = shard.space_at(info.number) else { continue };
            usage.evictions.add(space.tally.causes);
            let (prefixes, other) = space.key_stats.prefixes();
            prefixes.for_each(|(prefix, keys)| rows.entry(prefix.map(str::to_owned)).or_default().add(keys));
            usage.prefixes.other.add(other);
            let mut hot = hot_keys(&shard, space);
            hot.truncate(hot_keys_max);
            usage.hot_keys.add(&hot);
        }
        usage.hot_keys.truncate(hot_keys_max);
        usage.prefixes.add(&Prefixes { rows: rows.into_iter().collect(), ..Prefixes::default() });
        usage.prefixes.truncate(ROWS_MAX);
        Some(usage)
    }

    /// Returns the eviction counts of one space, by cause.
    pub fn evictions_by_cause(&self, namespace: NamespaceId, backend: Backend) -> EvictionCauses {
        let mut causes = EvictionCauses::default();
        let view = self.view.load();
        let Some(info) = view.space(namespace, backend) else { return causes };
        for shard in &self.shards {
            if let Some(space) = shard.lock().space_at(info.number) {
                causes.add(space.tally.causes);
            }
        }
        causes
    }
}

/// Returns a shard's most used keys. One whose name is neither kept nor in a record counts as unlisted.
fn hot_keys(shard: &Shard, space: &Space) -> HotKeys {
    let stored = |hash: u64| {
        let mut slots = space.index.chain(&shard.slots, space.index.bucket_of(hash)).map(|at| shard.slots.get(at));
        slots.find(|slot| slot.hash == hash).map(|slot| slot.block().key())
    };
    let mut hot = HotKeys { unlisted_max: space.key_stats.unlisted_max(), ..HotKeys::default() };
    for (hash, least, most) in space.key_stats.hot() {
        match space.key_stats.key_of(hash).or_else(|| stored(hash)) {
            Some(key) => hot.keys.push(HotKey { key: key.to_owned(), count: least, error: most - least }),
            None => hot.unlisted_max = hot.unlisted_max.max(most),
        }
    }
    hot
}
