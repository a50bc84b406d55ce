//! Limits the number of concurrent walks over many records, so that CPU time is left for reads, writes and lease
//! renewals. A *turn* is the permit to run one walk.
//!
//! ```text
//! lists, counts ──► equal ones together ─┐
//! surveys ───────────────────────────────┴► LISTS_MAX ──┐
//! pages of scans ─────────────────────────► PAGES_MAX ──┼──► blocking threads
//! removals by tag or pattern ─────────────► REMOVALS_MAX┘
//! ```
//!
//! The queues are separate, so lists delay neither removals nor cursor-based scans. Identical lists share one walk, but
//! only if it has not started yet, because a caller must see every write that was acknowledged before its call. The
//! connections' `in_flight_max` bounds the number of waiting calls.

use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use bytes::Bytes;
use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared, WeakShared},
};
use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId,
    wire::{Fault, Method},
};
use ringhold_rpc::Deadline;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout_at,
};

/// Maximum number of key listings, counts and surveys that run concurrently.
const LISTS_MAX: usize = 2;
/// Maximum number of scan and export pages that are gathered concurrently.
const PAGES_MAX: usize = 2;
/// Maximum number of concurrent removals by tag or pattern.
const REMOVALS_MAX: usize = 2;
/// Maximum number of concurrent walks of all kinds.
pub(super) const TURNS_MAX: usize = LISTS_MAX + PAGES_MAX + REMOVALS_MAX;

/// The permit to run one walk. It is released on drop.
pub(super) struct Turn {
    _shared: OwnedSemaphorePermit,
    _own: OwnedSemaphorePermit,
}

/// The permits for one kind of walk over many records, shared fairly among namespaces. A namespace may have at most as
/// many calls running or in the `shared` queue as there are permits. Its further calls wait in its `own` queue, so that
/// they cannot crowd out other namespaces.
struct Queue {
    turns: usize,
    shared: Arc<Semaphore>,
    own: Mutex<HashMap<NamespaceId, Weak<Semaphore>>>,
}

impl Queue {
    fn new(turns: usize) -> Self {
        Self { turns, shared: Arc::new(Semaphore::new(turns)), own: Mutex::default() }
    }

    async fn take(&self, namespace: NamespaceId) -> Option<Turn> {
        let own = self.queue_of(namespace).acquire_owned().await.ok()?;
        Some(Turn { _shared: self.shared.clone().acquire_owned().await.ok()?, _own: own })
    }

    fn queue_of(&self, namespace: NamespaceId) -> Arc<Semaphore> {
        let mut queues = self.own.lock();
        if let Some(queue) = queues.get(&namespace).and_then(Weak::upgrade) {
            return queue;
        }
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = Arc::new(Semaphore::new(self.turns));
        queues.insert(namespace, Arc::downgrade(&queue));
        queue
    }
}

/// A method and its encoded request.
pub(super) type ListRequest = (Method, Bytes);

type ResponseFuture = BoxFuture<'static, Result<Bytes, Fault>>;

/// The queues in which walks over many records wait for a permit to run.
pub(crate) struct Turns {
    lists: Queue,
    pages: Queue,
    removals: Queue,
    /// The key listings and counts that have not started yet, which identical requests can still join.
    waiting: Mutex<HashMap<ListRequest, QueuedList>>,
}

struct QueuedList {
    response: WeakShared<ResponseFuture>,
    has_begun: Arc<AtomicBool>,
}

/// One walk that is shared by identical requests. It is cancelled when the last of them stops waiting.
struct SharedWalk {
    response: Shared<ResponseFuture>,
    has_begun: Arc<AtomicBool>,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            lists: Queue::new(LISTS_MAX),
            pages: Queue::new(PAGES_MAX),
            removals: Queue::new(REMOVALS_MAX),
            waiting: Mutex::default(),
        }
    }
}

impl Turns {
    /// Waits for a permit to run a walk. Returns `None` if the method needs none.
    ///
    /// # Errors
    /// `Overloaded` once half of the remaining time has passed, because the walk would then probably not finish in
    /// time.
    pub(super) async fn take(
        &self,
        method: Method,
        namespace: NamespaceId,
        deadline: Deadline,
    ) -> Result<Option<Turn>, Fault> {
        let turns = match method {
            Method::Scan => &self.pages,
            Method::Remove => &self.removals,
            Method::FirstKeys | Method::TaggedKeys | Method::Count | Method::Survey => &self.lists,
            _ => return Ok(None),
        };
        let turn = timeout_at(half(deadline).instant(), turns.take(namespace)).await;
        turn.map_err(|_| Fault::Overloaded)
    }

    /// Serves a key listing or count. Identical requests that wait at the same time share one walk over the records,
    /// which `walk` starts.
    ///
    /// # Errors
    /// `Overloaded`, as for [`Turns::take`].
    pub(super) async fn share<F>(
        self: &Arc<Self>,
        request: ListRequest,
        namespace: NamespaceId,
        deadline: Deadline,
        walk: impl FnOnce(Option<Turn>) -> F + Send + 'static,
    ) -> Result<Vec<u8>, Fault>
    where
        F: Future<Output = Result<Vec<u8>, Fault>> + Send,
    {
        let mut joined = self.join(request, namespace, walk);
        let response = match timeout_at(half(deadline).instant(), &mut joined.response).await {
            Ok(response) => response,
            Err(_) if joined.has_begun.load(SeqCst) => joined.response.await,
            Err(_) => Err(Fault::Overloaded),
        };
        response.map(Vec::from)
    }

    fn join<F>(
        self: &Arc<Self>,
        request: ListRequest,
        namespace: NamespaceId,
        walk: impl FnOnce(Option<Turn>) -> F + Send + 'static,
    ) -> SharedWalk
    where
        F: Future<Output = Result<Vec<u8>, Fault>> + Send,
    {
        let mut waiting = self.waiting.lock();
        if let Some(known) = waiting.get(&request)
            && let Some(response) = known.response.upgrade()
        {
            return SharedWalk { response, has_begun: known.has_begun.clone() };
        }
        let has_begun = Arc::<AtomicBool>::default();
        let (entry, begun) = (Entry { turns: self.clone(), request: request.clone() }, has_begun.clone());
        let response = async move {
            let turn = entry.turns.lists.take(namespace).await;
            // The walk is about to start, so remove it from the waiting list. A request that joined it later could miss
            // writes that were acknowledged before that request.
            drop(entry);
            begun.store(true, SeqCst);
            walk(turn).await.map(Bytes::from)
        };
        let response = response.boxed().shared();
        if let Some(weak) = response.downgrade() {
            waiting.insert(request, QueuedList { response: weak, has_begun: has_begun.clone() });
        }
        SharedWalk { response, has_begun }
    }
}

/// A guard that removes a request from `Turns::waiting` when its walk starts or is cancelled.
struct Entry {
    turns: Arc<Turns>,
    request: ListRequest,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.turns.waiting.lock().remove(&self.request);
    }
}

/// Returns the deadline halfway between now and `deadline`.
fn half(deadline: Deadline) -> Deadline {
    Deadline::after(deadline.remaining() / 2)
}

#[cfg(test)]
mod tests {
    use std::{sync::atomic::AtomicUsize, time::Duration};

    use tokio::{join, sync::watch, time::Instant};

    use super::*;

    /// A fake node whose walks are counted, and block until a gate opens.
    #[derive(Clone)]
    struct Lister {
        turns: Arc<Turns>,
        walks: Arc<AtomicUsize>,
        gate: Arc<watch::Sender<bool>>,
    }

    impl Lister {
        fn new() -> Self {
            Self { turns: Arc::default(), walks: Arc::default(), gate: Arc::new(watch::Sender::new(false)) }
        }

        /// Requests a list. The response is the number of the walk that served it.
        async fn list(&self, what: &'static str, ms: u64) -> Result<Vec<u8>, Fault> {
            let (walks, mut gate) = (self.walks.clone(), self.gate.subscribe());
            let walk = async move |turn| {
                let number = walks.fetch_add(1, SeqCst) as u8;
                gate.wait_for(|is_open| *is_open).await.expect("the gate stays");
                drop(turn);
                Ok(vec![number])
            };
            let request = (Method::Count, Bytes::from_static(what.as_bytes()));
            self.turns.share(request, NamespaceId(1), Deadline::after(Duration::from_millis(ms)), walk).await
        }

        fn walks(&self) -> usize {
            self.walks.load(SeqCst)
        }

        async fn open(&self) {
            tokio::time::sleep(Duration::from_millis(10)).await;
            self.gate.send_replace(true);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn identical_waiting_lists_share_a_walk_until_it_starts() {
        let node = Lister::new();
        // The first two requests take both permits, so all others wait.
        let (a, b, c, d, other, ()) = join!(
            node.list("a", 1_000),
            node.list("a", 1_000),
            node.list("a", 1_000),
            node.list("a", 1_000),
            node.list("b", 1_000),
            node.open()
        );
        assert_eq!((a, b), (Ok(vec![0]), Ok(vec![1])), "the first had begun when the second asked");
        assert_eq!((c.clone(), other), (Ok(vec![2]), Ok(vec![3])));
        assert_eq!(d, c);
        assert!(node.turns.waiting.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_without_a_turn_fails_at_half_its_deadline_and_a_started_one_continues() {
        let node = Lister::new();
        let start = Instant::now();
        let refused = async {
            let refused = node.list("c", 1_000).await;
            (refused, start.elapsed())
        };
        let (a, b, (refused, after), ()) = join!(node.list("a", 1_000), node.list("b", 1_000), refused, async {
            tokio::time::sleep(Duration::from_millis(900)).await;
            node.open().await;
        });
        assert_eq!((a, b), (Ok(vec![0]), Ok(vec![1])));
        assert_eq!((refused, after), (Err(Fault::Overloaded), Duration::from_millis(500)));
        assert_eq!(node.walks(), 2, "nobody looks for one that has gone");
        assert!(node.turns.waiting.lock().is_empty());
        let removal = node.turns.take(Method::Remove, NamespaceId(1), Deadline::after(Duration::ZERO)).await;
        assert!(removal.is_ok_and(|turn| turn.is_some()), "removals have turns of their own");
    }

    #[tokio::test(start_paused = true)]
    async fn a_walk_is_cancelled_when_its_last_caller_stops_waiting() {
        let node = Lister::new();
        let wait = Duration::from_millis(50);
        let first = tokio::time::timeout(wait, node.list("a", 1_000)).await;
        assert!(first.is_err());
        assert_eq!(node.turns.lists.shared.available_permits(), LISTS_MAX, "its turn is free again");
    }

    #[tokio::test(start_paused = true)]
    async fn the_queue_of_one_namespace_does_not_hold_up_another() {
        let (turns, work) = (Turns::default(), Duration::from_millis(100));
        for method in [Method::Remove, Method::Scan, Method::Survey] {
            let start = Instant::now();
            let waited = async |namespace| {
                let turn = turns.take(method, NamespaceId(namespace), Deadline::after(100 * work)).await;
                let waited = start.elapsed();
                tokio::time::sleep(work).await;
                turn.map(|_| waited)
            };
            let (busy, calm) = join!(futures_util::future::join_all([1; 20].map(&waited)), waited(2));
            assert_eq!(busy[..2], [Ok(Duration::ZERO), Ok(Duration::ZERO)], "one namespace may use all turns");
            assert_eq!(calm, Ok(work));
        }
    }
}
