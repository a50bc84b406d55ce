//! `INFO`: reports the statistics of the whole cluster under Redis' field names.
//!
//! Nodes that do not respond are missing from the sums. A caller sees statistics only for the namespaces in which it
//! may call `DBSIZE`. If it may not call `DBSIZE` in the selected database, it sees no statistics of stored data at
//! all.

use std::{collections::BTreeMap, fmt::Write, sync::LazyLock, time::Duration};

use bytes::Bytes;
use futures_util::future::{OptionFuture, join_all};
use ringhold_model::{
    NamespaceId, NodeId,
    stats::WINDOW_SECONDS,
    wire::{NodeStats, SpaceStats},
};
use ringhold_router_core::{cache::Filter, usage::ClientProtocol};
use ringhold_rpc::Deadline;

use super::{
    config::{memory_max, policy},
    keyspace::READ_NAMESPACE,
    traffic_info::{TRAFFIC_SECTIONS, TrafficInfo},
};
use crate::context::Context;

/// The timeout for the nodes' statistics. It is short because many clients wait for `INFO` before their first command.
pub(super) const STATS_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of keys sampled per node and database to estimate `expires`. It is small because many clients send `INFO`
/// when they connect.
const SAMPLE_RECORDS: u64 = 2_000;

/// The total memory of the router's machine in bytes, or 0 if it is unknown.
static SYSTEM_MEMORY: LazyLock<u64> = LazyLock::new(|| {
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let kib = text.lines().find_map(|line| line.strip_prefix("MemTotal:")?.split_whitespace().next()?.parse().ok());
    kib.unwrap_or(0_u64) * 1024
});

/// The sections that need statistics from the nodes.
const NODE_SECTIONS: [&str; 3] = ["memory", "stats", "keyspace"];
/// All sections, in output order.
const SECTIONS: [&str; 11] = [
    "server",
    "clients",
    "memory",
    "persistence",
    "stats",
    "replication",
    "cpu",
    "commandstats",
    "errorstats",
    "cluster",
    "keyspace",
];

/// The merged statistics of all nodes.
#[derive(Default)]
struct ClusterStats {
    rss_bytes: u64,
    uptime_ms: u64,
    spaces: BTreeMap<NamespaceId, SpaceStats>,
    /// The share of each namespace's keys that have a TTL, from 0 to 1.
    expiring: BTreeMap<NamespaceId, f64>,
    /// The unmerged statistics, including those that the caller may not see.
    nodes: Vec<(NodeId, Option<NodeStats>)>,
}

/// Returns the text of the named sections, or of all sections if none is named.
pub(super) async fn text(cx: &Context<'_>, names: &[Bytes]) -> String {
    let names: Vec<String> = names.iter().map(|name| String::from_utf8_lossy(name).to_lowercase()).collect();
    let is_named = |section: &str| names.iter().any(|name| name == section);
    // As in Redis, the default sections are all but `commandstats`.
    let (is_all, is_default) = (is_named("all") || is_named("everything"), names.is_empty() || is_named("default"));
    let is_wanted = |section: &str| is_all || is_named(section) || (is_default && section != "commandstats");
    let wanted = || SECTIONS.iter().filter(|section| is_wanted(section));
    let may_see_stats = cx.session.caller.check(READ_NAMESPACE, Some(cx.session.namespace())).is_ok();
    let deadline = Deadline::after(STATS_TIMEOUT).earlier(cx.deadline);
    let cluster_stats =
        OptionFuture::from((may_see_stats && NODE_SECTIONS.into_iter().any(is_wanted)).then_some(async {
            let databases = if is_wanted("keyspace") { cx.session.databases() } else { 0 };
            let shares = join_all((0..databases).map(|database| expiring_share(cx, database, deadline)));
            let (cluster_stats, shares) = tokio::join!(cluster_stats(cx, deadline), shares);
            ClusterStats { expiring: shares.into_iter().flatten().collect(), ..cluster_stats }
        }));
    let traffic =
        TRAFFIC_SECTIONS.into_iter().any(is_wanted).then(|| TrafficInfo::collect(cx, is_wanted("cpu"), deadline));
    let (cluster_stats, traffic) = tokio::join!(cluster_stats, OptionFuture::from(traffic));
    let nodes = cluster_stats.as_ref().map_or(&[][..], |cluster_stats| &cluster_stats.nodes);
    let mut text = String::new();
    for section in wanted() {
        let begin = if text.is_empty() { "" } else { "\r\n" };
        let mut title = (*section).to_owned();
        title[..if *section == "cpu" { 3 } else { 1 }].make_ascii_uppercase();
        let _ = write!(text, "{begin}# {title}\r\n");
        for (name, value) in cluster_stats
            .iter()
            .flat_map(|cluster_stats| stats_lines(cx, section, cluster_stats))
            .chain(lines(cx, section, nodes))
            .chain(traffic.iter().flat_map(|traffic| traffic.lines(section)))
        {
            let _ = write!(text, "{name}:{value}\r\n");
        }
    }
    text
}

/// Estimates the share of a database's keys that have a TTL, from a sample. Returns `None` if the database is empty or
/// no node responded.
async fn expiring_share(cx: &Context<'_>, database: usize, deadline: Deadline) -> Option<(NamespaceId, f64)> {
    let view = cx.front.shared.view.load_full();
    let namespace = view.namespace(cx.session.namespace_of(database)?)?;
    let filter = Filter { namespace, backend: view.default_backend(), pattern: None };
    let buckets = cx.cache.sample(filter, SAMPLE_RECORDS, deadline).await.ok()?.survey.ttl;
    let (all, permanent) = (buckets.iter().map(|bucket| bucket.items).sum::<u64>(), buckets.last()?.items);
    (all > 0).then(|| (namespace, (all - permanent) as f64 / all as f64))
}

async fn cluster_stats(cx: &Context<'_>, deadline: Deadline) -> ClusterStats {
    let nodes = cx.front.cache.node_stats(None, deadline).await;
    let view = cx.front.shared.view.load();
    let is_seen = |space: &&SpaceStats| {
        let name = view.state.namespaces.get(&space.namespace).map(|namespace| &namespace.name[..]);
        space.backend == view.default_backend() && name.is_some_and(|name| cx.session.caller.sees(name))
    };
    let mut cluster_stats = ClusterStats::default();
    for stats in nodes.iter().filter_map(|(_, stats)| stats.as_ref()) {
        cluster_stats.rss_bytes += stats.rss_bytes;
        cluster_stats.uptime_ms = cluster_stats.uptime_ms.max(stats.uptime_ms);
        for space in stats.spaces.iter().filter(is_seen) {
            let empty = || SpaceStats::empty(space.namespace, space.backend);
            cluster_stats.spaces.entry(space.namespace).or_insert_with(empty).add(space);
        }
    }
    ClusterStats { nodes, ..cluster_stats }
}

type Line = (String, String);

fn line(name: &str, value: &dyn ToString) -> Line {
    (name.to_owned(), value.to_string())
}

/// Returns a line with a number of bytes, and its `_human` counterpart in Redis' format.
fn byte_lines(name: &str, bytes: u64) -> [Line; 2] {
    let units = [(50, 'P'), (40, 'T'), (30, 'G'), (20, 'M'), (10, 'K')];
    let human = match units.into_iter().find(|(bits, _)| bytes >> bits > 0) {
        Some((bits, unit)) => format!("{:.2}{unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes}B"),
    };
    [line(name, &bytes), (format!("{name}_human"), human)]
}

/// Returns the lines of a section that every authenticated caller may see.
fn lines(cx: &Context<'_>, section: &str, nodes: &[(NodeId, Option<NodeStats>)]) -> Vec<Line> {
    let shared = &cx.front.shared;
    let (clients, connections) = shared.usage.clients.counts(ClientProtocol::Redis);
    match section {
        "server" => vec![
            line("redis_version", &shared.redis_version()),
            line("redis_mode", &"standalone"),
            line("os", &std::env::consts::OS),
            line("arch_bits", &64),
            line("process_id", &std::process::id()),
            // The run id is the cluster id, so that all routers report the same one.
            line("run_id", &format!("{:040x}", shared.view.load().state.cluster.0)),
            line("tcp_port", &shared.options.redis.map_or(0, |address| address.port())),
            line("uptime_in_seconds", &shared.uptime().as_secs()),
            line("uptime_in_days", &(shared.uptime().as_secs() / 86_400)),
            line("ringhold_version", &shared.options.release),
        ],
        "clients" => vec![
            line("connected_clients", &clients),
            line("maxclients", &shared.options.connections_max),
            line("blocked_clients", &cx.front.common.blocked.clients()),
        ],
        "memory" => {
            let sizes = [byte_lines("total_system_memory", *SYSTEM_MEMORY), byte_lines("maxmemory", memory_max(cx))];
            sizes
                .into_iter()
                .flatten()
                .chain([
                    line("maxmemory_policy", &policy(cx, nodes)),
                    line("number_of_cached_scripts", &super::scripts::cached_count(cx)),
                ])
                .collect()
        }
        // Clients wait until `loading` is 0 before they send commands.
        "persistence" => vec![line("loading", &u8::from(!shared.view.load().state.is_formed()))],
        "stats" => vec![line("total_connections_received", &connections)],
        "replication" => vec![line("role", &"master"), line("connected_slaves", &0)],
        "cluster" => vec![line("cluster_enabled", &0)],
        _ => Vec::new(),
    }
}

/// Returns the lines of a section that contain statistics of the stored data.
fn stats_lines(cx: &Context<'_>, section: &str, cluster_stats: &ClusterStats) -> Vec<Line> {
    let sum = |of: fn(&SpaceStats) -> u64| cluster_stats.spaces.values().map(of).sum::<u64>();
    match section {
        "memory" => memory_lines(cx, cluster_stats),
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
                let items = cluster_stats.spaces.get(&namespace).map(|space| space.items).filter(|items| *items > 0)?;
                let expires =
                    cluster_stats.expiring.get(&namespace).map_or(0, |share| (share * items as f64).round() as u64);
                Some((format!("db{database}"), format!("keys={items},expires={expires},avg_ttl=0")))
            };
            (0..cx.session.databases()).filter_map(of).collect()
        }
        _ => Vec::new(),
    }
}

fn memory_lines(cx: &Context<'_>, cluster_stats: &ClusterStats) -> Vec<Line> {
    let view = cx.front.shared.view.load();
    let (mut used, mut peak, mut items) = (0, 0, 0);
    let mut peaks = cx.front.common.memory_peaks.lock();
    peaks.retain(|namespace, _| view.state.namespaces.contains_key(namespace));
    for (namespace, space) in &cluster_stats.spaces {
        let (bytes, own_peak) = (space.bytes + space.copy_bytes, peaks.entry(*namespace).or_default());
        *own_peak = bytes.max(*own_peak);
        (used, peak, items) = (used + bytes, peak + *own_peak, items + space.items + space.copy_items);
    }
    drop(peaks);
    let namespace = view.namespace(cx.session.namespace()).unwrap_or_default();
    let (config, _) = view.state.config_of(namespace, view.default_backend());
    let node_count = cx.front.shared.view.expected_nodes().len() as u64;
    let (bytes_max, items_max) = (memory_max(cx), config.max_items.saturating_mul(node_count));
    let ratio = |part: u64, whole: u64| if whole == 0 { 0.0 } else { part as f64 / whole as f64 };
    let binding_limit = match (bytes_max, items_max) {
        (0, 0) => "none",
        _ if bytes_max == 0 || ratio(items, items_max) > ratio(used, bytes_max) => "max_items",
        _ => "max_memory",
    };
    let sizes = [("used_memory", used), ("used_memory_rss", cluster_stats.rss_bytes), ("used_memory_peak", peak)];
    let others = [
        line("mem_fragmentation_ratio", &format!("{:.2}", ratio(cluster_stats.rss_bytes, used))),
        line("ringhold_used_items", &items),
        line("ringhold_max_items", &items_max),
        line("ringhold_binding_limit", &binding_limit),
    ];
    sizes.into_iter().flat_map(|(name, bytes)| byte_lines(name, bytes)).chain(others).collect()
}
