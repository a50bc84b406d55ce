//! The index of a backend that all nodes share, made anew from what the backend holds: after a restart of all nodes, or where a
//! range lost all its members.
//!
//! A range that began again lacks the records of rows that are there. Until its primary has looked through the backend, each key that
//! is asked for is looked up there first (`adopt`), and what concerns many keys waits (`whole`). Then the range gets a *mark*: a record
//! of the cluster's own namespace, which is copied, moved and lost with the range, as its index is. A replica reports no miss
//! until it has the mark, which reaches it after all records of the rebuild.
//!
//! That takes in nothing old, because a removal is answered after its rows went, and rows say which clear they came after. Where the
//! server cannot list its rows nothing is taken in: nobody could remove by tag or pattern what no node knows of.

mod adopt;
mod scan;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use ringhold_engine::{Engine, Executed, Outcome};
use ringhold_model::{
    Epoch, NamespaceId, RangeId,
    cluster::{ClusterState, RangeRecord},
    config::Backend,
    key::OWN_NAMESPACE,
    value::Kind,
    wire::{Action, Fault, NewRecord, PointOp, PointRequest, Ttl},
};
use ringhold_rpc::Deadline;

pub(crate) use self::adopt::record_of;
pub(crate) use self::scan::note;
pub(super) use self::scan::run;
use super::store::Store;
use crate::rpc::Node;

/// Longest wait for the look through a backend. Who asks gets an answer then, and may ask again.
const WHOLE_MAX: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Ranges whose index may lack records, with their epochs.
pub(crate) type Open = BTreeMap<RangeId, Epoch>;

/// The index of one backend, at the primaries of its ranges; of memory, that of its items in two tiers.
#[derive(Debug)]
pub(crate) struct Index<'a> {
    node: &'a Node,
    engine: &'a Engine,
    backend: Backend,
    /// Who has their rows.
    store: &'a Store,
    state: Arc<ClusterState>,
}

impl<'a> Index<'a> {
    /// Returns the backend's index as of the newest cluster state. `None` if it is never rebuilt.
    pub(crate) fn of(node: &'a Node, engine: &'a Engine, backend: Backend) -> Option<Self> {
        Self::at(node, engine, backend, node.control.state())
    }

    /// Returns the backend's index as of `state`, for a caller that takes its epochs from that state. `None` if it is never rebuilt.
    pub(crate) fn at(node: &'a Node, engine: &'a Engine, backend: Backend, state: Arc<ClusterState>) -> Option<Self> {
        let store = node.stores.get(backend).filter(|store| store.can_rebuild_index())?;
        Some(Self { node, engine, backend, store, state })
    }

    /// Whether the engine may still serve one of these ranges, with an incomplete index, in a role that this node has lost in the index's
    /// state. [`open`](Self::open) and [`open_replicas`](Self::open_replicas) do not report such a range.
    fn is_ahead_of_engine(&self, mut ranges: impl Iterator<Item = RangeId>) -> bool {
        self.engine.applied_index() < self.state.applied
            && ranges.any(|range| self.state.range(range).is_some_and(|record| record.resets > 0))
    }

    /// Waits until the engine has given up the roles in these ranges that this node has lost in the index's state.
    ///
    /// # Errors
    /// `Busy` when that takes too long.
    pub(crate) async fn wait_for_engine(
        &self,
        ranges: impl Iterator<Item = RangeId>,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        if self.is_ahead_of_engine(ranges) {
            self.node.caught_up(self.state.applied, deadline).await?;
        }
        Ok(())
    }

    /// Which of these ranges this node leads and may lack records of.
    pub(crate) fn open(&self, ranges: impl Iterator<Item = RangeId>) -> Open {
        let me = self.node.control.node_id();
        self.unmarked(ranges, |record| record.primary == me, false)
    }

    /// Those of the ranges in which this node is a replica, or is becoming one, and may lack records.
    pub(crate) fn open_replicas(&self, ranges: impl Iterator<Item = RangeId>) -> Open {
        let me = self.node.control.node_id();
        let follows = |record: &RangeRecord| {
            record.primary != me && record.in_sync.iter().chain(&record.pending).any(|member| Some(member.node) == me)
        };
        self.unmarked(ranges, follows, true)
    }

    /// All ranges of the cluster.
    fn ranges(&self) -> impl Iterator<Item = RangeId> + use<> {
        (0..=u16::MAX).map(RangeId).take(self.state.ranges.len())
    }

    /// Those of the selected ranges that were reset at some time, and whose mark this node cannot read.
    fn unmarked(
        &self,
        ranges: impl Iterator<Item = RangeId>,
        is_selected: impl Fn(&RangeRecord) -> bool,
        any_copy: bool,
    ) -> Open {
        let epoch = |range| {
            let record = self.state.range(range)?;
            (record.resets > 0 && is_selected(record)).then_some((range, record.epoch))
        };
        let mut open: Open = ranges.filter_map(epoch).collect();
        if !open.is_empty() {
            let name = self.mark();
            let ops = open.iter().map(|(range, epoch)| self.mark_op(&name, *range, *epoch, Action::Peek)).collect();
            let peek =
                self.node.stores.operations.request(self.state.applied, (OWN_NAMESPACE, Backend::Memory), 0, ops);
            let marks = self.engine.execute(&PointRequest { any_copy, ..peek }, self.node.clock.now()).outcomes;
            let mut marks = marks.iter();
            open.retain(|_, _| !matches!(marks.next(), Some(Outcome::Hit(_))));
        }
        open
    }

    /// Under which name the rows of a namespace lie.
    fn folder(&self, namespace: &Arc<str>) -> Arc<str> {
        self.node.stores.folder(namespace, self.backend, self.backend == Backend::Memory)
    }

    pub(crate) fn range_of(&self, hash: u64) -> RangeId {
        self.state.range_of(hash)
    }

    /// Notes that the index of these ranges lacks nothing.
    async fn close(&self, open: &Open) {
        let (name, operation) = (self.mark(), self.node.stores.operations.begin());
        let record = NewRecord { ttl: Ttl::Never, ..NewRecord::new(b"1", Kind::Number) };
        // Each range has a table of results of its own, so one number serves all.
        let set = || Action::Set { n: operation.n, record: record.clone() };
        let ops = open.iter().map(|(range, epoch)| self.mark_op(&name, *range, *epoch, set())).collect();
        // What is refused or lost stays open, and is looked at again.
        if let Some(commit) = self.execute((OWN_NAMESPACE, Backend::Memory), operation.lowest_open, ops).commit {
            commit.await;
        }
    }

    fn mark(&self) -> String {
        format!("index:{}", self.backend)
    }

    /// An operation on the mark of a range. No key has this hash by chance.
    fn mark_op<'b>(&self, name: &'b str, range: RangeId, epoch: Epoch, action: Action<'b>) -> PointOp<'b> {
        let hash = u64::from(range.0).checked_shl(64 - u32::from(self.state.range_bits)).unwrap_or(0);
        PointOp { hash, epoch, key: name, action }
    }

    /// Does operations of the node's own.
    fn execute(&self, space: (NamespaceId, Backend), lowest_open: u64, ops: Vec<PointOp<'_>>) -> Executed {
        let request = self.node.stores.operations.request(self.state.applied, space, lowest_open, ops);
        self.engine.execute(&request, self.node.clock.now())
    }
}

/// Waits until the index of a backend lacks nothing in the ranges that this node leads.
///
/// # Errors
/// `Busy` when that takes longer, `BackendDown` when the backend does not answer.
pub(crate) async fn whole(node: &Node, backend: Backend, deadline: Deadline) -> Result<(), Fault> {
    let Some(engine) = node.engine() else { return Ok(()) };
    if backend == Backend::Memory && !node.stores.may_lack_items() {
        return Ok(());
    }
    let deadline = Deadline::after(WHOLE_MAX).earlier(deadline);
    while let Some(index) = Index::of(node, engine, backend) {
        if !index.is_ahead_of_engine(index.ranges()) && index.open(index.ranges()).is_empty() {
            break;
        }
        if deadline.has_passed() {
            let (backend, trouble) = (index.store.backend(), index.store.figures().trouble);
            return Err(trouble.map_or(Fault::Busy, |reason| Fault::BackendDown { backend, reason }));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(())
}
