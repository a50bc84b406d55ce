//! The metrics that compare the resident memory with the limit, and those of compaction.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use prometheus_client::{
    metrics::{counter::ConstCounter, gauge::ConstGauge},
    registry::{Registry, Unit},
};

use super::bytes_gauge;
use crate::node::Node;

pub(super) fn register(registry: &mut Registry, node: &Node) {
    let Some((_, limit)) = node.engine().map(|engine| engine.limits()) else { return };
    let help = "The limit in force: max_memory, or less in a container that is too small";
    bytes_gauge(registry, "ringhold_node_memory_limit", help).set(limit as i64);
    let memory = node.settings.memory.as_deref();
    let ratio = memory.filter(|_| limit != 0).map_or(0.0, |memory| memory.resident_per_node() as f64 / limit as f64);
    let help = "Resident memory divided by the limit in force";
    registry.register("ringhold_node_resident_memory_ratio", help, ConstGauge::new(ratio));
    let counter = |count: Option<&AtomicU64>| ConstCounter::new(count.map_or(0, |count| count.load(Relaxed)));
    let help = "Compaction passes started";
    registry.register("ringhold_node_compactions", help, counter(memory.map(|memory| &memory.compactions)));
    let moved = counter(memory.map(|memory| &memory.compacted_bytes));
    registry.register_with_unit("ringhold_node_compacted_size", "Bytes copied out of sparse pages", Unit::Bytes, moved);
}
