//! The server commands that clients send when they connect and that monitoring tools poll. The replies are those of a
//! standalone Redis server.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use ringhold_commands::{Error, Keys, Reply, number};
use ringhold_model::wire::{Action, Pick};
use ringhold_router_core::cache::{Outcome, Permission, Reads};

use super::{
    config, info, slow_log,
    table::{Command, NO_KEYS, READ, command},
};
use crate::context::Context;
use crate::errors;
use crate::errors::unexpected;

/// The command table rows of this module.
pub(super) const COMMANDS: &[Command] = &[
    command("acl", -2, Permission::Known, NO_KEYS),
    command("cluster", -2, Permission::Known, NO_KEYS),
    command("config", -2, Permission::Known, NO_KEYS),
    command("info", -1, Permission::Known, NO_KEYS),
    command("latency", -2, Permission::Known, NO_KEYS),
    command("memory", -2, READ, Keys::fixed(2, 2, 1)),
    command("readonly", 1, Permission::Known, NO_KEYS),
    command("readwrite", 1, Permission::Known, NO_KEYS),
    command("role", 1, Permission::Known, NO_KEYS),
    command("slowlog", -2, Permission::Known, NO_KEYS),
    command("time", 1, Permission::Known, NO_KEYS),
    command("wait", 3, Permission::Known, NO_KEYS),
];

/// The approximate memory overhead of an item in addition to its key and value, in bytes.
const ITEM_BYTES: u64 = 100;

/// Runs one of this module's [`COMMANDS`].
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let subcommand =
        args.first().map(|subcommand| String::from_utf8_lossy(subcommand).to_lowercase()).unwrap_or_default();
    let after = args.get(1..).unwrap_or_default();
    match (name, &subcommand[..], after) {
        // Without authentication, Redis calls the user `default`.
        ("acl", "whoami", []) => match cx.session.caller.grant() {
            Some(_) => reply.bulk(cx.session.caller.payer().to_string().as_bytes()),
            None => reply.bulk(b"default"),
        },
        ("acl", "whoami", _) => return Err(Error::arity("acl|whoami")),
        ("wait", ..) => return wait(cx, args, reply),
        ("cluster" | "readonly" | "readwrite", ..) => return Err(errors::NO_CLUSTER),
        ("config", ..) => return Box::pin(config::run(cx, (&subcommand, after), &args[0], reply)).await,
        ("info", ..) => reply.verbatim(&Box::pin(info::text(cx, args)).await),
        ("slowlog", ..) => return Box::pin(slow_log::run(cx, (&subcommand, after), &args[0], reply)).await,
        // Ringhold keeps no latency history, so these replies are empty. Latencies are in `/metrics` and in traces.
        ("latency", "latest" | "history", _) => reply.array(0),
        ("latency", "histogram", _) => reply.map(0),
        ("latency", "reset", _) => reply.integer(0),
        ("memory", "usage", [key, options @ ..]) => {
            check_samples(options)?;
            return memory_usage(cx, key, reply).await;
        }
        ("memory", "usage", []) => return Err(Error::arity("memory|usage")),
        ("role", ..) => {
            reply.array(3);
            reply.bulk(b"master");
            reply.integer(0);
            reply.array(0);
        }
        ("time", ..) => {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            reply.time(now.as_micros() as u64);
        }
        _ => return Err(Error::unknown_subcommand(name, &args[0])),
    }
    Ok(())
}

/// Implements `WAIT replicas timeout`. Every in-sync replica had the connection's writes before they were acknowledged,
/// so there is nothing to wait for. The reply is the smallest number of in-sync replicas that any range has, not
/// counting its primary.
fn wait(cx: &Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    number::whole(&args[0]).ok_or(Error::NOT_INTEGER)?;
    let timeout = number::whole(&args[1]).ok_or_else(|| Error::new("timeout is not an integer or out of range"))?;
    if timeout < 0 {
        return Err(Error::new("timeout is negative"));
    }
    let view = cx.front.shared.view.load();
    let fewest = view.state.ranges.iter().map(|range| range.in_sync.len().saturating_sub(1)).min();
    reply.integer(fewest.unwrap_or(0) as i64);
    Ok(())
}

/// Checks the option `SAMPLES` of `MEMORY USAGE`. It has no effect, because nodes know the size of every item.
fn check_samples(options: &[Bytes]) -> Result<(), Error> {
    options.chunks(2).try_for_each(|option| match option {
        [name, count] if name.eq_ignore_ascii_case(b"samples") && number::integer(count)? >= 0 => Ok(()),
        _ => Err(Error::SYNTAX),
    })
}

async fn memory_usage(cx: &Context<'_>, key: &[u8], reply: &mut Reply) -> Result<(), Error> {
    let convert = |outcome: Outcome<'_>| match outcome {
        Outcome::Hit(item) => {
            let size = item.value.last_chunk().map_or(item.size, |size| u64::from_le_bytes(*size));
            Ok(Some(item.metadata.map_or(0, <[u8]>::len) as u64 + size))
        }
        Outcome::Miss => Ok(None),
        other => Err(unexpected(&other)),
    };
    reply_memory_usage(key, cx.point(key, (Reads::Fresh, Action::Pick(Pick::Nothing)), convert).await?, reply);
    Ok(())
}

/// Returns whether the arguments of `MEMORY` are a valid `USAGE` subcommand.
pub(super) fn is_memory_usage(args: &[Bytes]) -> bool {
    matches!(args, [name, _, options @ ..] if name.eq_ignore_ascii_case(b"usage") && check_samples(options).is_ok())
}

/// Replies to `MEMORY USAGE`, given the bytes of the item's value and metadata.
pub(super) fn reply_memory_usage(key: &[u8], stored_bytes: Option<u64>, reply: &mut Reply) {
    match stored_bytes {
        Some(bytes) => reply.integer((key.len() as u64 + bytes + ITEM_BYTES) as i64),
        None => reply.null(),
    }
}
