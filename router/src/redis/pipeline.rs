//! Requests that came together, or wait for one EXEC: done in their order, each with one reply.
//!
//! Those that are one operation on one key go to the nodes in one frame each, up to the next that is more than that. The dispatcher keeps the order
//! on each key, at the cost of a round trip between a read and a write. A batch ends before a read of a key that it writes, so that it takes at
//! most two round trips within its deadline.

use std::{collections::HashSet, panic::AssertUnwindSafe};

use futures_util::FutureExt;
use ringhold_model::wire::{Action, Fault, REPLY_BYTES_MAX};
use ringhold_rpc::Deadline;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    commands::{self, Known, Single},
    context::Context,
    refusal::Refusal,
    reply::{Protocol, Reply},
    request::Request,
};
use crate::{
    cache::{Failure, Independent, Operation, Outcome, Reads, Reason, Subject},
    connections::{Noted, REFUSAL_PAUSE},
};

/// Most operations that go together.
const TOGETHER_MAX: usize = 1_000;
/// Most bytes of requests that go together.
const TOGETHER_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A request that is one operation.
struct Part<'r> {
    known: &'static Known,
    request: &'r Request,
    single: Single<'r>,
}

impl Part<'_> {
    fn hash(&self) -> u64 {
        xxh3_64(self.single.key.as_bytes())
    }

    fn is_write(&self) -> bool {
        !self.single.action.is_read()
    }
}

impl Operation for Part<'_> {
    fn subject(&self) -> Option<Subject<'_>> {
        self.single.subject()
    }

    fn action(&self) -> Option<Action<'_>> {
        self.single.action()
    }
}

/// Does requests and adds a reply for each, unless one of them ends the connection, and until there are more than `out_max` bytes of replies.
/// Answers those that are left.
pub(super) async fn run<'r>(
    cx: &mut Context<'_>,
    requests: &'r [Request],
    reply: &mut Reply,
    out_max: usize,
) -> &'r [Request] {
    let mut rest = requests;
    while let Some(first) = rest.first().filter(|_| !cx.session.is_over && reply.out.len() <= out_max) {
        let start = Instant::now();
        cx.deadline = Deadline::since(start, cx.front.shared.options.request_timeout);
        cx.cache.revalidate(&mut cx.session.caller);
        let mark = reply.out.len();
        let parts = parts(cx, rest);
        let done = match parts.len() {
            0 => AssertUnwindSafe(one(cx, first, reply)).catch_unwind().await.map(|()| 1),
            _ => AssertUnwindSafe(together(cx, &parts, reply)).catch_unwind().await,
        };
        let count = done.unwrap_or_else(|_| {
            reply.out.truncate(mark);
            let count = parts.len().max(1);
            let refusal = Refusal::error("the router failed on this command; please report it");
            (0..count).for_each(|_| reply.refuse(&refusal));
            count
        });
        drop(parts);
        rest = &rest[count..];
        if cx.front.shared.options.tracking {
            cx.front.shared.metrics.record_command_duration(start.elapsed());
        }
    }
    rest
}

/// The first requests, as far as each is one operation on one key that may be done.
fn parts<'r>(cx: &Context<'_>, requests: &'r [Request]) -> Vec<Part<'r>> {
    if cx.session.queue.is_some() {
        return Vec::new();
    }
    let mut parts = Vec::with_capacity(requests.len().min(TOGETHER_MAX));
    // So many values surely fit into the reply of a node.
    let reads_max = (REPLY_BYTES_MAX / cx.limits().value_bytes.max(1)).max(1);
    let (mut bytes, mut reads, mut written) = (0, 0, Written::default());
    for request in requests.iter().take(TOGETHER_MAX) {
        let Ok(known) = check(cx, request) else { break };
        let name = (known.family, known.command.name);
        let Ok(Some(single)) = commands::single(name, &request.args[1..]) else { break };
        bytes += request.args.iter().map(|arg| arg.len()).sum::<usize>();
        let part = Part { known, request, single };
        reads += usize::from(!part.is_write());
        let is_late = !part.is_write() && written.has(&part, &parts);
        let is_full = bytes > TOGETHER_BYTES_MAX || ((written.is_any || part.is_write()) && reads > reads_max);
        if !parts.is_empty() && (is_late || is_full) {
            break;
        }
        written.note(&part);
        parts.push(part);
    }
    parts
}

/// The keys that parts write.
#[derive(Default)]
struct Written {
    is_any: bool,
    /// Hashes of the keys; made at the first read after a write, which mostly there is none.
    keys: Option<HashSet<u64>>,
}

impl Written {
    /// Whether one of the `parts` may write the key of another.
    fn has(&mut self, part: &Part<'_>, parts: &[Part<'_>]) -> bool {
        let writes = || parts.iter().filter(|part| part.is_write()).map(Part::hash);
        self.is_any && self.keys.get_or_insert_with(|| writes().collect()).contains(&part.hash())
    }

    fn note(&mut self, part: &Part<'_>) {
        if part.is_write() {
            self.is_any = true;
            self.keys.iter_mut().for_each(|keys| _ = keys.insert(part.hash()));
        }
    }
}

/// Does them, and answers how many: reads whose values are more than one reply holds are left for the next time.
async fn together(cx: &mut Context<'_>, parts: &[Part<'_>], reply: &mut Reply) -> usize {
    let start = Instant::now();
    let prepaid = std::mem::take(&mut cx.session.prepaid).min(parts.len());
    let (charged, excess) = cx.cache.charge_each_request(&cx.session.caller, parts.len() - prepaid).await;
    let (paid, unpaid) = parts.split_at(prepaid + charged);
    let answered = if paid.is_empty() { 0 } else { run_paid(cx, paid, reply, start).await };
    if answered < paid.len() {
        cx.session.prepaid = paid.len() - answered;
        return answered;
    }
    if let Some(failure) = excess {
        tokio::time::sleep(REFUSAL_PAUSE).await;
        refuse_all(cx, unpaid, &failure.into(), reply, start);
    }
    parts.len()
}

/// Runs commands that the rate limit has let through, and returns how many of them it answered.
async fn run_paid(cx: &Context<'_>, parts: &[Part<'_>], reply: &mut Reply, start: Instant) -> usize {
    let (mut told, mut is_full, before) = (0, false, reply.out.len());
    let mut tell = |at: usize, outcome: Outcome<'_>| {
        let full = |reason: &Reason| matches!(reason, Reason::Refused(Fault::ReplyFull { .. }));
        // The commands from here on are sent again, which only reads may be.
        is_full = is_full
            || (at > 0
                && matches!(&outcome, Outcome::Failed(Failure { reason, .. }) if full(reason))
                && !parts[at..].iter().any(Part::is_write));
        if !is_full {
            let mark = reply.out.len();
            if let Err(refusal) = (parts[at].single.answer)(outcome, reply) {
                reply.out.truncate(mark);
                reply.refuse(&refusal);
            }
            note(cx, (Some(parts[at].known), parts[at].request), &reply.out[mark..], start);
            told = at + 1;
        }
    };
    if let Err(refusal) = cx.run(Reads::Fresh, &Independent(&parts), &mut tell).await {
        reply.out.truncate(before);
        refuse_all(cx, parts, &refusal, reply, start);
        return parts.len();
    }
    told
}

fn refuse_all(cx: &Context<'_>, parts: &[Part<'_>], refusal: &Refusal, reply: &mut Reply, start: Instant) {
    for part in parts {
        let mark = reply.out.len();
        reply.refuse(refusal);
        note(cx, (Some(part.known), part.request), &reply.out[mark..], start);
    }
}

/// Does one command.
async fn one(cx: &mut Context<'_>, request: &Request, reply: &mut Reply) {
    let (start, mark) = (Instant::now(), reply.out.len());
    let done = match check(cx, request) {
        Ok(known) => run_checked(cx, known, request, reply).await,
        Err(refusal) => {
            if let Some(queue) = &mut cx.session.queue {
                queue.is_broken = true;
            }
            commands::end_refused(cx.session, request);
            // A browser that was sent here by somebody else's page.
            cx.session.is_over = matches!(&request.args[0].to_ascii_lowercase()[..], b"post" | b"host:");
            // As over REST, a refused request counts too.
            charge(cx, request).await.and(Err(refusal))
        }
    };
    if let Err(refusal) = done {
        // What was said of it before is no longer true.
        reply.out.truncate(mark);
        reply.refuse(&refusal);
    }
    note(cx, (commands::find(&request.args[0]), request), &reply.out[mark..], start);
}

async fn run_checked(
    cx: &mut Context<'_>,
    known: &'static Known,
    request: &Request,
    reply: &mut Reply,
) -> Result<(), Refusal> {
    let (name, args) = ((known.family, known.command.name), &request.args[1..]);
    if cx.session.queue.is_some() && !commands::stays_outside(known.command.name) {
        return commands::queue(cx.session, request, reply);
    }
    // EXEC pays for MULTI. If MULTI were refused, the commands behind it would run outside of their transaction.
    if known.command.name != "multi" || cx.session.queue.is_some() {
        charge(cx, request).await?;
    }
    // It is one that cannot be done as it was asked for, or `parts` would have taken it.
    commands::single(name, args)?;
    commands::run(cx, name, args, reply).await
}

/// Counts one command against the caller's rate limit.
async fn charge(cx: &mut Context<'_>, request: &Request) -> Result<(), Refusal> {
    let Err(failure) = cx.cache.charge_request(&cx.session.caller).await else { return Ok(()) };
    commands::end_refused(cx.session, request);
    tokio::time::sleep(REFUSAL_PAUSE).await;
    Err(failure.into())
}

/// Finds the command of a request, and refuses what may not be done.
fn check(cx: &Context<'_>, request: &Request) -> Result<&'static Known, Refusal> {
    let known = commands::find(&request.args[0]).ok_or_else(|| Refusal::unknown_command(&request.args))?;
    if !known.command.takes(request.args.len()) {
        return Err(Refusal::arity(known.command.name));
    }
    if let Some(bytes) = request.dropped {
        let max = cx.limits().value_bytes;
        let text = format!("an argument is {bytes} bytes long; at most {max} are allowed (CACHE_MAX_VALUE_SIZE)");
        return Err(Refusal::error(text));
    }
    let is_subscriber = cx.session.subscriptions.is_some() && cx.session.protocol == Protocol::Second;
    if is_subscriber && !commands::may_follow_subscribe(known.command.name) {
        let text = format!(
            "Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
            known.command.name
        );
        return Err(Refusal::error(text));
    }
    cx.session.caller.check(known.command.need(&request.args[1..]), Some(cx.session.namespace()))?;
    Ok(known)
}

/// Counts and notes one command, to which this was `said`.
fn note(cx: &Context<'_>, (known, request): (Option<&Known>, &Request), said: &[u8], start: Instant) {
    let shared = &cx.front.shared;
    let error = said.strip_prefix(b"-");
    shared.metrics.record_command(known.map(|known| known.number), error.is_none());
    if let Some(access) = &shared.access {
        let code = error.and_then(|error| error.split(|byte| *byte == b' ').next());
        let key = known.and_then(|known| known.command.keys(&request.args).next());
        let key = key.map(|key| String::from_utf8_lossy(key));
        let noted = Noted {
            command: known.map_or("other", |known| known.command.name),
            namespace: cx.session.namespace(),
            key: key.as_deref(),
            result: code.map_or("OK", |code| std::str::from_utf8(code).unwrap_or("ERR")),
            connection: cx.session.id,
        };
        access.note_command(noted, start.elapsed());
    }
}
