//! Lets the waiting removals of a lane share one fence, and one call per node and backend.
//!
//! ```text
//! removal ─▶ open batch ── a turn ──▶ closed ── fence ──┬─▶ the default backend ─┬─▶ each removal gets its count,
//!                                                       └─▶ backends that matter ┘   or starts again on its own
//! ```
//!
//! A batch closes before its fence is sent, because its walk could miss a write that was acknowledged before a later
//! caller began (rule O2). It gets one attempt. A removal that is large, meets a held item or loses the fence keeps its
//! count and walks all ranges again on its own, so it does not delay the others.

use std::{any::Any, collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::{join, join_all};
use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId,
    config::Backend,
    fail_point::FailPoint,
    wire::{SELECTORS_MAX, Selector, SelectorResult, decode},
};
use ringhold_rpc::Deadline;
use tokio::{
    sync::{Semaphore, watch},
    time::timeout,
};

use super::Removal;
use crate::cache::{
    Cache, Coverage, Failure, Filter, Reason,
    dispatch::{SharedFence, SharedWalk},
};

/// The batches that run at once in a lane. With two, one is at the nodes while the other is being answered.
const RUNNING_MAX: usize = 2;
/// A batch gives its turn up after this time, so that a distant or stalled node does not make the next ones wait.
const TURN_MAX: Duration = Duration::from_millis(50);
/// The most tags of a batch, which a node looks up under one lock. A single removal may have more.
const TAGS_MAX: usize = 1_024;

/// The batches of one lane.
#[derive(Debug)]
pub(super) struct Batches {
    turns: Semaphore,
    /// The batches that wait for a turn, oldest first.
    open: Mutex<Vec<Arc<Batch>>>,
}

/// Removals from the same backends of one namespace.
#[derive(Debug)]
struct Batch {
    namespace: NamespaceId,
    backends: Vec<Backend>,
    members: Mutex<Vec<Member>>,
    walks: watch::Receiver<Walks>,
}

/// A removal in a batch.
#[derive(Debug)]
pub(super) struct Member {
    pub removal: Arc<Removal>,
    /// The encoded client of the removal, which is empty if it has none.
    pub attribution: Vec<u8>,
    /// A guard that is dropped when the batch closes.
    pub while_open: Option<Box<dyn Any + Send + Sync>>,
}

/// The finished walks of a batch, with one result for each member.
type Walks = BTreeMap<Backend, SharedWalk>;

/// A new batch, which [`Cache::run_batch`] must run.
pub(super) struct Opened {
    batches: Arc<Batches>,
    batch: Arc<Batch>,
    walks: watch::Sender<Walks>,
}

/// A removal's access to the results of its batch.
#[derive(Debug)]
pub(super) struct Place {
    at: usize,
    walks: watch::Receiver<Walks>,
}

impl Batches {
    pub(super) fn new() -> Self {
        Self { turns: Semaphore::new(RUNNING_MAX), open: Mutex::default() }
    }

    /// Adds a removal to an open batch that has room, or else opens one.
    pub(super) fn join(self: &Arc<Self>, member: Member) -> (Place, Option<Opened>) {
        let mut open = self.open.lock();
        let (batch, opened) = match open.iter().rfind(|batch| batch.backends == member.removal.backends) {
            Some(batch) if batch.has_room(&member.removal) => (batch.clone(), None),
            _ => {
                let (sender, walks) = watch::channel(Walks::new());
                let (namespace, backends) = (member.removal.namespace, member.removal.backends.clone());
                let batch = Arc::new(Batch { namespace, backends, members: Mutex::default(), walks });
                open.push(batch.clone());
                (batch.clone(), Some(Opened { batches: self.clone(), batch, walks: sender }))
            }
        };
        let mut members = batch.members.lock();
        members.push(member);
        (Place { at: members.len() - 1, walks: batch.walks.clone() }, opened)
    }

    fn close(&self, batch: &Arc<Batch>) -> Vec<Member> {
        self.open.lock().retain(|other| !Arc::ptr_eq(other, batch));
        std::mem::take(&mut batch.members.lock())
    }
}

impl Batch {
    fn has_room(&self, removal: &Removal) -> bool {
        let members = self.members.lock();
        let tags: usize = members.iter().map(|member| member.removal.tags.len()).sum();
        members.len() < SELECTORS_MAX && tags + removal.tags.len() <= TAGS_MAX
    }
}

impl Place {
    /// Waits for the batch's walk over a backend. Returns the removal's own result, and the walk's coverage.
    pub(super) async fn result(&self, backend: Backend) -> (SelectorResult, Result<Coverage, Failure>) {
        let mut walks = self.walks.clone();
        match walks.wait_for(|walks| walks.contains_key(&backend)).await {
            Ok(walks) => (walks[&backend].results[self.at], walks[&backend].coverage.clone()),
            // The worker that ran the batch has stopped.
            Err(_) => (SelectorResult::default(), Err(Failure::unknown(Reason::NoAnswer))),
        }
    }
}

impl Member {
    fn selector(&self) -> Selector<'_> {
        Selector { pattern: self.removal.pattern.as_deref(), tags: self.removal.tags() }
    }
}

impl Drop for Opened {
    /// Closes a batch whose worker has stopped before its turn, so that no further removal joins it.
    fn drop(&mut self) {
        self.batches.close(&self.batch);
    }
}

/// A batch that has closed.
struct Running<'a> {
    cache: &'a Cache,
    batch: &'a Batch,
    members: &'a [Member],
    walks: &'a watch::Sender<Walks>,
    /// The timeout of each walk.
    patience: Duration,
}

impl Cache {
    /// Runs a batch when it is its turn. `patience` is the timeout of each walk.
    pub(super) async fn run_batch(self, opened: Opened, patience: Duration) {
        let Opened { batches, batch, walks } = &opened;
        let turn = batches.turns.acquire().await;
        let mut members = batches.close(batch);
        if !FailPoint::JoinRunningRemoval.is_set() {
            members.iter_mut().for_each(|member| member.while_open = None);
        }
        let end_turn = async {
            // The first result is that of the default backend, unless another backend is faster.
            let _ = timeout(TURN_MAX, walks.subscribe().changed()).await;
            drop(turn);
        };
        join(end_turn, Running { cache: &self, batch, members: &members, walks, patience }.run()).await;
    }
}

impl Running<'_> {
    async fn run(&self) {
        let backends = self.batch.backends.iter().copied();
        // Only Redis commands move data between keys, and they use the default backend.
        let default = self.cache.dispatcher.view.load().default_backend();
        let fenced = [default, Backend::Memory].into_iter().find(|backend| self.batch.backends.contains(backend));
        let Some(fenced) = fenced.filter(|_| !FailPoint::RemoveWithoutFence.is_set()) else {
            return self.walk_unfenced(backends.collect()).await;
        };
        let (selectors, deadline) =
            (self.members.iter().map(Member::selector).collect(), Deadline::after(self.patience));
        let Some(fence) = self.cache.dispatcher.raise_shared_fence(self.batch.namespace, selectors, deadline).await
        else {
            return self.publish(backends.map(|backend| (backend, self.skipped(true))));
        };
        let others = backends.filter(|backend| *backend != fenced);
        let (walked, skipped) =
            others.partition(|backend| *backend == Backend::Memory || fence.backends.contains(backend));
        join(self.walk_fenced(fenced, fence, skipped), self.walk_unfenced(walked)).await;
    }

    /// Walks the `fenced` backend for the members that need not wait for a transaction. Also publishes the results of the
    /// `skipped` backends.
    async fn walk_fenced(&self, fenced: Backend, mut fence: SharedFence<'_>, skipped: Vec<Backend>) {
        let free: Vec<usize> = (0..self.members.len()).filter(|at| !fence.is_held[*at]).collect();
        let mut walked = self.skipped(true);
        if !free.is_empty() {
            let walk = self.walk(fenced, &free, Some(&mut fence)).await;
            free.iter().zip(walk.results).for_each(|(at, result)| walked.results[*at] = result);
            walked.coverage = walk.coverage;
        }
        // Only that walk shows that the nodes which have named the backends were still the primaries. If it is incomplete,
        // the removals fail anyway, except those that start again.
        let is_complete = walked.coverage.as_ref().is_ok_and(Coverage::is_complete);
        let mut other = self.skipped(is_complete && !fence.has_same_primaries());
        for (own, in_fenced) in other.results.iter_mut().zip(&walked.results) {
            own.is_unfinished |= in_fenced.is_unfinished && (!is_complete || free.is_empty());
        }
        drop(fence);
        self.publish(skipped.into_iter().map(|backend| (backend, other.clone())).chain([(fenced, walked)]));
    }

    async fn walk_unfenced(&self, backends: Vec<Backend>) {
        let all: &Vec<usize> = &(0..self.members.len()).collect();
        let walk = |backend| async move { self.publish([(backend, self.walk(backend, all, None).await)]) };
        let walks: Vec<_> = backends.into_iter().map(walk).collect();
        join_all(walks).await;
    }

    /// Walks a backend for the members at these positions.
    async fn walk(&self, backend: Backend, chosen: &[usize], fence: Option<&mut SharedFence<'_>>) -> SharedWalk {
        let members = chosen.iter().map(|at| &self.members[*at]);
        let selectors = members.map(|member| (member.selector(), decode(&member.attribution).ok())).collect();
        let filter = Filter { namespace: self.batch.namespace, backend, pattern: None };
        self.cache.dispatcher.remove_shared(filter, selectors, fence, Deadline::after(self.patience)).await
    }

    /// Returns the result of a walk that was not made.
    fn skipped(&self, is_unfinished: bool) -> SharedWalk {
        let results = vec![SelectorResult { removed: 0, is_unfinished }; self.members.len()];
        SharedWalk { results, coverage: Ok(self.cache.whole()) }
    }

    fn publish(&self, walks: impl IntoIterator<Item = (Backend, SharedWalk)>) {
        self.walks.send_modify(|all| all.extend(walks));
    }
}
