//! Queues the walks over many records for the node's [blocking threads](super::threads).
//!
//! Identical lists share one walk, but only if it has not started yet, because a caller must see every write that was
//! acknowledged before its call. The connections' `in_flight_max` bounds the number of waiting calls.

use std::{
    collections::HashMap,
    sync::{
        Arc,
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
    pattern::Lookup,
    wire::{Fault, Method},
};
use ringhold_rpc::{
    Deadline,
    fair::{ThreadPermit, Threads},
};
use tokio::time::timeout_at;

use super::threads::{self, Lane};

/// A method and its encoded request.
pub(crate) type ListRequest = (Method, Bytes);

type ResponseFuture = BoxFuture<'static, Result<Bytes, Fault>>;

/// The queues in which walks over many records wait for a permit to run.
pub(crate) struct WalkQueue {
    threads: Threads,
    tag_threads: Threads,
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

impl WalkQueue {
    pub(crate) fn new(threads: Threads) -> Self {
        Self { threads, tag_threads: threads::for_tags(), waiting: Mutex::default() }
    }

    /// Waits for a permit to run a walk. Returns `None` if the method needs none.
    ///
    /// # Errors
    /// `Overloaded` once half of the remaining time has passed, because the walk would then probably not finish in
    /// time.
    pub(crate) async fn take(
        &self,
        method: Method,
        lookup: Lookup,
        namespace: NamespaceId,
        deadline: Deadline,
    ) -> Result<Option<ThreadPermit>, Fault> {
        timeout_at(half(deadline).instant(), self.turn(method, lookup, namespace)).await.map_err(|_| Fault::Overloaded)
    }

    async fn turn(&self, method: Method, lookup: Lookup, namespace: NamespaceId) -> Option<ThreadPermit> {
        let lane = match (method, lookup) {
            (Method::Purge, _) => return None,
            (Method::Scan, _) => Lane::Pages,
            (Method::Remove | Method::SharedRemove, Lookup::Prefix) => Lane::PrefixRemovals,
            (Method::Remove | Method::SharedRemove, _) => Lane::Removals,
            (_, Lookup::Prefix) => Lane::PrefixLists,
            _ => Lane::Lists,
        };
        let threads = if lookup == Lookup::Tags { &self.tag_threads } else { &self.threads };
        Some(threads.take(namespace.into(), lane as u8).await)
    }

    /// Serves a key listing or count. Identical requests that wait at the same time share one walk over the records,
    /// which `walk` starts.
    ///
    /// # Errors
    /// `Overloaded`, as for [`WalkQueue::take`].
    pub(crate) async fn share<F>(
        self: &Arc<Self>,
        request: ListRequest,
        lookup: Lookup,
        namespace: NamespaceId,
        deadline: Deadline,
        walk: impl FnOnce(Option<ThreadPermit>) -> F + Send + 'static,
    ) -> Result<Vec<u8>, Fault>
    where
        F: Future<Output = Result<Vec<u8>, Fault>> + Send,
    {
        let mut joined = self.join(request, lookup, namespace, walk);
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
        lookup: Lookup,
        namespace: NamespaceId,
        walk: impl FnOnce(Option<ThreadPermit>) -> F + Send + 'static,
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
            let turn = entry.turns.turn(entry.request.0, lookup, namespace).await;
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

/// A guard that removes a request from `WalkQueue::waiting` when its walk starts or is cancelled.
struct Entry {
    turns: Arc<WalkQueue>,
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
        turns: Arc<WalkQueue>,
        walks: Arc<AtomicUsize>,
        gate: Arc<watch::Sender<bool>>,
    }

    impl Lister {
        fn new() -> Self {
            Self {
                turns: Arc::new(WalkQueue::new(threads::new())),
                walks: Arc::default(),
                gate: Arc::new(watch::Sender::new(false)),
            }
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
            self.turns
                .share(request, Lookup::Scan, NamespaceId(1), Deadline::after(Duration::from_millis(ms)), walk)
                .await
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
        let removal =
            node.turns.take(Method::Remove, Lookup::Scan, NamespaceId(1), Deadline::after(Duration::ZERO)).await;
        assert!(removal.is_ok_and(|turn| turn.is_some()), "removals have turns of their own");
    }

    #[tokio::test(start_paused = true)]
    async fn a_walk_is_cancelled_when_its_last_caller_stops_waiting() {
        let node = Lister::new();
        let wait = Duration::from_millis(50);
        let first = tokio::time::timeout(wait, node.list("a", 1_000)).await;
        assert!(first.is_err());
        assert_eq!(node.turns.threads.free(), threads::THREADS_MAX, "its turn is free again");
    }

    #[tokio::test(start_paused = true)]
    async fn tags_get_a_thread_while_scans_hold_all_others() {
        let turns = WalkQueue::new(threads::new());
        let take = |method, lookup| turns.take(method, lookup, NamespaceId(1), Deadline::after(Duration::from_secs(1)));
        let _removals = join!(take(Method::Remove, Lookup::Scan), take(Method::Remove, Lookup::Scan));
        assert!(take(Method::Remove, Lookup::Prefix).await.is_ok(), "a prefix does not queue behind scans");
        let _counts = join!(take(Method::Count, Lookup::Scan), take(Method::Count, Lookup::Scan));
        assert_eq!(turns.threads.free(), 0);
        for method in [Method::Remove, Method::TaggedKeys] {
            assert!(take(method, Lookup::Tags).await.is_ok(), "{method:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_queue_of_one_namespace_does_not_hold_up_another() {
        let (turns, work) = (WalkQueue::new(threads::new()), Duration::from_millis(100));
        for method in [Method::Remove, Method::Scan, Method::Survey] {
            let start = Instant::now();
            let waited = async |namespace| {
                let turn = turns.take(method, Lookup::Scan, NamespaceId(namespace), Deadline::after(100 * work)).await;
                let waited = start.elapsed();
                tokio::time::sleep(work).await;
                turn.map(|_| waited)
            };
            let (busy, calm) = join!(futures_util::future::join_all([1; 20].map(&waited)), waited(2));
            assert_eq!(busy[..2], [Ok(Duration::ZERO), Ok(Duration::ZERO)], "one namespace may use two threads");
            assert_eq!(calm, Ok(Duration::ZERO));
        }
    }
}
