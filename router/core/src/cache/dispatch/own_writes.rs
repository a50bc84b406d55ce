//! Remembers the operation ids of one client's writes, so that it can recognise its own changes in the change feed.

use std::{collections::VecDeque, ops::Range, sync::Arc};

use parking_lot::Mutex;
use ringhold_model::{OpId, RouterId};

/// The maximum number of id ranges that are remembered. A write that is forgotten before its event arrives is treated
/// as another client's write.
const RUNS_MAX: usize = 1_024;

tokio::task_local! {
    /// The write history of the client whose request is being executed. Set only for clients that record their writes.
    static CURRENT: OwnWrites;
}

/// The operation ids of one client's recent writes. Clones share the same history.
#[derive(Clone, Debug)]
pub struct OwnWrites {
    router: RouterId,
    /// Ranges of consecutive ids, in ascending order.
    runs: Arc<Mutex<VecDeque<Range<u64>>>>,
}

impl OwnWrites {
    pub(in crate::cache) fn new(router: RouterId) -> Self {
        Self { router, runs: Arc::default() }
    }

    /// Runs a request, and remembers the writes that it sends.
    pub async fn record<T>(&self, request: impl Future<Output = T>) -> T {
        CURRENT.scope(self.clone(), request).await
    }

    /// Returns whether this client made the write with this id.
    pub fn contains(&self, id: OpId) -> bool {
        let runs = self.runs.lock();
        id.router == self.router
            && runs.get(runs.partition_point(|run| run.end <= id.n)).is_some_and(|run| run.contains(&id.n))
    }

    /// Forgets all writes.
    pub fn clear(&self) {
        self.runs.lock().clear();
    }

    /// Records ids that have just been allocated for the current request.
    #[inline]
    pub(super) fn note(ids: Range<u64>) {
        let _ = CURRENT.try_with(|own| {
            let mut runs = own.runs.lock();
            match runs.back_mut() {
                Some(last) if last.end == ids.start => last.end = ids.end,
                _ => runs.push_back(ids),
            }
            if runs.len() > RUNS_MAX {
                runs.pop_front();
            }
        });
    }
}
