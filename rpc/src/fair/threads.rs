//! Shares a few blocking threads among tenants by the time for which they have held them. Work that would block a
//! worker for too long runs on these threads.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::oneshot, time::Instant};

use super::Share;

/// The permits to run on a blocking thread. Clones share them.
#[derive(Clone, Debug)]
pub struct Threads(Arc<Mutex<State>>);

/// One queue of work: a tenant's share, and a number that keeps different kinds of its work from delaying each other.
type Lane = (Share, u8);

#[derive(Debug)]
struct State {
    free: usize,
    lane_max: usize,
    /// The lanes that hold a permit or wait for one.
    lanes: BTreeMap<Lane, LaneState>,
}

#[derive(Debug)]
struct LaneState {
    used: Duration,
    running: usize,
    waiters: VecDeque<oneshot::Sender<ThreadPermit>>,
}

/// The permit to use one thread. Dropping it charges the time for which it was held, and passes the thread on.
#[derive(Debug)]
pub struct ThreadPermit {
    /// `None` if the permit was never delivered.
    threads: Option<Threads>,
    lane: Lane,
    since: Instant,
}

impl Threads {
    /// Creates `count` permits, of which one lane may hold `lane_max`.
    pub fn new(count: usize, lane_max: usize) -> Self {
        Self(Arc::new(Mutex::new(State { free: count, lane_max, lanes: BTreeMap::new() })))
    }

    /// Waits for a permit. The next free one goes to the waiting lane that has used the least time.
    pub async fn take(&self, share: Share, kind: u8) -> ThreadPermit {
        let (sender, receiver) = oneshot::channel();
        {
            let mut state = self.0.lock();
            let used = state.lanes.values().map(|lane| lane.used).min().unwrap_or_default();
            let new = || LaneState { used, running: 0, waiters: VecDeque::new() };
            let waiters = &mut state.lanes.entry((share, kind)).or_insert_with(new).waiters;
            if waiters.len() == waiters.capacity() {
                waiters.retain(|waiter| !waiter.is_closed());
            }
            waiters.push_back(sender);
            self.grant(&mut state);
        }
        receiver.await.expect("a waiter leaves its queue only with a permit")
    }

    /// Returns the number of permits that nobody holds.
    pub fn free(&self) -> usize {
        self.0.lock().free
    }

    fn grant(&self, state: &mut State) {
        while state.free > 0 {
            let ready = state.lanes.iter_mut().filter(|(_, lane)| lane.running < state.lane_max);
            let ready = ready.filter(|(_, lane)| !lane.waiters.is_empty());
            let Some((key, lane)) = ready.min_by_key(|(_, lane)| (lane.used, lane.running)) else { break };
            let permit = ThreadPermit { threads: Some(self.clone()), lane: *key, since: Instant::now() };
            match lane.waiters.pop_front().expect("the lane has a waiter").send(permit) {
                Ok(()) => (lane.running, state.free) = (lane.running + 1, state.free - 1),
                // The waiter has gone. Disarm the permit, because dropping it would take the lock again.
                Err(mut undelivered) => drop(undelivered.threads.take()),
            }
        }
        state.lanes.retain(|_, lane| lane.running > 0 || !lane.waiters.is_empty());
    }
}

impl Drop for ThreadPermit {
    fn drop(&mut self) {
        let Some(threads) = self.threads.take() else { return };
        let mut state = threads.0.lock();
        if let Some(lane) = state.lanes.get_mut(&self.lane) {
            (lane.used, lane.running) = (lane.used + self.since.elapsed(), lane.running - 1);
        }
        state.free += 1;
        threads.grant(&mut state);
    }
}
