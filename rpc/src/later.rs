//! The deferred responses of a served connection. They have no timer each: the connection's task checks all their
//! deadlines.

use std::{
    collections::HashMap,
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
use tokio::time::Instant;

use crate::{deadline::Deadline, serve::LaterReply};

/// The id of a call, and its encoded response or error.
type Answered = (u64, Result<Vec<u8>, Fault>);

/// The futures of one connection's calls for which the service returned `Handled::Later`.
#[derive(Default)]
pub(crate) struct LaterReplies {
    all: FuturesUnordered<Later>,
    /// The abort handles of the calls that may take long, by call id. A caller sends a cancellation when it drops such
    /// a call.
    long: HashMap<u64, AbortHandle>,
    /// A lower bound on the deadlines of all pending calls.
    earliest: Option<Instant>,
}

struct Later {
    id: u64,
    deadline: Deadline,
    reply: LaterReply,
    is_expired: bool,
    /// The waker that gets this future polled again when its deadline expires.
    waker: Option<Waker>,
}

impl LaterReplies {
    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns when to call [`LaterReplies::expire`]. That is one timer tick after the earliest deadline, so that one
    /// scan covers all deadlines of that tick.
    pub(crate) fn due_at(&self) -> Option<Instant> {
        self.earliest.map(|earliest| earliest + Duration::from_millis(1))
    }

    /// Adds a deferred response. If `may_take_long` is set, the caller can cancel it.
    pub(crate) fn add(&mut self, id: u64, deadline: Deadline, mut reply: LaterReply, may_take_long: bool) {
        if may_take_long {
            let (answer, handle) = abortable(reply);
            self.long.insert(id, handle);
            reply = Box::pin(async move { answer.await.unwrap_or(Err(Fault::DeadlinePassed)) });
        }
        self.earliest = Some(self.earliest.map_or(deadline.instant(), |known| known.min(deadline.instant())));
        self.all.push(Later { id, deadline, reply, is_expired: false, waker: None });
    }

    /// Cancels a call that may take long. Returns false if there is no such call with this id.
    pub(crate) fn give_up(&mut self, id: u64) -> bool {
        self.long.remove(&id).inspect(AbortHandle::abort).is_some()
    }

    /// Returns the next finished response. If there is none, `cx` is woken when one finishes.
    pub(crate) fn next_ready(&mut self, cx: &mut Context<'_>) -> Option<Answered> {
        if self.all.is_empty() {
            return None;
        }
        let Poll::Ready(Some((id, reply))) = self.all.poll_next_unpin(cx) else { return None };
        if !self.long.is_empty() {
            self.long.remove(&id);
        }
        Some((id, reply))
    }

    /// Expires the calls whose deadline is at or before `passed`. Each is polled once more, and fails with
    /// `DeadlinePassed` if it is still pending.
    ///
    /// All timers up to `passed` must have fired. A wait inside the call that has the same deadline then sees its own
    /// timeout, which a backend needs in order to count the failure.
    pub(crate) fn expire(&mut self, passed: Instant) {
        if self.earliest.is_none_or(|earliest| passed < earliest) {
            return;
        }
        for later in self.all.iter_mut().filter(|later| later.deadline.instant() <= passed) {
            later.is_expired = true;
            later.waker.take().into_iter().for_each(Waker::wake);
        }
        self.earliest = self.all.iter().filter(|later| !later.is_expired).map(|later| later.deadline.instant()).min();
    }
}

impl Future for Later {
    type Output = Answered;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Answered> {
        match self.reply.as_mut().poll(cx) {
            Poll::Pending if self.is_expired => Poll::Ready((self.id, Err(Fault::DeadlinePassed))),
            Poll::Pending => {
                // `FuturesUnordered` passes the same waker to a future on every poll, so it is stored only once.
                self.waker.get_or_insert_with(|| cx.waker().clone());
                Poll::Pending
            }
            Poll::Ready(reply) => Poll::Ready((self.id, reply)),
        }
    }
}
