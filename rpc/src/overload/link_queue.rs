//! The requests that wait for a full link: at either end of a connection, or at a primary for the link to a replica.
//!
//! This is start-time fair queueing by bytes: the tenant that has used the link least goes next. Each tenant has its own
//! gauge, so only one that exceeds its share is trimmed.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

use super::{Gauge, SMALL_REQUEST_BYTES, Throughput};
use crate::{deadline::Deadline, fair::Share};

/// A link that carries nothing for this long is interrupted, not full. That wait does not count.
const STALL: Duration = Duration::from_secs(1);

/// A small request does not fill the link if those in its queue are this many times as large on average.
const NEGLIGIBLE_DIVISOR: usize = 8;

/// How a call waits for a full link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Queueing {
    /// The tenant in whose queue the call waits.
    pub share: Share,
    /// Whether the call may fail with `Overloaded`. That is only for a client's request of which nothing has been executed.
    pub may_shed: bool,
    /// Whether most of the tenant's clients have been hanging up before their responses.
    pub clients_hang_up: bool,
    /// Whether the call carries several commands of a pipeline. Its timeout then starts again whenever more of its request or
    /// its response has arrived.
    pub is_pipeline: bool,
    /// Whether the call may take locks at the server that other tenants need. It is then paused only as a last resort.
    pub may_lock: bool,
}

impl Queueing {
    /// The terms of a call that belongs to no tenant and is never shed.
    pub const INTERNAL: Self = Self::of(Share::NO_NAMESPACE);

    /// Returns the terms of a tenant's call that is never shed.
    pub const fn of(share: Share) -> Self {
        Self { share, may_shed: false, clients_hang_up: false, is_pipeline: false, may_lock: false }
    }
}

impl Default for Queueing {
    fn default() -> Self {
        Self::INTERNAL
    }
}

/// A waiting request.
#[derive(Debug)]
pub struct Waiter<T> {
    /// The request or response that waits for the link.
    pub request: T,
    /// The instant at which it began to wait.
    pub since: Instant,
    /// The deadline, if the request may be shed.
    pub sheds_before: Option<Deadline>,
    /// The bytes that the request will put on the link, or 0 if that is unknown.
    pub bytes: usize,
    /// Whether this is the rest of a request that has been served already.
    pub has_begun: bool,
}

/// A request that leaves the queue.
#[derive(Debug)]
pub enum Next<T> {
    /// It is the request's turn. The caller [charges](LinkQueue::charge) the share for the bytes that result.
    Serve(Share, Waiter<T>),
    /// The request is refused.
    Shed(T),
}

/// The queues of all tenants for one link.
#[derive(Debug)]
pub struct LinkQueue<T> {
    lanes: BTreeMap<Share, Lane<T>>,
    len: usize,
    bytes: usize,
    /// The virtual clock of the lane that was served last. It keeps an idle tenant from saving up bytes.
    floor: u64,
    /// The instants at which the link last took bytes, and since which it has done so without an interruption.
    moved: Option<(Instant, Instant)>,
}

/// The queue of one tenant.
#[derive(Debug)]
struct Lane<T> {
    waiters: VecDeque<Waiter<T>>,
    bytes: usize,
    /// The tenant's virtual clock, in bytes.
    used: u64,
    gauge: Gauge,
    throughput: Throughput,
}

impl<T> Default for LinkQueue<T> {
    fn default() -> Self {
        Self { lanes: BTreeMap::new(), len: 0, bytes: 0, floor: 0, moved: None }
    }
}

impl<T> LinkQueue<T> {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// Returns whether nothing waits.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the bytes of one tenant's requests.
    pub(crate) fn bytes_of(&self, share: Share) -> usize {
        self.lanes.get(&share).map_or(0, |lane| lane.bytes)
    }

    /// Returns one tenant's requests.
    pub(crate) fn requests_of(&self, share: Share) -> impl Iterator<Item = &T> {
        self.lanes.get(&share).into_iter().flat_map(|lane| &lane.waiters).map(|waiter| &waiter.request)
    }

    /// Returns whether the queue of any tenant is overloaded.
    pub fn is_overloaded(&mut self, now: Instant) -> bool {
        self.lanes.values_mut().any(|lane| lane.gauge.is_overloaded(now))
    }

    /// Adds a request at the end of its tenant's queue.
    pub fn push(&mut self, queueing: Queueing, waiter: Waiter<T>) {
        self.lane_for(queueing, &waiter).push_back(waiter);
    }

    /// Adds a request before the first one of its tenant that it `overtakes`, or else at the end.
    pub(crate) fn insert(&mut self, queueing: Queueing, waiter: Waiter<T>, overtakes: impl Fn(&Waiter<T>) -> bool) {
        let waiters = self.lane_for(queueing, &waiter);
        waiters.insert(waiters.iter().position(overtakes).unwrap_or(waiters.len()), waiter);
    }

    /// Counts a new request, and returns the queue to which it must be added.
    fn lane_for(&mut self, queueing: Queueing, waiter: &Waiter<T>) -> &mut VecDeque<Waiter<T>> {
        let new = || {
            let (waiters, gauge, throughput) = Default::default();
            Lane { waiters, bytes: 0, used: 0, gauge, throughput }
        };
        let lane = self.lanes.entry(queueing.share).or_insert_with(new);
        lane.used = lane.used.max(self.floor);
        lane.gauge.note_waiting(waiter.since);
        if queueing.clients_hang_up {
            lane.gauge.note_hang_ups(waiter.since);
        }
        (self.len, self.bytes, lane.bytes) = (self.len + 1, self.bytes + waiter.bytes, lane.bytes + waiter.bytes);
        &mut lane.waiters
    }

    /// Records that the link has taken bytes while requests wait for it.
    pub fn note_progress(&mut self, now: Instant) {
        let since = self.moved.filter(|(at, _)| now - *at < STALL).map(|(_, since)| since);
        if since.is_none() {
            self.lanes.values_mut().for_each(|lane| lane.throughput = Throughput::default());
        }
        self.moved = Some((now, since.unwrap_or(now)));
    }

    /// Removes a request that is shed, or else the one whose turn it is. Others overtake a request that `is_held`, which
    /// may be waiting for them.
    pub fn pop(&mut self, now: Instant, is_held: impl Fn(&Waiter<T>) -> bool) -> Option<Next<T>> {
        self.lanes.retain(|_, lane| !lane.waiters.is_empty() || lane.gauge.is_overloaded(now));
        let moving_since = self.moved.filter(|(at, _)| now - *at < STALL).map_or(now, |(_, since)| since);
        let late = self.lanes.values_mut().find_map(|lane| lane.sheds_first(moving_since, now).then_some(lane));
        if let Some(lane) = late {
            lane.count(0, Gauge::note_refused);
            let waiter = lane.remove(0)?;
            (self.len, self.bytes) = (self.len - 1, self.bytes - waiter.bytes);
            return Some(Next::Shed(waiter.request));
        }
        let ready = self
            .lanes
            .iter_mut()
            .filter_map(|(share, lane)| Some((lane.waiters.iter().position(|waiter| !is_held(waiter))?, share, lane)));
        let (at, share, lane) = ready.min_by_key(|(_, _, lane)| lane.used)?;
        lane.count(at, Gauge::note_served);
        let waiter = lane.remove(at)?;
        (self.len, self.bytes, self.floor) = (self.len - 1, self.bytes - waiter.bytes, self.floor.max(lane.used));
        Some(Next::Serve(*share, waiter))
    }

    /// Removes the first request that `is_cancelled`.
    pub(crate) fn cancel(&mut self, is_cancelled: impl Fn(&T) -> bool) -> Option<T> {
        let remove =
            |lane: &mut Lane<T>| lane.remove(lane.waiters.iter().position(|waiter| is_cancelled(&waiter.request))?);
        let waiter = self.lanes.values_mut().find_map(remove)?;
        (self.len, self.bytes) = (self.len - 1, self.bytes - waiter.bytes);
        Some(waiter.request)
    }

    /// Charges a tenant for the bytes that its request has put on the link.
    pub fn charge(&mut self, share: Share, bytes: usize, now: Instant) {
        if let Some(lane) = self.lanes.get_mut(&share) {
            lane.used += bytes as u64;
            lane.throughput.record(bytes, lane.bytes, now);
        }
    }
}

impl<T> Lane<T> {
    fn remove(&mut self, at: usize) -> Option<Waiter<T>> {
        let waiter = self.waiters.remove(at)?;
        self.bytes -= waiter.bytes;
        if self.waiters.is_empty() {
            self.gauge.note_empty();
            self.throughput = Throughput::default();
        }
        Some(waiter)
    }

    /// Notes the fate of a waiting request in the gauge. A negligible one says nothing about whether the others still have
    /// to be refused.
    fn count(&mut self, at: usize, note: fn(&mut Gauge)) {
        if !self.waiters[at].has_begun && !self.is_negligible(self.waiters[at].bytes) {
            note(&mut self.gauge);
        }
    }

    /// Returns whether a waiting request of this size is a small one among large ones.
    fn is_negligible(&self, bytes: usize) -> bool {
        (1..SMALL_REQUEST_BYTES).contains(&bytes) && bytes * NEGLIGIBLE_DIVISOR < self.bytes / self.waiters.len()
    }

    /// Returns whether the first request is to be shed. The last one is only if it is too late itself, so that trimming
    /// never leaves the link idle. The same holds for a small request among large ones, whose refusal would free nothing.
    fn sheds_first(&mut self, moving_since: Instant, now: Instant) -> bool {
        let Some(&Waiter { since, sheds_before: Some(deadline), bytes, .. }) = self.waiters.front() else {
            return false;
        };
        let (waited, timeout) = (now - since.max(moving_since), deadline.instant() - since);
        // The rate of one connection varies with those beside it. So the forecast counts only in a surge, where it is
        // known seconds before the age.
        let forecast = self.throughput.time_for(self.bytes).filter(|_| self.throughput.is_surging());
        let wait_max = self.gauge.judge(waited.max(forecast.unwrap_or_default()), timeout, now);
        let makes_room = self.waiters.len() > 1 && !self.is_negligible(bytes);
        wait_max.is_some_and(|max| waited > max && (makes_room || Gauge::is_too_long(waited, timeout)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_held_request_does_not_hold_those_behind_it() {
        let (mut queue, now) = (LinkQueue::default(), Instant::now());
        for request in ["large write", "commit"] {
            queue.push(
                Queueing::INTERNAL,
                Waiter { request, since: now, sheds_before: None, bytes: 1, has_begun: false },
            );
        }
        let mut pop = || queue.pop(now, |waiter| waiter.request == "large write");
        assert!(matches!(pop(), Some(Next::Serve(_, Waiter { request: "commit", .. }))));
        assert!(pop().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn small_requests_are_shed_only_if_they_fill_the_link() {
        for (other_bytes, is_shed) in [(50_000, false), (100, true)] {
            let mut queue = LinkQueue::default();
            // The first request is too late, which starts the trimming.
            for (request, bytes, seconds) in
                [(0, other_bytes, 0), (1, 100, 3), (2, other_bytes, 0), (3, other_bytes, 0)]
            {
                for _ in 0..seconds * 2 {
                    tokio::time::advance(STALL / 2).await;
                    queue.note_progress(Instant::now());
                }
                queue.note_progress(Instant::now());
                let sheds_before = Some(Deadline::after(Duration::from_secs(5)));
                queue.push(
                    Queueing::INTERNAL,
                    Waiter { request, since: Instant::now(), sheds_before, bytes, has_begun: false },
                );
            }
            for _ in 0..3 {
                tokio::time::advance(STALL / 2).await;
                queue.note_progress(Instant::now());
            }
            let mut pop_sheds = || matches!(queue.pop(Instant::now(), |_| false), Some(Next::Shed(_)));
            assert_eq!([(); 3].map(|()| pop_sheds()), [true, is_shed, true], "{other_bytes}");
        }
    }

    /// Queues requests of these sizes, and lets the link carry other bytes for some half seconds.
    async fn queue_for(queue: &mut LinkQueue<()>, sizes: &[usize], halves: u32) {
        queue.note_progress(Instant::now());
        for &bytes in sizes {
            let sheds_before = Some(Deadline::after(Duration::from_secs(5)));
            queue.push(
                Queueing::INTERNAL,
                Waiter { request: (), since: Instant::now(), sheds_before, bytes, has_begun: false },
            );
        }
        for _ in 0..halves {
            tokio::time::advance(STALL / 2).await;
            queue.note_progress(Instant::now());
        }
    }

    fn overload_lasts(queue: &mut LinkQueue<()>) -> bool {
        let lane = queue.lanes.get_mut(&Share::NO_NAMESPACE).unwrap();
        lane.gauge.is_overloaded(Instant::now() + Duration::from_secs(1))
    }

    #[tokio::test(start_paused = true)]
    async fn spared_requests_do_not_end_an_overload() {
        let mut queue = LinkQueue::default();
        queue_for(&mut queue, &[1_000_000], 6).await;
        queue_for(&mut queue, &[vec![100; 100], vec![1_000_000]].concat(), 3).await;
        let shed = (0..101).filter(|_| matches!(queue.pop(Instant::now(), |_| false), Some(Next::Shed(()))));
        assert_eq!(shed.count(), 1);
        assert!(overload_lasts(&mut queue));
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_request_that_is_too_late_does_not_prolong_an_overload() {
        for (bytes, lasts) in [(100, false), (1_000_000, true)] {
            let mut queue = LinkQueue::default();
            queue_for(&mut queue, &[bytes, 1_000_000], 9).await;
            assert!(matches!(queue.pop(Instant::now(), |_| false), Some(Next::Shed(()))));
            assert_eq!(overload_lasts(&mut queue), lasts, "{bytes}");
        }
    }
}
