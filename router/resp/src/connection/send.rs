//! Sends replies, and keeps reading requests while the client is not reading.
//!
//! Most clients write a whole pipeline before they read. Its requests are buffered up to a limit. If the client still
//! does not read then, the two sides would deadlock. So the rest of the pipeline is discarded, each of its commands
//! gets an error, and the connection is closed.

use std::{
    future::poll_fn,
    io::{self, IoSlice},
    pin::Pin,
    task::{Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use ringhold_commands::Error;
use ringhold_router_core::{
    connections::Stream,
    usage::{self, OutOfMemory, Reservation},
};
use tokio::{
    io::{AsyncWrite, AsyncWriteExt},
    time::{Instant, timeout, timeout_at},
};

use super::{Connection, OUT_BYTES, REQUESTS_MAX};
use crate::batch::bulk_header;

/// The size in bytes that replaces [`OUT_BYTES`] unless the router's memory is plentiful.
const SCARCE_OUT_BYTES: usize = 8 * 1024;
/// The maximum number of request bytes that are buffered while the client is not reading its replies.
const INBOX_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The lower inbox limit for an unauthenticated client, in bytes.
const UNAUTHENTICATED_INBOX_BYTES_MAX: usize = 1024 * 1024;
/// The number of request bytes after which the write-stall timeout restarts. A client that keeps sending is still
/// writing its pipeline, and has not stalled even though it reads no replies.
const PROGRESS_BYTES: usize = 512 * 1024;
/// The divisor that shortens the write-stall timeout while the inbox (the receive buffer) is full. The client must read
/// replies within that shorter time.
const FULL_INBOX_STALL_DIVISOR: u32 = 6;
/// How long the remaining requests of a rejected pipeline may take to arrive.
const LAST_REQUESTS_WAIT: Duration = Duration::from_secs(1);

impl<S: Stream> Connection<'_, S> {
    /// Sends all buffered replies. Returns whether new requests have arrived meanwhile.
    pub(super) async fn send(&mut self) -> io::Result<bool> {
        if self.reply.out.is_empty() {
            return Ok(false);
        }
        self.send_and_flush().await
    }

    /// Sends all buffered replies, and then a bulk string. Only what the socket does not accept at once is copied.
    pub(super) async fn send_with_value(&mut self, value: Bytes) -> io::Result<bool> {
        self.reply.out.extend_from_slice(bulk_header(value.len()).as_bytes());
        let mut slices = [&self.reply.out[..], &value, b"\r\n"].map(IoSlice::new);
        let polled = poll_fn(|context| Poll::Ready(Pin::new(&mut self.io).poll_write_vectored(context, &slices))).await;
        let mut unsent = &mut slices[..];
        if let Poll::Ready(written) = polled {
            IoSlice::advance_slices(&mut unsent, written?);
        }
        self.reply.out = unsent.iter().map(|slice| &slice[..]).collect::<Vec<_>>().concat();
        drop(value);
        self.send_and_flush().await
    }

    async fn send_and_flush(&mut self) -> io::Result<bool> {
        let (before, mut sent) = (self.io.inbox.len(), 0);
        while !self.write_from(&mut sent, true).await? {
            Box::pin(self.handle_full_inbox(&mut sent)).await?;
        }
        self.reply.out.clear();
        usage::end_request();
        if self.is_too_large(self.reply.out.capacity()) {
            // Free the oversized buffer. Shrinking it would copy it, and so would growing it again.
            self.reply.out = Vec::new();
        }
        self.io.flush().await?;
        Ok(self.io.inbox.len() > before || self.refused.is_some())
    }

    /// Returns whether this many bytes of replies are too many to buffer, or to keep room for. Nothing can refuse that memory,
    /// and thousands of connections may take it at once.
    #[inline]
    pub(super) fn is_too_large(&self, bytes: usize) -> bool {
        bytes > SCARCE_OUT_BYTES && (bytes > OUT_BYTES || !self.memory.is_plentiful(0))
    }

    fn inbox_bytes_max(&self) -> usize {
        if self.bounds().is_unauthenticated { UNAUTHENTICATED_INBOX_BYTES_MAX } else { INBOX_BYTES_MAX }
    }

    /// Writes the replies from the offset `sent` on, and advances `sent`. With `reads_ahead`, it also receives requests
    /// while the socket is not writable, and returns false if they fill the inbox.
    async fn write_from(&mut self, sent: &mut usize, reads_ahead: bool) -> io::Result<bool> {
        let inbox_max = self.inbox_bytes_max();
        let (io, is_closed, out) = (&mut self.io, &mut self.is_closed, &self.reply.out);
        let (memory, shortage) = (&mut self.memory, &mut self.shortage);
        let mut progress_at = io.inbox.len() + PROGRESS_BYTES;
        let sending = poll_fn(|context| {
            while *sent < out.len() {
                if let Poll::Ready(written) = Pin::new(&mut *io).poll_write(context, &out[*sent..]) {
                    match written? {
                        0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                        written => *sent += written,
                    }
                } else if *is_closed || !reads_ahead {
                    return Poll::Pending;
                } else if io.inbox.len() >= inbox_max {
                    *shortage = None;
                    return Poll::Ready(Ok(false));
                } else if let Err(error) = reserve_ahead(memory, io.inbox.len()) {
                    *shortage = Some(error);
                    return Poll::Ready(Ok(false));
                } else {
                    *is_closed = ready!(io.poll_fill(0, context))? == 0;
                    if io.inbox.len() >= progress_at {
                        progress_at = io.inbox.len() + PROGRESS_BYTES;
                        io.restart_write_stall();
                    }
                }
            }
            Poll::Ready(Ok::<_, io::Error>(true))
        });
        let overflowed = async {
            let Some(own) = &self.session.subscriptions else { return std::future::pending().await };
            own.outbox.closed().await;
        };
        tokio::select! {
            biased;
            is_done = sending => is_done,
            () = overflowed => Err(io::Error::other("the subscriber has missed messages")),
            _ = self.front.cache.lapsed(&self.session.caller) => Err(io::ErrorKind::PermissionDenied.into()),
        }
    }

    /// Handles a full inbox. If the client reads replies, it only gets backpressure. Otherwise its pipeline is too
    /// long, and the buffered requests are discarded.
    async fn handle_full_inbox(&mut self, sent: &mut usize) -> io::Result<()> {
        if self.refused.is_none() {
            let (before, stall) = (*sent, self.front.shared.options.patience.write_stall / FULL_INBOX_STALL_DIVISOR);
            if let Ok(written) = timeout(stall, self.write_from(sent, false)).await {
                written?;
            }
            if *sent > before {
                return Ok(());
            }
        }
        self.discard_requests().await?;
        self.memory.resize_anyway(0);
        match self.io.inbox.len() < self.inbox_bytes_max()
            && reserve_ahead(&mut self.memory, self.io.inbox.len()).is_ok()
        {
            true => Ok(()),
            false => Err(io::Error::other("one request fills the inbox of a client that does not read")),
        }
    }

    /// Drops the complete requests in the inbox, and counts them so that each gets an error reply.
    async fn discard_requests(&mut self) -> io::Result<()> {
        let (bounds, refused) = (self.bounds(), self.refused.get_or_insert(0));
        while self.parser.next(&mut self.io.inbox, bounds).map_err(|_| io::ErrorKind::InvalidData)?.is_some() {
            *refused += 1;
            if refused.is_multiple_of(REQUESTS_MAX) {
                usage::pause().await;
            }
        }
        Ok(())
    }

    /// Replies to every discarded request with an error, and closes the connection. It cannot continue, because a
    /// discarded command may have been a `SELECT` or an `EXEC`.
    pub(super) async fn refuse_rest(&mut self) -> io::Result<()> {
        let error = match self.shortage {
            Some(error) => error.into(),
            None => Error::new(format!(
                "not executed: more than {} bytes of commands were sent without reading any reply; use shorter pipelines",
                self.inbox_bytes_max()
            )),
        };
        self.session.is_closing = true;
        let mut end = None;
        loop {
            self.discard_requests().await?;
            while let Some(refused @ 1..) = self.refused {
                self.refused = Some(refused - 1);
                self.reply.error(&error);
                if self.reply.out.len() >= OUT_BYTES {
                    self.send().await?;
                }
            }
            self.send().await?;
            let end = *end.get_or_insert_with(|| Instant::now() + LAST_REQUESTS_WAIT);
            if Instant::now() >= end {
                return Ok(());
            }
            self.discard_requests().await?;
            if self.refused == Some(0) {
                let read = timeout_at(end, poll_fn(|context| self.io.poll_fill(0, context))).await;
                if !matches!(read, Ok(Ok(1..))) {
                    return Ok(());
                }
            }
        }
    }
}

/// Reserves memory for an inbox that grows while earlier requests are still being answered.
fn reserve_ahead(memory: &mut Reservation, inbox_bytes: usize) -> Result<(), OutOfMemory> {
    memory.reassign();
    memory.resize(memory.bytes().max(inbox_bytes))
}
