//! `EXEC`: runs the queued commands of a connection.
//!
//! The data commands and scripts run as one transaction. Commands without keys, such as `PING` or `PUBLISH`, run after
//! its commit. A command that cannot be isolated and whose order matters, such as `FLUSHDB` or `SCAN`, is a *barrier*:
//! it divides the queue into *sections*, which run as separate transactions, one after the other.

use std::collections::BTreeMap;

use ringhold_commands::{Error, Reply, number, reply_length};
use ringhold_router_core::{
    cache::{Demand, Watched},
    connections::REFUSAL_PAUSE,
    usage,
};
use tokio::time::Instant;

use super::{
    REPLY_BYTES_MAX, data,
    scripts::{self, Ending, Eval, Item},
    table::{Family, Handler, Known, READ, find},
    tracking,
    tracking::note_request,
};
use crate::{
    context::Context,
    errors::REPLY_TOO_LARGE,
    known::is_eval,
    pipeline,
    request::Request,
    session::{Queue, Session},
};

/// A queued command.
#[derive(Clone, Copy)]
struct Queued<'q> {
    known: &'static Known,
    request: &'q Request,
}

impl Queued<'_> {
    /// Returns whether this command splits the queued commands into two transactions: the earlier ones commit before it
    /// runs, and the later ones start after it.
    fn is_barrier(&self, isolates_scripts: bool) -> bool {
        let is_about_keys =
            matches!(self.known.handler, Handler::Router(Family::Keyspace | Family::Loads | Family::Scripts, _));
        (is_about_keys && !self.is_isolated(isolates_scripts)) || matches!(self.known.name, "auth" | "hello" | "memory")
    }

    /// Returns whether the command runs inside a transaction with its neighbours in the queue, instead of on its own.
    fn is_isolated(&self, isolates_scripts: bool) -> bool {
        self.known.spec().is_some() || (isolates_scripts && is_eval(self.known.name))
    }

    /// Returns the database that is selected after this command.
    fn database_after(&self, session: &Session, before: usize) -> usize {
        let ("select", [_, database]) = (self.known.name, &self.request.args[..]) else { return before };
        let database = number::whole(database).and_then(|database| usize::try_from(database).ok());
        database.filter(|database| *database < session.databases()).unwrap_or(before)
    }
}

/// Runs the queued commands. `watched` is `None` if a watched key is already known to have changed.
pub(super) async fn exec(
    cx: &mut Context<'_>,
    queue: Queue,
    watched: Option<Vec<Watched>>,
    reply: &mut Reply,
) -> Result<(), Error> {
    if queue.is_broken {
        return Err(Error::of("EXECABORT Transaction discarded because of previous errors."));
    }
    let of_operations = queue.requests.len().min(super::ROUND_TRIP_KEYS_MAX) * usage::OPERATION_BYTES;
    usage::hold_beside(queue.memory.bytes(), of_operations + usage::transaction_bytes(queue.requests.len())).await?;
    let _operations = usage::Promise::of(of_operations);
    let queued = queue.requests.iter().filter_map(|request| Some(Queued { known: find(&request.args[0])?, request }));
    let queued: Vec<Queued<'_>> = queued.collect();
    // Check permissions again, because the connection may have switched to another credential since WATCH.
    watched.iter().flatten().try_for_each(|watched| cx.session.caller.check(READ, Some(&watched.namespace)))?;
    // The extra request is for MULTI, which was not counted against the rate limit.
    let (requests, demands) = (queued.len() as u64 + 1, demands(cx.session, &queued));
    let _prepaid = match cx.cache.charge_transaction(&mut cx.session.caller, requests, demands).await {
        Ok(prepaid) => prepaid,
        Err(failure) => {
            tokio::time::sleep(REFUSAL_PAUSE).await;
            return Err(failure.into());
        }
    };
    let Some(watched) = watched else {
        reply.null_array();
        return Ok(());
    };
    let was_tracking = cx.session.tracking.is_some();
    if was_tracking {
        track(cx, &queued).await;
    }
    let (mark, mut rest, mut is_first) = (reply.out.len(), &queued[..], true);
    reply.array(queued.len());
    let mut isolates_scripts = true;
    while is_first || !rest.is_empty() {
        let length = rest
            .iter()
            .position(|queued| queued.is_barrier(isolates_scripts))
            .map_or(rest.len(), |barrier| barrier + 1);
        let (section, start) = (&rest[..length], Instant::now());
        let mut replies = Reply::new(reply.protocol, REPLY_BYTES_MAX.saturating_sub(reply.out.len() - mark));
        let error = match transact(cx, (section, isolates_scripts), if is_first { &watched } else { &[] }, &mut replies)
            .await
        {
            Ok(Ending::Committed) => None,
            // A script that flushes a database cannot run inside a transaction. Retry these commands, and from now on
            // run every script on its own, between transactions.
            Ok(Ending::Walks) => {
                isolates_scripts = false;
                continue;
            }
            Ok(Ending::WatchLost) => {
                reply.truncate(mark);
                reply.null_array();
                return Ok(());
            }
            Err(error) if is_first => return Err(error),
            // Earlier parts of the queue have already been committed, so `EXEC` as a whole cannot fail. Only the
            // commands of this part get the error.
            Err(error) => Some(error),
        };
        let mut replies = &replies.out[..];
        for queued @ Queued { known, request } in section {
            let own = reply.out.len();
            match (queued.is_isolated(isolates_scripts), &error) {
                (false, _) if own - mark > REPLY_BYTES_MAX => reply.error(&REPLY_TOO_LARGE),
                (false, _) => {
                    cx.begin_step();
                    Box::pin(pipeline::one(cx, request, true, reply)).await;
                    continue;
                }
                (true, Some(error)) => reply.error(error),
                (true, None) => {
                    let own = reply_length(replies).and_then(|length| replies.split_off(..length));
                    reply.out.extend_from_slice(own.ok_or(Error::of("ERR a node has sent a malformed reply"))?);
                }
            }
            cx.record(Some(known), request, &reply.out[own..], (start, start.elapsed()));
        }
        cx.begin_step();
        (rest, is_first) = (&rest[length..], false);
    }
    // If a queued command turned `CLIENT TRACKING` on, the transaction's reads were not tracked. Tell the client to
    // drop its cache.
    cx.session.tracking.iter().filter(|_| !was_tracking).for_each(|tracking| tracking.invalidate_all());
    Ok(())
}

/// Updates the tracking table with the keys of all queued commands.
async fn track(cx: &mut Context<'_>, queued: &[Queued<'_>]) {
    let mut database = cx.session.database();
    for one in queued {
        database = one.database_after(cx.session, database);
        if let ("client", [_, subcommand, choice]) = (one.known.name, &one.request.args[..])
            && subcommand.eq_ignore_ascii_case(b"caching")
        {
            // An error is ignored here, because it is reported when the command runs.
            let _ = tracking::caching(cx, choice);
        }
        note_request(cx, database, one.known, &one.request.args[1..]).await;
    }
}

/// Runs the data commands of a section (a part of the `MULTI` queue) as one transaction. Includes the section's scripts
/// if `isolates_scripts` is set.
async fn transact(
    cx: &mut Context<'_>,
    (section, isolates_scripts): (&[Queued<'_>], bool),
    watched: &[Watched],
    replies: &mut Reply,
) -> Result<Ending, Error> {
    if isolates_scripts && section.iter().any(|queued| is_eval(queued.known.name)) {
        let items = items(cx, section).await?;
        return Box::pin(scripts::transact(cx, &items, watched, replies)).await;
    }
    let (session, mut database) = (&*cx.session, cx.session.database());
    let mut commands = Vec::with_capacity(section.len());
    for queued in section {
        database = queued.database_after(session, database);
        if let Some(spec) = queued.known.spec() {
            let args = &queued.request.args[1..];
            let command = data::command(session, database, spec, args);
            data::check(session, command.namespace, spec, args)?;
            commands.push(command);
        }
    }
    if commands.is_empty() && watched.is_empty() {
        return Ok(Ending::Committed);
    }
    let is_committed = cx.cache.execute_multi(cx.terms(), &commands, watched, replies).await?;
    Ok(if is_committed { Ending::Committed } else { Ending::WatchLost })
}

/// Checks the data commands and scripts of a section (a part of the `MULTI` queue), and looks up the scripts' source.
async fn items<'q>(cx: &Context<'_>, section: &[Queued<'q>]) -> Result<Vec<Item<'q>>, Error> {
    let (mut items, mut database) = (Vec::new(), cx.session.database());
    for queued @ Queued { known, request } in section {
        database = queued.database_after(cx.session, database);
        let (namespace, args) = (cx.session.namespace_of(database).unwrap_or_default(), &request.args[1..]);
        match known.handler {
            Handler::Data(spec) => {
                data::check(cx.session, namespace, spec, args)?;
                items.push(Item::Command { database, spec, args });
            }
            Handler::Router(_, command) if is_eval(known.name) => {
                cx.session.caller.check(command.permission, Some(namespace))?;
                let eval = Eval::resolve(cx, known.name, args).await;
                items.push(eval.map_or_else(Item::Refused, |eval| Item::Script { database, eval }));
            }
            Handler::Router(..) => {}
        }
    }
    Ok(items)
}

/// Estimates the operations of the queued commands in each namespace: one for each key that they name.
fn demands(session: &Session, queued: &[Queued<'_>]) -> BTreeMap<String, Demand> {
    let (mut demands, mut database) = (BTreeMap::<&str, Demand>::new(), session.database());
    for one in queued {
        database = one.database_after(session, database);
        let keys = one.known.keys().of(&one.request.args[1..]).count();
        // Scripts and some other writes may name no key, and still count as one operation.
        if let Some(namespace) = session.namespace_of(database).filter(|_| keys > 0 || one.known.is_write()) {
            let demand = demands.entry(namespace).or_default();
            demand.commands += 1;
            demand.operations += keys.max(1);
        }
    }
    demands.into_iter().map(|(namespace, demand)| (namespace.to_owned(), demand)).collect()
}
