//! A connection's bytes in both directions: what has arrived and what is to leave.
//!
//! Reads and writes go on independently, in one task and without splitting the stream.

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
    transport::Stream,
};

/// Room that is made for reading when little is left: many small frames a read.
const READ_BYTES: usize = 64 << 10;
/// Below this much room, more is made.
const READ_BYTES_MIN: usize = 8 << 10;
/// An empty buffer of up to this size is always kept.
pub(crate) const KEEP_BYTES_MAX: usize = 1 << 20;
/// A larger one is kept up to this size, for [`LARGE_KEPT`] after the last large frame. Growing it again for each such frame would copy
/// it several times, and fault its pages in.
const LARGE_BYTES_MAX: usize = 16 << 20;
const LARGE_KEPT: Duration = Duration::from_secs(1);
const LARGE_FRAME_BYTES: usize = 256 << 10;

pub(crate) struct Pipe<S> {
    stream: S,
    inbox: BytesMut,
    /// What is to leave; the first `written` bytes have left.
    outbox: Vec<u8>,
    written: usize,
    /// The stream holds bytes back that the socket did not take: an encrypted one does.
    is_held_back: bool,
    /// When the last large frame came or left.
    large_at: Option<Instant>,
}

/// What moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moved {
    /// Bytes arrived.
    Read,
    /// The peer sends nothing more.
    Ended,
}

impl<S: Stream> Pipe<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self { stream, inbox: BytesMut::new(), outbox: Vec::new(), written: 0, is_held_back: false, large_at: None }
    }

    /// The next complete payload that has arrived.
    pub(crate) fn next_payload(&mut self) -> Result<Option<Bytes>, FrameError> {
        let payload = frame::next_payload(&mut self.inbox)?;
        self.note_size(payload.as_ref().map_or(0, Bytes::len));
        Ok(payload)
    }

    /// What has arrived and was not taken yet.
    pub(crate) fn inbox(&self) -> &[u8] {
        &self.inbox
    }

    /// Bytes that are to leave.
    pub(crate) const fn unsent(&self) -> usize {
        self.outbox.len() - self.written
    }

    /// Lends the outgoing bytes to append to; give them back with [`Pipe::put_outbox`].
    pub(crate) fn take_outbox(&mut self) -> Vec<u8> {
        mem::take(&mut self.outbox)
    }

    /// Takes the outgoing bytes back.
    pub(crate) fn put_outbox(&mut self, outbox: Vec<u8>) {
        self.outbox = outbox;
    }

    /// The outgoing bytes, to append to or, when nothing is unsent, to swap.
    pub(crate) const fn outbox(&mut self) -> &mut Vec<u8> {
        &mut self.outbox
    }

    /// Writes what can be written. Returns how much left; the waker is registered if something stays.
    pub(crate) fn poll_write(&mut self, cx: &mut Context<'_>) -> io::Result<usize> {
        let mut moved = 0;
        while self.written < self.outbox.len() {
            match Pin::new(&mut self.stream).poll_write(cx, &self.outbox[self.written..])? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(written) => {
                    self.written += written;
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

    /// Reads once.
    pub(crate) fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Moved>> {
        self.make_room();
        let reading = pin!(self.stream.read_buf(&mut self.inbox));
        let read = ready!(reading.poll(cx))?;
        Poll::Ready(Ok(if read == 0 { Moved::Ended } else { Moved::Read }))
    }

    /// Says that nothing more will be sent.
    pub(crate) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn note_size(&mut self, bytes: usize) {
        if bytes >= LARGE_FRAME_BYTES {
            self.large_at = Some(Instant::now());
        }
    }

    /// Whether an empty buffer is kept. Both ends of a connection poll it at least once per second, so a large one is freed in time.
    fn keeps(&self, capacity: usize) -> bool {
        capacity <= KEEP_BYTES_MAX
            || (capacity <= LARGE_BYTES_MAX && self.large_at.is_some_and(|at| at.elapsed() < LARGE_KEPT))
    }

    fn make_room(&mut self) {
        if self.inbox.is_empty() {
            // From its beginning again, which is still near the processor.
            let _ = self.inbox.try_reclaim(self.inbox.capacity() + 1);
            if !self.keeps(self.inbox.capacity()) {
                self.inbox = BytesMut::new();
            }
        }
        let wanted = frame::room_wanted(&self.inbox);
        let room = self.inbox.capacity() - self.inbox.len();
        // What arrived last is dealt with by the time more arrives; then its room can be used again, whose pages are there already.
        // Until then a small rest is enough to find out that there is nothing to read.
        if room < wanted.max(READ_BYTES_MIN)
            && !self.inbox.try_reclaim(wanted.max(READ_BYTES_MIN))
            && room < wanted.max(1)
        {
            self.inbox.reserve(wanted + READ_BYTES);
        }
    }

    fn tidy_outbox(&mut self) {
        if self.written == self.outbox.len() {
            self.note_size(self.written);
            self.written = 0;
            self.outbox.clear();
            if !self.keeps(self.outbox.capacity()) {
                self.outbox = Vec::new();
            }
        } else if self.written > READ_BYTES && self.written > self.outbox.len() / 2 {
            self.outbox.drain(..self.written);
            self.written = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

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
