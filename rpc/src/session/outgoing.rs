//! Shares the link to a caller among its tenants.
//!
//! Whatever is in the send buffer delays all later responses. So the buffer holds only what the link carries in a moment.
//! Further requests and responses wait in their tenants' queues, and a response that is larger than that leaves in parts.

use std::{collections::VecDeque, io, time::Duration};

use bytes::Bytes;
use ringhold_model::{
    FeatureLevel,
    wire::{Fault, Method},
};
use tokio::time::Instant;

use super::{Request, Session, deadline_of, protocol_error};
use crate::{
    deadline::Deadline,
    frame::{self, RequestHead},
    later::Addressee,
    overload::{Next, Queueing, SMALL_REQUEST_BYTES, Waiter},
    transport::Stream,
};

/// While the link is full, a request waits until fewer bytes of responses than this are unsent.
const BLOCKED_BYTES_MAX: usize = 64 << 10;
/// The send buffer has room for as many bytes as the link has carried within this time.
const ROOM_TIME: Duration = Duration::from_millis(100);
/// The room in the send buffer of a slow or idle link.
const ROOM_BYTES_MIN: usize = 128 << 10;
/// A smaller write says nothing about the room, and does not read the clock.
const MEASURED_BYTES_MIN: usize = 16 << 10;
/// The waiting responses may have this multiple of the send buffer's limit. Above that, a tenant that has more than the limit
/// gets no new ones until they are finished, except from calls that may have locks. Above twice that, those stop too. Above four
/// times that, no tenant gets a new one.
const HELD_FACTOR: usize = 8;

/// A request or response that waits for room on the link.
pub(super) enum Waiting {
    Request(Request),
    Response(Response),
}

/// The unsent rest of a response.
pub(super) struct Response {
    id: u64,
    deadline: Deadline,
    queueing: Queueing,
    pieces: VecDeque<Bytes>,
    /// The bytes that remain, and those of the whole response, which stays in memory until its end.
    left: usize,
    total: usize,
}

impl<S: Stream> Session<S> {
    /// Returns whether so many response bytes are unsent that no more may be added.
    pub(super) const fn is_full(&self) -> bool {
        self.pipe.unsent() > self.limits.reply_bytes_max
            || self.held_bytes / (4 * HELD_FACTOR) > self.limits.reply_bytes_max
    }

    pub(super) const fn holds_too_much(&self) -> bool {
        self.held_bytes / HELD_FACTOR > self.limits.reply_bytes_max
    }

    /// Returns whether the send buffer has room for another response.
    #[inline]
    pub(super) fn has_room(&self) -> bool {
        let unsent = self.pipe.unsent();
        unsent <= self.limits.reply_bytes_max
            && (unsent < BLOCKED_BYTES_MAX || (self.stalled_since.is_none() && unsent < self.room()))
    }

    /// Returns whether a response is too large for the send buffer.
    #[inline]
    pub(super) fn needs_parts(&self, bytes: usize) -> bool {
        bytes > ROOM_BYTES_MIN && bytes <= frame::BODY_BYTES_MAX && bytes > self.part_bytes()
    }

    /// Returns whether a deferred response must wait for its tenant's turn.
    #[inline]
    pub(super) fn must_wait(&self, bytes: usize) -> bool {
        (SMALL_REQUEST_BYTES..=frame::BODY_BYTES_MAX).contains(&bytes) && (!self.has_room() || self.needs_parts(bytes))
    }

    #[cold]
    fn room(&self) -> usize {
        self.carried.amount(ROOM_TIME, Instant::now()).max(ROOM_BYTES_MIN)
    }

    fn part_bytes(&self) -> usize {
        if self.hello.level >= FeatureLevel::RESPONSE_PARTS { self.room() } else { usize::MAX }
    }

    /// Records that the link has taken bytes.
    #[inline]
    pub(super) fn note_carried(&mut self, bytes: usize) {
        if bytes > 0 && !self.waiting.is_empty() {
            self.waiting.note_progress(Instant::now());
        }
        if bytes >= MEASURED_BYTES_MIN {
            self.carried.add(bytes, ROOM_TIME, Instant::now());
        }
    }

    /// Lets a request wait in its tenant's queue until the link has room for its response. A cancellation removes the
    /// request or response that it names instead.
    #[cold]
    pub(super) fn enqueue(&mut self, head: RequestHead, body: Bytes) {
        if head.timeout_ms == 0
            && let Some(cancelled) = self.waiting.cancel(|waiting| waiting.id() == head.id)
        {
            return self.release(&cancelled);
        }
        let method = Method::from_u8(head.method).filter(|_| head.timeout_ms > 0);
        let queueing = method.map_or(Queueing::INTERNAL, |method| self.service.queueing(method, &body));
        let since = self.received_at;
        let sheds_before = queueing.may_shed.then(|| deadline_of(head, since));
        self.waiting_bytes += bytes_of_request(&body);
        let request = Waiting::Request((head, body, since));
        self.waiting.push(queueing, Waiter { request, since, sheds_before, bytes: 0, has_begun: false });
    }

    /// Lets a response wait ahead of its tenant's requests.
    #[cold]
    pub(super) fn enqueue_response(&mut self, (id, deadline, queueing): Addressee, pieces: VecDeque<Bytes>) {
        let total = pieces.iter().map(Bytes::len).sum();
        self.held_bytes += total;
        let waiter = Response { id, deadline, queueing, pieces, left: total, total }.into_waiter();
        self.waiting.insert(queueing, waiter, |other| !other.has_begun);
        let own_bytes = || self.waiting.requests_of(queueing.share).map(Waiting::response_bytes).sum::<usize>();
        if self.holds_too_much() && own_bytes() > self.limits.reply_bytes_max {
            let spares_locks = self.held_bytes / (2 * HELD_FACTOR) <= self.limits.reply_bytes_max;
            self.deferred.pause(queueing.share, spares_locks);
        }
    }

    /// Serves or sheds what waits, until the link is busy again. Returns whether there was room for anything.
    #[cold]
    pub(super) fn resume_waiting(&mut self) -> io::Result<bool> {
        let (now, mut has_resumed) = (Instant::now(), false);
        while self.pipe.unsent() <= BLOCKED_BYTES_MAX.min(self.limits.reply_bytes_max)
            && let Some(next) = self.waiting.pop(now, |_| false)
        {
            has_resumed = true;
            let (Next::Serve(_, Waiter { request: waiting, .. }) | Next::Shed(waiting)) = &next;
            self.release(waiting);
            let unsent = self.pipe.unsent();
            match next {
                Next::Shed(Waiting::Request((head, body, _))) => {
                    Method::from_u8(head.method).into_iter().for_each(|method| self.service.note_shed(method, &body));
                    self.fail(head.id, &Fault::Overloaded)?;
                }
                Next::Shed(Waiting::Response(_)) => unreachable!("a response has no deadline at which it is shed"),
                Next::Serve(share, Waiter { request: Waiting::Request(request), .. }) => {
                    let held = bytes_of_request(&request.1);
                    self.handle(request, now)?;
                    // A deferred response has no size yet, but its request must not be free.
                    self.waiting.charge(share, (self.pipe.unsent() - unsent).max(held), now);
                }
                Next::Serve(share, Waiter { request: Waiting::Response(response), .. }) => {
                    self.send_part(response, now)?;
                    self.waiting.charge(share, self.pipe.unsent() - unsent, now);
                }
            }
        }
        Ok(has_resumed)
    }

    /// Moves the next part of a response to the send buffer, and queues the rest again.
    fn send_part(&mut self, mut response: Response, now: Instant) -> io::Result<()> {
        let Response { id, deadline, queueing, .. } = response;
        if deadline.instant() <= now && !queueing.is_pipeline {
            // The caller has stopped waiting. An error would be wrong, because the call has been executed.
            return Ok(());
        }
        let bytes = response.left.min(self.part_bytes());
        response.left -= bytes;
        let (outbox, splices) = self.pipe.outbox_and_splices();
        let start = frame::begin_part(outbox, id, (bytes < response.total).then_some(response.left));
        let mut missing = bytes;
        while let Some(piece) = response.pieces.front_mut().filter(|_| missing > 0) {
            let taken = piece.split_to(piece.len().min(missing));
            missing -= taken.len();
            splices.push(outbox.len(), taken);
            response.pieces.pop_front_if(|piece| piece.is_empty());
        }
        frame::finish_spliced(outbox, start, bytes).map_err(protocol_error)?;
        if response.left > 0 {
            self.held_bytes += response.total;
            // A pipeline stays alive as long as it makes progress, so pipelines take turns. Other responses have fixed
            // deadlines, which most of them meet if they are sent one after the other.
            let takes_turns = queueing.is_pipeline && !self.holds_too_much();
            self.waiting.insert(queueing, response.into_waiter(), |_| !takes_turns);
        }
        Ok(())
    }

    /// Stops counting the memory of something that has left the queue.
    fn release(&mut self, waiting: &Waiting) {
        match waiting {
            Waiting::Request((_, body, _)) => self.waiting_bytes -= bytes_of_request(body),
            Waiting::Response(response) => self.held_bytes -= response.total,
        }
    }
}

impl Waiting {
    const fn id(&self) -> u64 {
        match self {
            Self::Request((head, ..)) => head.id,
            Self::Response(response) => response.id,
        }
    }

    const fn response_bytes(&self) -> usize {
        match self {
            Self::Request(_) => 0,
            Self::Response(response) => response.total,
        }
    }
}

impl Response {
    fn into_waiter(self) -> Waiter<Waiting> {
        Waiter {
            request: Waiting::Response(self),
            since: Instant::now(),
            sheds_before: None,
            bytes: 0,
            has_begun: true,
        }
    }
}

fn bytes_of_request(body: &Bytes) -> usize {
    size_of::<Request>() + body.len()
}
