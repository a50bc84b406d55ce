//! One connection: requests in, replies out, each in the order of the others.
//!
//! Clients send many commands before they read the first reply. So replies leave when all that came has been answered, and while they leave,
//! more is read: a client that sends and one that waits for it to read would else wait for each other.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::Pin,
    task::{Poll, ready},
    time::Duration,
};

use ringhold_rpc::Deadline;
use tokio::{
    io::{AsyncWrite, AsyncWriteExt},
    time::Instant,
};

use super::{
    context::Context,
    front::Redis,
    pipeline,
    pubsub::Closed,
    refusal::Refusal,
    reply::Reply,
    request::{Bounds, Parser, Request},
    session::Session,
};
use crate::{
    cache::Need,
    connections::{BUFFER_BYTES, Front, Phase, Stream, TimedIo},
};

/// Replies that wait to leave are sent when they are so many bytes, whatever else has come.
const OUT_BYTES: usize = 256 * 1024;
/// Most requests that are taken from what has come before they are done, and bytes of them after which no more are.
const REQUESTS_MAX: usize = 1_000;
const REQUESTS_BYTES: usize = 8 * 1024 * 1024;
/// Room for those that most clients send at once.
const REQUESTS_EXPECTED: usize = 16;
/// Most bytes that are read while replies wait for the client to take them.
const INBOX_BYTES_MAX: usize = 64 * 1024 * 1024;

impl Front for Redis {
    async fn serve<S: Stream>(&self, io: TimedIo<S>, peer: SocketAddr) {
        self.await_level().await;
        let clients = &self.common.clients;
        let place = clients.enter();
        let session = Session::begin(place.id, peer, &self.cache).await;
        clients.note(&session);
        let (parser, reply) = (Parser::default(), Reply::default());
        let mut connection = Connection { front: self, io, parser, reply, session, begun: None, is_closed: false };
        let ended = connection.run().await;
        connection.session.subscriptions = None;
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
            let (requests, fault) = self.take();
            // A request that is not complete may be the first of the next ones.
            is_done = requests.is_empty() || fault.is_some();
            let mut rest = &requests[..];
            while !rest.is_empty() && !self.session.is_over {
                let (front, session) = (self.front, &mut self.session);
                let deadline = Deadline::after(front.shared.options.request_timeout);
                let mut cx = Context { cache: &front.cache, session, deadline, front, guards: None };
                rest = pipeline::run(&mut cx, rest, &mut self.reply, OUT_BYTES).await;
                self.io.activity.set_subscriber(self.session.subscriptions.is_some());
                self.io.activity.assign(self.session.caller.tenant()).await;
                if self.reply.out.len() >= OUT_BYTES {
                    self.send().await?;
                }
            }
            if let Some(refusal) = fault.filter(|_| !self.session.is_over) {
                self.reply.refuse(&refusal);
                self.session.is_over = true;
            }
        }
        Ok(())
    }

    /// Takes the requests that have come, as many as are done in one go, and what is wrong behind them.
    fn take(&mut self) -> (Vec<Request>, Option<Refusal>) {
        if self.io.inbox.is_empty() {
            return (Vec::new(), None);
        }
        let bounds = Bounds {
            argument_bytes: self.front.shared.options.limits.value_bytes,
            is_stranger: self.session.caller.check(Need::Known, None).is_err(),
        };
        // What a stranger says next may be more once it has said who it is.
        let (count_max, before) = (if bounds.is_stranger { 1 } else { REQUESTS_MAX }, self.io.inbox.len());
        let mut requests = Vec::with_capacity(count_max.min(REQUESTS_EXPECTED));
        while requests.len() < count_max && before - self.io.inbox.len() < REQUESTS_BYTES {
            match self.parser.next(&mut self.io.inbox, bounds) {
                Ok(Some(request)) => requests.push(request),
                Ok(None) => break,
                Err(refusal) => return (requests, Some(refusal)),
            }
        }
        if !requests.is_empty() {
            self.begun = None;
        }
        (requests, None)
    }

    /// Adds the messages that wait for a subscriber. False: it may have missed some, and is to look again, or its key holds no longer.
    fn put_news(&mut self) -> bool {
        let Some(own) = &self.session.subscriptions else { return true };
        self.front.cache.revalidate(&mut self.session.caller);
        if self.session.caller.check(Need::Known, None).is_err() {
            return false;
        }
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
    /// A request that has begun has to get on at the rate at which REST takes bodies.
    async fn fill(&mut self) -> io::Result<bool> {
        let now = Instant::now();
        if self.is_between() {
            self.io.activity.enter(Phase::Idle(now));
        } else {
            let (since, bytes) = *self.begun.get_or_insert((now, 0));
            let earned = Duration::from_secs(bytes / self.front.shared.options.patience.body_rate_min.max(1));
            self.io.activity.enter(Phase::Head((since + earned).min(now)));
        }
        let room = self.parser.wanted().min(self.io.inbox.len() + BUFFER_BYTES);
        let (cache, session) = (&self.front.cache, &self.session);
        let news = async {
            let Some(own) = &session.subscriptions else { return std::future::pending().await };
            tokio::select! {
                () = own.outbox.news() => {}
                _ = cache.lapsed(&session.caller) => {}
            }
        };
        let read = tokio::select! {
            read = poll_fn(|context| self.io.poll_fill(room, context)) => read?,
            () = news => return Ok(true),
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

    /// Sends all replies. True: more has come meanwhile.
    async fn send(&mut self) -> io::Result<bool> {
        let before = self.io.inbox.len();
        let (io, is_closed) = (&mut self.io, &mut self.is_closed);
        let mut rest = &self.reply.out[..];
        if rest.is_empty() {
            return Ok(false);
        }
        let sending = poll_fn(|context| {
            while !rest.is_empty() {
                if let Poll::Ready(written) = Pin::new(&mut *io).poll_write(context, rest) {
                    match written? {
                        0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                        written => rest = &rest[written..],
                    }
                } else if *is_closed || io.inbox.len() >= INBOX_BYTES_MAX {
                    return Poll::Pending;
                } else {
                    *is_closed = ready!(io.poll_fill(0, context))? == 0;
                }
            }
            Poll::Ready(Ok::<_, io::Error>(()))
        });
        let overflowed = async {
            let Some(own) = &self.session.subscriptions else { return std::future::pending().await };
            own.outbox.closed().await;
        };
        tokio::select! {
            biased;
            sent = sending => sent?,
            () = overflowed => return Err(io::Error::other("the subscriber has missed messages")),
            _ = self.front.cache.lapsed(&self.session.caller) => return Err(io::ErrorKind::PermissionDenied.into()),
        }
        self.reply.out.clear();
        self.reply.out.shrink_to(OUT_BYTES);
        self.io.flush().await?;
        Ok(self.io.inbox.len() > before)
    }
}
