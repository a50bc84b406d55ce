//! Runs the requests of a connection in order, with exactly one reply each. Consecutive data commands run as a batch.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use ringhold_commands::{Error, Reply};
use ringhold_router_core::{connections::REFUSAL_PAUSE, usage};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use crate::{
    batch::{self, BatchCommand},
    blocking,
    commands::{self, note_request},
    context::Context,
    known::Known,
    request::Request,
    session::{Backlog, Session},
};

/// Runs requests and appends their replies, until a request ends the connection or blocks, its reply is a
/// [large value](Backlog::LargeValue), or the replies exceed `out_max` bytes. Returns the remaining requests, which must
/// be the first ones of the next call.
pub(super) async fn run<'r>(
    cx: &mut Context<'_>,
    requests: &'r [Request],
    reply: &mut Reply,
    out_max: usize,
) -> &'r [Request] {
    let mut rest = requests;
    while let Some(first) = rest.first().filter(|_| !cx.session.is_closing && reply.out.len() <= out_max) {
        let backlog = &mut cx.session.backlog;
        let batch_len_max = match backlog.front() {
            Some(Backlog::Finished(bytes)) => {
                reply.out.extend_from_slice(bytes);
                backlog.pop_front();
                rest = &rest[1..];
                continue;
            }
            Some(Backlog::LargeValue(_)) => break,
            Some(_) => backlog.iter().take_while(|state| matches!(state, Backlog::RetryInBatch)).count(),
            None if cx.session.queue.is_some() => 0,
            None => rest.len(),
        };
        if rest.len() < requests.len() {
            // The previous command may have been `SELECT` or `AUTH`.
            usage::assign(cx.session.namespace(), &cx.session.caller);
            Box::pin(usage::pause()).await;
        }
        let start = Instant::now();
        cx.deadline = Deadline::since(start, cx.front.shared.options.request_timeout);
        cx.cache.revalidate(&mut cx.session.caller);
        let (mark, parts) = (reply.out.len(), batch::plan(cx, &rest[..batch_len_max]));
        let count = parts.len().max(1);
        let is_paid = !cx.session.backlog.is_empty();
        if is_paid {
            cx.session.backlog.drain(..count);
        }
        if cx.session.tracking.is_some() {
            for part in &parts {
                Box::pin(note_request(cx, cx.session.database(), part.known, &part.request.args[1..])).await;
                end_caching_flag(cx.session, part.known);
            }
        }
        let later = match parts.len() {
            0 => AssertUnwindSafe(one(cx, first, is_paid, reply)).catch_unwind().await.map(|()| Vec::new()),
            _ => AssertUnwindSafe(run_batch(cx, &parts, is_paid, reply)).catch_unwind().await,
        };
        let later = later.unwrap_or_else(|_| {
            reply.truncate(mark);
            reply.bytes_max = usize::MAX;
            (0..count).for_each(|_| reply.error(&Error::new("the router failed on this command; please report it")));
            Vec::new()
        });
        rest = &rest[count - later.len()..];
        later.into_iter().rev().for_each(|state| cx.session.backlog.push_front(state));
        if cx.front.shared.options.tracking {
            cx.front.shared.metrics.record_command_duration(start.elapsed());
        }
        if cx.session.tracking.is_some() {
            commands::find(&first.args[0]).into_iter().for_each(|known| end_caching_flag(cx.session, known));
        }
        // Return to the connection if it must wait for a blocking command. Also return if the last command may have
        // been `CLIENT TRACKING … NOLOOP`, because the connection must then start recording its own writes.
        if cx.session.blocked.is_some() || (parts.is_empty() && cx.session.tracking.is_some()) {
            break;
        }
    }
    rest
}

/// Clears the flag set by `CLIENT CACHING`, which applies only to the next command or the whole next transaction.
fn end_caching_flag(session: &mut Session, known: &Known) {
    if let Some(tracking) = &mut session.tracking {
        tracking.is_flagged &= known.name == "client" || session.queue.is_some();
    }
}

/// Runs a batch as far as the rate limit allows. Returns the state of the commands whose replies have not been appended.
async fn run_batch(cx: &mut Context<'_>, parts: &[BatchCommand<'_>], is_paid: bool, reply: &mut Reply) -> Vec<Backlog> {
    let start = Instant::now();
    let (charged, excess) = match is_paid {
        true => (parts.len(), None),
        false => cx.cache.charge_each_request(&cx.session.caller, parts.len()).await,
    };
    let (paid, unpaid) = parts.split_at(charged);
    let mut later = if paid.is_empty() { Vec::new() } else { batch::run(cx, paid, reply, start).await };
    if let Some(failure) = excess {
        tokio::time::sleep(REFUSAL_PAUSE).await;
        for part in unpaid {
            let mut own = Reply::default();
            batch::finish(cx, part, Err(Error::from(&failure)), (&mut own, 0), (start, start.elapsed()));
            later.push(Backlog::Finished(own.out));
        }
    }
    later
}

/// Runs one command outside a batch. `is_paid` means that it has already been counted against the rate limit.
pub(super) async fn one(cx: &mut Context<'_>, request: &Request, is_paid: bool, reply: &mut Reply) {
    let (start, mark) = (Instant::now(), reply.out.len());
    let result = match commands::check(cx, request) {
        Ok(known) => run_checked(cx, known, request, is_paid, reply).await,
        Err(error) => {
            if let Some(queue) = &mut cx.session.queue {
                queue.is_broken = true;
            }
            commands::end_refused(cx.session, request);
            // These words occur in an HTTP request, which a malicious web page can make a browser send to this port.
            // Close the connection, as Redis does.
            cx.session.is_closing = matches!(&request.args[0].to_ascii_lowercase()[..], b"post" | b"host:");
            // As over REST, a rejected request counts against the rate limit too.
            charge(cx, request, is_paid).await.and(Err(error))
        }
    };
    if let Err(error) = result {
        reply.truncate(mark);
        reply.error(&error);
    }
    // A command may have built its reply in the router, from nothing that was counted.
    usage::hold_anyway(reply.out.len() - mark);
    if cx.session.blocked.is_none() {
        cx.record(commands::find(&request.args[0]), request, &reply.out[mark..], (start, start.elapsed()));
    }
}

async fn run_checked(
    cx: &mut Context<'_>,
    known: &'static Known,
    request: &Request,
    is_paid: bool,
    reply: &mut Reply,
) -> Result<(), Error> {
    if cx.session.queue.is_some() && !commands::runs_immediately(known.name) {
        return commands::queue(cx.session, request, reply);
    }
    // MULTI is not rate-limited, only EXEC is. If MULTI were rejected, the following commands would run outside their
    // transaction.
    if known.name != "multi" || cx.session.queue.is_some() {
        charge(cx, request, is_paid).await?;
    }
    if cx.session.tracking.is_some() {
        Box::pin(note_request(cx, cx.session.database(), known, &request.args[1..])).await;
    }
    usage::begin_request(usage::CommandName::redis(known.name));
    if known.is_blocking() {
        return Box::pin(blocking::start(cx, known, request, reply)).await;
    }
    commands::run(cx, known, &request.args[1..], reply).await
}

/// Counts one command against the caller's rate limit.
async fn charge(cx: &mut Context<'_>, request: &Request, is_paid: bool) -> Result<(), Error> {
    if is_paid {
        return Ok(());
    }
    let Err(failure) = cx.cache.charge_request(&cx.session.caller).await else { return Ok(()) };
    commands::end_refused(cx.session, request);
    tokio::time::sleep(REFUSAL_PAUSE).await;
    Err(failure.into())
}
