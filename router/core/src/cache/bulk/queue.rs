//! Queues a router's removals by tag or pattern, and runs each in a task that outlives its client.
//!
//! A removal raises its fence only when it leaves the queue. Until then identical ones can join it. Later ones cannot,
//! because the walk may already have passed a write that was acknowledged before them (rule O2).
//!
//! A removal by tag or prefix first tries to [share](super::sharing) a walk with others. It needs a turn of its own only
//! if that leaves it unfinished.

use std::{
    collections::HashMap,
    sync::{Arc, Weak, atomic::AtomicU64},
    time::Duration,
};

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use ringhold_model::{NamespaceId, config::Backend, pattern::Lookup, wire::SelectorResult};
use ringhold_rpc::{Deadline, trace};
use tokio::{
    sync::{OnceCell, OwnedSemaphorePermit, Semaphore, watch},
    time::{Instant, timeout},
};

use super::{
    Removed,
    sharing::{Batches, Member, Place},
};
use crate::{
    cache::{Cache, Failure, Filter, Observer, Reason, dispatch::note_step},
    usage::{self, Reservation},
    view::View,
};

/// The most different removals that wait or share a walk in one lane. Further ones are refused.
pub(super) const WAITING_MAX: usize = 1_024;
/// The memory that a removal's task is charged, without its pattern and tags.
const TASK_BYTES: usize = 4 * 1024;

/// Selects the records that match a pattern or carry one of some tags.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Removal {
    pub(super) namespace: NamespaceId,
    pub(super) backends: Vec<Backend>,
    pub(super) pattern: Option<String>,
    pub(super) tags: Vec<String>,
}

impl Removal {
    /// Selects the records of a namespace in these backends.
    pub fn new(namespace: NamespaceId, backends: &[Backend], pattern: Option<&str>, tags: &[String]) -> Self {
        Self { namespace, backends: backends.to_vec(), pattern: pattern.map(Into::into), tags: tags.to_vec() }
    }

    pub(super) fn tags(&self) -> Vec<&str> {
        self.tags.iter().map(String::as_str).collect()
    }
}

/// A removal that has failed, and is safe to repeat.
#[derive(Clone, Debug)]
pub struct FailedRemoval {
    /// The cause.
    pub failure: Failure,
    /// The number of records that are known to have been removed.
    pub count: u64,
}

impl From<Failure> for FailedRemoval {
    fn from(failure: Failure) -> Self {
        Self { failure, count: 0 }
    }
}

type Outcome = Result<Removed, FailedRemoval>;

/// The lanes in use, which all workers of a router share.
#[derive(Debug, Default)]
pub(in crate::cache) struct RemovalQueue(Mutex<HashMap<(NamespaceId, Lookup), Weak<Lane>>>);

/// The removals of one namespace that find their records in the same way.
#[derive(Debug)]
struct Lane {
    lookup: Lookup,
    /// The room for [`WAITING_MAX`] removals that have no turn of their own.
    room: Arc<Semaphore>,
    turns: Arc<Semaphore>,
    batches: Arc<Batches>,
    /// Counts the steps of all its removals.
    steps: Arc<AtomicU64>,
    waiting: Mutex<HashMap<Arc<Removal>, Ticket>>,
}

/// A caller's access to the progress and the outcome of a removal.
#[derive(Clone, Debug)]
struct Ticket {
    observer: Observer,
    outcome: watch::Receiver<Option<Outcome>>,
}

/// A removal's entry in [`Lane::waiting`]. Once it is dropped, no other removal can join.
struct Waiting(Arc<Lane>, Arc<Removal>);

/// The task of one removal.
struct Job {
    lane: Arc<Lane>,
    removal: Arc<Removal>,
    observer: Observer,
    patience: Duration,
    /// The removal's place in a batch, if it shares a walk.
    place: Option<Place>,
    /// The guards that are dropped when the removal gets its turn.
    until_turn: Mutex<Option<(OwnedSemaphorePermit, Option<Waiting>)>>,
    /// The turn, which the walks over all backends share. It holds `None` if the lane has stalled.
    turn: OnceCell<Option<OwnedSemaphorePermit>>,
}

impl Cache {
    /// Runs a removal when it is its turn. It goes on if this future is dropped, and fails if neither it nor the
    /// removals ahead of it advance for `patience`.
    ///
    /// If several callers share a walk, the first gets its count, as if the others had run directly afterwards.
    pub async fn remove_queued(&self, removal: Removal, patience: Duration) -> Result<Removed, FailedRemoval> {
        usage::note_selector(&removal.tags(), removal.pattern.as_deref());
        let (mut ticket, is_first) = self.enqueue(Arc::new(removal), patience)?;
        ticket.observer.show_in_current_request();
        let outcome = ticket.outcome.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone());
        // There is no outcome if the worker that ran the removal has stopped.
        match outcome.ok_or_else(|| Failure::unknown(Reason::NoAnswer))? {
            outcome if is_first => outcome,
            Ok(removed) => Ok(Removed { count: 0, ..removed }),
            Err(failed) => Err(failed.failure.into()),
        }
    }

    /// Waits until this worker's removals have ended, but no longer than `longest`.
    pub async fn finish_removals(&self, longest: Duration) {
        self.removals.close();
        if timeout(longest, self.removals.wait()).await.is_err() {
            tracing::warn!(
                count = self.removals.len(),
                "the router stops before some unacknowledged bulk deletions have finished; their items may remain"
            );
        }
    }

    /// Joins an identical removal that is waiting, or starts a task. Also returns whether it has started one.
    fn enqueue(&self, removal: Arc<Removal>, patience: Duration) -> Result<(Ticket, bool), Failure> {
        let lane = self.admission.removals.lane(&removal);
        let mut waiting = lane.waiting.lock();
        if let Some(ticket) = waiting.get(&removal) {
            return Ok((ticket.clone(), false));
        }
        let room = lane.room.clone().try_acquire_owned().map_err(|_| Failure::not_applied(Reason::Shed))?;
        let mut memory = Reservation::default();
        memory.resize(TASK_BYTES + removal.tags.iter().chain(&removal.pattern).map(String::len).sum::<usize>())?;
        let (sender, outcome) = watch::channel(None);
        let ticket = Ticket { observer: Observer::with_steps(lane.steps.clone()), outcome };
        waiting.insert(removal.clone(), ticket.clone());
        drop(waiting);
        let mut entry = Some(Waiting(lane.clone(), removal.clone()));
        let is_shared = lane.lookup != Lookup::Scan && !removal.backends.is_empty();
        // This precedes joining a batch, which another worker may start at once.
        let start = (Instant::now(), self.dispatcher.view.load_full());
        let place = entry.take_if(|_| is_shared).map(|entry| self.share(entry, patience));
        let (observer, until_turn) = (ticket.observer.clone(), Mutex::new(Some((room, entry))));
        let (cache, job) =
            (self.clone(), Job { lane, removal, observer, patience, place, until_turn, turn: OnceCell::new() });
        self.spawn_removal(Box::pin(async move {
            let _memory = memory;
            sender.send_replace(Some(job.observer.watch(cache.remove_from_backends(&job, start)).await));
        }));
        Ok((ticket, true))
    }

    /// Adds a waiting removal to a batch. The attribution is taken here, because it comes from the caller's task.
    fn share(&self, entry: Waiting, patience: Duration) -> Place {
        let (batches, removal, attribution) = (entry.0.batches.clone(), entry.1.clone(), self.dispatcher.attribution());
        let (place, opened) = batches.join(Member { removal, attribution, while_open: Some(Box::new(entry)) });
        if let Some(opened) = opened {
            self.spawn_removal(Box::pin(self.clone().run_batch(opened, patience)));
        }
        place
    }

    fn spawn_removal(&self, task: BoxFuture<'static, ()>) {
        self.removals.spawn(usage::inherit(trace::inherit(task)));
    }

    /// Walks the backends concurrently, because each step waits for a round trip to the slowest replica.
    ///
    /// If a warm-up may have copied an item to a backend that was already walked, all are walked again (rule O4). Several
    /// warm-ups can pass the item on, so that is repeated while it finds something, once for each other backend at most.
    async fn remove_from_backends(&self, job: &Job, mut start: (Instant, Arc<View>)) -> Outcome {
        let (view, backends) = (&self.dispatcher.view, &job.removal.backends);
        let walks: Vec<_> = backends.iter().map(|backend| self.remove_from(job, *backend)).collect();
        let mut all = merged(self.nothing_removed(), join_all(walks).await)?;
        for _ in 1..backends.len() {
            if !all.is_done || !view.may_have_warmed(job.removal.namespace, (start.0, &start.1)) {
                break;
            }
            let count_before = all.count;
            start = (Instant::now(), view.load_full());
            let walks: Vec<_> = backends.iter().map(|backend| self.remove_alone(job, *backend, 0)).collect();
            // The earlier walks have had their effect, whatever a failure of these says.
            all = merged(all, join_all(walks).await)
                .map_err(|failed| FailedRemoval { failure: Failure::unknown(failed.failure.reason), ..failed })?;
            if all.count == count_before {
                break;
            }
        }
        Ok(all)
    }

    async fn remove_from(&self, job: &Job, backend: Backend) -> Outcome {
        let Some(place) = &job.place else { return self.remove_alone(job, backend, 0).await };
        let (SelectorResult { removed: count, is_unfinished }, coverage) = place.result(backend).await;
        if is_unfinished {
            note_step(|progress| progress.removed += count);
            return self.remove_alone(job, backend, count).await;
        }
        let coverage = coverage.map_err(|failure| FailedRemoval { failure, count })?;
        Ok(Removed { count, is_done: coverage.is_complete(), coverage, is_estimate: false })
    }

    /// Walks all ranges of a backend in the removal's own turn. `count` records have been removed before.
    fn remove_alone<'a>(&'a self, job: &'a Job, backend: Backend, count: u64) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            if job.turn.get_or_init(|| job.wait_for_turn()).await.is_none() {
                let failure = if count == 0 { Failure::not_applied } else { Failure::unknown };
                return Err(FailedRemoval { failure: failure(Reason::NoAnswer), count });
            }
            let filter = Filter { namespace: job.removal.namespace, backend, pattern: job.removal.pattern.as_deref() };
            match self.remove(filter, &job.removal.tags(), Deadline::after(job.patience)).await {
                Ok(removed) => Ok(Removed { count: count + removed.count, ..removed }),
                Err(failure) => Err(FailedRemoval { failure, count }),
            }
        })
    }
}

impl RemovalQueue {
    fn lane(&self, removal: &Removal) -> Arc<Lane> {
        let lookup = removal.pattern.as_deref().map_or(Lookup::Tags, Lookup::of);
        let mut lanes = self.0.lock();
        lanes.get(&(removal.namespace, lookup)).and_then(Weak::upgrade).unwrap_or_else(|| {
            let lane = Arc::new(Lane {
                lookup,
                room: Arc::new(Semaphore::new(WAITING_MAX)),
                turns: Arc::new(Semaphore::new(running_max(lookup))),
                batches: Arc::new(Batches::new()),
                steps: Arc::default(),
                waiting: Mutex::default(),
            });
            lanes.retain(|_, lane| lane.strong_count() > 0);
            lanes.insert((removal.namespace, lookup), Arc::downgrade(&lane));
            lane
        })
    }
}

impl Job {
    /// Waits for a turn for as long as the lane advances.
    async fn wait_for_turn(&self) -> Option<OwnedSemaphorePermit> {
        let _until_turn = self.until_turn.lock().take();
        let mut turn = std::pin::pin!(self.lane.turns.clone().acquire_owned());
        loop {
            let before = self.observer.steps();
            match timeout(self.patience, &mut turn).await {
                Ok(turn) => return turn.ok(),
                Err(_) if self.observer.steps() == before => return None,
                Err(_) => {}
            }
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.waiting.lock().remove(&self.1);
    }
}

/// Adds the outcomes of walks to `all`.
pub(super) fn merged(mut all: Removed, outcomes: Vec<Outcome>) -> Outcome {
    let mut failure = None;
    for outcome in outcomes {
        match outcome {
            Ok(removed) => {
                all.is_estimate |= removed.is_estimate;
                (all.count, all.is_done) = (all.count + removed.count, all.is_done && removed.is_done);
                all.coverage.join(&removed.coverage);
            }
            Err(failed) => (all.count, failure) = (all.count + failed.count, failure.or(Some(failed.failure))),
        }
    }
    match failure {
        Some(failure) => Err(FailedRemoval { failure, count: all.count }),
        None => Ok(all),
    }
}

/// Returns the most removals that run at once in a lane. A node gives a namespace two threads for scans, so more of
/// those would only hold their fences for longer. The others mostly wait for round trips.
const fn running_max(lookup: Lookup) -> usize {
    match lookup {
        Lookup::Tags => 128,
        Lookup::Prefix => 16,
        _ => 2,
    }
}
