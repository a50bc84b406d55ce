//! The fast path: it parses plain requests for items and writes their responses directly on the connection.
//!
//! These requests are most of the traffic, and a full HTTP implementation costs more than the rest of their handling.
//! The fast path accepts only unambiguous requests (see [`head`]), and leaves any other in the read buffer, unchanged,
//! for hyper. Both paths use the same admission and handlers.
//!
//! Reading order: this file → `head` → `body` → `date`.

mod body;
mod date;
mod head;
#[cfg(test)]
mod tests;

use std::{io, mem, time::Duration};

use bytes::Buf;
use http::{
    StatusCode,
    header::{CONNECTION, CONTENT_LENGTH},
};
use ringhold_rest_core::{
    context::{item_request::ItemRequest, parsed_headers::ParsedHeaders},
    respond::{CompletedRequest, HeaderSink},
};
use ringhold_router_core::{
    connections::{BUFFER_BYTES, Peer, Phase, REFUSAL_PAUSE, TimedIo},
    usage::{self, Reservation},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt},
    time::{Instant, timeout},
};

use self::{
    body::UnreadBody,
    head::{HeadParser, Parsed},
};
use crate::routing::Api;

/// The largest response body, in bytes, that is copied behind its headers into one buffer. Larger bodies use a vectored
/// write.
const COPIED_BYTES_MAX: usize = 16 * 1024;

/// The capacity in bytes of a connection's buffers that is kept between requests without counting against the budget.
const KEPT_BYTES_MAX: usize = 12 * 1024;

/// The time for which an idle connection keeps larger buffers.
const KEPT_FOR: Duration = Duration::from_secs(1);

/// The state that the fast path keeps between the requests of a connection.
#[derive(Default)]
pub(super) struct FastPath {
    parser: HeadParser,
    /// The parsed headers of the last request.
    parsed: Option<ParsedHeaders>,
    /// The size of the last request in bytes. The next one is usually as long, so a buffer of this size receives it in
    /// one read.
    expected: usize,
    out: Vec<u8>,
    /// The memory of larger buffers that are kept for the next request.
    kept: Option<Reservation>,
}

/// The reason why the fast path stopped serving a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    /// The next request in the read buffer needs hyper.
    NeedsHyper,
    /// The connection must be closed.
    Close,
}

impl FastPath {
    /// Serves requests until one needs hyper or the connection ends.
    pub(super) async fn serve<S>(&mut self, io: &mut TimedIo<S>, api: &Api, peer: &Peer) -> io::Result<Exit>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send,
    {
        loop {
            let plain = match self.parser.find(&io.inbox) {
                Parsed::Plain(plain) => plain,
                Parsed::Other => return Ok(Exit::NeedsHyper),
                Parsed::Incomplete => {
                    if !io.inbox.is_empty() {
                        io.activity.heard();
                    }
                    let is_keeping = self.kept.is_some() && io.inbox.is_empty();
                    let reading = std::future::poll_fn(|context| io.poll_fill(self.expected, context));
                    let Ok(read) = (if is_keeping { timeout(KEPT_FOR, reading).await } else { Ok(reading.await) })
                    else {
                        self.free(io);
                        continue;
                    };
                    if read? > 0 {
                        continue;
                    }
                    return Ok(if io.inbox.is_empty() { Exit::Close } else { Exit::NeedsHyper });
                }
            };
            io.activity.enter(Phase::Answering);
            let start = Instant::now();
            self.expected = (plain.head_bytes + plain.body_bytes).min(BUFFER_BYTES / 2);
            let line = io.inbox.split_to(plain.head_bytes);
            let (path, query) = plain.target(&line);
            let mut body = UnreadBody { io, left: plain.body_bytes };
            if mem::take(&mut self.parser.are_new) {
                self.parsed = None;
            }
            let (method, headers) = (&plain.method, self.parser.fields());
            let parsed = self.parsed.get_or_insert_with(|| api.parse_headers(method, headers));
            let request = ItemRequest { method, path, query, headers, parsed, body: &mut body, start };
            let completed = api.handle_item(plain.endpoint, request, peer).await;
            // Skip the body of a shed request if it has arrived, because reconnecting would add to the overload.
            if completed.status() == StatusCode::SERVICE_UNAVAILABLE && body.left <= body.io.inbox.len() {
                body.io.inbox.advance(mem::take(&mut body.left));
            }
            let is_read = body.left == 0;
            drop(line);
            if !self.send(io, api, completed, is_read).await? {
                return Ok(Exit::Close);
            }
            io.tidy();
            usage::end_request();
            let kept_bytes = io.inbox.capacity().max(self.expected) + self.out.capacity();
            if kept_bytes > KEPT_BYTES_MAX {
                self.keep_or_free(io, kept_bytes);
            } else if self.kept.is_some() {
                self.kept = None;
            }
        }
    }

    /// Keeps large buffers only while the router's memory is plentiful. Without them, the next body stays in the kernel
    /// until it has memory.
    #[inline(never)]
    fn keep_or_free<S>(&mut self, io: &mut TimedIo<S>, bytes: usize) {
        let kept = self.kept.get_or_insert_default();
        kept.reassign();
        if !kept.grow_if_plentiful(bytes) {
            self.free(io);
        }
    }

    #[cold]
    fn free<S>(&mut self, io: &mut TimedIo<S>) {
        (self.kept, self.expected, self.out) = (None, 0, Vec::new());
        io.inbox = io.inbox[..].into();
    }

    /// Sends a response, and returns whether the connection stays open.
    ///
    /// The connection closes if the request body was not fully read, because the start of the next request is then
    /// unknown. It also closes if the router is shutting down or needs the connection's slot.
    async fn send<S>(
        &mut self,
        io: &mut TimedIo<S>,
        api: &Api,
        completed: CompletedRequest,
        is_read: bool,
    ) -> io::Result<bool>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let keep_alive = is_read && !api.is_leaving() && !io.activity.is_leaving();
        let (status, now) = (completed.status(), completed.at);
        if status == StatusCode::TOO_MANY_REQUESTS {
            tokio::time::sleep(REFUSAL_PAUSE).await;
        }
        let out = &mut self.out;
        out.clear();
        if status == StatusCode::OK {
            out.extend_from_slice(b"HTTP/1.1 200 OK\r\n");
        } else {
            for part in ["HTTP/1.1 ", status.as_str(), " ", status.canonical_reason().unwrap_or_default(), "\r\n"] {
                out.extend_from_slice(part.as_bytes());
            }
        }
        completed.put_headers(out);
        date::put(now, out);
        if !keep_alive {
            out.put(CONNECTION, b"close");
        }
        let body = completed.into_body();
        if let Some(body) = &body {
            out.put(CONTENT_LENGTH, itoa::Buffer::new().format(body.len()).as_bytes());
        }
        out.extend_from_slice(b"\r\n");
        let body = body.unwrap_or_default();
        if body.len() <= COPIED_BYTES_MAX {
            out.extend_from_slice(&body);
            io.write_all(out).await?;
        } else {
            io.write_all_buf(&mut out.chain(body)).await?;
        }
        io.flush().await?;
        io.activity.enter(Phase::Idle(now));
        Ok(keep_alive)
    }
}
