//! The commands about the connection itself: authentication, protocol version, database selection and `PING`.

use bytes::Bytes;
use ringhold_commands::{Error, Protocol, Reply, number};
use ringhold_router_core::cache::Permission;

use super::table::{Command, NO_KEYS, command};
use crate::errors;
use crate::{context::Context, session::Session};

/// The command table rows of this module.
pub(super) const COMMANDS: &[Command] = &[
    command("auth", -2, Permission::Public, NO_KEYS),
    command("echo", 2, Permission::Known, NO_KEYS),
    command("hello", -1, Permission::Public, NO_KEYS),
    command("ping", -1, Permission::Known, NO_KEYS),
    command("quit", -1, Permission::Public, NO_KEYS),
    command("reset", 1, Permission::Public, NO_KEYS),
    command("select", 2, Permission::Known, NO_KEYS),
];

/// Runs one of this module's [`COMMANDS`].
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    match (name, args) {
        ("auth", [password]) => log_in(cx, None, password).await?,
        ("auth", [user, password]) => log_in(cx, Some(user), password).await?,
        ("auth", _) => return Err(Error::SYNTAX),
        ("ping", [] | [_]) if cx.session.subscriptions.is_some() && reply.protocol == Protocol::Resp2 => {
            reply.array(2);
            reply.bulk(b"pong");
            reply.bulk(args.first().map_or(&b""[..], AsRef::as_ref));
            return Ok(());
        }
        ("ping", [] | [_]) if !cx.front.has_cluster(cx.deadline).await => {
            return Err(Error::coded("LOADING", "the router cannot reach a cluster with a leader"));
        }
        ("echo", [text]) | ("ping", [text]) => {
            reply.bulk(text);
            return Ok(());
        }
        ("ping", []) => {
            reply.status("PONG");
            return Ok(());
        }
        ("hello", args) => return hello(cx, args, reply).await,
        ("quit", _) => cx.session.is_closing = true,
        ("reset", _) => {
            *cx.session = Session::begin(cx.session.id, cx.session.peer, cx.cache).await;
            reply.protocol = cx.session.protocol;
            cx.front.common.clients.update(cx.session);
            reply.status("RESET");
            return Ok(());
        }
        ("select", [number]) => {
            let out_of_range = Error::of("ERR value is out of range, value must between -2147483648 and 2147483647");
            let database = i32::try_from(number::integer(number)?).map_err(|_| out_of_range)?;
            cx.session.select(database.into())?;
        }
        _ => return Err(Error::arity(name)),
    }
    cx.front.common.clients.update(cx.session);
    reply.ok();
    Ok(())
}

/// Implements `AUTH`. The password is an API key or a token, and the user name is ignored. With authentication off, the
/// router replies like a Redis server without a password.
async fn log_in(cx: &mut Context<'_>, user: Option<&[u8]>, password: &[u8]) -> Result<(), Error> {
    if cx.front.shared.admission.is_on {
        return cx.session.log_in(password, cx.cache).await;
    }
    match user {
        Some(b"default") => Ok(()),
        Some(_) => Err(errors::WRONG_PASS),
        None => Err(Error::new(
            "AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
        )),
    }
}

async fn hello(cx: &mut Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let protocol = match args.first().map(|version| number::whole(version)) {
        None => reply.protocol,
        Some(Some(2)) => Protocol::Resp2,
        Some(Some(3)) => Protocol::Resp3,
        Some(Some(_)) => return Err(Error::coded("NOPROTO", "unsupported protocol version")),
        Some(None) => return Err(Error::new("Protocol version is not an integer or out of range")),
    };
    let (mut rest, mut name) = (args.get(1..).unwrap_or_default(), None);
    while let [option, after @ ..] = rest {
        rest = match after {
            [user, password, after @ ..] if option.eq_ignore_ascii_case(b"auth") => {
                log_in(cx, Some(user), password).await?;
                after
            }
            [given, after @ ..] if option.eq_ignore_ascii_case(b"setname") => {
                name = Some(client_name(given)?);
                after
            }
            _ => {
                let option = String::from_utf8_lossy(&option[..option.len().min(128)]);
                return Err(Error::new(format!("Syntax error in HELLO option '{option}'")));
            }
        };
    }
    if cx.session.caller.check(Permission::Known, None).is_err() {
        return Err(Error::coded(
            "NOAUTH",
            "HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used \
             to authenticate the client and select the RESP protocol version at the same time",
        ));
    }
    if let Some(name) = name {
        cx.session.name = name;
    }
    (cx.session.protocol, reply.protocol) = (protocol, protocol);
    cx.front.common.clients.update(cx.session);
    reply.map(7);
    for (name, value) in [("server", "redis"), ("version", cx.front.shared.redis_version())] {
        reply.bulk(name.as_bytes());
        reply.bulk(value.as_bytes());
    }
    reply.bulk(b"proto");
    reply.integer(if protocol == Protocol::Resp3 { 3 } else { 2 });
    reply.bulk(b"id");
    reply.integer(cx.session.id as i64);
    for (name, value) in [("mode", "standalone"), ("role", "master")] {
        reply.bulk(name.as_bytes());
        reply.bulk(value.as_bytes());
    }
    reply.bulk(b"modules");
    reply.array(0);
    Ok(())
}

/// Validates a client name, which must be printable ASCII without spaces.
pub(super) fn client_name(name: &Bytes) -> Result<Bytes, Error> {
    if name.iter().all(|byte| (b'!'..=b'~').contains(byte)) {
        return Ok(Bytes::copy_from_slice(name));
    }
    Err(Error::new("Client names cannot contain spaces, newlines or special characters."))
}
