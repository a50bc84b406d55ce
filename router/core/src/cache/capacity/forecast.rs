//! Predicts, key by key, whether new items fit without evicting others.
//!
//! The prediction starts from the nodes' statistics, and charges each item to the nodes that hold its range. It cannot foresee the writes
//! of other clients. It counts values as uncompressed, so it errs on the side of "does not fit".

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    NamespaceId, NodeId,
    cluster::Quota,
    config::{Backend, CacheConfig},
    members::members,
    structure::{Contents, Structure, size_class},
    value::Kind,
    wire::{Fault, NewRecord, NodeStats, SpaceStats},
};
use ringhold_rpc::Deadline;

use super::estimator::{self, Estimator, LimitScope};
use crate::{
    cache::{Cache, Failure, Reason},
    view::View,
};

// These constants mirror the engine's memory accounting. A test checks that they agree.
/// The bytes of a record besides its key, metadata, tags and value.
const HEAD_BYTES: u64 = 32;
/// The bytes of a record's slot and its share of the index.
const SLOT_BYTES: u64 = 60;
/// The bytes that one tag uses in the tag index.
const TAG_BYTES: u64 = 48;
/// The bytes of the root of a structure's tree.
const ROOT_BYTES: u64 = 64;
/// The bytes that encryption adds to a value.
const SEAL_BYTES: u64 = 38;
/// The bytes of a stub, which stays in memory in place of a value that a backend holds.
const STUB_BYTES: u64 = 25;

/// The pause before nodes are asked again. It is short compared with a failover.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// One limit on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// Whether the limit counts items (`max_items`) instead of bytes (`max_memory`).
    pub counts_items: bool,
    /// The setting that the limit comes from.
    pub scope: LimitScope,
    /// The node that enforces the limit.
    pub node: NodeId,
    /// The value of the setting.
    pub setting: u64,
    /// The amount that the node can hold under this limit without evicting items or rejecting writes.
    pub usable: u64,
    /// The amount that was in use when the statistics were collected.
    pub used: u64,
    /// The amount that the writes counted by [`Capacity::charge`] would add.
    pub needed: u64,
}

/// The items and bytes that a write adds to each replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footprint {
    items: u64,
    bytes: u64,
}

impl Footprint {
    /// Returns the minimum footprint of a structure whose members total `bytes` bytes.
    pub(in crate::cache) const fn of_members(bytes: u64) -> Self {
        Self { items: 1, bytes }
    }

    /// Returns the footprint of the same write if it replaces an item whose value has `former_size` bytes.
    #[must_use]
    pub fn replacing(self, record: &NewRecord<'_>, former_size: u64) -> Self {
        let is_no_larger = former_size >= record.size();
        Self { items: 0, bytes: if is_no_larger { 0 } else { self.bytes.saturating_sub(former_size + SLOT_BYTES) } }
    }
}

/// The capacity that the nodes have for one namespace on one backend.
#[derive(Clone, Debug)]
pub struct Capacity {
    view: Arc<View>,
    namespace: NamespaceId,
    config: CacheConfig,
    quota: Quota,
    limits: Vec<Limit>,
    /// For each of `limits`, the number of records that count against it, with or without their values.
    records: Vec<u64>,
    /// Whether the nodes may hold items that no backend keeps. The cached values of write-through and write-behind
    /// items then need room too, because they would evict those.
    has_plain_items: bool,
}

impl Cache {
    /// Collects the nodes' limits and current usage. The namespace need not exist.
    ///
    /// # Errors
    /// A node that is the primary of some range did not respond, and was not replaced before the deadline.
    pub async fn capacity(
        &self,
        namespace: NamespaceId,
        backend: Backend,
        deadline: Deadline,
    ) -> Result<Capacity, Failure> {
        // In memory, a node reports its total. That suffices unless the namespace hides the node's limit behind its
        // own, or it matters which of the items a backend keeps.
        let view = self.dispatcher.view.load_full();
        let is_enough = backend == Backend::Memory
            && !view.state.has_own_limits(namespace, backend)
            && !view.state.config_of(namespace, backend).0.strategy.is_in_tiers();
        loop {
            // A node that hangs must not use up the time in which its ranges fail over.
            let nodes =
                self.node_stats(is_enough.then_some(namespace), Deadline::after(deadline.remaining() / 2)).await;
            if let Some(capacity) = Capacity::of_nodes(self.dispatcher.view.load_full(), namespace, backend, &nodes) {
                return Ok(capacity);
            }
            if deadline.remaining() <= RETRY_PAUSE {
                return Err(Failure::not_applied(Reason::NoAnswer));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

impl Capacity {
    /// Returns the capacity that a namespace would have in memory if the nodes were empty.
    pub(in crate::cache) fn of_empty_nodes(view: Arc<View>, namespace: NamespaceId) -> Self {
        let mut capacity = Self::without_nodes(view.clone(), namespace, Backend::Memory);
        for node in view.active_nodes() {
            let primary_ranges = view.state.primaries_of(node).count();
            capacity.add_node(node, primary_ranges as u64, [0, 0], &[]);
        }
        capacity
    }

    /// Returns `None` if the statistics of a primary are missing.
    fn of_nodes(
        view: Arc<View>,
        namespace: NamespaceId,
        backend: Backend,
        nodes: &[(NodeId, Option<NodeStats>)],
    ) -> Option<Self> {
        let mut capacity = Self::without_nodes(view.clone(), namespace, backend);
        capacity.has_plain_items = backend == Backend::Memory && !capacity.config.strategy.is_in_tiers();
        let is_plain = |space: &SpaceStats| {
            let is_in_memory = backend == Backend::Memory && space.backend == backend && space.items > 0;
            is_in_memory
                && view.state.namespaces.contains_key(&space.namespace)
                && !view.state.config_of(space.namespace, backend).0.strategy.is_in_tiers()
        };
        for (node, stats) in nodes {
            match stats {
                Some(stats) => {
                    let total = [stats.total_records, stats.total_bytes];
                    capacity.add_node(stats.node, stats.primary_ranges.into(), total, &stats.spaces);
                    capacity.has_plain_items |= stats.spaces.iter().any(is_plain);
                }
                None if view.state.primaries_of(*node).next().is_none() => {}
                None => return None,
            }
        }
        Some(capacity)
    }

    fn without_nodes(view: Arc<View>, namespace: NamespaceId, backend: Backend) -> Self {
        let config = CacheConfig { backend, ..view.state.config_of(namespace, backend).0 };
        let quota = view.state.namespaces.get(&namespace).map(|record| record.quota).unwrap_or_default();
        Self { view, namespace, config, quota, limits: Vec::new(), records: Vec::new(), has_plain_items: false }
    }

    /// Returns whether the nodes compress values, in which case items may need far less than their footprints.
    pub(in crate::cache) const fn is_compressed(&self) -> bool {
        self.config.compression_enabled
    }

    /// Returns whether the nodes make room only by dropping cached values, which a backend keeps.
    pub fn drops_only_values(&self) -> bool {
        self.config.backend == Backend::Memory && self.config.strategy.is_in_tiers() && !self.has_plain_items
    }

    /// Counts cached values as free room, if nothing else [would be dropped](Self::drops_only_values). The nodes do not
    /// report the size of items without their values, so each is assumed to have the footprint `typical`.
    pub fn discount_cached_values(&mut self, typical: Footprint) {
        if !self.drops_only_values() {
            return;
        }
        for (limit, records) in self.limits.iter_mut().zip(&self.records) {
            if limit.scope != LimitScope::Quota && !limit.counts_items {
                // Nodes remove items without values once those fill half of the limit.
                (limit.used, limit.usable) = (limit.used.min(records * typical.bytes), limit.usable / 2);
            }
        }
    }

    /// Returns the configured limits, each with the amount that the writes counted by [`Self::charge`] would add.
    pub fn limits(&self) -> &[Limit] {
        &self.limits
    }

    /// Returns the fault with which a node would reject this record regardless of free capacity.
    pub fn refusal(&self, record: &NewRecord<'_>) -> Option<Fault> {
        let is_structure = record.data_type.is_structure();
        let max = self.quota.max_value_size;
        let sizes = members(record.value).flatten().map(|member| member.name.len().max(member.value.len()) as u64);
        let bytes = if is_structure && max != 0 { sizes.max().unwrap_or(0) } else { record.size() };
        (max != 0 && bytes > max).then_some(Fault::ValueTooLarge { bytes, max })
    }

    /// Returns the footprint of a record whose key does not exist yet.
    pub fn footprint(&self, key: &str, record: &NewRecord<'_>) -> Footprint {
        let tags: usize = record.tags.iter().map(|tag| tag.len() + 1).sum();
        let head = HEAD_BYTES + (key.len() + record.metadata.map_or(0, <[u8]>::len) + tags) as u64;
        let seal = if self.config.encryption_enabled { SEAL_BYTES } else { 0 };
        // With write-through and write-behind, a full node drops only the cached value and keeps the item, so only the
        // item's stub needs room, unless the value would evict a plain item.
        let is_in_tiers = record.strategy.unwrap_or(self.config.strategy).is_in_tiers();
        let is_stub = is_in_tiers && !self.has_plain_items;
        let block = match record.data_type {
            _ if is_stub => size_class(head + STUB_BYTES),
            kind if kind.is_structure() && is_in_tiers => structure_bytes(head + STUB_BYTES, record, seal),
            _ if is_in_tiers => size_class(head + STUB_BYTES + record.size() + seal),
            kind if kind.is_structure() && self.config.backend == Backend::Memory => {
                structure_bytes(head, record, seal)
            }
            _ => size_class(head + record.size() + seal),
        };
        Footprint { items: u64::from(!is_stub), bytes: block + SLOT_BYTES + record.tags.len() as u64 * TAG_BYTES }
    }

    /// Returns the first limit that a write would exceed.
    pub fn exceeded(&self, key: &str, footprint: Footprint) -> Option<Limit> {
        let share = shares(&self.view, self.view.hash(self.namespace, key), footprint);
        let is_exceeded = |limit: &&Limit| share(limit) > 0 && limit.used + limit.needed + share(limit) > limit.usable;
        self.limits.iter().find(is_exceeded).copied()
    }

    /// Counts a write against the limits, whether it fits or not.
    pub fn charge(&mut self, key: &str, footprint: Footprint) {
        let share = shares(&self.view, self.view.hash(self.namespace, key), footprint);
        for limit in &mut self.limits {
            limit.needed += share(limit);
        }
    }

    /// Counts a write against the limits of the key's primary only.
    pub(in crate::cache) fn charge_primary(&mut self, key: &str, footprint: Footprint) {
        let primary = self.view.route(self.view.hash(self.namespace, key)).primary;
        for limit in self.limits.iter_mut().filter(|limit| Some(limit.node) == primary) {
            limit.needed += if limit.counts_items { footprint.items } else { footprint.bytes };
        }
    }

    /// Adds the limits of one node. `total` is the number of items and bytes in its memory.
    fn add_node(&mut self, node: NodeId, primary_ranges: u64, total: [u64; 2], spaces: &[SpaceStats]) {
        let (view, namespace, backend) = (self.view.clone(), self.namespace, self.config.backend);
        let held = |is_counted: &dyn Fn(NamespaceId) -> bool| {
            let spaces = spaces.iter().filter(|space| space.backend == backend && is_counted(space.namespace));
            sum(spaces, |space| [space.items + space.copy_items, space.bytes + space.copy_bytes])
        };
        let is_shared = |id| Estimator::shares_node_limits(backend, view.state.has_own_limits(id, backend));
        let (part, whole) = (u128::from(primary_ranges), view.ranges().max(1) as u128);
        for (scope, mut settings) in estimator::limits(&view.state, namespace, backend) {
            if scope == LimitScope::Node && backend == Backend::Memory {
                settings[1] = estimator::reported_max_memory(&view.state, spaces).unwrap_or(settings[1]);
            }
            let used = match scope {
                LimitScope::Node if backend == Backend::Memory => total,
                LimitScope::Node => held(&is_shared),
                LimitScope::Namespace => held(&|id| id == namespace),
                LimitScope::Quota => {
                    sum(spaces.iter().filter(|space| space.namespace == namespace), |space| [space.items, space.bytes])
                }
            };
            self.add_limits(scope, node, settings, used, |setting| match scope {
                LimitScope::Quota => (u128::from(setting) * part).div_ceil(whole) as u64,
                LimitScope::Node | LimitScope::Namespace => estimator::usable(setting),
            });
            let [records, _] = held(&|id| scope == LimitScope::Node || id == namespace);
            self.records.resize(self.limits.len(), records);
        }
    }

    /// Adds an item limit and a byte limit, given in that order. A setting of 0 means unlimited and is skipped.
    fn add_limits(
        &mut self,
        scope: LimitScope,
        node: NodeId,
        settings: [u64; 2],
        used: [u64; 2],
        usable: impl Fn(u64) -> u64,
    ) {
        for (at, setting) in settings.into_iter().enumerate().filter(|(_, setting)| *setting != 0) {
            let (counts_items, usable, used) = (at == 0, usable(setting), used[at]);
            self.limits.push(Limit { counts_items, scope, node, setting, usable, used, needed: 0 });
        }
    }
}

/// Returns the size in bytes of a structure's record, where encryption adds `seal` bytes to each value.
fn structure_bytes(head: u64, record: &NewRecord<'_>, seal: u64) -> u64 {
    let kind = record.data_type;
    let seal = if matches!(kind, Kind::Hash | Kind::Sequence) { seal } else { 0 };
    let tree = match Contents::read(kind, record.value) {
        Some(Contents::Tree(tree)) => tree,
        Some(Contents::Packed(members)) if seal == 0 => return size_class(head + members.len() as u64),
        // Encrypted values may be too large for the packed form, so assume the larger tree form.
        _ => Structure::read(kind, record.value).unwrap_or_default(),
    };
    // `seal` is the encryption overhead per value. Add a quarter to it, which is the most that the allocator rounds up
    // by.
    size_class(head) + ROOT_BYTES + tree.bytes() + tree.len() * seal * 5 / 4
}

/// Returns a function that, given one node's limit, computes how many of its items or bytes a write to the key with
/// this hash would use.
fn shares(view: &View, hash: u64, footprint: Footprint) -> impl Fn(&Limit) -> u64 {
    let range = view.state.range(view.state.range_of(hash));
    move |limit| {
        let holds_it = range.is_some_and(|range| match limit.scope {
            LimitScope::Quota => range.primary == Some(limit.node),
            _ => estimator::holders(range).any(|node| node == limit.node),
        });
        u64::from(holds_it) * if limit.counts_items { footprint.items } else { footprint.bytes }
    }
}

fn sum<'a>(spaces: impl Iterator<Item = &'a SpaceStats>, figures: impl Fn(&SpaceStats) -> [u64; 2]) -> [u64; 2] {
    spaces.map(figures).fold([0, 0], |[items, bytes], more| [items + more[0], bytes + more[1]])
}
