//! The `CLIENT` command, which sets and lists the details of connections.

use bytes::Bytes;
use ringhold_commands::{Error, Reply, number};
use ringhold_router_core::cache::Permission;

use super::{
    connection::client_name,
    table::{Command, NO_KEYS, command},
    tracking,
};
use crate::context::Context;

/// The command table row of `CLIENT`.
pub(super) const COMMANDS: &[Command] = &[command("client", -2, Permission::Known, NO_KEYS)];

/// Runs a subcommand of `CLIENT`.
pub(super) async fn run(cx: &mut Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let Some((subcommand, args)) = args.split_first() else { return Err(Error::arity("client")) };
    let name = String::from_utf8_lossy(subcommand).to_lowercase();
    match (&name[..], args) {
        ("id", []) => reply.integer(cx.session.id as i64),
        ("getname", []) if cx.session.name.is_empty() => reply.null(),
        ("getname", []) => reply.bulk(&cx.session.name),
        ("getredir", []) => reply.integer(tracking::redirect_id(cx)),
        ("trackinginfo", []) => tracking::info(cx, reply),
        ("setname", [given]) => {
            cx.session.name = client_name(given)?;
            update_registry(cx, reply);
        }
        ("setinfo", [option, given]) => set_info(cx, option, given, reply)?,
        ("info", []) => reply.verbatim(&cx.front.common.clients.lines(|id, _| id == cx.session.id)),
        ("list", args) => list(cx, args, reply)?,
        // Both are accepted and ignored: connections are never evicted for memory, and reads always count as accesses.
        ("no-evict" | "no-touch", [given]) if is_switch(given) => reply.ok(),
        ("reply", [given]) if given.eq_ignore_ascii_case(b"on") => reply.ok(),
        ("tracking", [state, options @ ..]) => {
            Box::pin(tracking::switch(cx, state, options)).await.map(|()| reply.ok())?
        }
        ("caching", [choice]) => tracking::caching(cx, choice).map(|()| reply.ok())?,
        ("no-evict" | "no-touch" | "reply", [_]) => return Err(Error::SYNTAX),
        (
            "id" | "getname" | "getredir" | "setname" | "setinfo" | "info" | "no-evict" | "no-touch" | "reply"
            | "tracking" | "trackinginfo" | "caching" | "help",
            _,
        ) => return Err(Error::arity(&format!("client|{name}"))),
        _ => return Err(Error::unknown_subcommand("client", subcommand)),
    }
    Ok(())
}

fn is_switch(word: &[u8]) -> bool {
    word.eq_ignore_ascii_case(b"on") || word.eq_ignore_ascii_case(b"off")
}

fn update_registry(cx: &Context<'_>, reply: &mut Reply) {
    cx.front.common.clients.update(cx.session);
    reply.ok();
}

fn set_info(cx: &mut Context<'_>, option: &Bytes, given: &Bytes, reply: &mut Reply) -> Result<(), Error> {
    let name = String::from_utf8_lossy(&option[..option.len().min(128)]);
    let place = match &option.to_ascii_lowercase()[..] {
        b"lib-name" => 0,
        b"lib-ver" => 1,
        _ => return Err(Error::new(format!("Unrecognized option '{name}'"))),
    };
    cx.session.library[place] = client_name(given)
        .map_err(|_| Error::new(format!("{name} cannot contain spaces, newlines or special characters.")))?;
    update_registry(cx, reply);
    Ok(())
}

/// Implements `CLIENT LIST`. Callers see only the connections of their own credential, or all connections if
/// authentication is off.
fn list(cx: &Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let ids: Option<Vec<i64>> = match args {
        [] => None,
        [option, kind] if option.eq_ignore_ascii_case(b"type") => match &kind.to_ascii_lowercase()[..] {
            b"normal" => None,
            b"master" | b"replica" | b"slave" | b"pubsub" => Some(Vec::new()),
            _ => return Err(Error::new(format!("Unknown client type '{}'", String::from_utf8_lossy(kind)))),
        },
        [option, ids @ ..] if option.eq_ignore_ascii_case(b"id") && !ids.is_empty() => {
            let ids = ids.iter().map(|id| number::whole(id).filter(|id| *id > 0));
            Some(ids.collect::<Option<_>>().ok_or_else(|| Error::new("Invalid client ID"))?)
        }
        _ => return Err(Error::SYNTAX),
    };
    let own = cx.front.shared.admission.is_on.then(|| cx.session.caller.payer().to_string());
    let is_wanted = |id: u64, credential: &str| {
        own.as_ref().is_none_or(|own| own == credential) && ids.as_ref().is_none_or(|ids| ids.contains(&(id as i64)))
    };
    reply.verbatim(&cx.front.common.clients.lines(is_wanted));
    Ok(())
}
