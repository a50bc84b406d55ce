//! The responses that a server produces asynchronously, for one connection. Instead of one timer per response, the
//! connection's task checks all their deadlines.

use std::{
    collections::HashMap,
    future::pending,
    mem,
    pin::Pin,
    task::{Context, Poll, Waker},
    time::Duration,
};

use futures_util::{
    StreamExt as _,
    future::{AbortHandle, abortable},
    stream::FuturesUnordered,
};
use ringhold_model::wire::Fault;
use tokio::{runtime::Handle, time::Instant};
use tokio_util::task::AbortOnDropHandle;

use crate::{deadline::Deadline, fair::Share, overload::Queueing, serve::LaterReply};

/// The id of a call, its deadline, and how its response waits for a full link.
pub(crate) type Addressee = (u64, Deadline, Queueing);

/// A call, and its encoded response or error.
type FinishedCall = (Addressee, Result<Vec<u8>, Fault>);

/// The futures of one connection's calls for which the service returned `Handled::Later`.
#[derive(Default)]
pub(crate) struct DeferredResponses {
    all: FuturesUnordered<DeferredResponse>,
    /// The calls that are not polled for now, because their tenants' responses take too much memory.
    paused: Vec<DeferredResponse>,
    /// The abort handles of the long-running calls, by call id. A caller that drops such a call sends a cancellation,
    /// which aborts the call here.
    cancellable: HashMap<u64, AbortHandle>,
    /// A lower bound on the deadlines of all pending calls.
    earliest: Option<Instant>,
}

struct DeferredResponse {
    id: u64,
    deadline: Deadline,
    queueing: Queueing,
    reply: LaterReply,
    is_expired: bool,
    /// The waker that gets this future polled again when its deadline expires.
    waker: Option<Waker>,
}

impl DeferredResponses {
    pub(crate) fn len(&self) -> usize {
        self.all.len() + self.paused.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty() && self.paused.is_empty()
    }

    /// Returns when to call [`DeferredResponses::expire`]. That is one timer tick after the earliest deadline, so that
    /// one scan covers all deadlines of that tick.
    pub(crate) fn due_at(&self) -> Option<Instant> {
        self.earliest.map(|earliest| earliest + Duration::from_millis(1))
    }

    /// Adds a deferred response. If `may_take_long` is set, the caller can cancel it.
    pub(crate) fn add(&mut self, (id, deadline, queueing): Addressee, mut reply: LaterReply, may_take_long: bool) {
        if may_take_long {
            let (response, handle) = abortable(reply);
            self.cancellable.insert(id, handle);
            reply = Box::pin(async move { response.await.unwrap_or(Err(Fault::DeadlinePassed)) });
        }
        self.earliest = Some(self.earliest.map_or(deadline.instant(), |known| known.min(deadline.instant())));
        self.all.push(DeferredResponse { id, deadline, queueing, reply, is_expired: false, waker: None });
    }

    /// Stops polling a tenant's calls, so that they build no responses. Those that may have locks go on if `spares_locks`.
    #[cold]
    pub(crate) fn pause(&mut self, share: Share, spares_locks: bool) {
        for mut deferred in mem::take(&mut self.all) {
            deferred.waker = None;
            let is_paused = deferred.queueing.share == share && !(spares_locks && deferred.queueing.may_lock);
            if is_paused { self.paused.push(deferred) } else { self.all.push(deferred) }
        }
    }

    /// Polls the paused calls again.
    #[inline]
    pub(crate) fn resume(&mut self) {
        if !self.paused.is_empty() {
            self.all.extend(self.paused.drain(..));
        }
    }

    /// Cancels a call that may take long. Returns false if there is no such call with this id.
    pub(crate) fn cancel(&mut self, id: u64) -> bool {
        self.cancellable.remove(&id).inspect(AbortHandle::abort).is_some()
    }

    /// Lets the pending calls finish on the worker that the connection has left, because they wait in that worker's queues.
    /// If that worker is late, such a call may [expire](Self::expire) before a timeout inside it fires.
    #[cold]
    pub(crate) fn finish_on(&mut self, runtime: &Handle) {
        for deferred in self.all.iter_mut().chain(&mut self.paused) {
            let reply = mem::replace(&mut deferred.reply, Box::pin(pending()));
            let task = AbortOnDropHandle::new(runtime.spawn(reply));
            deferred.reply = Box::pin(async { task.await.unwrap_or(Err(Fault::Unknown)) });
            deferred.waker.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Returns the next finished response. If there is none, `cx` is woken when one finishes.
    pub(crate) fn next_ready(&mut self, cx: &mut Context<'_>) -> Option<FinishedCall> {
        if self.all.is_empty() {
            return None;
        }
        let Poll::Ready(Some((call, reply))) = self.all.poll_next_unpin(cx) else { return None };
        if !self.cancellable.is_empty() {
            self.cancellable.remove(&call.0);
        }
        Some((call, reply))
    }

    /// Expires the calls whose deadline is at or before `passed`. Each is polled once more, and fails with
    /// `DeadlinePassed` if it is still pending.
    ///
    /// All timers up to `passed` must already have fired. That way a timeout inside the call, such as that of a backend
    /// request with the same deadline, fires first, and the backend can count the failure.
    pub(crate) fn expire(&mut self, passed: Instant) {
        if self.earliest.is_none_or(|earliest| passed < earliest) {
            return;
        }
        let all = self.all.iter_mut().chain(&mut self.paused);
        for deferred in all.filter(|deferred| deferred.deadline.instant() <= passed) {
            deferred.is_expired = true;
            deferred.waker.take().into_iter().for_each(Waker::wake);
        }
        let all = self.all.iter().chain(&self.paused);
        self.earliest = all.filter(|deferred| !deferred.is_expired).map(|deferred| deferred.deadline.instant()).min();
    }
}

impl Future for DeferredResponse {
    type Output = FinishedCall;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<FinishedCall> {
        let call = (self.id, self.deadline, self.queueing);
        match self.reply.as_mut().poll(cx) {
            Poll::Pending if self.is_expired => Poll::Ready((call, Err(Fault::DeadlinePassed))),
            Poll::Pending => {
                // `FuturesUnordered` passes the same waker to a future on every poll, so it is stored only once.
                self.waker.get_or_insert_with(|| cx.waker().clone());
                Poll::Pending
            }
            Poll::Ready(reply) => Poll::Ready((call, reply)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_paused_tenant_finishes_only_the_calls_that_may_have_locks() {
        let (mut deferred, share) = (DeferredResponses::default(), Share(1));
        for (id, may_lock) in [(1, false), (2, true)] {
            let call = (id, Deadline::after(Duration::from_secs(60)), Queueing { may_lock, ..Queueing::of(share) });
            deferred.add(call, Box::pin(async { Ok(Vec::new()) }), false);
        }
        let finished = |deferred: &mut DeferredResponses| -> Vec<u64> {
            let mut cx = Context::from_waker(Waker::noop());
            std::iter::from_fn(|| deferred.next_ready(&mut cx)).map(|((id, ..), _)| id).collect()
        };
        deferred.pause(share, true);
        assert_eq!(finished(&mut deferred), [2]);
        deferred.resume();
        assert_eq!(finished(&mut deferred), [1]);
    }
}
