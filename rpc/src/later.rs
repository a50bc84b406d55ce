//! The replies of a connection that are still to come. They have no timer each: the connection's task looks after their deadlines.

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

/// The id of a call, and its encoded reply.
type Answered = (u64, Result<Vec<u8>, Fault>);

/// See the module.
#[derive(Default)]
pub(crate) struct LaterReplies {
    all: FuturesUnordered<Later>,
    /// Those that may take long, by the ids of their calls: their callers say when they give one up.
    long: HashMap<u64, AbortHandle>,
    /// No deadline passes before this.
    earliest: Option<Instant>,
}

struct Later {
    id: u64,
    deadline: Deadline,
    reply: LaterReply,
    is_expired: bool,
    /// Has it polled again.
    waker: Option<Waker>,
}

impl LaterReplies {
    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// When to call [`LaterReplies::expire`]: a tick of the timers after the first deadline, so that one look at all is for all of that tick.
    pub(crate) fn due_at(&self) -> Option<Instant> {
        self.earliest.map(|earliest| earliest + Duration::from_millis(1))
    }

    /// Adds one; if it `may_take_long`, it can be given up.
    pub(crate) fn add(&mut self, id: u64, deadline: Deadline, mut reply: LaterReply, may_take_long: bool) {
        if may_take_long {
            let (answer, handle) = abortable(reply);
            self.long.insert(id, handle);
            reply = Box::pin(async move { answer.await.unwrap_or(Err(Fault::DeadlinePassed)) });
        }
        self.earliest = Some(self.earliest.map_or(deadline.instant(), |known| known.min(deadline.instant())));
        self.all.push(Later { id, deadline, reply, is_expired: false, waker: None });
    }

    /// Ends one that may take long. False: there is none of this id.
    pub(crate) fn give_up(&mut self, id: u64) -> bool {
        self.long.remove(&id).inspect(AbortHandle::abort).is_some()
    }

    /// The next one that is ready; if there is none, `cx` is woken when there is.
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

    /// Ends those whose deadline is not after `passed`: they are polled once more, and then answered with a fault. Timers up to that moment
    /// have to have rung, so that a wait inside with the same deadline comes to its own end: backends count it as their failure.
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
                // The set gives each of its futures the same one every time.
                self.waker.get_or_insert_with(|| cx.waker().clone());
                Poll::Pending
            }
            Poll::Ready(reply) => Poll::Ready((self.id, reply)),
        }
    }
}
