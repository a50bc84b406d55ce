//! `CONFIG GET` and `CONFIG SET`.

use std::{fmt::Display, time::Duration};

use bytes::Bytes;
use ringhold_commands::{Error, Reply};
use ringhold_model::{
    NodeId, cluster::Command, config::Strategy, events::NotifyFlags, key::NO_NAMESPACE, pattern::Pattern,
    wire::NodeStats,
};
use ringhold_router_core::cache::{Permission, Reach, Scope, may_evict};
use ringhold_rpc::Deadline;

use super::{info::STATS_TIMEOUT, slow_log};
use crate::context::Context;

/// The only setting that `CONFIG SET` stores in the cluster state.
const NOTIFY: &str = "notify-keyspace-events";
const POLICY: &str = "maxmemory-policy";
/// How long `CONFIG GET` waits for the newest cluster state.
const CATCH_UP_WAIT: Duration = Duration::from_millis(300);

pub(super) async fn run(
    cx: &Context<'_>,
    (subcommand, args): (&str, &[Bytes]),
    given: &[u8],
    reply: &mut Reply,
) -> Result<(), Error> {
    match (subcommand, args) {
        ("get", [_, ..]) => {
            let patterns: Vec<Pattern> = args
                .iter()
                .filter_map(|name| Pattern::parse(&String::from_utf8_lossy(name).to_lowercase()).ok())
                .collect();
            if patterns.iter().any(|pattern| pattern.matches(NOTIFY)) {
                // `notify-keyspace-events` may just have been set through another router, so fetch the newest cluster
                // state. If the nodes cannot be reached, the last known value is good enough.
                let _ = cx.cache.catch_up(Deadline::after(CATCH_UP_WAIT).earlier(cx.deadline)).await;
            }
            let mut nodes = Vec::new();
            if patterns.iter().any(|pattern| pattern.matches(POLICY)) {
                nodes = cx.front.cache.node_stats(None, Deadline::after(STATS_TIMEOUT).earlier(cx.deadline)).await;
            }
            let mut all = settings(cx, policy(cx, &nodes));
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
                if name.eq_ignore_ascii_case(NOTIFY) {
                    set_notifications(cx, &pair[1]).await?;
                } else if slow_log::has_setting(&name) {
                    slow_log::configure(cx, &name, &pair[1]).await?;
                } else if !cx.front.common.settable.set(&cx.session.caller, &name, &pair[1]) {
                    let text = format!(
                        "CONFIG SET failed (possibly related to argument '{name}') - not supported; docs/reference/settings.md lists Ringhold's settings"
                    );
                    return Err(Error::new(text));
                }
            }
            reply.ok();
        }
        ("resetstat", []) => {
            return Err(Error::new(
                "CONFIG RESETSTAT is not supported, because REST clients and metrics share the statistics",
            ));
        }
        ("rewrite", []) => return Err(Error::new("The server is running without a config file")),
        ("get" | "set" | "resetstat" | "rewrite", _) => return Err(Error::arity(&format!("config|{subcommand}"))),
        _ => return Err(Error::unknown_subcommand("config", given)),
    }
    Ok(())
}

/// Sets `notify-keyspace-events` for the namespace of the selected database, in the whole cluster.
async fn set_notifications(cx: &Context<'_>, value: &[u8]) -> Result<(), Error> {
    let failed =
        |why: &dyn Display| Error::new(format!("CONFIG SET failed (possibly related to argument '{NOTIFY}') - {why}"));
    let flags: NotifyFlags = String::from_utf8_lossy(value).parse().map_err(|error| failed(&error))?;
    let (name, caller) = (cx.session.namespace(), &cx.session.caller);
    caller.check(Permission::Granted(Scope::Write, Reach::Namespace), Some(name))?;
    cx.cache.catch_up(cx.deadline).await?;
    // Frameworks set the flags at every start, so skip the Raft proposal if nothing changes.
    if cx.front.shared.view.load().notify_flags(name) == flags {
        return Ok(());
    }
    let namespace = cx.cache.make_namespace(name, cx.deadline).await?;
    let audited = caller.for_audit(format!("redis-{}", cx.session.id));
    cx.cache.change(Command::SetNotifications { namespace, flags }.audited(audited), cx.deadline).await?;
    Ok(())
}

/// Returns the names and values of the settings that `CONFIG GET` reports.
fn settings(cx: &Context<'_>, policy: &str) -> Vec<(&'static str, String)> {
    let options = &cx.front.shared.options;
    let fixed = [
        ("appendonly", "no"),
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
        (POLICY, policy.to_owned()),
        (NOTIFY, cx.front.shared.view.load().notify_flags(cx.session.namespace()).to_string()),
        ("proto-max-bulk-len", options.limits.value_bytes.to_string()),
    ]);
    all.extend(slow_log::settings(cx));
    all.extend(cx.front.common.settable.all(&cx.session.caller));
    all
}

/// Returns the combined memory limit of all nodes in bytes, or 0 if there is no limit.
pub(super) fn memory_max(cx: &Context<'_>) -> u64 {
    let view = cx.front.shared.view.load();
    let namespace = view.namespace(cx.session.namespace()).unwrap_or_default();
    let (config, _) = view.state.config_of(namespace, view.default_backend());
    config.max_memory.saturating_mul(cx.front.shared.view.expected_nodes().len() as u64)
}

/// Returns the Redis eviction policy that is closest to how the selected database is treated. It is never a `volatile`
/// policy, because those promise to keep keys without a TTL, and every Ringhold policy can evict them. Clients rely on
/// that promise: Symfony's tag-aware adapter cannot invalidate an item whose tag set was evicted.
pub(super) fn policy(cx: &Context<'_>, nodes: &[(NodeId, Option<NodeStats>)]) -> &'static str {
    let view = cx.front.shared.view.load();
    let (namespace, backend) = (view.namespace(cx.session.namespace()).unwrap_or(NO_NAMESPACE), view.default_backend());
    match view.state.config_of(namespace, backend).0.strategy {
        _ if !may_evict(&view.state, (namespace, backend), nodes) => "noeviction",
        Strategy::Lfu | Strategy::WTinyLfu | Strategy::Auto => "allkeys-lfu",
        _ => "allkeys-lru",
    }
}
