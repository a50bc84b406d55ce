//! Which ranges have something to say to which peer.
//!
//! A peer has two queues: what it waits for, and commits that it is told of from time to time.
//! A range is in a queue at most once: its [`RangeState`](super::state::RangeState) notes that it is, under the shard's lock. The
//! queues' own locks are held for the time of a push or pop, within a shard's lock or alone.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Arc, OnceLock},
};

use parking_lot::{Mutex, RwLock};
use ringhold_model::{NodeId, RangeId};

use super::demand::Demand;

/// A primary that was asked for room is not asked again for so long (milliseconds): what it evicts for the first time may be on its way,
/// and would be too much the second time.
const ASKED_MS: u64 = 100;
/// After a primary has responded, its removals are about to arrive, and it may be asked again after this many milliseconds.
const ANSWERED_MS: u64 = 10;

/// What is called when there is something to be sent to a node.
pub(crate) type Wake = Arc<dyn Fn(NodeId) + Send + Sync>;

/// See the module.
#[derive(Default)]
pub(crate) struct Outbox {
    /// One queue a peer that there ever was something for; ascending.
    queues: RwLock<Vec<(NodeId, Queue)>>,
    wake: OnceLock<Wake>,
}

type Queue = Mutex<Said>;

#[derive(Debug, Default)]
struct Said {
    ranges: VecDeque<RangeId>,
    tells: VecDeque<RangeId>,
    /// Room that it is to make here; the newest demand, for who is refused room asks again.
    demand: Option<Demand>,
    /// It is not asked for room again before this time.
    ask_after_ms: u64,
    /// Who sends was woken and has not looked since.
    is_woken: bool,
}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").field("queues", &self.queues).finish_non_exhaustive()
    }
}

impl Outbox {
    /// Takes the first call's only.
    pub(crate) fn set_wake(&self, wake: Wake) {
        let _ = self.wake.set(wake);
    }

    /// Adds a range that is not in the queue, and wakes who sends: once for all that comes before it looks.
    pub(crate) fn push(&self, to: NodeId, range: RangeId) {
        self.add(to, |said| said.ranges.push_back(range));
    }

    /// Adds a range that has a commit to tell of.
    pub(crate) fn tell(&self, to: NodeId, range: RangeId) {
        self.add(to, |said| said.tells.push_back(range));
    }

    fn add(&self, to: NodeId, add: impl FnOnce(&mut Said)) {
        let was_woken = self.with_queue(to, |said| {
            add(said);
            std::mem::replace(&mut said.is_woken, true)
        });
        if !was_woken {
            self.wake(to);
        }
    }

    /// Wakes who sends to a node.
    pub(crate) fn wake(&self, to: NodeId) {
        if let Some(wake) = self.wake.get() {
            wake(to);
        }
    }

    /// Adds a range again that was popped and has more to say; who sends is at it already.
    pub(crate) fn push_again(&self, to: NodeId, range: RangeId) {
        self.with_queue(to, |said| said.ranges.push_back(range));
    }

    /// Who sends looks into the queue, and is woken by what comes from now on. Says how many ranges are in it.
    pub(crate) fn look(&self, to: NodeId) -> usize {
        self.with_queue(to, |said| {
            said.is_woken = false;
            said.ranges.len()
        })
    }

    /// The next ranges, at most so many.
    pub(crate) fn pop(&self, to: NodeId, max: usize) -> Vec<RangeId> {
        self.with_queue(to, |said| said.ranges.drain(..max.min(said.ranges.len())).collect())
    }

    /// The next ranges with a commit to tell of.
    pub(crate) fn pop_tells(&self, to: NodeId, max: usize) -> Vec<RangeId> {
        self.with_queue(to, |said| said.tells.drain(..max.min(said.tells.len())).collect())
    }

    /// Asks for room, unless that was done just now.
    pub(crate) fn demand(&self, of: NodeId, demand: Demand, now_ms: u64) {
        let is_asked = self.with_queue(of, |said| {
            let is_due = said.demand.is_some() || now_ms >= said.ask_after_ms;
            if is_due {
                (said.demand, said.ask_after_ms) = (Some(demand), now_ms + ASKED_MS);
            }
            is_due
        });
        if is_asked {
            self.wake(of);
        }
    }

    /// Notes that a node has made the room that it was asked for, as far as it could.
    pub(crate) fn demand_answered(&self, by: NodeId, now_ms: u64) {
        self.with_queue(by, |said| said.ask_after_ms = said.ask_after_ms.min(now_ms + ANSWERED_MS));
    }

    /// What is to be asked of a node.
    pub(crate) fn take_demand(&self, of: NodeId) -> Option<Demand> {
        self.with_queue(of, |said| said.demand.take())
    }

    fn with_queue<T>(&self, to: NodeId, f: impl FnOnce(&mut Said) -> T) -> T {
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
