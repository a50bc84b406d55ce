//! Commands about the connection itself: who the client is, how it is spoken to, and which database it uses.

use bytes::Bytes;

use super::table::{Command, NO_KEYS, command};
use crate::{
    cache::Need,
    redis::{
        context::Context,
        front::VERSION,
        number,
        refusal::Refusal,
        reply::{Protocol, Reply},
        session::Session,
    },
};

/// The commands of this file.
pub(super) const COMMANDS: &[Command] = &[
    command("auth", -2, Need::Public, NO_KEYS),
    command("echo", 2, Need::Known, NO_KEYS),
    command("hello", -1, Need::Public, NO_KEYS),
    command("ping", -1, Need::Known, NO_KEYS),
    command("quit", -1, Need::Public, NO_KEYS),
    command("reset", 1, Need::Public, NO_KEYS),
    command("select", 2, Need::Known, NO_KEYS),
];

/// See the module.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    match (name, args) {
        ("auth", [password]) => log_in(cx, None, password).await?,
        ("auth", [user, password]) => log_in(cx, Some(user), password).await?,
        ("auth", _) => return Err(Refusal::SYNTAX),
        ("ping", [] | [_]) if cx.session.subscriptions.is_some() && reply.protocol == Protocol::Second => {
            reply.array(2);
            reply.bulk(b"pong");
            reply.bulk(args.first().map_or(&b""[..], AsRef::as_ref));
            return Ok(());
        }
        ("ping", [] | [_]) if !cx.front.has_cluster(cx.deadline).await => {
            return Err(Refusal::coded("LOADING", "the router cannot reach a cluster with a leader"));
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
        ("quit", _) => cx.session.is_over = true,
        ("reset", _) => {
            *cx.session = Session::begin(cx.session.id, cx.session.peer, cx.cache).await;
            reply.protocol = cx.session.protocol;
            cx.front.common.clients.note(cx.session);
            reply.status("RESET");
            return Ok(());
        }
        ("select", [number]) => {
            cx.session.select(number::whole(number).ok_or(Refusal::NOT_INTEGER)?)?;
        }
        _ => return Err(Refusal::arity(name)),
    }
    cx.front.common.clients.note(cx.session);
    reply.ok();
    Ok(())
}

/// The password is an API key or a token, and the name of the user does not matter. A router that asks nobody answers as Redis does without a
/// password.
async fn log_in(cx: &mut Context<'_>, user: Option<&[u8]>, password: &[u8]) -> Result<(), Refusal> {
    if cx.front.shared.admission.is_on {
        return cx.session.log_in(password, cx.cache).await;
    }
    match user {
        Some(b"default") => Ok(()),
        Some(_) => Err(Refusal::WRONG_PASS),
        None => Err(Refusal::error(
            "AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
        )),
    }
}

async fn hello(cx: &mut Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let protocol = match args.first().map(|version| number::whole(version)) {
        None => reply.protocol,
        Some(Some(2)) => Protocol::Second,
        Some(Some(3)) => Protocol::Third,
        Some(Some(_)) => return Err(Refusal::coded("NOPROTO", "unsupported protocol version")),
        Some(None) => return Err(Refusal::error("Protocol version is not an integer or out of range")),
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
                return Err(Refusal::error(format!("Syntax error in HELLO option '{option}'")));
            }
        };
    }
    if cx.session.caller.check(Need::Known, None).is_err() {
        return Err(Refusal::coded(
            "NOAUTH",
            "HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used \
             to authenticate the client and select the RESP protocol version at the same time",
        ));
    }
    if let Some(name) = name {
        cx.session.name = name;
    }
    (cx.session.protocol, reply.protocol) = (protocol, protocol);
    cx.front.common.clients.note(cx.session);
    reply.map(7);
    for (name, value) in [("server", "redis"), ("version", VERSION)] {
        reply.bulk(name.as_bytes());
        reply.bulk(value.as_bytes());
    }
    reply.bulk(b"proto");
    reply.integer(if protocol == Protocol::Third { 3 } else { 2 });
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

/// A name that a client may give itself.
pub(super) fn client_name(name: &Bytes) -> Result<Bytes, Refusal> {
    if name.iter().all(|byte| (b'!'..=b'~').contains(byte)) {
        return Ok(Bytes::copy_from_slice(name));
    }
    Err(Refusal::error("Client names cannot contain spaces, newlines or special characters."))
}
