//! The router's view of the cluster: a snapshot of the cluster state with lookup tables. A view is only ever replaced
//! by a newer one.

mod node_troubles;
mod recent_holds;
mod warm_ups;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use arc_swap::ArcSwap;
use ringhold_model::{
    ClusterId, Epoch, Incarnation, NamespaceId, NodeId, RangeId,
    cluster::{ClusterState, NodeState, RangeRecord},
    config::Backend,
    events::NotifyFlags,
    key::{key_hash, range_of},
    wire::{NodeStatus, RangeRef},
};
use ringhold_rpc::{Deadline, Probes};
use tokio::sync::watch;

use self::{node_troubles::NodeTroubles, recent_holds::RecentHolds, warm_ups::WarmUpReads};
use crate::{clock::ClusterClock, identity::Keys};

/// The maximum number of replicas besides the primary that reads are sent to. A range has more only briefly, while it
/// moves.
pub(crate) const REPLICAS_MAX: usize = 4;

/// The nodes that serve one range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Route {
    /// The range's current epoch.
    pub epoch: Epoch,
    /// The range's primary, if it has one.
    pub primary: Option<NodeId>,
    /// A replica in the router's zone, if the primary is in another.
    pub(crate) nearby_replica: Option<NodeId>,
    /// Whether a new replica is being filled.
    pub(crate) is_filling: bool,
    replicas_len: u8,
    replicas: [NodeId; REPLICAS_MAX],
}

/// The route of a range that is not in the view.
static UNKNOWN_ROUTE: Route = Route {
    epoch: Epoch(0),
    primary: None,
    nearby_replica: None,
    is_filling: false,
    replicas_len: 0,
    replicas: [NodeId(0); REPLICAS_MAX],
};

impl Route {
    fn new(record: &RangeRecord, local_nodes: &[NodeId]) -> Self {
        let mut route = Self {
            epoch: record.epoch,
            primary: record.primary,
            is_filling: record.pending.is_some(),
            ..Self::default()
        };
        let replicas = record.in_sync.iter().map(|member| member.node).filter(|node| Some(*node) != record.primary);
        for (slot, node) in route.replicas.iter_mut().zip(replicas) {
            *slot = node;
            route.replicas_len += 1;
        }
        if record.primary.is_some_and(|primary| !local_nodes.contains(&primary)) {
            route.nearby_replica = route.copies().iter().copied().find(|node| local_nodes.contains(node));
        }
        route
    }

    /// Returns the in-sync replicas other than the primary.
    #[inline]
    pub fn copies(&self) -> &[NodeId] {
        &self.replicas[..usize::from(self.replicas_len)]
    }
}

/// One version of the cluster state, with tables for looking up routes, namespaces and API keys.
#[derive(Debug)]
pub struct View {
    /// The cluster state from which the tables were built.
    pub state: ClusterState,
    /// The API keys of this state.
    pub keys: Arc<Keys>,
    routes: Vec<Route>,
    /// The nodes in the router's zone, or `None` if the router has no zone.
    pub(crate) local_nodes: Option<Vec<NodeId>>,
    namespaces: BTreeMap<String, NamespaceId>,
    /// The ranges of each node that is the primary of any, in ascending order.
    primaries: BTreeMap<NodeId, Vec<RangeRef>>,
    /// The limit of operations per second of each namespace that has one.
    operations: HashMap<NamespaceId, u64>,
}

impl View {
    /// Builds the view of a state.
    pub(crate) fn new(state: ClusterState) -> Self {
        Self::following(state, &Arc::default(), "")
    }

    /// Builds the view of a state for a router in `zone`, reusing the previous view's `keys` where they are unchanged.
    fn following(state: ClusterState, keys: &Arc<Keys>, zone: &str) -> Self {
        let in_zone = state.nodes.iter().filter(|(_, node)| node.zone == zone && node.state != NodeState::Gone);
        let local_nodes: Option<Vec<NodeId>> = (!zone.is_empty()).then(|| in_zone.map(|(id, _)| *id).collect());
        let route = |record| Route::new(record, local_nodes.as_deref().unwrap_or_default());
        let routes = state.ranges.iter().map(route).collect();
        let namespaces = state.namespaces.iter().map(|(id, ns)| (ns.name.clone(), *id)).collect();
        let mut primaries = BTreeMap::<_, Vec<_>>::new();
        for (range, record) in (0..=u16::MAX).map(RangeId).zip(&state.ranges) {
            let Some(primary) = record.primary else { continue };
            primaries.entry(primary).or_default().push(RangeRef { range, epoch: record.epoch });
        }
        let keys = Keys::of(&state, keys);
        let limits = state.namespaces.iter().map(|(id, ns)| (*id, ns.quota.max_operations_per_second));
        let operations = limits.filter(|(_, limit)| *limit > 0).collect();
        Self { state, keys, routes, local_nodes, namespaces, primaries, operations }
    }

    /// Returns the view's applied index, or 0 if no state has been received yet.
    #[inline]
    pub fn index(&self) -> u64 {
        self.state.applied
    }

    /// Returns the hash that determines a key's range.
    #[inline]
    pub fn hash(&self, namespace: NamespaceId, key: &str) -> u64 {
        key_hash(self.state.hash_seed, namespace, key)
    }

    /// Returns the route of the range that contains `hash`.
    #[inline]
    pub fn route(&self, hash: u64) -> &Route {
        self.route_of(range_of(hash, self.state.range_bits))
    }

    /// Returns the route of a range.
    pub(crate) fn route_of(&self, range: RangeId) -> &Route {
        self.routes.get(usize::from(range.0)).unwrap_or(&UNKNOWN_ROUTE)
    }

    /// Returns the number of ranges.
    #[inline]
    pub fn ranges(&self) -> usize {
        self.routes.len()
    }

    /// Returns the number of nodes that are the primary of at least one range.
    #[inline]
    pub fn holders(&self) -> usize {
        self.primaries.len()
    }

    /// Returns the ranges of each primary, in ascending order.
    pub(crate) const fn primaries(&self) -> &BTreeMap<NodeId, Vec<RangeRef>> {
        &self.primaries
    }

    /// Returns a node's RPC address.
    #[inline]
    pub(crate) fn address(&self, node: NodeId) -> Option<&str> {
        self.state.nodes.get(&node).map(|node| node.addresses.rpc.as_str())
    }

    /// Returns a node's current or most recent incarnation.
    #[inline]
    pub(crate) fn incarnation(&self, node: NodeId) -> Option<Incarnation> {
        self.state.nodes.get(&node).and_then(|node| node.incarnation)
    }

    /// Returns the nodes that are expected to be running: the active and the leaving ones.
    pub fn active_nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.state
            .nodes
            .iter()
            .filter(|(_, node)| matches!(node.state, NodeState::Active | NodeState::Leaving))
            .map(|(id, _)| *id)
    }

    /// Returns the id of the namespace with this name.
    #[inline]
    pub fn namespace(&self, name: &str) -> Option<NamespaceId> {
        self.namespaces.get(name).copied()
    }

    /// Returns the `notify-keyspace-events` setting of the namespace with this name.
    pub fn notify_flags(&self, name: &str) -> NotifyFlags {
        self.namespace(name).and_then(|id| self.state.notifications.get(&id)).copied().unwrap_or_default()
    }

    /// Returns whether any namespace has an operations quota.
    #[inline]
    pub(crate) fn has_operation_limits(&self) -> bool {
        !self.operations.is_empty()
    }

    /// Returns a namespace's limit of operations per second, or `None` if it is unlimited.
    #[inline]
    pub(crate) fn operations_per_second(&self, namespace: NamespaceId) -> Option<u64> {
        self.operations.get(&namespace).copied()
    }

    /// Returns the backend for requests that do not name one.
    #[inline]
    pub fn default_backend(&self) -> Backend {
        self.state.default_backend.unwrap_or(Backend::Memory)
    }
}

/// Holds the newest view and shares it between workers. Clones refer to the same view.
#[derive(Clone, Debug)]
pub struct ViewCell {
    current: Arc<ArcSwap<View>>,
    status: Arc<ArcSwap<NodeStatus>>,
    changed: Arc<watch::Sender<u64>>,
    /// The router's zone, or an empty string if it has none.
    zone: Arc<str>,
    /// The namespaces that have recently had transactions.
    pub(crate) recent_holds: Arc<RecentHolds>,
    pub(crate) troubles: Arc<NodeTroubles>,
    probes: Arc<Probes>,
    pub(crate) clock: Arc<ClusterClock>,
    warm_up_reads: Arc<WarmUpReads>,
}

impl Default for ViewCell {
    fn default() -> Self {
        Self::in_zone("")
    }
}

impl ViewCell {
    /// Creates a cell with an empty view, for a router in this zone.
    pub fn in_zone(zone: &str) -> Self {
        Self {
            zone: zone.into(),
            current: Arc::new(ArcSwap::from_pointee(View::new(ClusterState::default()))),
            status: Arc::default(),
            changed: Arc::new(watch::channel(0).0),
            recent_holds: Arc::default(),
            troubles: Arc::default(),
            probes: Arc::default(),
            clock: Arc::default(),
            warm_up_reads: Arc::default(),
        }
    }

    /// Returns the newest view as an `Arc`, which may be held across an `await`.
    #[inline]
    pub fn load_full(&self) -> Arc<View> {
        self.current.load_full()
    }

    /// Returns a short-lived guard for the newest view.
    #[inline]
    pub fn load(&self) -> arc_swap::Guard<Arc<View>> {
        self.current.load()
    }

    /// Returns the cluster status that the last polled node reported.
    pub fn status(&self) -> Arc<NodeStatus> {
        self.status.load_full()
    }

    /// Returns the Unix time in milliseconds by which the nodes judge TTLs.
    pub fn agreed_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// Returns the results of the router's probes of the nodes.
    pub fn probes(&self) -> &Probes {
        &self.probes
    }

    /// Returns the nodes that are down and that the cluster does not miss, because others have taken their place.
    pub fn replaced_nodes(&self) -> BTreeSet<NodeId> {
        let view = self.load();
        let is_absent = |node: &NodeId| view.state.plan.as_ref().is_some_and(|plan| plan.absent.contains(node));
        let down = view.active_nodes().filter(|node| is_absent(node) || self.probes.is_failing(*node)).collect();
        view.state.replaced_nodes(&down, &self.status().voters)
    }

    /// Returns the active nodes that have not been [replaced](Self::replaced_nodes).
    pub fn expected_nodes(&self) -> Vec<NodeId> {
        let replaced = self.replaced_nodes();
        self.load().active_nodes().filter(|node| !replaced.contains(node)).collect()
    }

    /// Returns the active nodes in the order in which to try them: beginning at position `start`, and with those last whose
    /// probes fail.
    pub(crate) fn nodes_to_try(&self, start: usize) -> Vec<NodeId> {
        let (failing, mut nodes): (Vec<_>, Vec<_>) =
            self.load().active_nodes().partition(|node| self.probes.is_failing(*node));
        let start = start % nodes.len().max(1);
        nodes.rotate_left(start);
        [nodes, failing].concat()
    }

    /// Explains why each configured node has not provided a state. The list is empty once the router has a state.
    pub fn node_troubles(&self) -> Vec<String> {
        if self.load().index() == 0 { self.troubles.sentences() } else { Vec::new() }
    }

    /// Installs a newer state, and returns whether it did. Ignores a state that is not newer, or that belongs to a
    /// different cluster than the first state did.
    ///
    /// Only the state poll calls this, so the load and the store need not be atomic together.
    pub(crate) fn offer(&self, state: ClusterState) -> bool {
        let known = self.current.load();
        let is_other_cluster = known.state.cluster != ClusterId(0) && known.state.cluster != state.cluster;
        if is_other_cluster || state.applied <= known.index() {
            return false;
        }
        let index = state.applied;
        self.current.store(Arc::new(View::following(state, &known.keys, &self.zone)));
        self.changed.send_replace(index);
        true
    }

    /// Stores the cluster status that a node has reported.
    pub fn set_status(&self, status: NodeStatus) {
        self.status.store(Arc::new(status));
    }

    /// Waits for a view newer than `index`.
    pub fn newer_than(&self, index: u64) -> impl Future<Output = ()> + Send + use<> {
        let mut changed = self.changed.subscribe();
        async move {
            if changed.wait_for(|at| *at > index).await.is_err() {
                // The sender is dropped only together with the last `ViewCell`, after which no view can arrive.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits until the view's applied index is at least `index`. Returns `false` if the deadline passes first.
    pub(crate) async fn at_least(&self, index: u64, deadline: Deadline) -> bool {
        let mut changed = self.changed.subscribe();
        tokio::time::timeout(deadline.remaining(), changed.wait_for(|at| *at >= index))
            .await
            .is_ok_and(|seen| seen.is_ok())
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{MembershipId, cluster::Member};

    use super::*;

    fn state(cluster: u64, applied: u64) -> ClusterState {
        let mut state = ClusterState::default();
        (state.cluster, state.applied) = (ClusterId(cluster), applied);
        state
    }

    #[test]
    fn a_route_has_the_members_in_sync_and_the_primary_is_none_of_its_replicas() {
        let member = |node| Member { node: NodeId(node), membership: MembershipId(1) };
        let mut state = state(1, 5);
        state.ranges = vec![RangeRecord {
            epoch: Epoch(4),
            primary: Some(NodeId(2)),
            in_sync: (1..=9).map(member).collect(),
            ..RangeRecord::default()
        }];
        let view = View::new(state);
        let route = view.route_of(RangeId(0));
        assert_eq!((route.epoch, route.primary, route.is_filling), (Epoch(4), Some(NodeId(2)), false));
        assert_eq!(route.copies(), [1, 3, 4, 5].map(NodeId));
        assert_eq!(*view.route_of(RangeId(1)), Route::default(), "there is no such range");
    }

    #[test]
    fn a_view_never_goes_back_nor_to_another_cluster() {
        let cell = ViewCell::default();
        assert!(cell.offer(state(1, 5)));
        assert!(!cell.offer(state(1, 4)));
        assert!(!cell.offer(state(2, 9)));
        assert_eq!(cell.load().index(), 5);
    }
}
