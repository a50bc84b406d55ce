//! `MULTI`, `EXEC` and the watch on keys.
//!
//! Commands are queued and then done in their order, which is what clients use transactions for; others may see a part of them. A command
//! that fails does not stop the others. A watched key is written as it was seen, or nothing is. Rate limits and quotas admit or refuse a
//! transaction as a whole.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::table::{ALL, Command, NO_KEYS, READ, command, find};
use crate::{
    cache::{Demand, Need, Reads},
    connections::REFUSAL_PAUSE,
    redis::{
        context::{Context, cache_key},
        number, pipeline,
        refusal::Refusal,
        reply::Reply,
        request::Request,
        session::{Queue, Session},
        watch::{Guards, Watched, look},
    },
};

/// The commands of this file.
pub(super) const COMMANDS: &[Command] = &[
    command("discard", 1, Need::Known, NO_KEYS),
    command("exec", 1, Need::Known, NO_KEYS),
    command("multi", 1, Need::Known, NO_KEYS),
    command("unwatch", 1, Need::Known, NO_KEYS),
    command("watch", -2, READ, ALL),
];

/// Most keys that a connection watches.
const WATCHED_MAX: usize = 10_000;
/// Most bytes of commands that wait for EXEC, with what it takes to keep each.
const QUEUE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// See the module.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    match name {
        "multi" if cx.session.queue.is_some() => return Err(Refusal::error("MULTI calls can not be nested")),
        "multi" => cx.session.queue = Some(Queue::default()),
        "discard" => {
            cx.session.queue.take().ok_or_else(|| Refusal::error("DISCARD without MULTI"))?;
            cx.session.watched.clear();
        }
        "unwatch" => cx.session.watched.clear(),
        "watch" if cx.session.queue.is_some() => return Err(Refusal::error("WATCH inside MULTI is not allowed")),
        "watch" => watch(cx, args).await?,
        "exec" => {
            let queue = cx.session.queue.take().ok_or_else(|| Refusal::error("EXEC without MULTI"))?;
            let watched = std::mem::take(&mut cx.session.watched);
            return Box::pin(exec(cx, queue, watched, reply)).await;
        }
        _ => return Err(Refusal::arity(name)),
    }
    reply.ok();
    Ok(())
}

/// Whether a command is done at once though others are queued.
pub(in crate::redis) fn stays_outside(name: &str) -> bool {
    matches!(name, "multi" | "exec" | "discard" | "watch" | "quit" | "reset")
}

/// Discards the transaction when its `EXEC` or `DISCARD` is refused: the client takes it for ended, so later commands must not be queued.
pub(in crate::redis) fn end_refused(session: &mut Session, request: &Request) {
    let is_end = find(&request.args[0]).is_some_and(|known| matches!(known.command.name, "exec" | "discard"));
    if is_end && session.queue.take().is_some() {
        session.watched.clear();
    }
}

/// Keeps a command for EXEC.
pub(in crate::redis) fn queue(session: &mut Session, request: &Request, reply: &mut Reply) -> Result<(), Refusal> {
    let Some(queue) = &mut session.queue else { return Ok(()) };
    queue.bytes += request.args.iter().map(|arg| arg.len() + size_of::<Bytes>()).sum::<usize>() + size_of::<Request>();
    if queue.bytes > QUEUE_BYTES_MAX {
        queue.requests.clear();
        return Err(Refusal::error(format!("a transaction may have {QUEUE_BYTES_MAX} bytes of commands")));
    }
    queue.requests.push(request.clone());
    reply.status("QUEUED");
    Ok(())
}

async fn watch(cx: &mut Context<'_>, keys: &[Bytes]) -> Result<(), Refusal> {
    let texts = keys.iter().map(|key| cache_key(key)).collect::<Result<Vec<_>, _>>()?;
    let is_new = |key: &&str| {
        let mut watched = cx.session.watched.iter();
        !watched.any(|watched| watched.key == *key && watched.namespace == cx.session.namespace())
    };
    let new: Vec<&str> = texts.iter().map(|key| &**key).filter(is_new).collect();
    if cx.session.watched.len() + new.len() > WATCHED_MAX {
        return Err(Refusal::error(format!("a connection may watch {WATCHED_MAX} keys")));
    }
    let seen = look(cx.cache, cx.call(Reads::Strict), &new).await?;
    cx.session.watched.extend(seen);
    Ok(())
}

async fn exec(cx: &mut Context<'_>, queue: Queue, watched: Vec<Watched>, reply: &mut Reply) -> Result<(), Refusal> {
    if queue.is_broken {
        return Err(Refusal::coded("EXECABORT", "Transaction discarded because of previous errors."));
    }
    if !watched.is_empty() && !are_the_same(cx, &watched).await? {
        reply.null_array();
        return Ok(());
    }
    // One request more for MULTI, which was not charged.
    let (requests, demands) = (queue.requests.len() as u64 + 1, demands(cx.session, &queue.requests));
    let _prepaid = match cx.cache.charge_transaction(&mut cx.session.caller, requests, demands).await {
        Ok(prepaid) => prepaid,
        Err(failure) => {
            tokio::time::sleep(REFUSAL_PAUSE).await;
            return Err(failure.into());
        }
    };
    let mark = reply.out.len();
    let first = first_write(&queue.requests, &watched);
    let guards = Guards::new(watched);
    let Context { cache, session, deadline, front, .. } = cx;
    let mut inner =
        Context { cache, session, deadline: *deadline, front, guards: Some(&guards).filter(|_| first.is_some()) };
    let requests = &queue.requests[..];
    reply.array(requests.len());
    match first {
        // Before others, so that nothing is written when it cannot be.
        Some(first) if first > 0 => {
            let mut early = Reply { protocol: reply.protocol, ..Reply::default() };
            pipeline::run(&mut inner, &requests[first..=first], &mut early, usize::MAX).await;
            if !guards.end().0 {
                pipeline::run(&mut inner, &requests[..first], reply, usize::MAX).await;
                reply.out.extend_from_slice(&early.out);
                pipeline::run(&mut inner, &requests[first + 1..], reply, usize::MAX).await;
            }
        }
        _ => _ = pipeline::run(&mut inner, requests, reply, usize::MAX).await,
    }
    match guards.end() {
        (false, _) => Ok(()),
        (true, false) => {
            reply.out.truncate(mark);
            reply.null_array();
            Ok(())
        }
        (true, true) => Err(Refusal::error(
            "a watched key changed while the transaction was done: some of its commands were done, and others not",
        )),
    }
}

/// Estimates the operations of queued commands in each namespace: one for each key that they name.
fn demands(session: &Session, requests: &[Request]) -> BTreeMap<String, Demand> {
    let mut demands = BTreeMap::<&str, Demand>::new();
    let mut namespace = session.namespace();
    for request in requests {
        let Some(command) = find(&request.args[0]).map(|known| known.command) else { continue };
        if let ("select", [_, database]) = (command.name, &request.args[..]) {
            let database = number::whole(database).and_then(|database| usize::try_from(database).ok());
            namespace = database.and_then(|database| session.namespace_of(database)).unwrap_or(namespace);
        }
        let keys = command.keys(&request.args).count();
        // Scripts and some other writes do not list their keys in the command table.
        if keys > 0 || command.is_write() {
            let demand = demands.entry(namespace).or_default();
            demand.commands += 1;
            demand.operations += keys.max(1);
        }
    }
    demands.into_iter().map(|(namespace, demand)| (namespace.to_owned(), demand)).collect()
}

/// Whether watched keys are as they were.
async fn are_the_same(cx: &Context<'_>, watched: &[Watched]) -> Result<bool, Refusal> {
    let mut rest = watched;
    while let Some(first) = rest.first() {
        let count = rest.iter().take_while(|watched| watched.namespace == first.namespace).count();
        let (same, after) = rest.split_at(count);
        // The connection may have logged in with another key since WATCH.
        cx.session.caller.check(READ, Some(&first.namespace))?;
        let keys: Vec<&str> = same.iter().map(|watched| &watched.key[..]).collect();
        let call = crate::cache::Call { namespace: &first.namespace, ..cx.call(Reads::Strict) };
        if look(cx.cache, call, &keys).await? != same {
            return Ok(false);
        }
        rest = after;
    }
    Ok(true)
}

/// The first command that writes a watched key; 0 where it cannot be done before the others, because they are about its keys, too.
fn first_write(requests: &[Request], watched: &[Watched]) -> Option<usize> {
    let is_watched = |key: &&Bytes| {
        let text = ringhold_model::key::key_text(key);
        watched.iter().any(|watched| watched.key == text)
    };
    let keys = |request: &Request| {
        let command = find(&request.args[0])?.command;
        Some((command.is_write(), command.keys(&request.args).cloned().collect::<Vec<Bytes>>()))
    };
    let first = requests.iter().position(|request| {
        keys(request).is_some_and(|(is_write, keys)| is_write && keys.iter().any(|key| is_watched(&key)))
    })?;
    let (_, own) = keys(&requests[first])?;
    // A command without keys may select another database, or look at all of them.
    let is_apart = |request: &Request| {
        keys(request).is_some_and(|(_, keys)| !keys.is_empty() && keys.iter().all(|key| !own.contains(key)))
    };
    Some(if requests[..first].iter().all(is_apart) { first } else { 0 })
}
