//! The blocking commands outside transactions and scripts: `BLPOP`, `BLMOVE`, `BZPOPMIN` and their relatives.
//!
//! Each attempt to pop is an ordinary write, which is applied at most once. If the first attempt finds nothing, the
//! connection sends the earlier replies and waits. During a wait the nodes only report that a key exists and never hand
//! out elements, so a wait can be cancelled at any time. An attempt cannot: it always runs to its end, and starts only
//! while the client is still connected.
//!
//! Reading order: this file → `queues`.

mod queues;

use std::{
    future::{pending, poll_fn},
    pin::pin,
    task::{Poll, ready},
    time::Duration,
};

use futures_util::{StreamExt, stream};
pub(crate) use queues::Queues;
use ringhold_commands::{Blocking, CommandSpec, Error, MemoryKeyspace, Reply};
use ringhold_model::value::Kind;
use ringhold_router_core::{
    cache::{Applied, Failure, ISOLATED_KEYS_MAX, Reason, wall_ms},
    connections::{Stream, TimedIo},
    usage::{self, Reservation},
};
use tokio::time::{Instant, sleep, sleep_until};

use self::queues::Awaited;
use crate::{
    commands::{self, data},
    context::{Context, cache_key},
    known::Known,
    lock_signal::{self, only_polls_lock},
    request::Request,
};

/// The maximum number of bytes that a blocked client may pipeline after its command. A client that sends more is
/// treated as disconnected, because the router would have to stop reading and could no longer detect a disconnect.
const BACKLOG_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The memory of waiting for one key, in the router and at the key's primary, apart from copies of its name.
const AWAITED_KEY_BYTES: usize = 2 << 10;
/// The pause before retrying an attempt that failed with a transient error.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A blocking command that has no reply yet.
#[derive(Debug)]
pub(crate) struct Blocked {
    known: &'static Known,
    spec: &'static CommandSpec,
    request: Request,
    keys: Vec<Awaited>,
    /// The instant at which the command times out, or `None` if it waits forever.
    end: Option<Instant>,
    /// The key of the python-redis-lock lock that this `BLPOP` waits for and also polls; see [`lock_signal`].
    lock: Option<String>,
    /// Whether the initial attempt to pop was skipped, because other clients were already waiting for one of the keys.
    is_untried: bool,
    _memory: Reservation,
}

/// The event that wakes a blocked command.
enum Event {
    KeyExists,
    LockFreed,
    TimedOut,
    /// The router is closing the connection, because it is stopping or has reached its connection limit.
    Leaving,
    Lapsed(Failure),
    ClientGone,
}

/// Starts a checked blocking command. It either appends the reply, or leaves a [`Blocked`] in the session for the connection to wait on.
pub(crate) async fn start(
    cx: &mut Context<'_>,
    known: &'static Known,
    request: &Request,
    reply: &mut Reply,
) -> Result<(), Error> {
    let (spec, blocking) =
        known.spec().and_then(|spec| Some((spec, spec.blocking?))).expect("the command is a blocking one");
    let args = &request.args[1..];
    let words: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
    // Validate the arguments by running the command on an empty keyspace, where nothing else can make it fail.
    let (mut nothing, mark) = (MemoryKeyspace::new(wall_ms()), reply.out.len());
    let environment = nothing.environment();
    spec.run(&mut nothing, environment, &words, reply)?;
    if !take_back_empty(reply, mark) {
        return Ok(());
    }
    let end = blocking.timeout(&words, environment.now_ms)?.and_then(|timeout| Instant::now().checked_add(timeout));
    let kind = if spec.group() == "list" { Kind::Sequence } else { Kind::SortedSet };
    let lock = lock_signal::lock_of(spec.name, args);
    let is_list_closed = || cx.cache.list_refusal().is_some() || only_polls_lock(&cx.session.caller, spec.name, args);
    let keys = match lock.is_some() && is_list_closed() {
        true => Vec::new(),
        false => awaited(cx.session.namespace(), blocking.keys.of(&words).copied().collect(), kind)?,
    };
    let is_untried = cx.front.common.blocked.has_any(&keys);
    let mut memory = Reservation::default();
    memory.resize(keys.iter().map(|awaited| AWAITED_KEY_BYTES + 4 * awaited.key.len()).sum())?;
    let blocked = Blocked { known, spec, request: request.clone(), keys, end, lock, is_untried, _memory: memory };
    if is_untried || blocked.keys.is_empty() || !blocked.attempt(cx, reply).await? {
        cx.session.blocked = Some(Box::new(blocked));
    }
    Ok(())
}

/// Returns the distinct keys that a command waits for, or an error if there are too many.
fn awaited(namespace: &str, mut keys: Vec<&[u8]>, kind: Kind) -> Result<Vec<Awaited>, Error> {
    keys.sort_unstable();
    keys.dedup();
    if keys.len() > ISOLATED_KEYS_MAX {
        return Err(Error::new(format!("a blocking command may wait for at most {ISOLATED_KEYS_MAX} keys")));
    }
    let one = |key| Ok(Awaited { namespace: namespace.to_owned(), key: cache_key(key)?.into_owned(), kind });
    keys.into_iter().map(one).collect()
}

/// Removes the reply from offset `mark` on if it is the null reply of an empty pop. Returns whether it did.
fn take_back_empty(reply: &mut Reply, mark: usize) -> bool {
    let is_empty = Blocking::is_empty_reply(&reply.out[mark..]);
    if is_empty {
        reply.truncate(mark);
    }
    is_empty
}

/// Returns whether a failed attempt can be retried silently, because it popped nothing and a later attempt may succeed.
fn is_transient(failure: &Failure) -> bool {
    failure.applied == Applied::No
        && (matches!(failure.reason, Reason::TooManyOperations(_))
            || Error::from(failure).text().starts_with("LOADING "))
}

impl Blocked {
    /// Waits and appends the reply. If the client disconnects or closes its side of the socket, there is no reply and the session is over.
    pub(crate) async fn finish<S: Stream>(&self, cx: &mut Context<'_>, io: &mut TimedIo<S>, reply: &mut Reply) {
        let mark = reply.out.len();
        match self.wait(cx, io, reply).await {
            Ok(is_connected) => cx.session.is_closing |= !is_connected,
            Err(failure) => reply.error(&failure.into()),
        }
        cx.record(Some(self.known), &self.request, &reply.out[mark..], (Instant::now(), Duration::ZERO));
    }

    /// Waits and retries until the command has a reply. Returns false if the client has disconnected.
    async fn wait<S: Stream>(&self, cx: &Context<'_>, io: &mut TimedIo<S>, reply: &mut Reply) -> Result<bool, Failure> {
        let (cache, caller) = (cx.cache, &cx.session.caller);
        let (_entries, turns) = cx.front.common.blocked.join(&self.keys);
        let mut arrivals = Vec::with_capacity(turns.len());
        for (turn, Awaited { namespace, key, kind }) in turns.into_iter().zip(&self.keys) {
            let at_head = move |head| {
                stream::unfold(head, move |head| async move {
                    cache.await_key(namespace, key, *kind).await;
                    Some(((), head))
                })
            };
            arrivals.push(stream::once(turn).flat_map(at_head).boxed());
        }
        let mut arrivals = stream::select_all(arrivals);
        let mut leaving = pin!(io.activity.told_to_leave());
        let mut lapsed = pin!(cache.lapsed(caller));
        let mut is_untried = self.is_untried;
        loop {
            let event = tokio::select! {
                biased;
                () = disconnected(io) => Event::ClientGone,
                failure = &mut lapsed => Event::Lapsed(failure),
                () = &mut leaving => Event::Leaving,
                () = self.timed_out() => Event::TimedOut,
                Some(()) = arrivals.next() => Event::KeyExists,
                () = self.lock_freed(cx) => Event::LockFreed,
            };
            match event {
                Event::KeyExists => match self.attempt(cx, reply).await {
                    Ok(true) => return Ok(true),
                    Ok(false) => {
                        is_untried = false;
                        continue;
                    }
                    Err(failure) if is_transient(&failure) => {
                        sleep(RETRY_PAUSE).await;
                        continue;
                    }
                    Err(failure) => return Err(failure),
                },
                Event::LockFreed => lock_signal::signal(&self.request.args[1], reply),
                // Tell a python-redis-lock client to try the lock again. It would take a null reply for a timeout, and
                // give up too early.
                Event::Leaving if self.lock.is_some() => lock_signal::signal(&self.request.args[1], reply),
                // The command was queued behind other clients and has never tried to pop. Try once before timing out,
                // because the key may have elements.
                Event::TimedOut if is_untried && self.attempt(cx, reply).await? => {}
                Event::TimedOut | Event::Leaving => reply.null_array(),
                Event::Lapsed(failure) => return Err(failure),
                Event::ClientGone => return Ok(false),
            }
            return Ok(true);
        }
    }

    /// Runs the command once. Returns whether it has appended a reply.
    async fn attempt(&self, cx: &Context<'_>, reply: &mut Reply) -> Result<bool, Failure> {
        let (mark, _step) = (reply.out.len(), usage::scope());
        let command = data::command(cx.session, cx.session.database(), self.spec, &self.request.args[1..]);
        let mut terms = cx.terms();
        terms.deadline = ringhold_rpc::Deadline::after(terms.timeout);
        let outer = std::mem::replace(&mut reply.bytes_max, mark + commands::REPLY_BYTES_MAX);
        let result = data::execute(cx, terms, command, reply).await;
        reply.bytes_max = outer;
        result.map(|()| !take_back_empty(reply, mark))
    }

    async fn timed_out(&self) {
        match self.end {
            Some(end) => sleep_until(end).await,
            None => pending().await,
        }
    }

    async fn lock_freed(&self, cx: &Context<'_>) {
        let Some(lock) = &self.lock else { return pending().await };
        lock_signal::freed(cx.cache, &cx.session.caller, cx.session.namespace(), lock, cx.terms().timeout).await;
    }
}

/// Completes when the client disconnects or sends too much. Meanwhile it buffers the requests that follow the blocked
/// command.
async fn disconnected<S: Stream>(io: &mut TimedIo<S>) {
    let mut memory = Reservation::default();
    poll_fn(|context| {
        while io.inbox.len() < BACKLOG_BYTES_MAX
            && memory.resize(io.inbox.len()).is_ok()
            && matches!(ready!(io.poll_fill(0, context)), Ok(1..))
        {}
        Poll::Ready(())
    })
    .await;
}
