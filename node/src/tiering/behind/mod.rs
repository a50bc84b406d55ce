//! `write_behind`: backends are given later what memory has already.
//!
//! ```text
//! write ─► memory of all copies, dirty ─► journal on the disk of each ─► answer
//!                     │
//!                     └─► flush: row to the backend ─► an effect says that it is clean ─► journals drop it
//! ```
//!
//! What waits is not kept here but in the engine's table (`engine::tiers::behind`): so a key that is written again has one row to write, the order of
//! its writes is that of its versions, and whoever becomes primary goes on. Here is what only this node knows: what the backend refused, and
//! counts. The journal is a store like those on nodes' own disks, written and read back by the same code (`local`).

mod flush;
mod refused;

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use ringhold_engine::{Engine, Rows};
use ringhold_model::{
    NamespaceId,
    config::Backend,
    wire::{BehindQueue, Fault},
};
use ringhold_rpc::Deadline;

pub(crate) use self::flush::drain;
pub(super) use self::flush::run;
pub(crate) use self::refused::Refused;
use super::{
    local::{self, LocalKey},
    removals,
};
use crate::rpc::Node;

#[derive(Debug, Default)]
pub(crate) struct Behind {
    /// Most items that this node holds, as primary or copy, and backends do not have, apart from a reserve for other namespaces.
    pub(crate) max: usize,
    pub(crate) refused: Refused,
    /// Relaxed: mere counts, by [`Backend`] as a number.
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

/// Removes items that backends refused, and what these have of them. Says how many.
///
/// # Errors
/// It is not known that they are gone for good.
pub(crate) async fn drop_refused(
    node: &Node,
    engine: &Engine,
    (namespace, key): (NamespaceId, Option<&str>),
    deadline: Deadline,
) -> Result<u64, Fault> {
    let (mut count, mut backends) = (0, BTreeSet::new());
    for (location, key) in node.stores.behind.refused.names(engine, namespace, key) {
        let records = engine.dirty(location, node.clock.now());
        let Some(record) = records.iter().find(|record| record.block.key() == &*key) else { continue };
        let key = LocalKey { node, engine, location, key: &key };
        if key.forget(record.block.version()).await? {
            backends.insert(location.backend);
            count += 1;
        }
    }
    for backend in backends {
        removals::settled(node, backend, deadline).await?;
        removals::settled(node, Rows::Journal, deadline).await?;
        local::settled(node, backend, &[], true, deadline).await?;
    }
    Ok(count)
}

/// How it stands with each backend that can be written behind, as far as this node leads the items.
pub(crate) fn queues(node: &Node) -> Vec<BehindQueue> {
    let Some(engine) = node.engine() else { return Vec::new() };
    let lags = engine.lags(node.clock.now());
    let refused = node.stores.behind.refused.counts(engine);
    let queue = |backend: Backend| {
        let own = || lags.iter().filter(|lag| lag.space.1 == backend);
        let counts = &node.stores.behind.counts[backend as usize];
        BehindQueue {
            backend,
            waiting: own().map(|lag| lag.records).sum(),
            oldest_ms: own().map(|lag| lag.oldest_ms).max().unwrap_or(0),
            written: counts.written.load(Relaxed),
            retries: counts.retries.load(Relaxed),
            dead_letters: refused.get(&backend).copied().unwrap_or(0),
        }
    };
    let shared = node.stores.served().filter(|(_, store)| store.is_shared());
    shared.map(|(backend, _)| queue(backend)).collect()
}
