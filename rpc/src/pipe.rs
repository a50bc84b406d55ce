//! A connection's stream with its receive buffer (the inbox) and its send buffer (the outbox).
//!
//! Reads and writes make progress independently, in one task and without splitting the stream.

use std::{
    io, mem,
    pin::{Pin, pin},
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use tokio::{io::AsyncReadExt as _, time::Instant};

use crate::{
    frame::{self, FrameError},
    splice::Splices,
    transport::Stream,
};

/// The extra capacity that is reserved when the inbox grows, in bytes, so that one read can return many small frames.
const READ_BYTES: usize = 64 << 10;
/// The free capacity, in bytes, below which the inbox tries to reclaim the space of consumed frames.
const READ_BYTES_MIN: usize = 8 << 10;
/// The capacity, in bytes, up to which an empty buffer is always kept for reuse.
pub(crate) const KEEP_BYTES_MAX: usize = 1 << 20;
/// The largest empty buffer, in bytes, that is kept for [`LARGE_KEPT`] after a large frame. Growing a new buffer for
/// each large frame would cause several copies and page faults.
const LARGE_BYTES_MAX: usize = 16 << 20;
const LARGE_KEPT: Duration = Duration::from_secs(1);
const LARGE_FRAME_BYTES: usize = 256 << 10;

pub(crate) struct Pipe<S> {
    stream: S,
    inbox: BytesMut,
    /// Whether nothing has been received since the empty inbox was last rewound.
    is_rewound: bool,
    /// The send buffer. Its first `written` bytes have been written to the stream.
    outbox: Vec<u8>,
    written: usize,
    /// The unsent values that belong between the bytes of the send buffer.
    splices: Splices,
    /// Whether the stream needs another flush. A TLS stream buffers the bytes that the socket did not accept.
    is_held_back: bool,
    /// The instant at which the last large frame was received or sent.
    large_at: Option<Instant>,
}

/// The result of one read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadOutcome {
    /// Some bytes were read.
    Read,
    /// The peer has closed its side of the stream.
    Ended,
}

impl<S: Stream> Pipe<S> {
    pub(crate) fn new(stream: S) -> Self {
        let (inbox, outbox, splices) = Default::default();
        Self { stream, inbox, is_rewound: false, outbox, written: 0, splices, is_held_back: false, large_at: None }
    }

    /// Removes and returns the payload of the next complete frame in the inbox.
    pub(crate) fn next_payload(&mut self) -> Result<Option<Bytes>, FrameError> {
        let payload = frame::next_payload(&mut self.inbox)?;
        self.note_size(payload.as_ref().map_or(0, Bytes::len));
        Ok(payload)
    }

    /// Returns the received bytes that have not been consumed yet.
    pub(crate) fn inbox(&self) -> &[u8] {
        &self.inbox
    }

    /// Appends bytes that were read from the stream before this pipe was created.
    pub(crate) fn receive(&mut self, bytes: &[u8]) {
        self.reserve_inbox();
        self.inbox.extend_from_slice(bytes);
        self.is_rewound = false;
    }

    /// Returns the number of bytes that have yet to be written.
    pub(crate) const fn unsent(&self) -> usize {
        self.outbox.len() - self.written + self.splices.bytes()
    }

    /// Takes the send buffer, so that the caller can append to it. Return it with [`Pipe::put_outbox`].
    pub(crate) fn take_outbox(&mut self) -> Vec<u8> {
        mem::take(&mut self.outbox)
    }

    /// Puts back the send buffer that [`Pipe::take_outbox`] returned.
    pub(crate) fn put_outbox(&mut self, outbox: Vec<u8>) {
        self.outbox = outbox;
    }

    /// Adds values that belong between the bytes that were appended to the send buffer last.
    pub(crate) fn splice(&mut self, splices: Splices) {
        self.splices.append(splices);
    }

    /// Returns the send buffer. The caller may append to it, or swap it if it has no unsent bytes.
    pub(crate) const fn outbox(&mut self) -> &mut Vec<u8> {
        &mut self.outbox
    }

    /// Returns the [send buffer](Pipe::outbox) and the values that belong between its bytes.
    pub(crate) const fn outbox_and_splices(&mut self) -> (&mut Vec<u8>, &mut Splices) {
        (&mut self.outbox, &mut self.splices)
    }

    /// Writes as much as the stream accepts, and returns the number of bytes written. If some remain, `cx` is woken
    /// when the stream is writable.
    pub(crate) fn poll_write(&mut self, cx: &mut Context<'_>) -> io::Result<usize> {
        let mut moved = 0;
        while self.unsent() > 0 {
            let polled = match self.splices.next_slices(&self.outbox, self.written) {
                None => Pin::new(&mut self.stream).poll_write(cx, &self.outbox[self.written..]),
                Some(slices) => Pin::new(&mut self.stream).poll_write_vectored(cx, &slices),
            };
            match polled? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(written) => {
                    self.written += self.splices.advance(self.written, written);
                    moved += written;
                }
                Poll::Pending => break,
            }
        }
        if moved > 0 || self.is_held_back {
            self.is_held_back = Pin::new(&mut self.stream).poll_flush(cx)?.is_pending();
        }
        self.tidy_outbox();
        Ok(moved)
    }

    /// Reads from the stream into the inbox once.
    pub(crate) fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<ReadOutcome>> {
        self.reserve_inbox();
        let reading = pin!(self.stream.read_buf(&mut self.inbox));
        let read = ready!(reading.poll(cx))?;
        self.is_rewound = false;
        Poll::Ready(Ok(if read == 0 { ReadOutcome::Ended } else { ReadOutcome::Read }))
    }

    /// Shuts down the sending side of the stream.
    pub(crate) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn note_size(&mut self, bytes: usize) {
        if bytes >= LARGE_FRAME_BYTES {
            self.large_at = Some(Instant::now());
        }
    }

    /// Returns whether to keep an empty buffer of this capacity for reuse. Even an idle connection is polled about once
    /// per second, which repeats this check and frees a large buffer.
    fn should_keep(&self, capacity: usize) -> bool {
        capacity <= KEEP_BYTES_MAX
            || (capacity <= LARGE_BYTES_MAX && self.large_at.is_some_and(|at| at.elapsed() < LARGE_KEPT))
    }

    fn reserve_inbox(&mut self) {
        if self.is_rewound && (READ_BYTES_MIN..=KEEP_BYTES_MAX).contains(&self.inbox.capacity()) {
            return;
        }
        if self.inbox.is_empty() {
            // Reuse the buffer from its start, which is still in the CPU cache.
            self.is_rewound = self.inbox.try_reclaim(self.inbox.capacity() + 1);
            if !self.should_keep(self.inbox.capacity()) {
                self.inbox = BytesMut::new();
            }
        }
        let wanted = frame::capacity_wanted(&self.inbox);
        let spare = self.inbox.capacity() - self.inbox.len();
        // Allocate only if the next read needs it. The frames that still borrow from the buffer are usually dropped
        // before more data arrives, and reusing their space avoids page faults. Until then, even one spare byte is
        // enough for a read that finds no data.
        if spare < wanted.max(READ_BYTES_MIN)
            && !self.inbox.try_reclaim(wanted.max(READ_BYTES_MIN))
            && spare < wanted.max(1)
        {
            self.inbox.reserve(wanted + READ_BYTES);
        }
    }

    fn tidy_outbox(&mut self) {
        if self.unsent() == 0 {
            self.note_size(self.written);
            self.written = 0;
            self.outbox.clear();
            if !self.should_keep(self.outbox.capacity()) {
                self.outbox = Vec::new();
            }
        } else if self.written > READ_BYTES && self.written > self.outbox.len() / 2 {
            self.outbox.drain(..self.written);
            self.splices.shift(self.written);
            self.written = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{future::poll_fn, task::Waker};

    use futures_util::FutureExt as _;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn spliced_values_arrive_in_place_however_the_stream_cuts_them(
            parts in prop::collection::vec((any::<bool>(), prop_oneof![0..3usize, 0..2 * READ_BYTES]), 1..12),
            stream_bytes in 500..4 * READ_BYTES,
        ) {
            let (near, mut far) = tokio::io::duplex(stream_bytes);
            let (mut pipe, mut expected, mut received) = (Pipe::new(near), Vec::new(), Vec::new());
            let mut pass_some = |pipe: &mut Pipe<_>| {
                pipe.poll_write(&mut Context::from_waker(Waker::noop())).unwrap();
                while far.read_buf(&mut received).now_or_never().is_some() {}
                received.len()
            };
            for (is_spliced, length) in parts {
                let part: Vec<u8> = (expected.len()..).take(length).map(|at| (at % 251) as u8).collect();
                expected.extend_from_slice(&part);
                let mut splices = Splices::default();
                match is_spliced {
                    true => splices.push(pipe.outbox().len(), part.into()),
                    false => pipe.outbox().extend_from_slice(&part),
                }
                pipe.splice(splices);
                prop_assert_eq!(pass_some(&mut pipe) + pipe.unsent(), expected.len());
            }
            while pipe.unsent() > 0 {
                pass_some(&mut pipe);
            }
            prop_assert!(received == expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_buffer_is_kept_for_a_second() {
        let (near, _far) = tokio::io::duplex(4 * KEEP_BYTES_MAX);
        let mut pipe = Pipe::new(near);
        pipe.outbox().resize(2 * KEEP_BYTES_MAX, 0);
        for (pause, is_kept) in [(Duration::ZERO, true), (LARGE_KEPT / 2, true), (LARGE_KEPT / 2, false)] {
            tokio::time::advance(pause).await;
            poll_fn(|cx| Poll::Ready(pipe.poll_write(cx))).await.unwrap();
            assert_eq!((pipe.unsent(), pipe.outbox().capacity() > 0), (0, is_kept));
        }
    }
}
