//! `INFO`: the figures of the whole cluster under the names that Redis has for them.
//!
//! Figures of nodes that do not answer are missing in the sums. A caller sees the figures of the namespaces in which it may call `DBSIZE`;
//! without any, they are left out.

use std::{collections::BTreeMap, fmt::Write, time::Duration};

use bytes::Bytes;
use ringhold_model::{NamespaceId, stats::WINDOW_SECONDS, wire::SpaceStats};
use ringhold_rpc::Deadline;

use super::{
    keyspace::LOOKS,
    server::{memory_max, policy},
};
use crate::redis::{context::Context, front::VERSION};

/// Longest wait for the figures: clients wait for the reply before they begin.
const FIGURES_WAIT: Duration = Duration::from_secs(1);

/// Symfony's `RedisTagAwareAdapter` sends `INFO Memory`, in this spelling, and refuses to store anything under an `allkeys` policy. It needs
/// its tag sets, which have no TTL, to be evicted after the items, and they are. So this one request is answered with `volatile`.
const SYMFONY_SECTION: &str = "Memory";

/// Sections that need what nodes tell.
const OF_NODES: [&str; 3] = ["memory", "stats", "keyspace"];
/// All, in their order.
const SECTIONS: [&str; 8] =
    ["server", "clients", "memory", "persistence", "stats", "replication", "cluster", "keyspace"];

/// What nodes told, put together.
#[derive(Default)]
struct Figures {
    rss_bytes: u64,
    uptime_ms: u64,
    spaces: BTreeMap<NamespaceId, SpaceStats>,
}

/// The text of the sections that are named; of none: all.
pub(super) async fn text(cx: &Context<'_>, names: &[Bytes]) -> String {
    let is_symfony = matches!(names, [name] if name == SYMFONY_SECTION);
    let names: Vec<String> = names.iter().map(|name| String::from_utf8_lossy(name).to_lowercase()).collect();
    let is_all = names.is_empty() || names.iter().any(|name| matches!(&name[..], "all" | "default" | "everything"));
    let wanted = || SECTIONS.iter().filter(|section| is_all || names.iter().any(|name| name == *section));
    let may_see_figures = cx.session.caller.check(LOOKS, Some(cx.session.namespace())).is_ok();
    let figures = match may_see_figures && wanted().any(|section| OF_NODES.contains(section)) {
        true => Some(figures(cx).await),
        false => None,
    };
    let mut text = String::new();
    for section in wanted() {
        let begin = if text.is_empty() { "" } else { "\r\n" };
        let mut title = (*section).to_owned();
        title[..1].make_ascii_uppercase();
        let _ = write!(text, "{begin}# {title}\r\n");
        for (name, value) in
            figures.iter().flat_map(|figures| figure_lines(cx, section, figures)).chain(lines(cx, section))
        {
            let _ = write!(text, "{name}:{value}\r\n");
        }
    }
    if is_symfony { text.replace("maxmemory_policy:allkeys", "maxmemory_policy:volatile") } else { text }
}

async fn figures(cx: &Context<'_>) -> Figures {
    let nodes = cx.front.cache.node_stats(None, Deadline::after(FIGURES_WAIT).earlier(cx.deadline)).await;
    let view = cx.front.shared.view.load();
    let is_seen = |space: &&SpaceStats| {
        let name = view.state.namespaces.get(&space.namespace).map(|namespace| &namespace.name[..]);
        space.backend == view.default_backend() && name.is_some_and(|name| cx.session.caller.sees(name))
    };
    let mut figures = Figures::default();
    for stats in nodes.iter().filter_map(|(_, stats)| stats.as_ref()) {
        figures.rss_bytes += stats.rss_bytes;
        figures.uptime_ms = figures.uptime_ms.max(stats.uptime_ms);
        for space in stats.spaces.iter().filter(is_seen) {
            let empty = || SpaceStats::empty(space.namespace, space.backend);
            figures.spaces.entry(space.namespace).or_insert_with(empty).add(space);
        }
    }
    figures
}

type Line = (String, String);

fn line(name: &str, value: &dyn ToString) -> Line {
    (name.to_owned(), value.to_string())
}

/// The lines that every caller with a login sees.
fn lines(cx: &Context<'_>, section: &str) -> Vec<Line> {
    let shared = &cx.front.shared;
    let (clients, connections) = cx.front.common.clients.counts();
    match section {
        "server" => vec![
            line("redis_version", &VERSION),
            line("redis_mode", &"standalone"),
            line("os", &std::env::consts::OS),
            line("arch_bits", &64),
            line("process_id", &std::process::id()),
            // The same through every router.
            line("run_id", &format!("{:040x}", shared.view.load().state.cluster.0)),
            line("tcp_port", &shared.options.redis.map_or(0, |address| address.port())),
            line("uptime_in_seconds", &shared.uptime().as_secs()),
            line("uptime_in_days", &(shared.uptime().as_secs() / 86_400)),
            line("ringhold_version", &env!("CARGO_PKG_VERSION")),
        ],
        "clients" => vec![
            line("connected_clients", &clients),
            line("maxclients", &shared.options.connections_max),
            line("blocked_clients", &0),
        ],
        "memory" => vec![line("maxmemory", &memory_max(cx)), line("maxmemory_policy", &policy(cx))],
        // Clients wait until it is 0.
        "persistence" => vec![line("loading", &u8::from(!shared.view.load().state.is_formed()))],
        "stats" => vec![line("total_connections_received", &connections)],
        "replication" => vec![line("role", &"master"), line("connected_slaves", &0)],
        "cluster" => vec![line("cluster_enabled", &0)],
        _ => Vec::new(),
    }
}

/// The lines with statistics of the stored data.
fn figure_lines(cx: &Context<'_>, section: &str, figures: &Figures) -> Vec<Line> {
    let sum = |of: fn(&SpaceStats) -> u64| figures.spaces.values().map(of).sum::<u64>();
    match section {
        "memory" => vec![
            line("used_memory", &sum(|space| space.bytes + space.copy_bytes)),
            line("used_memory_rss", &figures.rss_bytes),
        ],
        "stats" => vec![
            line("total_commands_processed", &sum(|space| space.hits + space.misses + space.sets + space.deletes)),
            line("instantaneous_ops_per_sec", &(sum(|space| space.ops_10s) / WINDOW_SECONDS)),
            line("expired_keys", &sum(|space| space.expired)),
            line("evicted_keys", &sum(|space| space.evictions)),
            line("keyspace_hits", &sum(|space| space.hits)),
            line("keyspace_misses", &sum(|space| space.misses)),
        ],
        "keyspace" => {
            let view = cx.front.shared.view.load();
            let of = |database: usize| {
                let namespace = view.namespace(cx.session.namespace_of(database)?)?;
                let items = figures.spaces.get(&namespace).map(|space| space.items).filter(|items| *items > 0)?;
                Some((format!("db{database}"), format!("keys={items},expires=0,avg_ttl=0")))
            };
            (0..cx.session.databases()).filter_map(of).collect()
        }
        _ => Vec::new(),
    }
}
