//! The `CLIENT` command, which describes, lists and closes connections.

use bytes::Bytes;
use ringhold_commands::{Error, Reply, number};
use ringhold_router_core::{
    cache::{ADMIN, Permission},
    routers::is_administrator,
    usage::{ClientFilter, ClientProtocol},
};

use super::{
    connection::client_name,
    table::{Command, NO_KEYS, command},
    tracking,
};
use crate::{
    clients::{line, update_flags},
    context::Context,
};

/// The most connections that `CLIENT LIST` shows.
const LISTED_MAX: u64 = 100_000;

/// The command table row of `CLIENT`.
pub(super) const COMMANDS: &[Command] = &[command("client", -2, Permission::Known, NO_KEYS)];

/// Runs a subcommand of `CLIENT`.
pub(super) async fn run(cx: &mut Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let Some((subcommand, args)) = args.split_first() else { return Err(Error::arity("client")) };
    let name = String::from_utf8_lossy(subcommand).to_lowercase();
    update_flags(cx.session);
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
        ("info", []) => {
            let own = ClientFilter { ids: vec![cx.session.id], ..ClientFilter::default() };
            reply.verbatim(&local_lines(cx, &own, None));
        }
        ("list", args) => Box::pin(list(cx, args, reply)).await?,
        ("kill", [_, ..]) => Box::pin(kill(cx, args, reply)).await?,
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
            | "tracking" | "trackinginfo" | "caching" | "kill" | "help",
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

/// Implements `CLIENT LIST`. An administrator sees the Redis connections of all routers. Other callers see those of their
/// own credential on this router.
async fn list(cx: &Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let mut filter = ClientFilter { protocol: Some(ClientProtocol::Redis), ..ClientFilter::default() };
    match args {
        [] => {}
        [option, kind] if option.eq_ignore_ascii_case(b"type") => select_type(&mut filter, kind)?,
        [option, ids @ ..] if option.eq_ignore_ascii_case(b"id") && !ids.is_empty() => {
            filter.ids = ids
                .iter()
                .map(|id| client_id(id))
                .collect::<Option<_>>()
                .ok_or_else(|| Error::new("Invalid client ID"))?;
        }
        _ => return Err(Error::SYNTAX),
    }
    if !is_administrator(&cx.session.caller) {
        let own = ClientFilter { owner: Some(cx.session.caller.payer().to_string()), ..filter };
        reply.verbatim(&local_lines(cx, &own, Some(&cx.front.shared.identity().name)));
        return Ok(());
    }
    let (_, mut clients) = cx.routers().clients(filter, LISTED_MAX, cx.deadline).await.value;
    clients.sort_by_key(|(_, client)| client.id);
    let has_users = cx.front.shared.admission.is_on;
    reply.verbatim(&clients.iter().map(|(router, client)| line(client, Some(router), has_users)).collect::<String>());
    Ok(())
}

fn local_lines(cx: &Context<'_>, filter: &ClientFilter, router: Option<&str>) -> String {
    let shared = &cx.front.shared;
    let clients = shared.usage.clients.list(filter);
    clients.iter().map(|client| line(client, router, shared.admission.is_on)).collect()
}

/// Implements `CLIENT KILL`, for the Redis connections of all routers.
async fn kill(cx: &mut Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    cx.session.caller.check(ADMIN, None)?;
    let (filter, skips_me) = kill_filter(args, cx.front.shared.admission.is_on)?;
    // This connection closes itself, after its reply.
    let is_selected = cx.front.shared.usage.clients.list(&filter).iter().any(|client| client.id == cx.session.id);
    let closed = cx.routers().disconnect(ClientFilter { except: Some(cx.session.id), ..filter }, cx.deadline).await;
    cx.session.is_closing = is_selected && !skips_me;
    match (args, closed.value + u64::from(cx.session.is_closing)) {
        ([_], 0) => return Err(Error::new("No such client")),
        ([_], _) => reply.ok(),
        (_, count) => reply.integer(count as i64),
    }
    Ok(())
}

/// Parses the arguments of `CLIENT KILL`. Returns the filter, and whether the caller's own connection is spared.
fn kill_filter(args: &[Bytes], has_users: bool) -> Result<(ClientFilter, bool), Error> {
    let text = |bytes: &Bytes| Some(String::from_utf8_lossy(bytes).into_owned());
    let (mut filter, mut skips_me) =
        (ClientFilter { protocol: Some(ClientProtocol::Redis), ..ClientFilter::default() }, true);
    let (pairs, rest) = args.as_chunks();
    match rest {
        [] => {}
        [address] if pairs.is_empty() => return Ok((ClientFilter { address: text(address), ..filter }, false)),
        _ => return Err(Error::SYNTAX),
    }
    for [option, value] in pairs {
        match &option.to_ascii_lowercase()[..] {
            b"id" => {
                let id = client_id(value).ok_or_else(|| Error::new("client-id should be greater than 0"))?;
                filter.ids = vec![if filter.ids.iter().all(|known| *known == id) { id } else { 0 }];
            }
            b"addr" => filter.address = text(value),
            b"type" => select_type(&mut filter, value)?,
            // Without authentication, all clients are the user `default`.
            b"user" => filter.caller = text(value).filter(|user| has_users || user != "default"),
            b"maxage" => {
                filter.age_seconds_min = u64::try_from(number::integer(value)?).map_err(|_| Error::NOT_INTEGER)?
            }
            b"skipme" if value.eq_ignore_ascii_case(b"yes") => skips_me = true,
            b"skipme" if value.eq_ignore_ascii_case(b"no") => skips_me = false,
            _ => return Err(Error::SYNTAX),
        }
    }
    Ok((filter, skips_me))
}

fn select_type(filter: &mut ClientFilter, kind: &[u8]) -> Result<(), Error> {
    match &kind.to_ascii_lowercase()[..] {
        b"normal" => filter.is_subscriber = Some(false),
        b"pubsub" => filter.is_subscriber = Some(true),
        // No connection has the id 0, and none is a replica.
        b"master" | b"replica" | b"slave" => filter.ids = vec![0],
        _ => return Err(Error::new(format!("Unknown client type '{}'", String::from_utf8_lossy(kind)))),
    }
    Ok(())
}

fn client_id(text: &[u8]) -> Option<u64> {
    number::whole(text).and_then(|id| u64::try_from(id).ok()).filter(|id| *id > 0)
}
