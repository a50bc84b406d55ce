//! Measures how many ranges each node can hold without evicting, and how many fit on its disks.

use std::{collections::BTreeMap, sync::Arc};

use ringhold_model::{
    FeatureLevel, NamespaceId, NodeId,
    cluster::ClusterState,
    config::Backend,
    key::DEFAULT_NAMESPACE,
    wire::{Channel, DiskRoom, Method, NodeStats, StatsReply, StatsRequest, VolumeRoom},
};
use ringhold_rpc::Deadline;
use tokio::task::JoinSet;

use crate::{runtime::CALL_MAX, shared::Shared};

/// The percentage of a limit that counts as usable. The rest allows for ranges that are larger than the average.
const USABLE_PERCENT: u128 = 95;

/// The number of ranges that each node can hold.
pub(super) type Capacities = BTreeMap<NodeId, usize>;

/// One measurement of the nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Room {
    /// The nodes that were asked.
    pub(super) nodes: Vec<NodeId>,
    /// A node that is not listed has no known room in its memory.
    pub(super) memory: Capacities,
    /// The ranges whose rows would fill each node's disks. A node that is not listed has no known limit.
    pub(super) disks: Capacities,
}

/// Identifies a limit: that of one space or, without one, of the whole node, and whether it counts bytes or items.
type Limit = (Option<(NamespaceId, Backend)>, bool);

/// Asks `nodes` for their statistics and for the room on their disks.
pub(super) async fn measure(shared: Arc<Shared>, state: Arc<ClusterState>, nodes: Vec<NodeId>) -> Room {
    let (mut stats, mut volumes, deadline) = (JoinSet::new(), JoinSet::new(), Deadline::after(CALL_MAX));
    for (id, address) in nodes.iter().filter_map(|id| Some((*id, shared.address_of(*id)?))) {
        let (caller, request) = (shared.peers.to(&address, Channel::Data, Some(id)), StatsRequest { namespace: None });
        stats.spawn(async move { caller.call_typed::<_, StatsReply>(Method::Stats, &request, deadline).await });
        if state.level >= FeatureLevel::DISK_ROOM {
            let caller = shared.peers.to(&address, Channel::Data, Some(id));
            volumes.spawn(async move { Some((id, caller.call_typed(Method::Room, &(), deadline).await.ok()?)) });
        }
    }
    let reports: Vec<NodeStats> = stats.join_all().await.into_iter().flatten().map(|reply| reply.stats).collect();
    let (mut memory, held) = (capacities(&state, &reports), hosted_ranges(&state));
    for (node, report) in shared.disks.current() {
        if let Some((capacity, further)) = memory.get_mut(&node).zip(report.further_ranges) {
            *capacity = (*capacity).min(held.get(&node).copied().unwrap_or(0) + further as usize);
        }
    }
    Room { nodes, memory, disks: disk_capacities(&state, &volumes.join_all().await.into_iter().flatten().collect()) }
}

/// Returns the number of ranges with which each node would run out of bytes or inodes on one of its volumes.
///
/// A node's own rows count as room, because they are of its ranges or about to be deleted. The size of a range is the median
/// of what the nodes need for one, so that those with such leftovers do not distort it.
pub(super) fn disk_capacities(state: &ClusterState, reports: &BTreeMap<NodeId, Vec<VolumeRoom>>) -> Capacities {
    let (held, ranges) = (hosted_ranges(state), state.ranges.len() as u64);
    let mut sizes = BTreeMap::<Backend, Vec<DiskRoom>>::new();
    for (volumes, held) in reports.iter().filter_map(|(node, volumes)| Some((volumes, *held.get(node)? as u64))) {
        for (store, used) in volumes.iter().flat_map(|volume| &volume.used) {
            let of_all_ranges = |amount: u64| amount.saturating_mul(ranges) / held;
            let size = DiskRoom { bytes: of_all_ranges(used.bytes), inodes: of_all_ranges(used.inodes) };
            sizes.entry(*store).or_default().push(size);
        }
    }
    sizes.values_mut().for_each(|sizes| sizes.sort_by_key(|size| size.bytes));
    let median = |store: &Backend| sizes.get(store).map(|sizes| sizes[(sizes.len() - 1) / 2]);
    let capacity = |volume: &VolumeRoom| {
        let room = volume.free + volume.used.iter().map(|(_, used)| *used).sum();
        let needed: DiskRoom = volume.used.iter().filter_map(|(store, _)| median(store)).sum();
        let fitting = |(room, needed): (u64, u64)| room.saturating_mul(ranges).checked_div(needed);
        [(room.bytes, needed.bytes), (room.inodes, needed.inodes)].into_iter().filter_map(fitting).min()
    };
    let least = |volumes: &[VolumeRoom]| Some(volumes.iter().filter_map(capacity).min()?.min(u32::MAX.into()) as usize);
    reports.iter().filter_map(|(node, volumes)| Some((*node, least(volumes)?))).collect()
}

/// Returns the number of ranges with which each node would reach the first of its limits. Keys spread evenly, so every
/// further range is taken to have the average size.
pub(super) fn capacities(state: &ClusterState, reports: &[NodeStats]) -> Capacities {
    let held = hosted_ranges(state);
    let held_by = |report: &NodeStats| held.get(&report.node).copied().unwrap_or(0);
    let ranges = reports.iter().map(held_by).sum::<usize>() as u128;
    let mut totals = BTreeMap::<Limit, u128>::new();
    for (limit, used, _) in reports.iter().flat_map(|report| usage(state, report)) {
        *totals.entry(limit).or_default() += u128::from(used);
    }
    let capacity = |report: &NodeStats| {
        let further = usage(state, report).filter(|(_, _, max)| *max > 0).filter_map(|(limit, used, max)| {
            let free = (u128::from(max) * USABLE_PERCENT / 100).saturating_sub(used.into());
            (free * ranges).checked_div(totals[&limit])
        });
        (report.node, held_by(report) + further.fold(state.ranges.len() as u128, u128::min) as usize)
    };
    reports.iter().map(capacity).collect()
}

/// Counts each node's in-sync replicas.
pub(super) fn hosted_ranges(state: &ClusterState) -> BTreeMap<NodeId, usize> {
    let mut held = BTreeMap::new();
    for member in state.ranges.iter().flat_map(|record| &record.in_sync) {
        *held.entry(member.node).or_default() += 1;
    }
    held
}

/// Lists a node's limits, each with the amount in use and its maximum, which is 0 if there is none.
fn usage<'a>(state: &ClusterState, report: &'a NodeStats) -> impl Iterator<Item = (Limit, u64, u64)> + use<'a> {
    // The namespace `default` limits the whole node. The node's own figures also reflect the size of its container.
    let whole = (state.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default(), Backend::Memory);
    let (config, _) = state.config_of(whole.0, whole.1);
    let own = report.spaces.iter().find(|space| (space.namespace, space.backend) == whole);
    let (max_items, max_memory) =
        own.map_or((config.max_items, config.max_memory), |own| (own.max_items, own.max_memory));
    let spaces = report.spaces.iter().flat_map(|space| {
        let id = Some((space.namespace, space.backend));
        [
            ((id, false), space.items + space.copy_items, space.max_items),
            ((id, true), space.bytes + space.copy_bytes, space.max_memory),
        ]
    });
    spaces.chain([((None, false), report.total_records, max_items), ((None, true), report.total_bytes, max_memory)])
}
