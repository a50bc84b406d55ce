//! Tracks which ranges have messages for which peer, and wakes the peer's sender.
//!
//! Each peer has three queues of ranges: for messages to send at once, for commit notices, which may be delayed, and for
//! chunks, which yield to both. A range is in each queue at most once.

use std::{
    collections::{BTreeSet, VecDeque},
    fmt,
    sync::{Arc, OnceLock},
};

use parking_lot::{Mutex, RwLock};
use ringhold_model::{NodeId, RangeId};

use super::shortage::RoomRequest;
use crate::seal::DictionaryId;

/// The shortest interval between eviction requests to one primary. The evictions for the first request may still be in
/// flight, and a second one would evict too much.
const ROOM_REQUEST_INTERVAL_MS: u64 = 100;
/// The milliseconds between a primary's response to an eviction request and the next request to that primary. The pause
/// lets the removals that the primary has ordered arrive first.
const ROOM_RETRY_MS: u64 = 10;

/// The callback that wakes the sender for a node.
pub(crate) type Wake = Arc<dyn Fn(NodeId) + Send + Sync>;

/// The queues of ranges with pending messages, for all peers.
#[derive(Default)]
pub(crate) struct Outbox {
    /// The queues of every peer that has ever had a message, sorted by node id.
    queues: RwLock<Vec<(NodeId, Queue)>>,
    wake: OnceLock<Wake>,
}

/// The messages that are queued for one peer and may not be delayed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    pub ranges: usize,
    /// Whether dictionaries or an offer of them are queued.
    pub has_dictionaries: bool,
}

type Queue = Mutex<PeerQueues>;

#[derive(Debug, Default)]
struct PeerQueues {
    ranges: VecDeque<RangeId>,
    commit_notices: VecDeque<RangeId>,
    fills: VecDeque<RangeId>,
    /// The dictionaries that the peer has asked for.
    dictionaries: BTreeSet<DictionaryId>,
    /// Whether the peer is to be told this node's current dictionaries.
    is_offer_due: bool,
    /// The unsent eviction request for this peer. Only the newest is kept, because a write that still lacks room makes
    /// a new one.
    room_request: Option<RoomRequest>,
    /// The earliest time for the next eviction request.
    next_request_ms: u64,
    /// Whether the sender has been woken and has not checked the queue since.
    is_woken: bool,
}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").field("queues", &self.queues).finish_non_exhaustive()
    }
}

impl Outbox {
    /// Sets the wake callback. Calls after the first are ignored.
    pub(crate) fn set_wake(&self, wake: Wake) {
        let _ = self.wake.set(wake);
    }

    /// Queues a range that is not queued yet, and wakes the sender unless a wake-up is already pending.
    pub(crate) fn push(&self, to: NodeId, range: RangeId) {
        self.add(to, |queue| queue.ranges.push_back(range));
    }

    /// Queues a range that has only a commit notice to send.
    pub(crate) fn push_notice(&self, to: NodeId, range: RangeId) {
        self.add(to, |queue| queue.commit_notices.push_back(range));
    }

    fn add(&self, to: NodeId, add: impl FnOnce(&mut PeerQueues)) {
        let was_woken = self.with_queue(to, |queue| {
            add(queue);
            std::mem::replace(&mut queue.is_woken, true)
        });
        if !was_woken {
            self.wake(to);
        }
    }

    /// Wakes the sender for a node.
    pub(crate) fn wake(&self, to: NodeId) {
        if let Some(wake) = self.wake.get() {
            wake(to);
        }
    }

    /// Queues a range again that has more messages. The sender is running already, so it is not woken.
    pub(crate) fn push_again(&self, to: NodeId, range: RangeId) {
        self.with_queue(to, |queue| queue.ranges.push_back(range));
    }

    /// Returns what is queued, and re-arms the wake-up for whatever is queued from now on.
    pub(crate) fn begin_drain(&self, to: NodeId) -> Backlog {
        self.with_queue(to, |queue| {
            queue.is_woken = false;
            Backlog {
                ranges: queue.ranges.len(),
                has_dictionaries: queue.is_offer_due || !queue.dictionaries.is_empty(),
            }
        })
    }

    /// Queues dictionaries that a peer lacks.
    pub(crate) fn push_dictionaries(&self, to: NodeId, ids: &[DictionaryId]) {
        self.add(to, |queue| queue.dictionaries.extend(ids));
    }

    pub(crate) fn pop_dictionary(&self, to: NodeId) -> Option<DictionaryId> {
        self.with_queue(to, |queue| queue.dictionaries.pop_first())
    }

    /// Queues an offer of this node's current dictionaries.
    pub(crate) fn push_offer(&self, to: NodeId) {
        self.add(to, |queue| queue.is_offer_due = true);
    }

    pub(crate) fn take_offer(&self, to: NodeId) -> bool {
        self.with_queue(to, |queue| std::mem::take(&mut queue.is_offer_due))
    }

    /// Removes and returns at most `max` ranges from the queue.
    pub(crate) fn pop(&self, to: NodeId, max: usize) -> Vec<RangeId> {
        self.with_queue(to, |queue| queue.ranges.drain(..max.min(queue.ranges.len())).collect())
    }

    /// Removes and returns at most `max` ranges from the queue of commit notices.
    pub(crate) fn pop_notices(&self, to: NodeId, max: usize) -> Vec<RangeId> {
        self.with_queue(to, |queue| queue.commit_notices.drain(..max.min(queue.commit_notices.len())).collect())
    }

    /// Queues a range whose fill can go on, without waking the sender. A range goes first if the peer has reserved room
    /// for it, so that few such reservations exist at once.
    pub(crate) fn push_fill(&self, to: NodeId, range: RangeId, is_prepared: bool) {
        self.with_queue(to, |queue| {
            if !queue.fills.contains(&range) {
                queue.fills.insert(if is_prepared { 0 } else { queue.fills.len() }, range);
            }
        });
    }

    pub(crate) fn pop_fill(&self, to: NodeId) -> Option<RangeId> {
        self.with_queue(to, |queue| queue.fills.pop_front())
    }

    pub(crate) fn has_ranges(&self, to: NodeId) -> bool {
        self.with_queue(to, |queue| !queue.ranges.is_empty())
    }

    pub(crate) fn has_fills(&self, to: NodeId) -> bool {
        self.with_queue(to, |queue| !queue.fills.is_empty())
    }

    /// Queues an eviction request for the primary `of`, unless one was sent very recently.
    pub(crate) fn request_room(&self, of: NodeId, room_request: RoomRequest, now_ms: u64) {
        let is_queued = self.with_queue(of, |queue| {
            let is_due = queue.room_request.is_some() || now_ms >= queue.next_request_ms;
            if is_due {
                (queue.room_request, queue.next_request_ms) = (Some(room_request), now_ms + ROOM_REQUEST_INTERVAL_MS);
            }
            is_due
        });
        if is_queued {
            self.wake(of);
        }
    }

    /// Records that the primary `by` has responded to an eviction request, which lets the next request be sent sooner.
    pub(crate) fn note_room_response(&self, by: NodeId, now_ms: u64) {
        self.with_queue(by, |queue| queue.next_request_ms = queue.next_request_ms.min(now_ms + ROOM_RETRY_MS));
    }

    /// Removes and returns the unsent eviction request for a node.
    pub(crate) fn take_room_request(&self, of: NodeId) -> Option<RoomRequest> {
        self.with_queue(of, |queue| queue.room_request.take())
    }

    fn with_queue<T>(&self, to: NodeId, f: impl FnOnce(&mut PeerQueues) -> T) -> T {
        let find = |queues: &[(NodeId, Queue)]| queues.binary_search_by_key(&to, |(node, _)| *node);
        let queues = self.queues.read();
        if let Ok(at) = find(&queues) {
            return f(&mut queues[at].1.lock());
        }
        drop(queues);
        let mut queues = self.queues.write();
        let at = find(&queues).unwrap_or_else(|at| {
            queues.insert(at, (to, Queue::default()));
            at
        });
        f(queues[at].1.get_mut())
    }
}
