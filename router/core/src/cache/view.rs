//! What the router knows of the cluster: a snapshot compiled for lookups. It only ever moves forward.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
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
use ringhold_rpc::Deadline;
use tokio::sync::watch;

use super::{admission::Keys, node_troubles::NodeTroubles};

/// Most copies beside the primary that reads are sent to; a range has more only for moments, while it moves.
pub(crate) const COPIES_MAX: usize = 4;

/// Who holds a range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Route {
    /// Its epoch.
    pub epoch: Epoch,
    /// Orders its effects.
    pub primary: Option<NodeId>,
    /// Whether another copy is being filled.
    pub(crate) is_filling: bool,
    copies_len: u8,
    copies: [NodeId; COPIES_MAX],
}

/// Of a range that is not known.
static NOWHERE: Route =
    Route { epoch: Epoch(0), primary: None, is_filling: false, copies_len: 0, copies: [NodeId(0); COPIES_MAX] };

impl Route {
    fn new(record: &RangeRecord) -> Self {
        let mut route = Self {
            epoch: record.epoch,
            primary: record.primary,
            is_filling: record.pending.is_some(),
            ..Self::default()
        };
        let copies = record.in_sync.iter().map(|member| member.node).filter(|node| Some(*node) != record.primary);
        for (slot, node) in route.copies.iter_mut().zip(copies) {
            *slot = node;
            route.copies_len += 1;
        }
        route
    }

    /// In-sync members beside the primary.
    #[inline]
    pub fn copies(&self) -> &[NodeId] {
        &self.copies[..usize::from(self.copies_len)]
    }
}

/// One replicated state, compiled: who holds which range, and where nodes are reached.
#[derive(Debug)]
pub struct View {
    /// The state itself.
    pub state: ClusterState,
    /// Its API keys.
    pub keys: Arc<Keys>,
    routes: Vec<Route>,
    namespaces: BTreeMap<String, NamespaceId>,
    /// How many nodes are primary of some range.
    holders: usize,
    /// Operations a second of the namespaces that have a quota of them.
    operations: HashMap<NamespaceId, u64>,
}

impl View {
    /// Compiles a state.
    pub(crate) fn new(state: ClusterState) -> Self {
        Self::following(state, &Arc::default())
    }

    /// The same after a view with these keys.
    fn following(state: ClusterState, keys: &Arc<Keys>) -> Self {
        let routes = state.ranges.iter().map(Route::new).collect();
        let namespaces = state.namespaces.iter().map(|(id, ns)| (ns.name.clone(), *id)).collect();
        let holders = state.ranges.iter().filter_map(|record| record.primary).collect::<HashSet<_>>().len();
        let keys = Keys::of(&state, keys);
        let limits = state.namespaces.iter().map(|(id, ns)| (*id, ns.quota.max_operations_per_second));
        let operations = limits.filter(|(_, limit)| *limit > 0).collect();
        Self { state, keys, routes, namespaces, holders, operations }
    }

    /// Log index of the last command in this view; zero: nothing known yet.
    #[inline]
    pub fn index(&self) -> u64 {
        self.state.applied
    }

    /// Hash of a key.
    #[inline]
    pub fn hash(&self, namespace: NamespaceId, key: &str) -> u64 {
        key_hash(self.state.hash_seed, namespace, key)
    }

    /// Who holds the range of `hash`.
    #[inline]
    pub fn route(&self, hash: u64) -> &Route {
        self.route_of(range_of(hash, self.state.range_bits))
    }

    /// Who holds a range.
    pub(crate) fn route_of(&self, range: RangeId) -> &Route {
        self.routes.get(usize::from(range.0)).unwrap_or(&NOWHERE)
    }

    /// How many ranges there are.
    #[inline]
    pub fn ranges(&self) -> usize {
        self.routes.len()
    }

    /// How many nodes are primary of some range.
    #[inline]
    pub fn holders(&self) -> usize {
        self.holders
    }

    /// All ranges by primary, ascending in each list; ranges without a primary under `None`.
    pub(crate) fn ranges_by_primary(&self) -> BTreeMap<Option<NodeId>, Vec<RangeRef>> {
        let mut by_primary: BTreeMap<Option<NodeId>, Vec<RangeRef>> = BTreeMap::new();
        for (at, route) in self.routes.iter().enumerate() {
            let range = RangeRef { range: RangeId(at as u16), epoch: route.epoch };
            by_primary.entry(route.primary).or_default().push(range);
        }
        by_primary
    }

    /// Where a node's internal port is.
    #[inline]
    pub(crate) fn address(&self, node: NodeId) -> Option<&str> {
        self.state.nodes.get(&node).map(|node| node.addresses.rpc.as_str())
    }

    /// The running (or last) process of a node.
    #[inline]
    pub(crate) fn incarnation(&self, node: NodeId) -> Option<Incarnation> {
        self.state.nodes.get(&node).and_then(|node| node.incarnation)
    }

    /// Nodes that should be running.
    pub fn active_nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.state
            .nodes
            .iter()
            .filter(|(_, node)| matches!(node.state, NodeState::Active | NodeState::Leaving))
            .map(|(id, _)| *id)
    }

    /// The namespace of this name.
    #[inline]
    pub fn namespace(&self, name: &str) -> Option<NamespaceId> {
        self.namespaces.get(name).copied()
    }

    /// `notify-keyspace-events` of the namespace with this name.
    pub fn notify_flags(&self, name: &str) -> NotifyFlags {
        self.namespace(name).and_then(|id| self.state.notifications.get(&id)).copied().unwrap_or_default()
    }

    /// Whether any namespace has a quota of operations.
    #[inline]
    pub(crate) fn has_operation_limits(&self) -> bool {
        !self.operations.is_empty()
    }

    /// Operations a second that a namespace may make; `None`: as many as it likes.
    #[inline]
    pub(crate) fn operations_per_second(&self, namespace: NamespaceId) -> Option<u64> {
        self.operations.get(&namespace).copied()
    }

    /// Backend of requests that name none.
    #[inline]
    pub fn default_backend(&self) -> Backend {
        self.state.default_backend.unwrap_or(Backend::Memory)
    }
}

/// Shares the newest view; cheap to clone.
#[derive(Clone, Debug)]
pub struct ViewCell {
    current: Arc<ArcSwap<View>>,
    status: Arc<ArcSwap<NodeStatus>>,
    changed: Arc<watch::Sender<u64>>,
    /// The namespaces that have recently had transactions.
    pub(super) recent_holds: Arc<super::recent_holds::RecentHolds>,
    pub(super) troubles: Arc<NodeTroubles>,
}

impl Default for ViewCell {
    fn default() -> Self {
        Self::new()
    }
}

impl ViewCell {
    /// Knows nothing yet.
    pub fn new() -> Self {
        Self {
            current: Arc::new(ArcSwap::from_pointee(View::new(ClusterState::default()))),
            status: Arc::default(),
            changed: Arc::new(watch::channel(0).0),
            recent_holds: Arc::default(),
            troubles: Arc::default(),
        }
    }

    /// The newest view, to be held across waits.
    #[inline]
    pub fn load_full(&self) -> Arc<View> {
        self.current.load_full()
    }

    /// The newest view.
    #[inline]
    pub fn load(&self) -> arc_swap::Guard<Arc<View>> {
        self.current.load()
    }

    /// How the node that was asked last sees the cluster.
    pub fn status(&self) -> Arc<NodeStatus> {
        self.status.load_full()
    }

    /// Says for each configured node why it has not provided a state. Empty once the router has one.
    pub fn node_troubles(&self) -> Vec<String> {
        if self.load().index() == 0 { self.troubles.sentences() } else { Vec::new() }
    }

    /// Takes a newer state. Ignores an older one, and one of another cluster than the one first seen.
    ///
    /// Only the watch task calls this, so load and store need not be one step.
    pub(crate) fn offer(&self, state: ClusterState) -> bool {
        let known = self.current.load();
        let stranger = known.state.cluster != ClusterId(0) && known.state.cluster != state.cluster;
        if stranger || state.applied <= known.index() {
            return false;
        }
        let index = state.applied;
        self.current.store(Arc::new(View::following(state, &known.keys)));
        self.changed.send_replace(index);
        true
    }

    /// Remembers how a node sees the cluster.
    pub fn set_status(&self, status: NodeStatus) {
        self.status.store(Arc::new(status));
    }

    /// Waits for a view newer than `index`.
    pub fn newer_than(&self, index: u64) -> impl Future<Output = ()> + Send + use<> {
        let mut changed = self.changed.subscribe();
        async move {
            if changed.wait_for(|at| *at > index).await.is_err() {
                // Whoever waits has the cell, and the cell the other end.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits until the view is at `index` or newer; false when the deadline came first.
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
    fn a_route_has_the_members_in_sync_and_the_primary_is_none_of_its_copies() {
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
        let cell = ViewCell::new();
        assert!(cell.offer(state(1, 5)));
        assert!(!cell.offer(state(1, 4)));
        assert!(!cell.offer(state(2, 9)));
        assert_eq!(cell.load().index(), 5);
    }
}
