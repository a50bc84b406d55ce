//! `MULTI`, `DISCARD`, `WATCH` and `UNWATCH`, which maintain the connection state that `EXEC` acts on.

use std::collections::BTreeMap;

use bytes::Bytes;
use ringhold_commands::{Error, Keys, Reply};
use ringhold_model::wire::{Action, Pick};
use ringhold_router_core::cache::{Outcome, Permission, Reads, Watched};

use super::{
    exec::exec,
    multi_key,
    table::{Command, NO_KEYS, READ, command, find},
};
use crate::{
    context::{Context, cache_key},
    errors::unexpected,
    request::Request,
    session::{Queue, Session},
};

/// The command table rows of this module.
pub(super) const COMMANDS: &[Command] = &[
    command("discard", 1, Permission::Known, NO_KEYS),
    command("exec", 1, Permission::Known, NO_KEYS),
    command("multi", 1, Permission::Known, NO_KEYS),
    command("unwatch", 1, Permission::Known, NO_KEYS),
    command("watch", -2, READ, Keys::ALL),
];

/// The maximum number of keys that one connection may watch.
const WATCHED_MAX: usize = 10_000;
/// The maximum memory used by a transaction's queued commands in bytes, including their overhead.
const QUEUE_BYTES_MAX: usize = 256 * 1024 * 1024;

pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    match name {
        "multi" if cx.session.queue.is_some() => return Err(Error::new("MULTI calls can not be nested")),
        "multi" => cx.session.queue = Some(Queue::default()),
        "discard" => {
            cx.session.queue.take().ok_or_else(|| Error::new("DISCARD without MULTI"))?;
            cx.session.watched.clear();
        }
        "unwatch" => cx.session.watched.clear(),
        "watch" if cx.session.queue.is_some() => return Err(Error::new("WATCH inside MULTI is not allowed")),
        "watch" => watch(cx, args).await?,
        "exec" => {
            let queue = cx.session.queue.take().ok_or_else(|| Error::new("EXEC without MULTI"))?;
            let watched = cx.session.watched.take();
            return Box::pin(exec(cx, queue, watched, reply)).await;
        }
        _ => return Err(Error::arity(name)),
    }
    reply.ok();
    Ok(())
}

/// Returns whether a command runs immediately after `MULTI` instead of being queued.
pub(crate) fn runs_immediately(name: &str) -> bool {
    matches!(name, "multi" | "exec" | "discard" | "watch" | "quit" | "reset")
}

/// Discards the transaction when its `EXEC` or `DISCARD` is rejected. The client considers it ended, so later commands
/// must not be queued.
pub(crate) fn end_refused(session: &mut Session, request: &Request) {
    let is_end = find(&request.args[0]).is_some_and(|known| matches!(known.name, "exec" | "discard"));
    if is_end && session.queue.take().is_some() {
        session.watched.clear();
    }
}

/// Queues a command for `EXEC`.
pub(crate) fn queue(session: &mut Session, request: &Request, reply: &mut Reply) -> Result<(), Error> {
    let Some(queue) = &mut session.queue else { return Ok(()) };
    let own = request.args.iter().map(|arg| arg.len() + size_of::<Bytes>()).sum::<usize>() + size_of::<Request>();
    let bytes = queue.memory.bytes() + own;
    let reserved = match bytes > QUEUE_BYTES_MAX {
        true => Err(Error::new(format!("a transaction may have {QUEUE_BYTES_MAX} bytes of commands"))),
        false => queue.memory.resize(bytes).map_err(Error::from),
    };
    if reserved.is_err() {
        *queue = Queue { is_broken: true, ..Queue::default() };
    }
    reserved?;
    // The commands of a transaction that will abort need not be kept.
    match queue.is_broken {
        true => queue.memory.resize_anyway(0),
        false => queue.requests.push(request.clone()),
    }
    reply.status("QUEUED");
    Ok(())
}

async fn watch(cx: &mut Context<'_>, keys: &[Bytes]) -> Result<(), Error> {
    let (namespace, mut new) = (cx.session.namespace().to_owned(), BTreeMap::new());
    for key in keys {
        let text = cache_key(key)?;
        cx.session.caller.check_key(&text)?;
        if !cx.session.watched.contains(&namespace, &text) {
            new.insert(text.into_owned(), &key[..]);
        }
        if cx.session.watched.len() + new.len() > WATCHED_MAX {
            return Err(Error::new(format!("a connection may watch {WATCHED_MAX} keys")));
        }
    }
    let mut versions = vec![None; new.len()];
    let mut on_outcome = |at: usize, outcome: Outcome<'_>| match outcome {
        Outcome::Hit(item) => {
            versions[at] = Some(item.version);
            Ok(())
        }
        Outcome::Miss => Ok(()),
        other => Err(unexpected(&other)),
    };
    let keys = new.values().copied().collect();
    multi_key::each(cx, keys, (Reads::PrimaryFirst, None), &|_| Action::Pick(Pick::Nothing), &mut on_outcome).await?;
    let watched = |(key, version)| Watched { namespace: namespace.clone(), key, version };
    Ok(cx.session.watched.add(new.into_keys().zip(versions).map(watched).collect())?)
}
