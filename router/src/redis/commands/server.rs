//! Commands about the server, answered as one that stands alone: for clients that look before they begin, and for programs that watch it.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use ringhold_model::{config::Strategy, pattern::Pattern, wire::Action};

use super::{
    info,
    table::{Command, NO_KEYS, READ, command},
};
use crate::{
    cache::{Need, One, Outcome, Reads},
    redis::{
        context::{Context, cache_key},
        refusal::Refusal,
        reply::Reply,
    },
};

/// The commands of this file.
pub(super) const COMMANDS: &[Command] = &[
    command("cluster", -2, Need::Known, NO_KEYS),
    command("config", -2, Need::Known, NO_KEYS),
    command("info", -1, Need::Known, NO_KEYS),
    command("latency", -2, Need::Known, NO_KEYS),
    command("memory", -2, READ, (2, 2, 1)),
    command("readonly", 1, Need::Known, NO_KEYS),
    command("readwrite", 1, Need::Known, NO_KEYS),
    command("role", 1, Need::Known, NO_KEYS),
    command("slowlog", -2, Need::Known, NO_KEYS),
    command("time", 1, Need::Known, NO_KEYS),
];

/// What an item takes in memory beside its key and value, about, in bytes.
const ITEM_BYTES: u64 = 100;

/// See the module.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let part = args.first().map(|part| String::from_utf8_lossy(part).to_lowercase()).unwrap_or_default();
    let after = args.get(1..).unwrap_or_default();
    match (name, &part[..], after) {
        ("cluster" | "readonly" | "readwrite", ..) => return Err(Refusal::NO_CLUSTER),
        ("config", ..) => return config(cx, (&part, after), &args[0], reply),
        ("info", ..) => reply.verbatim(&info::text(cx, args).await),
        // Nothing of the kind is kept: latencies are in `/metrics` and traces.
        ("latency", "latest" | "history", _) | ("slowlog", "get", _) => reply.array(0),
        ("latency", "histogram", _) => reply.map(0),
        ("latency", "reset", _) | ("slowlog", "len", []) => reply.integer(0),
        ("slowlog", "reset", []) => reply.ok(),
        ("memory", "usage", [key, ..]) => return memory_usage(cx, key, reply).await,
        ("memory", "usage", []) => return Err(Refusal::arity("memory|usage")),
        ("role", ..) => {
            reply.array(3);
            reply.bulk(b"master");
            reply.integer(0);
            reply.array(0);
        }
        ("time", ..) => {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            reply.array(2);
            reply.bulk(now.as_secs().to_string().as_bytes());
            reply.bulk(now.subsec_micros().to_string().as_bytes());
        }
        _ => return Err(Refusal::unknown_subcommand(name, &args[0])),
    }
    Ok(())
}

fn config(cx: &Context<'_>, (part, args): (&str, &[Bytes]), given: &[u8], reply: &mut Reply) -> Result<(), Refusal> {
    match (part, args) {
        ("get", [_, ..]) => {
            let patterns: Vec<Pattern> = args
                .iter()
                .filter_map(|name| Pattern::parse(&String::from_utf8_lossy(name).to_lowercase()).ok())
                .collect();
            let mut all = settings(cx);
            all.retain(|(name, _)| patterns.iter().any(|pattern| pattern.matches(name)));
            reply.map(all.len());
            for (name, value) in all {
                reply.bulk(name.as_bytes());
                reply.bulk(value.as_bytes());
            }
        }
        ("set", [_, _, ..]) if args.len().is_multiple_of(2) => {
            for pair in args.chunks(2) {
                let name = String::from_utf8_lossy(&pair[0]);
                if !cx.front.common.settable.set(&cx.session.caller, &name, &pair[1]) {
                    let text = format!(
                        "CONFIG SET failed (possibly related to argument '{name}') - not supported: see the settings of Ringhold"
                    );
                    return Err(Refusal::error(text));
                }
            }
            reply.ok();
        }
        ("resetstat", []) => return Err(Refusal::error("CONFIG RESETSTAT is not supported: others read the figures")),
        ("rewrite", []) => return Err(Refusal::error("The server is running without a config file")),
        ("get" | "set" | "resetstat" | "rewrite", _) => return Err(Refusal::arity(&format!("config|{part}"))),
        _ => return Err(Refusal::unknown_subcommand("config", given)),
    }
    Ok(())
}

/// What `CONFIG GET` tells, by name.
fn settings(cx: &Context<'_>) -> Vec<(&'static str, String)> {
    let options = &cx.front.shared.options;
    let fixed = [
        ("appendonly", "no"),
        ("notify-keyspace-events", ""),
        ("replica-read-only", "yes"),
        ("slave-read-only", "yes"),
        ("tcp-keepalive", "60"),
        ("timeout", "0"),
    ];
    let mut all: Vec<_> = fixed.into_iter().map(|(name, value)| (name, value.to_owned())).collect();
    all.extend([
        ("databases", cx.session.databases().to_string()),
        ("maxclients", options.connections_max.to_string()),
        ("maxmemory", memory_max(cx).to_string()),
        ("maxmemory-policy", policy(cx).to_owned()),
        ("proto-max-bulk-len", options.limits.value_bytes.to_string()),
    ]);
    all.extend(cx.front.common.settable.all(&cx.session.caller));
    all
}

/// Bytes that all nodes together may hold; 0: there is no limit.
pub(super) fn memory_max(cx: &Context<'_>) -> u64 {
    let view = cx.front.shared.view.load();
    let namespace = view.namespace(cx.session.namespace()).unwrap_or_default();
    let (config, _) = view.state.config_of(namespace, view.default_backend());
    config.max_memory.saturating_mul(view.active_nodes().count() as u64)
}

/// The policy of Redis that is nearest to the one in force. Every strategy can evict keys without a TTL, so it is never one of the
/// `volatile` policies, which promise to keep them.
pub(super) fn policy(cx: &Context<'_>) -> &'static str {
    let view = cx.front.shared.view.load();
    let namespace = view.namespace(cx.session.namespace()).unwrap_or_default();
    let (config, _) = view.state.config_of(namespace, view.default_backend());
    match config.strategy {
        _ if config.max_memory == 0 && config.max_items == 0 => "noeviction",
        Strategy::Lfu | Strategy::WTinyLfu => "allkeys-lfu",
        _ => "allkeys-lru",
    }
}

async fn memory_usage(cx: &Context<'_>, key: &[u8], reply: &mut Reply) -> Result<(), Refusal> {
    let key = cache_key(key)?;
    let op = One { key: &key, backend: None, action: Action::Peek };
    let answer = |outcome: Outcome<'_>| match outcome {
        Outcome::Hit(item) => {
            let metadata = item.metadata.map_or(0, <[u8]>::len);
            Ok(Some(key.len() as u64 + item.size + metadata as u64 + ITEM_BYTES))
        }
        Outcome::Miss => Ok(None),
        other => Err(Refusal::unexpected(&other)),
    };
    match cx.one(Reads::Fresh, &op, answer).await?? {
        Some(bytes) => reply.integer(bytes as i64),
        None => reply.null(),
    }
    Ok(())
}
