//! Remembers which pools have records to evict, so that an eviction spends no time on those of idle namespaces.

use std::{
    ops::Deref,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Acquire},
    },
};

use arc_swap::{ArcSwap, Guard};

use super::pool::Pool;

/// A cache of the occupied pools of one view. Any thread that finds it outdated replaces it.
#[derive(Debug)]
pub(crate) struct Occupied {
    /// The counter that a pool raises after one of its lists has become empty or non-empty.
    changes: Arc<AtomicU64>,
    snapshot: ArcSwap<Snapshot>,
}

/// The pools that were occupied after a number of changes.
#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    changes: Option<u64>,
    pools: Vec<Arc<Pool>>,
}

/// The pools that an eviction searches. Only the last variant allocates.
pub(crate) enum Pools<'a> {
    Borrowed(&'a [Arc<Pool>]),
    Cached(Guard<Arc<Snapshot>>),
    Owned(Vec<Arc<Pool>>),
}

impl Occupied {
    pub(crate) fn new(changes: Arc<AtomicU64>) -> Self {
        Self { changes, snapshot: ArcSwap::default() }
    }

    /// Returns a counter that rises when a list becomes empty or non-empty, and when a watched pool changes.
    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Acquire)
    }

    /// Returns the default pool and the occupied ones among `all`, which must be the same in every call.
    pub(crate) fn among(&self, all: &[Arc<Pool>]) -> Pools<'_> {
        let (changes, snapshot) = (Some(self.changes()), self.snapshot.load());
        if snapshot.changes == changes {
            return Pools::Cached(snapshot);
        }
        let pools = all.iter().filter(|pool| pool.budget.is_none() || pool.is_occupied()).cloned().collect();
        let snapshot = Arc::new(Snapshot { changes, pools });
        self.snapshot.store(snapshot.clone());
        Pools::Cached(Guard::from_inner(snapshot))
    }
}

impl Deref for Pools<'_> {
    type Target = [Arc<Pool>];

    #[inline]
    fn deref(&self) -> &Self::Target {
        match self {
            Self::Borrowed(pools) => pools,
            Self::Cached(snapshot) => &snapshot.pools,
            Self::Owned(pools) => pools,
        }
    }
}
