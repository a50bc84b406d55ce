//! Queues a router's removals by tag or pattern, and runs each in a task that outlives its client.
//!
//! A removal raises its fence only when it leaves the queue. Until then identical ones can join it. Later ones cannot,
//! because the walk may already have passed a write that was acknowledged before them (rule O2).

use std::{
    collections::HashMap,
    sync::{Arc, Weak, atomic::AtomicU64},
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use ringhold_model::{NamespaceId, config::Backend, pattern::Lookup};
use ringhold_rpc::{Deadline, trace};
use tokio::{
    sync::{Semaphore, SemaphorePermit, watch},
    time::timeout,
};

use super::Removed;
use crate::{
    cache::{Cache, Failure, Filter, Observer, Reason},
    usage::{self, Reservation},
};

/// The most different removals that wait in one lane. Further ones are refused.
pub(super) const WAITING_MAX: usize = 1_024;
/// The memory that a removal's task is charged, without its pattern and tags.
const TASK_BYTES: usize = 4 * 1024;

/// Selects the records that match a pattern or carry one of some tags.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Removal {
    namespace: NamespaceId,
    backends: Vec<Backend>,
    pattern: Option<String>,
    tags: Vec<String>,
}

impl Removal {
    /// Selects the records of a namespace in these backends.
    pub fn new(namespace: NamespaceId, backends: &[Backend], pattern: Option<&str>, tags: &[String]) -> Self {
        Self { namespace, backends: backends.to_vec(), pattern: pattern.map(Into::into), tags: tags.to_vec() }
    }
}

/// A removal that has failed, and is safe to repeat.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FailedRemoval {
    /// The cause.
    pub failure: Failure,
    /// The number of records that were removed from the other backends.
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
    turns: Semaphore,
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

impl Cache {
    /// Runs a removal when it is its turn. It goes on if this future is dropped, and fails if neither it nor the
    /// removals ahead of it advance for `patience`.
    ///
    /// If several callers share a walk, the first gets its count, as if the others had run directly afterwards.
    pub async fn remove_queued(&self, removal: Removal, patience: Duration) -> Result<Removed, FailedRemoval> {
        usage::note_selector(&words(&removal.tags), removal.pattern.as_deref());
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
                "the router stops before some unacknowledged removals have ended"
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
        if waiting.len() >= WAITING_MAX {
            return Err(Failure::not_applied(Reason::Shed));
        }
        let mut memory = Reservation::default();
        memory.resize(TASK_BYTES + removal.tags.iter().chain(&removal.pattern).map(String::len).sum::<usize>())?;
        let (sender, outcome) = watch::channel(None);
        let ticket = Ticket { observer: Observer::with_steps(lane.steps.clone()), outcome };
        waiting.insert(removal.clone(), ticket.clone());
        drop(waiting);
        let (cache, observer, entry) = (self.clone(), ticket.observer.clone(), Waiting(lane.clone(), removal.clone()));
        let task = async move {
            let (turn, _memory) = (lane.turn(&observer, patience).await, memory);
            drop(entry);
            sender.send_replace(Some(match turn {
                Some(_) => observer.watch(cache.remove_from_backends(&removal, patience)).await,
                None => Err(Failure::not_applied(Reason::NoAnswer).into()),
            }));
        };
        self.removals.spawn(usage::inherit(trace::inherit(Box::pin(task))));
        Ok((ticket, true))
    }

    /// Walks the backends concurrently, because each step waits for a round trip to the slowest replica.
    async fn remove_from_backends(&self, removal: &Removal, patience: Duration) -> Outcome {
        let (namespace, pattern, tags) = (removal.namespace, removal.pattern.as_deref(), words(&removal.tags));
        let remove = |backend| self.remove(Filter { namespace, backend, pattern }, &tags, Deadline::after(patience));
        let walks: Vec<_> = removal.backends.iter().copied().map(remove).collect();
        let (outcomes, mut failure) = (join_all(walks).await, None);
        let mut all = self.nothing_removed();
        for outcome in outcomes {
            match outcome {
                Ok(removed) => {
                    (all.count, all.is_done) = (all.count + removed.count, all.is_done && removed.is_done);
                    all.coverage.join(&removed.coverage);
                }
                Err(failed) => failure = failure.or(Some(failed)),
            }
        }
        match failure {
            Some(failure) => Err(FailedRemoval { failure, count: all.count }),
            None => Ok(all),
        }
    }
}

impl RemovalQueue {
    fn lane(&self, removal: &Removal) -> Arc<Lane> {
        let lookup = removal.pattern.as_deref().map_or(Lookup::Tags, Lookup::of);
        let mut lanes = self.0.lock();
        lanes.get(&(removal.namespace, lookup)).and_then(Weak::upgrade).unwrap_or_else(|| {
            let turns = Semaphore::new(running_max(lookup));
            let lane = Arc::new(Lane { turns, steps: Arc::default(), waiting: Mutex::default() });
            lanes.retain(|_, lane| lane.strong_count() > 0);
            lanes.insert((removal.namespace, lookup), Arc::downgrade(&lane));
            lane
        })
    }
}

impl Lane {
    /// Waits for a turn for as long as the lane advances.
    async fn turn(&self, observer: &Observer, patience: Duration) -> Option<SemaphorePermit<'_>> {
        let mut turn = std::pin::pin!(self.turns.acquire());
        loop {
            let before = observer.steps();
            match timeout(patience, &mut turn).await {
                Ok(turn) => return turn.ok(),
                Err(_) if observer.steps() == before => return None,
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

/// Returns the most removals that run at once in a lane. A node gives a namespace two threads for scans, so more of
/// those would only hold their fences for longer. The others mostly wait for round trips.
const fn running_max(lookup: Lookup) -> usize {
    match lookup {
        Lookup::Tags => 128,
        Lookup::Prefix => 16,
        _ => 2,
    }
}

fn words(tags: &[String]) -> Vec<&str> {
    tags.iter().map(String::as_str).collect()
}
