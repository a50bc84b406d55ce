//! The node's Prometheus metrics.
//!
//! Each scrape builds a fresh registry from the same counters as the statistics calls, so nothing is counted twice.
//! Label cardinality is bounded: there is one series per namespace and backend.

use std::{collections::BTreeSet, fmt, sync::atomic::AtomicU64};

use prometheus_client::{
    encoding::text::encode,
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::{Registry, Unit},
};
use ringhold_model::{
    NodeId,
    config::Backend,
    key::DEFAULT_NAMESPACE,
    wire::{ProgressReply, SpaceStats},
};
use ringhold_rpc::tls::{certificate_ends, certificate_lifetimes};

use self::operations::Durations;
use crate::{execution::assignments::Traffic, node::Node};

mod backends;
mod cluster;
mod memory;
mod operations;

pub(crate) use cluster::lease_holders;

pub(crate) const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

type Labels = [(&'static str, String); 2];
type Caused = [(&'static str, String); 3];
type Shown = [(&'static str, &'static str); 1];
/// A metric's name, its help text, and the function that reads its value.
type Column<T> = (&'static str, &'static str, fn(&T) -> u64);

const COUNTERS: &[Column<SpaceStats>] = &[
    ("ringhold_node_hits", "Reads that hit", |space| space.hits),
    ("ringhold_node_misses", "Reads that missed", |space| space.misses),
    ("ringhold_node_sets", "Records written", |space| space.sets),
    ("ringhold_node_deletes", "Items that were deleted", |space| space.deletes),
    ("ringhold_node_evictions", "Items that were evicted", |space| space.evictions),
    ("ringhold_node_expired", "Items that expired", |space| space.expired),
    ("ringhold_node_invalidated", "Items that were cleared or invalidated", |space| space.invalidated),
    (
        "ringhold_node_uncompressed_bytes",
        "Bytes of the values written while compression was on, before compression",
        |space| space.uncompressed_bytes,
    ),
    (
        "ringhold_node_compressed_bytes",
        "Bytes of the values written while compression was on, after compression",
        |space| space.compressed_bytes,
    ),
];

const GAUGES: &[Column<SpaceStats>] = &[
    ("ringhold_node_items", "Live items of which the node is the primary", |space| space.items),
    ("ringhold_node_copy_items", "Live items that the node replicates for other primaries", |space| space.copy_items),
    ("ringhold_node_max_items", "Limit of items in force; 0: none", |space| space.max_items),
];

const BYTES: &[Column<SpaceStats>] = &[
    ("ringhold_node_items_size", "Bytes charged to the items of primaries", |space| space.bytes),
    (
        "ringhold_node_copy_items_size",
        "Bytes charged to the items that the node replicates for other primaries",
        |space| space.copy_bytes,
    ),
    ("ringhold_node_max_memory", "Limit of bytes in force; 0: none", |space| space.max_memory),
];

/// Gauges of the node's ranges by role, and of its running fills.
const RANGES: &[Column<ProgressReply>] = &[
    ("ringhold_node_taking_over_ranges", "Ranges that the node is to serve but is still taking over", |progress| {
        progress.taking_over.into()
    }),
    ("ringhold_node_copy_ranges", "Ranges of which the node is an in-sync replica", |progress| progress.copies.into()),
    ("ringhold_node_pending_ranges", "Ranges that the node is being filled with", |progress| progress.pending.into()),
    ("ringhold_node_fills", "Replicas that the node is filling now", |progress| progress.fills.len() as u64),
];

const REPLICATION_COUNTERS: &[Column<ProgressReply>] = &[
    ("ringhold_node_filled_copies", "Replicas that the node has filled", |progress| progress.filled.ranges),
    ("ringhold_node_filled_records", "Records sent to fill new replicas", |progress| progress.filled.records),
    (
        "ringhold_node_single_copy_writes",
        "Writes acknowledged by a single replica although more are configured",
        |progress| progress.single_copy_writes,
    ),
];

/// Renders one scrape. `holders` are the nodes that have a lease, or `None` if the leader did not respond.
pub(crate) fn render(node: &Node, holders: Option<&BTreeSet<NodeId>>) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    let status = node.base.control.status();
    gauge(
        &mut registry,
        "ringhold_node_ready",
        "1 when the node knows a leader, has started and holds a lease",
        node.base.control.is_ready().into(),
    );
    gauge(&mut registry, "ringhold_raft_term", "The Raft term", status.term);
    gauge(&mut registry, "ringhold_raft_last_log_index", "Index of the last entry in the log", status.last_log);
    gauge(&mut registry, "ringhold_raft_applied_index", "Index of the last entry applied", status.applied);
    let leads = status.leader.is_some() && status.leader == status.node;
    gauge(&mut registry, "ringhold_raft_is_leader", "1 on the leader", leads.into());
    // A node knows its incarnation once it has applied the log entry of its own start. Its state is then at least as
    // new as before its restart.
    let is_current = node.base.control.incarnation().is_some();
    cluster::register(&mut registry, (&node.base.control.state(), holders), &status, is_current);
    cluster::register_zones(&mut registry, &node.base, holders);
    cluster::register_release(&mut registry, node.settings.release);
    register_replication(&mut registry, node);
    register_workers(&mut registry, node);
    node.base.overload.register(&mut registry);
    ringhold_rpc::metrics::register(&mut registry, node.base.control.probes());
    backends::register(&mut registry, &node.tiering);
    let busy = Family::<[(&str, String); 1], Counter<f64, AtomicU64>>::default();
    for (namespace, time) in node.executor.accounts.report(&node.base.control.state()) {
        busy.get_or_create(&[("namespace", namespace)]).inc_by(time.as_secs_f64());
    }
    registry.register_with_unit(
        "ringhold_node_namespace_busy",
        "Time that the node has worked for a namespace",
        Unit::Seconds,
        busy,
    );
    let unreadable = Counter::<u64>::default();
    unreadable.inc_by(node.sealer.unsealable());
    let help = "Reads of values that could not be decrypted or were corrupt";
    registry.register("ringhold_node_unreadable_values", help, unreadable);
    if let Some(engine) = node.engine() {
        bytes_gauge(&mut registry, "ringhold_node_prefix_index_size", "Bytes charged to the prefix indexes")
            .set(engine.prefix_index_bytes() as i64);
        bytes_gauge(&mut registry, "ringhold_node_dictionary_size", "Bytes charged to the compression dictionaries")
            .set(engine.dictionary_bytes() as i64);
    }
    if let Some(stats) = node.stats(None) {
        gauge(
            &mut registry,
            "ringhold_node_primary_ranges",
            "Ranges of which the node is the primary",
            stats.primary_ranges.into(),
        );
        gauge(
            &mut registry,
            "ringhold_node_records",
            "Records in memory, including replicas and expired ones",
            stats.total_records,
        );
        bytes_gauge(&mut registry, "ringhold_node_records_size", "Bytes charged to all records")
            .set(stats.total_bytes as i64);
        bytes_gauge(&mut registry, "ringhold_node_resident_memory", "Resident set size of the process")
            .set(stats.rss_bytes as i64);
        per_space(&mut registry, node, &exported_spaces(node, stats.spaces));
    }
    memory::register(&mut registry, node);
    register_volume(&mut registry, node);
    register_claims(&mut registry, node);
    let (logs, log_bytes) = node.engine().map_or((0, 0), |engine| engine.change_log_sizes());
    gauge(&mut registry, "ringhold_node_change_logs", "Namespaces whose changes are logged for listeners", logs as u64);
    bytes_gauge(&mut registry, "ringhold_node_change_logs_size", "Memory of the change logs").set(log_bytes as i64);
    let help = "Time from a request's arrival at the node to its response";
    let durations = Durations(node.diagnostics.times.all());
    registry.register_with_unit("ringhold_node_operation_duration", help, Unit::Seconds, durations);
    register_certificates(&mut registry);
    let mut text = String::new();
    encode(&mut text, &registry)?;
    Ok(text)
}

fn register_certificates(registry: &mut Registry) {
    let ends = Family::<Shown, Gauge>::default();
    for (name, end) in certificate_ends() {
        ends.get_or_create(&[("certificate", name)]).set(end);
    }
    let help = "Expiry of each certificate in use, as Unix time";
    registry.register_with_unit("ringhold_certificate_expiry_timestamp", help, Unit::Seconds, ends);
    let lifetimes = Family::<Shown, Gauge>::default();
    for (name, lifetime) in certificate_lifetimes() {
        lifetimes.get_or_create(&[("certificate", name)]).set(lifetime);
    }
    let help = "Validity period of each certificate in use";
    registry.register_with_unit("ringhold_certificate_lifetime", help, Unit::Seconds, lifetimes);
}

/// Registers the metrics of the node's lease, replica roles and replication traffic.
fn register_replication(registry: &mut Registry, node: &Node) {
    let help = "Round-trip time of replication messages";
    registry.register_with_unit(
        "ringhold_node_replication_duration",
        help,
        Unit::Seconds,
        node.replication.round_trips.clone(),
    );
    let Some(progress) = node.base.progress() else { return };
    let remaining = Gauge::<f64, AtomicU64>::default();
    remaining.set(node.base.control.lease().remaining_ms() as f64 / 1_000.0);
    let help = "How long the node may serve without hearing from the leader";
    registry.register_with_unit("ringhold_node_lease_remaining", help, Unit::Seconds, remaining);
    for (name, help, read) in RANGES {
        gauge(registry, name, help, read(&progress));
    }
    for (name, help, read) in REPLICATION_COUNTERS {
        let counter = Counter::<u64>::default();
        counter.inc_by(read(&progress));
        registry.register(*name, *help, counter);
    }
    let filled = Counter::<u64>::default();
    filled.inc_by(progress.filled.bytes);
    registry.register_with_unit("ringhold_node_filled_size", "Bytes sent to fill new replicas", Unit::Bytes, filled);
}

fn register_claims(registry: &mut Registry, node: &Node) {
    let overflows = Counter::<u64>::default();
    overflows.inc_by(node.engine().map_or(0, |engine| engine.claim_overflows()));
    let help = "Load leases that outlasted the log of invalidated tags";
    registry.register("ringhold_node_load_lease_overflows", help, overflows);
}

fn register_workers(registry: &mut Registry, node: &Node) {
    let requests = Family::<Labels, Counter>::default();
    for traffic in Traffic::ALL {
        for (worker, calls) in node.executor.assignments.calls(traffic).into_iter().enumerate() {
            let labels = [("worker", worker.to_string()), ("traffic", traffic.as_str().to_owned())];
            requests.get_or_create(&labels).inc_by(calls);
        }
    }
    registry.register("ringhold_node_worker_requests", "Requests that each worker thread has received", requests);
    let active = Gauge::<i64>::default();
    active.set(node.executor.assignments.active() as i64);
    registry.register("ringhold_node_active_workers", "Worker threads that the node's load is spread over", active);
}

fn register_volume(registry: &mut Registry, node: &Node) {
    let Some(space) = node.settings.volume.space() else { return };
    bytes_gauge(registry, "ringhold_node_disk_free", "Free space on the volume of the data folder")
        .set(space.free_bytes as i64);
    bytes_gauge(registry, "ringhold_node_disk_size", "Size of the volume of the data folder")
        .set(space.total.bytes as i64);
    let inodes = space.free_inodes.min(i64::MAX as u64);
    gauge(registry, "ringhold_node_disk_free_inodes", "Free inodes on the volume of the data folder", inodes);
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    let gauge = Gauge::<i64>::default();
    gauge.set(value as i64);
    registry.register(name, help, gauge);
}

fn bytes_gauge(registry: &mut Registry, name: &str, help: &str) -> Gauge {
    let gauge = Gauge::<i64>::default();
    registry.register_with_unit(name, help, Unit::Bytes, gauge.clone());
    gauge
}

/// Keeps only the memory backend of the namespaces that this node has never seen in use, so that they add few series.
fn exported_spaces(node: &Node, mut spaces: Vec<SpaceStats>) -> Vec<SpaceStats> {
    let mut used = node.engine().map(|engine| engine.used_namespaces()).unwrap_or_default();
    used.extend(node.base.control.state().namespace_id(DEFAULT_NAMESPACE));
    spaces.retain(|space| space.backend == Backend::Memory || used.contains(&space.namespace));
    spaces
}

fn per_space(registry: &mut Registry, node: &Node, spaces: &[SpaceStats]) {
    let state = node.base.control.state();
    let labels = |space: &SpaceStats| -> Labels {
        let name =
            state.namespaces.get(&space.namespace).map_or_else(|| space.namespace.to_string(), |ns| ns.name.clone());
        [("namespace", name), ("backend", space.backend.to_string())]
    };
    let causes = Family::<Caused, Counter>::default();
    for space in spaces {
        let by_cause = node.engine().map(|engine| engine.evictions_by_cause(space.namespace, space.backend));
        let [namespace, backend] = labels(space);
        for (cause, count) in by_cause.unwrap_or_default().by_cause() {
            let labels = [namespace.clone(), backend.clone(), ("cause", cause.to_owned())];
            causes.get_or_create(&labels).inc_by(count);
        }
    }
    let help = "Evictions, by the reason that room was needed";
    registry.register("ringhold_node_evictions_by_cause", help, causes);
    let causes = Family::<Caused, Counter>::default();
    for space in spaces {
        let by_cause = node.engine().map(|engine| engine.misses_by_cause(space.namespace, space.backend));
        let [namespace, backend] = labels(space);
        for (cause, count) in by_cause.unwrap_or_default().by_cause() {
            let labels = [namespace.clone(), backend.clone(), ("cause", cause.as_str().to_owned())];
            causes.get_or_create(&labels).inc_by(count);
        }
    }
    registry.register("ringhold_node_misses_by_cause", "Misses, by the reason that the key was missing", causes);
    for (name, help, read) in COUNTERS {
        let family = Family::<Labels, Counter>::default();
        spaces.iter().for_each(|space| {
            family.get_or_create(&labels(space)).inc_by(read(space));
        });
        registry.register(*name, *help, family);
    }
    for (name, help, read) in GAUGES {
        let family = Family::<Labels, Gauge>::default();
        spaces.iter().for_each(|space| {
            family.get_or_create(&labels(space)).set(read(space) as i64);
        });
        registry.register(*name, *help, family);
    }
    for (name, help, read) in BYTES {
        let family = Family::<Labels, Gauge>::default();
        spaces.iter().for_each(|space| {
            family.get_or_create(&labels(space)).set(read(space) as i64);
        });
        registry.register_with_unit(*name, *help, Unit::Bytes, family);
    }
}
