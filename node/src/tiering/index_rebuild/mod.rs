//! Rebuilds the index of a shared backend from its rows, after a restart of all nodes or after a range has lost all its
//! replicas (rule C6).
//!
//! A range that was reset has no stubs for its existing rows. Until its primary has scanned the backend, each requested
//! key is first looked up there (`adopt`), and multi-key operations wait (`wait_until_complete`). After the scan, the
//! range gets a *marker*: a record in the cluster's internal namespace, which is replicated, moved and lost together
//! with the range's index. A replica does not report misses until it has the marker, which arrives after all records of
//! the rebuild.
//!
//! A rebuild cannot restore stale items, because a delete is acknowledged only after its row is gone, and each row
//! records its space's generation. A backend that cannot list its keys is not rebuilt at all, because an invalidation
//! by tag or pattern would miss the items that are not yet indexed.
//!
//! Reading order: this file → `adopt` → `scan` → `placeholders`.

mod adopt;
mod placeholders;
mod scan;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use ringhold_engine::{Engine, Executed, Outcome};
use ringhold_model::{
    Epoch, NamespaceId, RangeId,
    cluster::{ClusterState, RangeRecord},
    config::Backend,
    key::{INDEX_MARKER_PREFIX, OWN_NAMESPACE},
    value::Kind,
    wire::{Action, Fault, NewRecord, PointOp, PointRequest, Ttl},
};
use ringhold_rpc::Deadline;

pub(crate) use self::scan::record_tiers;

use super::{Tiering, store::Store};

/// Maximum time that a request waits for the rebuild. It then fails and can be retried.
const REBUILD_WAIT_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The ranges whose index may be incomplete, meaning that some of their rows may have no stub yet, with their epochs.
pub(crate) type IncompleteRanges = BTreeMap<RangeId, Epoch>;

/// The index (the stubs) of one backend on this node, as of one cluster state. For `memory`, it covers only the
/// write-through and write-behind items.
#[derive(Debug)]
pub(crate) struct Index<'a> {
    tiering: &'a Tiering,
    engine: &'a Engine,
    backend: Backend,
    /// The store that holds the backend's rows.
    store: &'a Store,
    state: Arc<ClusterState>,
}

impl<'a> Index<'a> {
    /// Returns the backend's index as of the newest cluster state. `None` if it is never rebuilt.
    pub(crate) fn of(tiering: &'a Tiering, engine: &'a Engine, backend: Backend) -> Option<Self> {
        Self::at(tiering, engine, backend, tiering.base.control.state())
    }

    /// Returns the backend's index as of `state`, for a caller that takes its epochs from that state. `None` if it is
    /// never rebuilt.
    pub(crate) fn at(
        tiering: &'a Tiering,
        engine: &'a Engine,
        backend: Backend,
        state: Arc<ClusterState>,
    ) -> Option<Self> {
        let store = tiering.stores.get(backend).filter(|store| store.can_rebuild_index())?;
        Some(Self { tiering, engine, backend, store, state })
    }

    fn is_complete(&self) -> bool {
        self.has_no_rows() || (!self.is_ahead_of_engine(self.ranges()) && self.incomplete(self.ranges()).is_empty())
    }

    /// Returns whether the key with this hash may have a row but no stub yet.
    pub(super) fn may_lack(&self, hash: u64) -> bool {
        let range = || std::iter::once(self.range_of(hash));
        self.is_ahead_of_engine(range()) || !self.incomplete(range()).is_empty()
    }

    /// Returns whether no node had written to the store as of `self.state`. A later row is either indexed by the primary
    /// that writes it, or comes from a former primary, which cannot acknowledge it.
    pub(super) fn has_no_rows(&self) -> bool {
        self.store.is_unused(&self.state)
    }

    /// Returns whether the engine lags behind `self.state` and one of these ranges has ever been reset.
    ///
    /// If so, the caller must wait for the engine. [`incomplete`](Self::incomplete) and
    /// [`incomplete_replicas`](Self::incomplete_replicas) consider only this node's roles in `self.state`, so they
    /// would overlook a range with missing stubs that the engine still serves in an earlier role.
    fn is_ahead_of_engine(&self, mut ranges: impl Iterator<Item = RangeId>) -> bool {
        self.engine.applied_index() < self.state.applied
            && ranges.any(|range| self.state.range(range).is_some_and(|record| record.resets > 0))
    }

    /// Waits until the engine has applied `self.state`, if one of these ranges has ever been reset. Until then, the
    /// engine might serve such a range from an incomplete index, in a role that this node has already lost.
    ///
    /// # Errors
    /// `Busy` if the deadline passes first.
    pub(crate) async fn wait_for_engine(
        &self,
        ranges: impl Iterator<Item = RangeId>,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        if self.is_ahead_of_engine(ranges) {
            self.tiering.base.caught_up(self.state.applied, deadline).await?;
        }
        Ok(())
    }

    /// Returns those of `ranges` that this node leads and whose index may be incomplete.
    pub(crate) fn incomplete(&self, ranges: impl Iterator<Item = RangeId>) -> IncompleteRanges {
        let me = self.tiering.base.control.node_id();
        self.unmarked(ranges, |record| record.primary == me, false)
    }

    /// Returns those of `ranges` in which this node is a non-primary or pending replica and whose index may be
    /// incomplete.
    pub(crate) fn incomplete_replicas(&self, ranges: impl Iterator<Item = RangeId>) -> IncompleteRanges {
        let me = self.tiering.base.control.node_id();
        let follows = |record: &RangeRecord| {
            record.primary != me && record.in_sync.iter().chain(&record.pending).any(|member| Some(member.node) == me)
        };
        self.unmarked(ranges, follows, true)
    }

    /// Returns all ranges of the cluster.
    fn ranges(&self) -> impl Iterator<Item = RangeId> + use<> {
        (0..=u16::MAX).map(RangeId).take(self.state.ranges.len())
    }

    /// Returns those of the selected ranges whose index may be incomplete: they have been reset at some time, and have
    /// no readable marker record, which is written when an index rebuild finishes.
    fn unmarked(
        &self,
        ranges: impl Iterator<Item = RangeId>,
        is_selected: impl Fn(&RangeRecord) -> bool,
        any_copy: bool,
    ) -> IncompleteRanges {
        let epoch = |range| {
            let record = self.state.range(range)?;
            (record.resets > 0 && is_selected(record)).then_some((range, record.epoch))
        };
        let mut incomplete: IncompleteRanges = ranges.filter_map(epoch).collect();
        if !incomplete.is_empty() {
            let name = self.marker_key();
            let ops =
                incomplete.iter().map(|(range, epoch)| self.marker_op(&name, *range, *epoch, Action::Peek)).collect();
            let peek =
                self.tiering.stores.operations.request(self.state.applied, (OWN_NAMESPACE, Backend::Memory), 0, ops);
            let markers =
                self.engine.execute(&PointRequest { any_copy, ..peek }, self.tiering.base.clock.now()).outcomes;
            let mut markers = markers.iter();
            incomplete.retain(|_, _| !matches!(markers.next(), Some(Outcome::Hit(_))));
        }
        incomplete
    }

    /// Returns the folder that holds a namespace's rows.
    fn folder(&self, namespace: &Arc<str>) -> Arc<str> {
        self.tiering.stores.folder(namespace, self.backend, self.backend == Backend::Memory)
    }

    pub(crate) fn range_of(&self, hash: u64) -> RangeId {
        self.state.range_of(hash)
    }

    /// Writes the markers that declare the index of these ranges complete.
    async fn mark_complete(&self, incomplete: &IncompleteRanges) {
        let (name, operation) = (self.marker_key(), self.tiering.stores.operations.begin());
        let record = NewRecord { ttl: Ttl::Never, ..NewRecord::new(b"1", Kind::Number) };
        // Each range deduplicates operation ids separately, so the writes to all ranges can share one id.
        let set = || Action::Set { n: operation.n, record: record.clone() };
        let ops = incomplete.iter().map(|(range, epoch)| self.marker_op(&name, *range, *epoch, set())).collect();
        // The commit's result is ignored. If a range's completion marker is not committed, the range still counts as
        // incomplete and its rows are scanned again.
        if let Some(commit) = self.execute((OWN_NAMESPACE, Backend::Memory), operation.lowest_open, ops).commit {
            commit.await;
        }
    }

    fn marker_key(&self) -> String {
        format!("{INDEX_MARKER_PREFIX}{}", self.backend)
    }

    /// Builds an operation on the marker record that declares a range's index complete. The marker uses the range's
    /// lowest hash, which a real key is very unlikely to have.
    fn marker_op<'b>(&self, name: &'b str, range: RangeId, epoch: Epoch, action: Action<'b>) -> PointOp<'b> {
        let hash = u64::from(range.0).checked_shl(64 - u32::from(self.state.range_bits)).unwrap_or(0);
        PointOp { hash, epoch, key: name, action }
    }

    /// Executes internal operations of this node in the engine.
    fn execute(&self, space: (NamespaceId, Backend), lowest_open: u64, ops: Vec<PointOp<'_>>) -> Executed {
        let request = self.tiering.stores.operations.request(self.state.applied, space, lowest_open, ops);
        self.engine.execute_without_quota(&request, self.tiering.base.clock.now())
    }
}

/// Keeps a backend's index complete until the future is dropped.
pub(super) async fn run(tiering: &Tiering, served: (Backend, &Store)) {
    tokio::join!(scan::run(tiering, served), placeholders::run(tiering, served.0));
}

/// Returns whether a backend's index is complete in all ranges that this node leads.
pub(crate) fn is_complete(tiering: &Tiering, backend: Backend) -> bool {
    tiering.engine().and_then(|engine| Index::of(tiering, engine, backend)).is_none_or(|index| index.is_complete())
}

/// Waits until a backend's index is complete in all ranges that this node leads.
///
/// # Errors
/// After a timeout: `BackendDown` if the backend has a problem, and `Busy` otherwise.
pub(crate) async fn wait_until_complete(tiering: &Tiering, backend: Backend, deadline: Deadline) -> Result<(), Fault> {
    let Some(engine) = tiering.engine() else { return Ok(()) };
    if backend == Backend::Memory && !tiering.stores.may_lack_items() {
        return Ok(());
    }
    let deadline = Deadline::after(REBUILD_WAIT_MAX).earlier(deadline);
    while let Some(index) = Index::of(tiering, engine, backend) {
        if index.is_complete() {
            break;
        }
        if deadline.has_passed() {
            let (backend, trouble) = (index.store.backend(), index.store.stats().trouble);
            return Err(trouble.map_or(Fault::Busy, |reason| Fault::BackendDown { backend, reason }));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
