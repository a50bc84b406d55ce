//! The encoded requests that wait for their connection.
//!
//! Usually the whole buffer is swapped into the connection's outbox. Behind a full link, requests leave a few at a time, and
//! those that have expired or are shed are never sent.

use std::{collections::VecDeque, mem, task::Waker};

use ringhold_model::wire::WireError;
use tokio::time::Instant;

use super::throttle::Throttle;
use crate::{
    calls::Calls,
    error::CallError,
    frame::{self, RequestHead},
    pipe::KEEP_BYTES_MAX,
    shedding::{SMALL_REQUEST_BYTES, Shedding},
    splice::Splices,
};

/// The most bytes of several requests that leave together if none of them had to wait.
const WHOLE_BYTES_MAX: usize = 2 << 20;

/// The bytes after which a step ends otherwise.
const STEP_BYTES: usize = 64 << 10;

/// A connection's send buffer, and the values that belong between its bytes.
pub(crate) type Outbox<'a> = (&'a mut Vec<u8>, &'a mut Splices);

#[derive(Default)]
pub(super) struct Queue {
    /// The frames, of which those before the offset `head` have left.
    buffer: Vec<u8>,
    head: usize,
    splices: Splices,
    frames: VecDeque<Frame>,
    /// Whether each frame must be checked before it is sent, because it may have waited or its call may have ended.
    needs_check: bool,
    pub(super) throttle: Throttle,
}

struct Frame {
    /// The call's id, or `None` for a cancellation.
    call: Option<u64>,
    /// The frame's bytes in the buffer.
    len: usize,
    waiting_since: Option<Instant>,
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.frames.len()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.buffer.len() - self.head + self.splices.bytes()
    }

    /// Appends a request whose body `write` appends. After an error, the queue is unchanged.
    pub(super) fn push(
        &mut self,
        head: RequestHead,
        write: impl FnOnce(&mut Vec<u8>, &mut Splices) -> Result<(), WireError>,
    ) -> Result<(), CallError> {
        let start = frame::begin_request(&mut self.buffer, head);
        let spliced_before = self.splices.bytes();
        let written = write(&mut self.buffer, &mut self.splices).map_err(CallError::Malformed).and_then(|()| {
            let finished = frame::finish_spliced(&mut self.buffer, start, self.splices.bytes() - spliced_before);
            finished.map_err(|error| CallError::Fault(error.as_fault()))
        });
        if written.is_ok() {
            self.frames.push_back(Frame { call: Some(head.id), len: self.buffer.len() - start, waiting_since: None });
        } else {
            self.buffer.truncate(start);
            self.splices.truncate(start);
        }
        written
    }

    pub(super) fn push_cancellation(&mut self, head: RequestHead) {
        let start = frame::begin_request(&mut self.buffer, head);
        frame::finish(&mut self.buffer, start).expect("a head alone is far below the limit");
        self.frames.push_back(Frame { call: None, len: self.buffer.len() - start, waiting_since: None });
    }

    /// Records that a call has been cancelled or has expired, whose request may be in the queue.
    pub(super) fn note_ended_call(&mut self) {
        self.needs_check = !self.frames.is_empty();
    }

    /// Records that the connection has no room for the remaining requests.
    pub(super) fn note_waiting(&mut self) {
        for frame in self.frames.iter_mut().rev().take_while(|frame| frame.waiting_since.is_none()) {
            (frame.waiting_since, self.needs_check) = (Some(Instant::now()), true);
        }
    }

    /// Moves requests to the outbox, and sets each one's remaining timeout. `wakers` gets the callers of those that are shed.
    /// Returns the current instant, or `None` if the queue was empty.
    pub(super) fn take(
        &mut self,
        (outbox, splices): Outbox<'_>,
        calls: &mut Calls,
        shedding: &mut Shedding,
        wakers: &mut Vec<Waker>,
    ) -> Option<Instant> {
        if self.frames.is_empty() {
            // Only the outbox frees an oversized buffer. If the queue has one, swap it into the outbox to get it freed.
            if outbox.is_empty() && self.buffer.capacity() > outbox.capacity().max(KEEP_BYTES_MAX) {
                mem::swap(outbox, &mut self.buffer);
            }
            return None;
        }
        let now = Instant::now();
        if self.needs_check || self.throttle.is_on(now) || (self.bytes() > WHOLE_BYTES_MAX && self.frames.len() > 1) {
            self.take_step((outbox, splices), calls, (shedding, now), wakers);
            return Some(now);
        }
        let mut start = 0;
        while let Some(Frame { call, len, .. }) = self.frames.pop_front() {
            frame::set_timeout(&mut self.buffer, start, mark_sent(calls, call, now));
            start += len;
        }
        splices.take_from(&mut self.splices, outbox.len());
        if outbox.is_empty() {
            mem::swap(outbox, &mut self.buffer);
        } else {
            outbox.append(&mut self.buffer);
        }
        Some(now)
    }

    #[cold]
    fn take_step(
        &mut self,
        (outbox, splices): Outbox<'_>,
        calls: &mut Calls,
        (shedding, now): (&mut Shedding, Instant),
        wakers: &mut Vec<Waker>,
    ) {
        let mut taken = 0;
        while taken < STEP_BYTES
            && let Some(Frame { call, len, waiting_since }) = self.frames.pop_front()
        {
            let span = self.head..self.head + len;
            self.head = span.end;
            let mut values = self.splices.split_front(span.clone());
            let bytes = len + values.bytes();
            if let Some(id) = call {
                // A call whose deadline has just passed is failed by the connection's timer.
                let Some((deadline, may_shed)) = calls.terms(id).filter(|(deadline, _)| deadline.instant() > now)
                else {
                    continue;
                };
                let (since, is_small) = (waiting_since.unwrap_or(now), bytes < SMALL_REQUEST_BYTES);
                let is_late = may_shed && shedding.is_too_late(since, deadline, is_small, now);
                if is_late || (may_shed && !is_small && !self.throttle.admits((id, bytes), calls, now)) {
                    if shedding.note_shed(since, now) && is_late {
                        self.throttle.turn_on(now);
                    }
                    wakers.extend(calls.settle(id, Err(CallError::Overloaded)));
                    continue;
                }
            }
            frame::set_timeout(&mut self.buffer, span.start, mark_sent(calls, call, now));
            splices.take_from(&mut values, outbox.len());
            outbox.extend_from_slice(&self.buffer[span]);
            taken += bytes;
        }
        self.needs_check = !self.frames.is_empty();
        if self.head >= self.buffer.len() / 4 * 3 {
            self.buffer.drain(..self.head);
            self.splices.shift(mem::take(&mut self.head));
        }
    }
}

/// Marks a call as sent, and returns the timeout for its frame. That of a cancellation is 0.
fn mark_sent(calls: &mut Calls, call: Option<u64>, now: Instant) -> u32 {
    call.and_then(|id| calls.mark_sent(id)).map_or(0, |deadline| deadline.timeout_ms_at(now))
}
