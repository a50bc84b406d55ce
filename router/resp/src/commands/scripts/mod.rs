//! `EVAL`, `EVALSHA` and `SCRIPT`.
//!
//! A cached script that declares one key is sent to that key's owner in a batch, like any command (`eval`). Every other
//! script, and any script that its owner has declined, runs in the router (`runner`, `driver`, `calls`, `walk` and `slots`). Loaded
//! scripts are stored in the cluster (`store`). `builtin` has the scripts that some clients call without loading
//! them, and `imitations` those that need lists, for namespaces that cannot store any.

mod builtin;
mod calls;
mod driver;
mod eval;
mod imitations;
mod runner;
mod slots;
mod store;
mod walk;

use bytes::Bytes;
use ringhold_commands::{Error, Keys, Reply};
use ringhold_router_core::cache::Permission;
use ringhold_script::{Pool, Sha1};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use self::eval::{Eval, ScriptProgram};
pub(super) use self::runner::{Ending, Item, transact};
use super::table::{Command, NO_KEYS, READ, READ_WRITE, WRITE, command};
use crate::context::Context;

const COUNTED_KEYS: Keys = Keys::NONE.and_counted_at(2);

/// The command table entries of the scripting commands.
pub(super) const COMMANDS: &[Command] = &[
    command("eval", -3, READ_WRITE, COUNTED_KEYS),
    command("eval_ro", -3, READ, COUNTED_KEYS),
    command("evalsha", -3, READ_WRITE, COUNTED_KEYS),
    command("evalsha_ro", -3, READ, COUNTED_KEYS),
    command("function", -2, Permission::Known, NO_KEYS),
    command("script", -2, Permission::Known, NO_KEYS),
];

/// The scripting state that all workers of a router share.
#[derive(Debug, Default)]
pub(crate) struct Scripts {
    /// The Lua interpreters, keyed by the selected database, and the compiled scripts, keyed by [`tenant`].
    pool: Pool,
    slots: slots::Slots,
}

/// Returns the namespace that owns the caller's scripts. As in Redis, all databases of a client share the same scripts.
fn home<'a>(cx: &'a Context<'_>) -> &'a str {
    cx.session.namespace_of(0).unwrap_or_default()
}

fn tenant(cx: &Context<'_>) -> u64 {
    xxh3_64(home(cx).as_bytes())
}

fn check_enabled(cx: &Context<'_>) -> Result<(), Error> {
    let disabled = Error::of("ERR scripts are turned off on this server (CACHE_SCRIPTS_ENABLED)");
    if cx.front.shared.options.scripts { Ok(()) } else { Err(disabled) }
}

/// Returns the number of the caller's scripts that this router has compiled.
pub(super) fn cached_count(cx: &Context<'_>) -> usize {
    cx.front.common.scripts.pool.count(tenant(cx))
}

pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    match name {
        "script" => script(cx, args, reply).await,
        "function" => function(args, reply),
        _ => {
            let eval = Eval::resolve(cx, name, args).await?;
            // The runner is boxed, so that its state does not enlarge the future of other commands.
            Box::pin(runner::run(cx, eval, reply)).await
        }
    }
}

/// Handles `FUNCTION`. Functions are not supported, but `LIST` and `FLUSH` succeed because tools send them.
fn function(args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    match &args[0].to_ascii_lowercase()[..] {
        b"flush" => reply.ok(),
        b"list" => reply.array(0),
        _ => return Err(Error::new("Ringhold has no functions; use EVAL, as docs/reference/scripts.md describes")),
    }
    Ok(())
}

async fn script(cx: &Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    check_enabled(cx)?;
    let (pool, subcommand) = (&cx.front.common.scripts.pool, args[0].to_ascii_lowercase());
    let is_mode = |mode: &Bytes| mode.eq_ignore_ascii_case(b"async") || mode.eq_ignore_ascii_case(b"sync");
    match (subcommand.as_slice(), &args[1..]) {
        (b"load", [text]) => {
            let check = |permission| cx.session.caller.check(permission, Some(home(cx)));
            let is_writer = check(WRITE).is_ok();
            if !is_writer {
                // A read-only caller may load scripts too, for use with `EVALSHA_RO`.
                check(READ)?;
            }
            let script = eval::compile(cx, text).await?;
            store::save(cx, &script, is_writer).await?;
            reply.bulk(script.sha1().to_string().as_bytes());
        }
        (b"exists", hashes @ [_, ..]) => {
            reply.array(hashes.len());
            for hash in hashes {
                let exists = match Sha1::parse(hash) {
                    Some(sha1) => eval::cached(cx, sha1).is_some() || store::fetch(cx, sha1).await?.is_some(),
                    None => false,
                };
                reply.integer(exists.into());
            }
        }
        (b"flush", modes @ ([] | [_])) if modes.iter().all(is_mode) => {
            // Any authenticated caller may send this command, but it has an effect only with the `write` scope, because
            // other clients share the scripts.
            if cx.session.caller.check(WRITE, Some(home(cx))).is_ok() {
                store::clear(cx).await?;
                pool.forget(tenant(cx));
            }
            reply.ok();
        }
        (b"flush", _) => return Err(Error::new("SCRIPT FLUSH only support SYNC|ASYNC option")),
        (b"kill", []) => return Err(Error::coded("NOTBUSY", "No scripts in execution right now.")),
        (b"load" | b"exists" | b"kill", _) => {
            return Err(Error::arity(&format!("script|{}", String::from_utf8_lossy(&subcommand))));
        }
        _ => return Err(Error::unknown_subcommand("script", &args[0])),
    }
    Ok(())
}
