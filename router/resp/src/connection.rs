//! Serves one connection: reads requests and writes their replies in the same order.
//!
//! Clients pipeline many commands before they read the first reply, so replies are buffered until all received requests
//! have run. The connection keeps reading while it writes. Otherwise it would deadlock with a client that reads only
//! after it has sent its whole pipeline.

mod admission;
mod receive;
mod send;

use std::{future::poll_fn, io, net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use futures_util::future::{BoxFuture, OptionFuture};
use ringhold_commands::{Error, Protocol, Reply};
use ringhold_router_core::{
    cache::Permission,
    connections::{self, ConnectionLimiter, Front, Phase, ServeOptions, Stream, TimedIo, Tls},
    usage::{self, ClientProtocol, OutOfMemory, Reservation},
};
use ringhold_rpc::Deadline;
use tokio::{io::AsyncWriteExt, net::TcpListener, time::Instant};
use tokio_util::sync::CancellationToken;

use self::{admission::Admission, receive::Stop};
use super::{
    clients,
    context::Context,
    front::Redis,
    pipeline,
    pubsub::Closed,
    request::{Bounds, Parser},
    session::{Backlog, Session},
};

/// The size in bytes at which buffered replies are flushed, even if more requests are waiting.
const OUT_BYTES: usize = 256 * 1024;
/// The maximum number of requests that are parsed ahead of their execution.
const REQUESTS_MAX: usize = 1_000;
/// The longest pause of an authenticated client in the middle of a request, as a multiple of the timeout for a
/// request's head. It is long because bulk loaders send arbitrary blocks of bytes, and may wait for their data source
/// in the middle of a command.
const PAUSE_HEAD_TIMEOUTS: u32 = 9;

impl Front for Redis {
    fn usage(&self) -> &usage::Usage {
        &self.shared.usage
    }

    async fn serve<S: Stream>(&self, io: TimedIo<S>, peer: SocketAddr) {
        let usage = &self.shared.usage;
        let client = usage.clients.register(ClientProtocol::Redis, peer, io.activity.clone());
        usage.meter(Some(&client), pin!(self.serve_metered(io, peer, client.id()))).await;
    }
}

impl Redis {
    /// Calls [`connections::serve`] for this front end. The future is boxed, so that it is compiled only in this crate.
    pub fn serve_listener(
        self: Arc<Self>,
        listener: TcpListener,
        tls: Option<Arc<Tls>>,
        options: ServeOptions,
        limiter: ConnectionLimiter,
        cancel: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(connections::serve(listener, self, tls, options, limiter, cancel))
    }

    async fn serve_metered<S: Stream>(&self, io: TimedIo<S>, peer: SocketAddr, id: u64) {
        self.await_cluster().await;
        let session = Session::begin(id, peer, &self.cache).await;
        let registration = self.common.clients.add(&session);
        let (parser, reply) = (Parser::default(), Reply::default());
        let mut connection = Connection {
            front: self,
            io,
            parser,
            reply,
            session,
            begun: None,
            is_closed: false,
            refused: None,
            memory: Reservation::default(),
            shortage: None,
        };
        let ended = connection.run().await;
        (connection.session.subscriptions, connection.session.tracking) = (None, None);
        drop(registration);
        match ended {
            Ok(()) => _ = connection.io.shutdown().await,
            Err(error) => tracing::debug!(%error, "a connection ended early"),
        }
    }
}

struct Connection<'f, S> {
    front: &'f Redis,
    io: TimedIo<S>,
    parser: Parser,
    reply: Reply,
    session: Session,
    /// The time at which the current incomplete request began, and the number of bytes received since then.
    begun: Option<(Instant, u64)>,
    /// Whether the client has closed its sending side.
    is_closed: bool,
    /// The number of requests that were discarded because the pipeline was too long and that still need an error reply.
    /// `None` while the pipeline is within its limit.
    refused: Option<usize>,
    /// The memory of the requests that have been received and not answered yet.
    memory: Reservation,
    /// The reason why the inbox stopped growing below its limit, if it did.
    shortage: Option<OutOfMemory>,
}

impl<S: Stream> Connection<'_, S> {
    async fn run(&mut self) -> io::Result<()> {
        loop {
            self.io.activity.enter(Phase::Answering);
            self.run_and_send_all().await?;
            if self.session.is_listening() {
                usage::turn().await;
            }
            if !self.append_messages() {
                return Ok(());
            }
            if self.send().await? {
                continue;
            }
            // If the router wants to close this connection, do so right after sending replies, when the client is least
            // likely to have sent another request.
            let is_left = self.io.activity.is_leaving() && self.is_between_requests();
            if self.session.is_closing || self.is_closed || is_left {
                return Ok(());
            }
            self.io.tidy();
            if !self.fill().await? {
                return Ok(());
            }
        }
    }

    /// Runs all received requests and sends their replies.
    async fn run_and_send_all(&mut self) -> io::Result<()> {
        loop {
            self.run_buffered().await?;
            self.append_invalidations();
            // More requests may have arrived while the replies were being sent. They must run before the connection
            // waits for input again.
            if !self.send().await? || self.session.is_closing {
                return Ok(());
            }
        }
    }

    /// Runs the requests in the inbox. The last replies stay in the output buffer.
    async fn run_buffered(&mut self) -> io::Result<()> {
        let mut is_done = false;
        while !is_done && !self.session.is_closing {
            if self.refused.is_some() {
                return Box::pin(self.refuse_rest()).await;
            }
            if self.io.inbox.is_empty() {
                break;
            }
            usage::assign(self.session.namespace(), &self.session.caller);
            usage::turn().await;
            let mut admission = Admission::default();
            let (mut requests, mut stop) = self.receive_requests(&mut admission);
            if let Some(Stop::Shortage(need)) = stop {
                // The earlier replies must not wait too. Sending them may receive more, so the request is scanned again.
                if !self.reply.out.is_empty() {
                    self.append_invalidations();
                    Box::pin(self.send()).await?;
                    continue;
                }
                (requests, stop) = Box::pin(self.receive_in_turn(&mut admission, need)).await;
            }
            // Parsing stops at a limit, so the inbox may hold more requests. Only an empty result or a protocol error
            // ends the loop.
            is_done = requests.is_empty() || stop.is_some();
            let mut rest = &requests[..];
            while !rest.is_empty() && !self.session.is_closing {
                let (front, session) = (self.front, &mut self.session);
                let deadline = Deadline::after(front.shared.options.request_timeout);
                let mut cx = Context { cache: &front.cache, session, deadline, front };
                rest = match cx.session.tracking.as_ref().and_then(|tracking| tracking.options().own_writes.clone()) {
                    None => pipeline::run(&mut cx, rest, &mut self.reply, OUT_BYTES).await,
                    Some(own) => Box::pin(own.record(pipeline::run(&mut cx, rest, &mut self.reply, OUT_BYTES))).await,
                };
                clients::update_flags(&mut self.session);
                self.io.activity.set_subscriber(self.session.is_listening());
                self.io.activity.assign(self.session.caller.tenant()).await;
                if let Some(blocked) = self.session.blocked.take() {
                    admission.note_blocked();
                    self.append_invalidations();
                    self.send().await?;
                    let mut cx = Context { cache: &front.cache, session: &mut self.session, deadline, front };
                    Box::pin(blocked.finish(&mut cx, &mut self.io, &mut self.reply)).await;
                    clients::update_flags(&mut self.session);
                }
                if let Some(Backlog::LargeValue(value)) =
                    self.session.backlog.pop_front_if(|next| matches!(next, Backlog::LargeValue(_)))
                {
                    rest = &rest[1..];
                    Box::pin(self.send_with_value(value)).await?;
                } else if self.is_too_large(self.reply.out.len()) {
                    self.send().await?;
                }
            }
            if let Some(Stop::Protocol(error)) = stop.filter(|_| !self.session.is_closing) {
                self.reply.error(&error);
                self.session.is_closing = true;
            }
        }
        Ok(())
    }

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: self.front.shared.options.limits.value_bytes,
            is_unauthenticated: self.session.caller.check(Permission::Known, None).is_err(),
        }
    }

    /// Appends the pending `CLIENT TRACKING` invalidations. They are sent after the replies to earlier reads, so that
    /// the client cannot cache a value after its invalidation.
    fn append_invalidations(&mut self) {
        let session = &self.session;
        if session.invalidations.has_pending() && !session.is_closing {
            let mut discarded = Reply::default();
            let reply =
                if self.front.cache.confirm(&session.caller).is_ok() { &mut self.reply } else { &mut discarded };
            session.invalidations.write(reply, session.subscriptions.is_some());
        }
    }

    /// Appends the pending pub/sub messages. Returns false if the connection must close, because the subscriber may
    /// have missed messages or its credential is no longer valid.
    fn append_messages(&mut self) -> bool {
        if !self.session.is_listening() {
            return true;
        }
        self.front.cache.revalidate(&mut self.session.caller);
        if self.session.caller.check(Permission::Known, None).is_err() {
            return false;
        }
        let Some(own) = &self.session.subscriptions else { return true };
        while self.reply.out.len() < OUT_BYTES {
            match own.outbox.next() {
                Ok(Some(delivery)) => delivery.write(&mut self.reply),
                Ok(None) => return true,
                Err(Closed) => return false,
            }
        }
        // The output buffer is full, so schedule another wake-up for the remaining messages.
        own.outbox.wake();
        true
    }

    /// Waits for more input, or for messages to push to the client. Returns false if the connection must close.
    ///
    /// Once a request has begun, the rest must arrive at the minimum rate that applies to REST bodies. One long pause
    /// is allowed.
    async fn fill(&mut self) -> io::Result<bool> {
        let (now, head_timeout) = (Instant::now(), self.front.shared.options.patience.head);
        let mut pause_max = head_timeout;
        if self.is_between_requests() {
            self.io.activity.enter(Phase::Idle(now));
        } else {
            let (since, bytes) = *self.begun.get_or_insert((now, 0));
            let earned = Duration::from_secs(bytes / self.front.shared.options.patience.body_rate_min.max(1));
            if !self.bounds().is_unauthenticated {
                pause_max *= PAUSE_HEAD_TIMEOUTS;
            }
            // The socket adds `head_timeout` to the instant that is passed here, so subtract it from the allowed pause.
            self.io.activity.enter(Phase::Head((since + earned).min(now) + (pause_max - head_timeout)));
        }
        let room = self.inbox_room();
        let bytes = room.max(self.io.inbox.len());
        if bytes != self.memory.bytes() && !Box::pin(self.reserve_inbox(bytes)).await? {
            return Ok(false);
        }
        let (cache, session) = (&self.front.cache, &self.session);
        let notified = async {
            // Only a subscriber or a RESP3 connection can receive push messages.
            if !session.is_listening() && session.protocol == Protocol::Resp2 {
                return std::future::pending().await;
            }
            if !session.is_listening() {
                return session.invalidations.notified().await;
            }
            let messages = OptionFuture::from(session.subscriptions.as_ref().map(|own| own.outbox.notified()));
            tokio::select! {
                Some(()) = messages => {}
                () = session.invalidations.notified() => {}
                _ = cache.lapsed(&session.caller) => {}
            }
        };
        let read = tokio::select! {
            read = poll_fn(|context| self.io.poll_fill(room, context)) => read,
            () = notified => return Ok(true),
        };
        let read = match read {
            Err(error) if error.kind() == io::ErrorKind::TimedOut && self.begun.is_some() => {
                let seconds = pause_max.as_secs_f64();
                let text = format!("Protocol error: the rest of the request did not arrive within {seconds} seconds");
                self.reply.error(&Error::new(text));
                self.session.is_closing = true;
                self.io.activity.enter(Phase::Answering);
                return self.send().await.map(|_| false);
            }
            read => read?,
        };
        if let Some((_, bytes)) = &mut self.begun {
            *bytes += read as u64;
        }
        Ok(read > 0)
    }

    /// Reserves memory for a request that is still arriving. While the budget is short, the connection stops reading.
    /// Returns false if that lasts too long, and the connection must close because it cannot skip the request.
    async fn reserve_inbox(&mut self, bytes: usize) -> io::Result<bool> {
        self.memory.reassign();
        let deadline = Deadline::after(self.front.shared.options.request_timeout);
        let Err(error) = self.memory.resize_by(bytes, deadline).await else { return Ok(true) };
        self.reply.error(&error.into());
        (self.session.is_closing, self.io.inbox) = (true, Default::default());
        self.io.activity.enter(Phase::Answering);
        self.send().await.map(|_| false)
    }

    /// Returns whether the connection is between requests, with no partial request buffered.
    fn is_between_requests(&self) -> bool {
        self.io.inbox.is_empty() && self.parser.is_between_requests()
    }
}
