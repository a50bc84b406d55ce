//! The engine's statistics.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use ringhold_model::{NamespaceId, key::is_internal, wire::SpaceStats};

use crate::table::{Engine, Now, Shard, SpaceInfo};

/// The number of slots that are examined per round when expired records are freed.
const EXAMINED_MAX: u32 = 4_096;

/// Statistics of the whole engine and of its spaces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of ranges of which this node is the primary.
    pub primary_ranges: u32,
    /// The bytes charged to all records on this node, in every namespace.
    pub total_bytes: u64,
    /// The number of records on this node, in every namespace, including expired ones that have not been freed.
    pub total_records: u64,
    /// One entry per space.
    pub spaces: Vec<SpaceStats>,
}

/// The number of records from which the size of a space's stubs is estimated.
const SAMPLED_STUBS_MAX: usize = 256;

impl Engine {
    /// Returns the statistics of one namespace, or of all. Expired records are freed first, so that only live records
    /// are counted. The shards are read one after another, so on a busy node the figures are from slightly different
    /// moments.
    pub fn stats(&self, namespace: Option<NamespaceId>, now: Now) -> Counts {
        self.free_due(now);
        self.counts(namespace, now)
    }

    /// Like [`Engine::stats`], but frees nothing, so recently expired records may be counted.
    pub fn counts(&self, namespace: Option<NamespaceId>, now: Now) -> Counts {
        let view = self.view.load();
        let is_wanted = |info: &&Arc<SpaceInfo>| match namespace {
            Some(wanted) => info.namespace == wanted,
            None => !is_internal(info.namespace),
        };
        let infos = view.spaces.iter().filter(is_wanted);
        let is_primary = |shard: &parking_lot::Mutex<Shard>| {
            shard.lock().parts.iter().filter(|part| part.range.is_primary()).count() as u32
        };
        Counts {
            primary_ranges: self.shards.iter().map(is_primary).sum(),
            total_bytes: self.shared.total.bytes(),
            total_records: self.shared.total.items(),
            spaces: infos.map(|info| self.space_stats(info, now)).collect(),
        }
    }

    /// Returns the namespaces that have been read, written, replicated or cleared on this node since it started.
    pub fn used_namespaces(&self) -> BTreeSet<NamespaceId> {
        let mut used = BTreeSet::new();
        for shard in &self.shards {
            used.extend(shard.lock().spaces.iter().flatten().map(|space| space.namespace));
        }
        used
    }

    /// Frees all expired records.
    pub(crate) fn free_due(&self, now: Now) {
        loop {
            let mut budget = EXAMINED_MAX;
            self.expire_some(now.mono_ms, &mut budget);
            self.expire_some_fields(now, &mut budget);
            if budget > 0 {
                return;
            }
        }
    }

    fn space_stats(&self, info: &SpaceInfo, now: Now) -> SpaceStats {
        let limits = info.pool.budget.as_ref().filter(|_| info.pool.has_own_limits()).unwrap_or(&self.shared.total);
        let mut stats = SpaceStats {
            max_memory: limits.max_bytes(),
            max_items: limits.max_items(),
            ..SpaceStats::empty(info.namespace, info.backend)
        };
        (stats.uncompressed_bytes, stats.compressed_bytes) = info.sealing.sizes();
        // Every node has the same dictionaries, so each counts its part as the original and the rest as a replica.
        let dictionary_bytes = info.dictionary_bytes(&self.shared.dictionaries);
        stats.bytes = if dictionary_bytes > 0 { self.view.load().led_part_of(dictionary_bytes) } else { 0 };
        stats.copy_bytes = dictionary_bytes - stats.bytes;
        let mut stub_bytes = Vec::new();
        for shard in &self.shards {
            let shard = shard.lock();
            let Some(space) = shard.space_at(info.number) else { continue };
            if info.config.strategy.is_in_tiers() {
                let sample = space.index.all(&shard.slots).take(SAMPLED_STUBS_MAX - stub_bytes.len());
                stub_bytes.extend(sample.map(|at| (self.shared.charge)(&shard.slots.get(at).block().without_value())));
            }
            for part in shard.parts.iter().filter(|part| !part.range.is_wiping() && !part.range.has_retained()) {
                let sum = part.sums.of(info.number);
                let (items, bytes) = if part.range.is_primary() {
                    (&mut stats.items, &mut stats.bytes)
                } else {
                    (&mut stats.copy_items, &mut stats.copy_bytes)
                };
                *items += sum.items;
                *bytes += sum.bytes;
            }
            let tally = space.tally;
            stats.hits += tally.hits;
            stats.misses += tally.misses;
            stats.sets += tally.sets;
            stats.deletes += tally.deletes;
            stats.evictions += tally.evictions;
            stats.expired += tally.expired;
            stats.invalidated += tally.invalidated;
            stats.evictions_10s += tally.evictions_10s(now.mono_ms);
            stats.ops_10s += tally.ops_10s(now.mono_ms);
        }
        stats.stored.stub_bytes = stub_bytes.iter().sum::<u64>() / stub_bytes.len().max(1) as u64;
        stats.stored.backend_hits = info.seen_rows.hits.load(Relaxed);
        stats
    }
}
