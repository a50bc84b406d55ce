//! One connection: requests in, replies out, each in the order of the others.
//!
//! Clients send many commands before they read the first reply. So replies leave when all that came has been answered, and while they leave,
//! more is read: a client that sends and one that waits for it to read would else wait for each other.

mod send;

use std::{future::poll_fn, io, net::SocketAddr, time::Duration};

use futures_util::future::OptionFuture;
use ringhold_commands::{Error, Protocol, Reply};
use ringhold_router_core::{
    cache::Permission,
    connections::{BUFFER_BYTES, Front, Phase, Stream, TimedIo},
};
use ringhold_rpc::Deadline;
use tokio::{io::AsyncWriteExt, time::Instant};

use super::{
    context::Context,
    front::Redis,
    pipeline,
    pubsub::Closed,
    request::{Bounds, Parser, Request},
    session::Session,
};

/// Replies that wait to leave are sent when they are so many bytes, whatever else has come.
const OUT_BYTES: usize = 256 * 1024;
/// Most requests that are taken from what has come before they are done, and bytes of them after which no more are.
const REQUESTS_MAX: usize = 1_000;
const REQUESTS_BYTES: usize = 8 * 1024 * 1024;
/// The factor by which the inbox grows for a large argument.
const INBOX_GROWTH: usize = 64;
/// Room for those that most clients send at once.
const REQUESTS_EXPECTED: usize = 16;
/// A client that is logged in may pause in the middle of a request for this many head timeouts. Bulk loaders send blocks of bytes, not
/// whole commands, and wait for their source in between.
const PAUSE_HEAD_TIMEOUTS: u32 = 9;

impl Front for Redis {
    async fn serve<S: Stream>(&self, io: TimedIo<S>, peer: SocketAddr) {
        self.await_level().await;
        let clients = &self.common.clients;
        let place = clients.enter();
        let session = Session::begin(place.id, peer, &self.cache).await;
        clients.note(&session);
        let (parser, reply) = (Parser::default(), Reply::default());
        let mut connection =
            Connection { front: self, io, parser, reply, session, begun: None, is_closed: false, refused: None };
        let ended = connection.run().await;
        (connection.session.subscriptions, connection.session.tracking) = (None, None);
        drop(place);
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
    /// When the first part of a request came that is not complete, and how much has come since, in bytes.
    begun: Option<(Instant, u64)>,
    /// The client sends nothing more.
    is_closed: bool,
    /// The requests that were discarded because the pipeline was too long, and have no error reply yet. `None`: it is not too long.
    refused: Option<usize>,
}

impl<S: Stream> Connection<'_, S> {
    async fn run(&mut self) -> io::Result<()> {
        loop {
            self.io.activity.enter(Phase::Answering);
            self.answer_all().await?;
            if !self.put_news() {
                return Ok(());
            }
            if self.send().await? {
                continue;
            }
            // Right after its replies, a client is least likely to have sent more.
            let is_left = self.io.activity.is_leaving() && self.is_between();
            if self.session.is_over || self.is_closed || is_left {
                return Ok(());
            }
            self.io.tidy();
            if !self.fill().await? {
                return Ok(());
            }
        }
    }

    /// Answers every request that has come, and sends the replies.
    async fn answer_all(&mut self) -> io::Result<()> {
        loop {
            self.answer_some().await?;
            self.put_invalidations();
            // The last replies may have left slowly, and requests come meanwhile: nothing else may follow on those.
            if !self.send().await? || self.session.is_over {
                return Ok(());
            }
        }
    }

    /// Answers the requests that are here; the last replies wait to leave.
    async fn answer_some(&mut self) -> io::Result<()> {
        let mut is_done = false;
        while !is_done && !self.session.is_over {
            if self.refused.is_some() {
                return Box::pin(self.refuse_rest()).await;
            }
            let (requests, fault) = self.take();
            // A request that is not complete may be the first of the next ones.
            is_done = requests.is_empty() || fault.is_some();
            let mut rest = &requests[..];
            while !rest.is_empty() && !self.session.is_over {
                let (front, session) = (self.front, &mut self.session);
                let deadline = Deadline::after(front.shared.options.request_timeout);
                let mut cx = Context { cache: &front.cache, session, deadline, front };
                rest = match cx.session.tracking.as_ref().and_then(|tracking| tracking.options().own_writes.clone()) {
                    None => pipeline::run(&mut cx, rest, &mut self.reply, OUT_BYTES).await,
                    Some(own) => Box::pin(own.record(pipeline::run(&mut cx, rest, &mut self.reply, OUT_BYTES))).await,
                };
                self.io.activity.set_subscriber(self.session.is_listening());
                self.io.activity.assign(self.session.caller.tenant()).await;
                if let Some(blocked) = self.session.blocked.take() {
                    self.put_invalidations();
                    self.send().await?;
                    let mut cx = Context { cache: &front.cache, session: &mut self.session, deadline, front };
                    Box::pin(blocked.finish(&mut cx, &mut self.io, &mut self.reply)).await;
                }
                if self.reply.out.len() >= OUT_BYTES {
                    self.send().await?;
                }
            }
            if let Some(error) = fault.filter(|_| !self.session.is_over) {
                self.reply.error(&error);
                self.session.is_over = true;
            }
        }
        Ok(())
    }

    /// Takes the requests that have come, as many as are done in one go, and what is wrong behind them.
    fn take(&mut self) -> (Vec<Request>, Option<Error>) {
        if self.io.inbox.is_empty() {
            return (Vec::new(), None);
        }
        let bounds = self.bounds();
        // What a stranger says next may be more once it has said who it is.
        let (count_max, before) = (if bounds.is_stranger { 1 } else { REQUESTS_MAX }, self.io.inbox.len());
        let mut requests = Vec::with_capacity(count_max.min(REQUESTS_EXPECTED));
        while requests.len() < count_max && before - self.io.inbox.len() < REQUESTS_BYTES {
            match self.parser.next(&mut self.io.inbox, bounds) {
                Ok(Some(request)) => requests.push(request),
                Ok(None) => break,
                Err(error) => return (requests, Some(error)),
            }
        }
        if !requests.is_empty() {
            self.begun = None;
        }
        (requests, None)
    }

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: self.front.shared.options.limits.value_bytes,
            is_stranger: self.session.caller.check(Permission::Known, None).is_err(),
        }
    }

    /// Adds the invalidations that wait. They follow the replies of all reads that they may concern.
    fn put_invalidations(&mut self) {
        let session = &self.session;
        if session.mailbox.has_mail() && !session.is_over {
            let mut discarded = Reply::default();
            let reply =
                if self.front.cache.confirm(&session.caller).is_ok() { &mut self.reply } else { &mut discarded };
            session.mailbox.write(reply, session.subscriptions.is_some());
        }
    }

    /// Adds the messages that wait for a subscriber. False: it may have missed some, and is to look again, or its key holds no longer.
    fn put_news(&mut self) -> bool {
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
        // The rest leaves with the next ones.
        own.outbox.remind();
        true
    }

    /// Waits until more has come, or there are messages for a subscriber. False: nothing more will come.
    ///
    /// A request that has begun has to get on at the rate at which REST takes bodies, apart from one long pause.
    async fn fill(&mut self) -> io::Result<bool> {
        let (now, head_timeout) = (Instant::now(), self.front.shared.options.patience.head);
        let mut pause_max = head_timeout;
        if self.is_between() {
            self.io.activity.enter(Phase::Idle(now));
        } else {
            let (since, bytes) = *self.begun.get_or_insert((now, 0));
            let earned = Duration::from_secs(bytes / self.front.shared.options.patience.body_rate_min.max(1));
            if !self.bounds().is_stranger {
                pause_max *= PAUSE_HEAD_TIMEOUTS;
            }
            // The socket times out one head timeout after this moment.
            self.io.activity.enter(Phase::Head((since + earned).min(now) + (pause_max - head_timeout)));
        }
        // The room grows with what has arrived and not with what was announced, but in few steps, because each copies the inbox.
        let room = self.parser.wanted().min(BUFFER_BYTES.max(self.io.inbox.len() * INBOX_GROWTH));
        let (cache, session) = (&self.front.cache, &self.session);
        let news = async {
            // Only a subscriber or a RESP3 connection can get anything unasked.
            if !session.is_listening() && session.protocol == Protocol::Resp2 {
                return std::future::pending().await;
            }
            if !session.is_listening() {
                return session.mailbox.news().await;
            }
            let messages = OptionFuture::from(session.subscriptions.as_ref().map(|own| own.outbox.news()));
            tokio::select! {
                Some(()) = messages => {}
                () = session.mailbox.news() => {}
                _ = cache.lapsed(&session.caller) => {}
            }
        };
        let read = tokio::select! {
            read = poll_fn(|context| self.io.poll_fill(room, context)) => read,
            () = news => return Ok(true),
        };
        let read = match read {
            Err(error) if error.kind() == io::ErrorKind::TimedOut && self.begun.is_some() => {
                let seconds = pause_max.as_secs_f64();
                let text = format!("Protocol error: the rest of the request did not arrive within {seconds} seconds");
                self.reply.error(&Error::new(text));
                self.session.is_over = true;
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

    /// Whether no part of a request is here.
    fn is_between(&self) -> bool {
        self.io.inbox.is_empty() && self.parser.is_between()
    }
}
