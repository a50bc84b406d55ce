//! Lets a response wait until its effects are committed, that is, held by every in-sync member (rule S5).
//!
//! Under the shard's lock, a request takes a *ticket* for the last effect that each of its outcomes depends on. The
//! ticket is resolved when that effect is committed, or is lost because this node's membership has ended. Wakers are
//! called after unlocking.

use std::{
    collections::VecDeque,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;
use ringhold_model::RangeId;

/// A future that completes when all effects that a response depends on are committed or lost. Dropping it only cancels
/// the wait.
#[derive(Debug)]
pub struct Commit(Arc<Pending>);

/// The result of a [`Commit`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommitOutcome {
    /// The operations whose outcome is unknown, as indexes in their request. For calls over many keys, these are range
    /// ids.
    pub lost: Vec<u32>,
    /// The committed operations or ranges, each with the number of replicas that hold its effects.
    pub held: Vec<(u32, u8)>,
}

/// The shared state of one waiting response.
type Pending = Mutex<State>;

#[derive(Debug)]
struct State {
    /// The number of effects that the response still waits for, one per ticket. Tickets can be resolved before
    /// [`Tickets::commit`] adds their total, so the number can be negative until then.
    open: isize,
    outcome: CommitOutcome,
    waker: Option<Waker>,
}

/// Collects the tickets of one response, each of which waits for the commit of one effect. It allocates only when the
/// first is taken.
#[derive(Debug, Default)]
pub(crate) struct Tickets {
    pending: Option<Arc<Pending>>,
    taken: isize,
}

/// The unresolved tickets of one range, sorted by sequence number.
#[derive(Debug, Default)]
pub(crate) struct Waiters(VecDeque<Ticket>);

#[derive(Debug)]
struct Ticket {
    seq: u64,
    /// The operation index or range id under which the ticket appears in the [`CommitOutcome`].
    tag: u32,
    pending: Arc<Pending>,
}

/// Resolved tickets whose waiters are to be woken after unlocking, each with its replica count, or `None` if it was
/// lost.
#[derive(Debug, Default)]
pub(crate) struct Wakeups(Vec<(Ticket, Option<u8>)>);

impl Commit {
    /// Waits until all effects are committed or lost.
    pub async fn wait(self) -> CommitOutcome {
        self.await
    }
}

impl Future for Commit {
    type Output = CommitOutcome;

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<CommitOutcome> {
        let mut state = self.0.lock();
        if state.open == 0 {
            return Poll::Ready(std::mem::take(&mut state.outcome));
        }
        state.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

impl CommitOutcome {
    /// Returns the ranges whose outcome is unknown, for calls over many keys.
    pub(crate) fn lost_ranges(&self) -> Vec<RangeId> {
        self.lost.iter().map(|range| RangeId(*range as u16)).collect()
    }
}

impl Tickets {
    /// Takes a ticket for effect `seq`. Its result is reported under `tag`.
    pub(crate) fn wait(&mut self, waiters: &mut Waiters, seq: u64, tag: u32) {
        let new = || Arc::new(Mutex::new(State { open: 0, outcome: CommitOutcome::default(), waker: None }));
        let pending = self.pending.get_or_insert_with(new).clone();
        self.taken += 1;
        waiters.add(Ticket { seq, tag, pending });
    }

    /// Returns the future for all tickets, or `None` if none was taken.
    pub(crate) fn commit(self) -> Option<Commit> {
        let pending = self.pending?;
        pending.lock().open += self.taken;
        Some(Commit(pending))
    }
}

impl Waiters {
    fn add(&mut self, ticket: Ticket) {
        // The search starts at the back, because most tickets are for the newest effect.
        match self.0.iter().rev().take_while(|other| other.seq > ticket.seq).count() {
            0 => self.0.push_back(ticket),
            after => self.0.insert(self.0.len() - after, ticket),
        }
    }

    /// Moves the waiters of `others` into this queue, and makes them wait for the commit of effect `seq`.
    pub(crate) fn join(&mut self, others: Self, seq: u64) {
        others.0.into_iter().for_each(|ticket| self.add(Ticket { seq, ..ticket }));
    }

    /// Drops the tickets whose futures have been dropped.
    pub(crate) fn forget_gone(&mut self) {
        self.0.retain(|ticket| Arc::strong_count(&ticket.pending) > 1);
    }

    /// Returns the queue of tickets, for prefetching or to check whether it is empty.
    pub(crate) const fn queue(&self) -> &VecDeque<impl Sized> {
        &self.0
    }

    /// Resolves all tickets up to `seq` as committed on `copies` replicas. Returns their number.
    pub(crate) fn committed(&mut self, seq: u64, copies: u8, wakeups: &mut Wakeups) -> usize {
        let before = self.0.len();
        while let Some(ticket) = self.0.pop_front_if(|ticket| ticket.seq <= seq) {
            wakeups.0.push((ticket, Some(copies)));
        }
        before - self.0.len()
    }

    /// Resolves all tickets as lost.
    pub(crate) fn lost(&mut self, wakeups: &mut Wakeups) {
        wakeups.0.extend(self.0.drain(..).map(|ticket| (ticket, None)));
    }
}

impl Wakeups {
    /// Stores the tickets' results, and wakes each future whose tickets are all resolved. The caller should have
    /// released the shard's lock.
    pub(crate) fn wake(&mut self) {
        for of_one_response in self.0.chunk_by(|(one, _), (other, _)| Arc::ptr_eq(&one.pending, &other.pending)) {
            let mut state = of_one_response[0].0.pending.lock();
            for (Ticket { tag, .. }, copies) in of_one_response {
                match copies {
                    Some(copies) => state.outcome.held.push((*tag, *copies)),
                    None => state.outcome.lost.push(*tag),
                }
            }
            state.open -= of_one_response.len() as isize;
            let waker = if state.open == 0 { state.waker.take() } else { None };
            drop(state);
            if let Some(waker) = waker {
                waker.wake();
            }
        }
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use super::*;

    #[derive(Default)]
    struct Count(AtomicUsize);

    impl std::task::Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, SeqCst);
        }
    }

    fn resolve(waiters: &mut Waiters, seq: u64) {
        let mut wakeups = Wakeups::default();
        waiters.committed(seq, 2, &mut wakeups);
        wakeups.wake();
    }

    #[test]
    fn it_resolves_once_with_the_last_of_several_ranges() {
        let (mut tickets, mut first, mut second) = (Tickets::default(), Waiters::default(), Waiters::default());
        tickets.wait(&mut first, 7, 0);
        tickets.wait(&mut first, 5, 1);
        tickets.wait(&mut second, 3, 2);
        tickets.wait(&mut second, 4, 3);
        resolve(&mut first, 4);
        resolve(&mut first, 6);
        let mut commit = tickets.commit().unwrap();
        let count = Arc::new(Count::default());
        let waker = Waker::from(count.clone());
        let mut context = Context::from_waker(&waker);
        assert!(Pin::new(&mut commit).poll(&mut context).is_pending());
        resolve(&mut first, 9);
        resolve(&mut second, 3);
        assert!(Pin::new(&mut commit).poll(&mut context).is_pending());
        assert_eq!(count.0.load(SeqCst), 0);
        let mut wakeups = Wakeups::default();
        second.lost(&mut wakeups);
        wakeups.wake();
        assert_eq!(count.0.load(SeqCst), 1);
        let outcome = CommitOutcome { lost: vec![3], held: vec![(1, 2), (0, 2), (2, 2)] };
        assert_eq!(Pin::new(&mut commit).poll(&mut context), Poll::Ready(outcome));
    }

    #[test]
    fn without_a_ticket_there_is_nothing_to_wait_for() {
        assert!(Tickets::default().commit().is_none());
    }
}
