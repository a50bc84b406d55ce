//! The `write_behind` strategy: a write is acknowledged from memory and the journals, and flushed to the backend later.
//!
//! ```text
//! write ─► dirty record on all replicas ─► journal on each replica's disk ─► response
//!                     │
//!                     └─► flush: row to the backend ─► an effect marks the record clean ─► journals drop it
//! ```
//!
//! The queue is the set of dirty records in the engine's table (`engine::tiers::behind`). Repeated writes of a key
//! therefore coalesce into one row, they are ordered by version, and a new primary continues the flush. This module
//! holds only node-local state: the dead letters and counters. The journal is an ordinary local store, which `local`
//! writes and restores.
//!
//! Reading order: `flush` → `dead_letters`.

mod dead_letters;
mod flush;

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use ringhold_engine::Engine;
use ringhold_model::{
    NamespaceId,
    config::Backend,
    wire::{BehindQueue, Fault},
};
use ringhold_rpc::Deadline;

pub(crate) use self::dead_letters::DeadLetters;
pub(crate) use self::flush::drain;
pub(super) use self::flush::run;
use super::{
    Tiering,
    local::{self, LocalKey},
    removals,
};

#[derive(Debug, Default)]
pub(crate) struct Behind {
    /// Maximum number of unflushed write-behind items on this node, as primary or replica. When it is reached, a
    /// namespace that has few unflushed items may still write, until the total is 10 % above this limit.
    pub(crate) max: usize,
    pub(crate) dead_letters: DeadLetters,
    /// Counters indexed by [`Backend`]. They are only statistics, so relaxed ordering is enough.
    counts: [Counts; Backend::ALL.len()],
}

#[derive(Debug, Default)]
struct Counts {
    written: AtomicU64,
    retries: AtomicU64,
}

impl Behind {
    pub(super) fn new(max: usize) -> Self {
        Self { max, ..Self::default() }
    }

    fn count_written(&self, backend: Backend, rows: u64) {
        self.counts[backend as usize].written.fetch_add(rows, Relaxed);
    }

    fn count_retry(&self, backend: Backend) {
        self.counts[backend as usize].retries.fetch_add(1, Relaxed);
    }
}

/// Deletes a namespace's dead letters (write-behind items that the backend has rejected) and their rows. With `key`,
/// deletes only that one. Returns how many were deleted.
///
/// # Errors
/// The deletion could not be confirmed as durable.
pub(crate) async fn drop_dead_letters(
    tiering: &Tiering,
    engine: &Engine,
    (namespace, key): (NamespaceId, Option<&str>),
    deadline: Deadline,
) -> Result<u64, Fault> {
    let (mut count, mut backends) = (0, BTreeMap::<_, Vec<_>>::new());
    for (location, key) in tiering.stores.behind.dead_letters.names(engine, namespace, key) {
        let records = engine.dirty(location, tiering.base.clock.now());
        let Some(record) = records.iter().find(|record| record.block.key() == &*key) else { continue };
        let key = LocalKey { tiering, engine, location, key: &key };
        if key.delete_if_version(record.block.version()).await? {
            backends.entry(location.backend).or_default().push(location);
            count += 1;
        }
    }
    for (backend, locations) in backends {
        removals::settled_at(tiering, backend, &locations, true, deadline).await?;
        local::settled(tiering, backend, &locations, true, deadline).await?;
    }
    Ok(count)
}

/// Returns the write-behind statistics of each shared backend, for the items of which this node is the primary.
pub(crate) fn queues(tiering: &Tiering) -> Vec<BehindQueue> {
    let Some(engine) = tiering.engine() else { return Vec::new() };
    let lags = engine.lags(tiering.base.clock.now());
    let dead_letters = tiering.stores.behind.dead_letters.counts(engine);
    let queue = |backend: Backend| {
        let own = || lags.iter().filter(|lag| lag.space.1 == backend);
        let counts = &tiering.stores.behind.counts[backend as usize];
        BehindQueue {
            backend,
            waiting: own().map(|lag| lag.records).sum(),
            oldest_ms: own().map(|lag| lag.oldest_ms).max().unwrap_or(0),
            written: counts.written.load(Relaxed),
            retries: counts.retries.load(Relaxed),
            dead_letters: dead_letters.get(&backend).copied().unwrap_or(0),
        }
    };
    let shared = tiering.stores.served().filter(|(_, store)| store.is_shared());
    shared.map(|(backend, _)| queue(backend)).collect()
}
