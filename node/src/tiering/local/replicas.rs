//! Makes a write durable on the disks of all replicas before it is acknowledged, with a `Settle` call to each replica.
//!
//! Replication itself is acknowledged from memory, so a slow disk delays only the writes that need a disk. If a disk
//! rejects a row, its node keeps the value in memory and does not confirm (rule R6).
//!
//! A replica that does not confirm is excluded from the ranges in question once its lease has ended (rule L9). The leader ends the
//! lease of a node whose disk is sick (`watchdog`).

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use parking_lot::Mutex;
use ringhold_engine::{Engine, RecordLocation, Removal, Rows};
use ringhold_model::{
    NamespaceId, NodeId, RangeId,
    cluster::{Change, ClusterState},
    config::Backend,
    fail_point::FailPoint,
    wire::{Channel, Fault, Method, decode, encode},
};
use ringhold_rpc::{Callers, CallersOptions, Deadline};
use serde::{Deserialize, Serialize};

use super::{heal::write_valueless, write};
use crate::tiering::{Tiering, removals};

/// Pause before a failed `Settle` call is retried.
const PAUSE: Duration = Duration::from_millis(20);
/// A replica that has not confirmed within this time is reported to the leader.
const LATE_AFTER: Duration = Duration::from_millis(150);

/// Timeout for a pending member to confirm that all its records are on disk, which it must do before it is promoted.
/// After a timeout, it keeps writing and is asked again later.
const READY_MAX: Duration = Duration::from_secs(1);
const LOCATIONS_MAX: usize = 1_024;
/// The number of values that are fetched and written at once, so that the disk can combine their syncs.
const FETCHES_MAX: usize = 32;

/// The state of this node's `Settle` calls, which ask replicas to write their records to disk.
#[derive(Debug, Default)]
pub(crate) struct SettleCalls {
    /// The connections, which are created on first use.
    callers: OnceLock<Callers>,
    /// The late replicas, each with the ranges in which it is awaited. An entry dies with the request that waits.
    late: Mutex<Vec<(NodeId, Weak<BTreeSet<RangeId>>)>>,
}

/// The body of a `Settle` request: the changes that must be on the replica's disk.
#[derive(Debug, Serialize, Deserialize)]
struct SettleRequest {
    backend: Backend,
    /// The namespaces and hashes of the records whose current values must be written.
    locations: Vec<(NamespaceId, u64)>,
    /// Whether all records must be written. If `locations` is not empty, this applies only to its first namespace.
    all: bool,
    /// With `all` and a namespace, whether deletions from a shared backend are awaited too.
    removals: bool,
}

impl SettleRequest {
    /// Creates a request for all records and removals of a space.
    fn of_space((namespace, backend): (NamespaceId, Backend)) -> Self {
        Self { backend, locations: vec![(namespace, 0)], all: true, removals: true }
    }
}

/// Waits until the other replicas have written these records to disk, and have deleted the rows that they leave behind.
///
/// # Errors
/// `Unknown` if a replica that is still a member does not confirm before the deadline.
pub(crate) async fn settled(
    tiering: &Tiering,
    backend: Backend,
    locations: &[RecordLocation],
    removals: bool,
    deadline: Deadline,
) -> Result<(), Fault> {
    let state = tiering.base.control.state();
    let ranges = locations.iter().map(|location| state.range_of(location.hash)).collect();
    let locations = locations.iter().map(|location| (location.namespace, location.hash)).collect();
    ask_replicas(tiering, &SettleRequest { backend, locations, all: false, removals }, ranges, deadline).await
}

impl Tiering {
    /// Returns the connections for calls that concern the disks of other nodes.
    pub(super) fn disk_callers(&self) -> Option<&Callers> {
        let (connector, control) = (self.base.connector.get()?, &self.base.control);
        let options = CallersOptions { cluster: control.cluster_id(), from: control.node_id() };
        Some(self.settle_calls.callers.get_or_init(|| Callers::new(options, connector.clone())))
    }

    /// Waits until a removal by tag or pattern in the ranges that it has finished would survive a restart of all nodes. That includes the space's
    /// unwritten records, because a key's previous row may have other tags.
    ///
    /// # Errors
    /// A backend or a replica's disk did not confirm before the deadline.
    pub(crate) async fn settle_removal(
        &self,
        space @ (namespace, backend): (NamespaceId, Backend),
        removal: &Removal,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        if !self.engine().is_some_and(|engine| engine.has_had_local_rows(namespace, backend)) {
            removals::settled_in(self, namespace, backend, deadline).await?;
            return removals::swept(self, space, deadline).await;
        }
        // The other ranges may have lost items too.
        removal.unfinished.iter().for_each(|range| drop(self.unconfirmed.begin(space, Some(*range))));
        let (request, ranges) = (SettleRequest::of_space(space), removal.done.iter().copied().collect());
        let (here, there) =
            tokio::join!(settle(self, &request, deadline), ask_replicas(self, &request, ranges, deadline));
        here.and(there)?;
        removals::swept(self, space, deadline).await
    }

    /// Returns the members whose disks a request is waiting for, in the ranges that this node leads and that can spare them.
    pub(crate) fn exclusions(&self) -> Vec<Change> {
        let mut awaited = BTreeSet::new();
        self.settle_calls.late.lock().retain(|(node, ranges)| {
            ranges.upgrade().inspect(|ranges| awaited.extend(ranges.iter().map(|range| (*range, *node)))).is_some()
        });
        let (state, me) = (self.base.control.state(), self.base.control.node_id());
        let change = |&(range, node): &(RangeId, NodeId)| {
            let record = state.range(range).filter(|record| record.primary == me)?;
            let member = *record.in_sync.iter().find(|member| member.node == node)?;
            let remaining = record.in_sync.iter().filter(|member| !awaited.contains(&(range, member.node))).count();
            (remaining >= state.settings.min_in_sync.into()).then_some(Change { range, epoch: record.epoch, member })
        };
        awaited.iter().filter_map(change).collect()
    }
}

async fn ask_replicas(
    tiering: &Tiering,
    request: &SettleRequest,
    ranges: BTreeSet<RangeId>,
    deadline: Deadline,
) -> Result<(), Fault> {
    let control = &tiering.base.control;
    let before = control.state();
    let replicas: BTreeSet<_> = members_of(&before, &ranges).filter(|node| Some(*node) != control.node_id()).collect();
    if replicas.is_empty() {
        return without_standbys(tiering, &ranges, deadline).await;
    }
    let request = encode(request).map_err(|_| Fault::Malformed)?;
    try_join_all(replicas.into_iter().map(|replica| ask_replica(tiering, replica, &request, &ranges, deadline)))
        .await?;
    without_standbys(tiering, &ranges, deadline).await?;
    // If a range was reset meanwhile, its replicas have confirmed without the records. The lease proves that this node would know.
    let (has_lease, after) = (control.lease().holds_now(), control.state());
    let resets = |state: &ClusterState, range| state.range(range).map(|record| record.resets);
    let is_intact = has_lease && ranges.iter().all(|range| resets(&before, *range) == resets(&after, *range));
    if is_intact { Ok(()) } else { Err(Fault::Unknown) }
}

/// Waits until the standbys of `ranges` are released. They may have crashed before their disks got the change (rule C10).
async fn without_standbys(tiering: &Tiering, ranges: &BTreeSet<RangeId>, deadline: Deadline) -> Result<(), Fault> {
    let has_none = |state: &ClusterState| ranges.iter().all(|range| state.standbys(*range).is_empty());
    if has_none(&tiering.base.control.state()) {
        return Ok(());
    }
    let mut states = tiering.base.control.watch();
    let released = tokio::time::timeout(deadline.remaining(), states.wait_for(|state| has_none(state))).await;
    if matches!(released, Ok(Ok(_))) { Ok(()) } else { Err(Fault::Unknown) }
}

/// Waits until a replica has confirmed the request, or has left all of `ranges`.
async fn ask_replica(
    tiering: &Tiering,
    replica: NodeId,
    request: &[u8],
    ranges: &BTreeSet<RangeId>,
    deadline: Deadline,
) -> Result<(), Fault> {
    let confirmed = async {
        while !request_settle(tiering, replica, request, deadline).await {
            if deadline.has_passed() {
                return Err(Fault::Unknown);
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    };
    let excluded = async {
        tokio::time::sleep(LATE_AFTER).await;
        let ranges = Arc::new(ranges.clone());
        tiering.settle_calls.late.lock().push((replica, Arc::downgrade(&ranges)));
        let mut states = tiering.base.control.watch();
        let left = states.wait_for(|state| members_of(state, &ranges).all(|node| node != replica));
        left.await.map(drop).map_err(|_| Fault::Unknown)
    };
    tokio::select! {
    biased;
    result = confirmed => result,
    result = excluded => result,
    }
}

/// Keeps only the promotions whose pending members have all their records on disk. The others are checked again later.
pub(crate) async fn ready(tiering: &Tiering, changes: Vec<Change>) -> Vec<Change> {
    let has_rows = tiering.stores.local().next().is_some()
        || (tiering.stores.journal.is_some() && tiering.engine().is_some_and(Engine::has_tiers));
    let replicas = changes.iter().filter(|_| has_rows).map(|change| change.member.node).collect();
    let request = SettleRequest { backend: Backend::Memory, locations: Vec::new(), all: true, removals: true };
    let late = ask_once(tiering, replicas, &request, Deadline::after(READY_MAX)).await;
    changes.into_iter().filter(|change| !late.contains(&change.member.node)).collect()
}

/// Returns the members of `ranges`, including this node, whose disks are not up to date with a space by the deadline.
/// `with_backend` also waits for their deletions from a shared backend.
pub(super) async fn lagging_members(
    tiering: &Tiering,
    space: (NamespaceId, Backend),
    ranges: &BTreeSet<RangeId>,
    with_backend: bool,
    deadline: Deadline,
) -> BTreeSet<NodeId> {
    let members = members_of(&tiering.base.control.state(), ranges).collect();
    let request = SettleRequest { removals: with_backend, ..SettleRequest::of_space(space) };
    ask_once(tiering, members, &request, deadline).await
}

/// Returns the nodes that do not confirm a request. No client waits for them, so they are not reported to the leader.
async fn ask_once(
    tiering: &Tiering,
    nodes: BTreeSet<NodeId>,
    request: &SettleRequest,
    deadline: Deadline,
) -> BTreeSet<NodeId> {
    let (encoded, me) = (&encode(request).unwrap_or_default(), tiering.base.control.node_id());
    let asked = nodes.into_iter().map(|node| async move {
        let has_confirmed = match Some(node) == me {
            true => settle(tiering, request, deadline).await.is_ok() && !deadline.has_passed(),
            false => request_settle(tiering, node, encoded, deadline).await,
        };
        (!has_confirmed).then_some(node)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns the in-sync and pending members of `ranges`. A node occurs once for each of its ranges.
fn members_of(state: &ClusterState, ranges: &BTreeSet<RangeId>) -> impl Iterator<Item = NodeId> {
    let records = ranges.iter().filter_map(|range| state.range(*range));
    records.flat_map(|record| record.in_sync.iter().chain(&record.pending)).map(|member| member.node)
}

/// Sends a `Settle` request to a replica and returns whether the replica confirmed it.
async fn request_settle(tiering: &Tiering, replica: NodeId, request: &[u8], deadline: Deadline) -> bool {
    let state = tiering.base.control.state();
    let (Some(callers), Some(record)) = (tiering.disk_callers(), state.nodes.get(&replica)) else {
        return false;
    };

    let caller = callers.to(&record.addresses.rpc, Channel::Data, Some(replica));
    caller.call(Method::Settle, request, deadline).await.is_ok()
}

pub(crate) async fn serve(tiering: &Tiering, body: &Bytes, deadline: Deadline) -> Result<Vec<u8>, Fault> {
    settle(tiering, &decode(body).map_err(|_| Fault::Malformed)?, deadline).await?;
    if deadline.has_passed() { Err(Fault::DeadlinePassed) } else { encode(&()).map_err(|_| Fault::Malformed) }
}

/// Brings this node's disks up to date, as far as the request asks.
async fn settle(tiering: &Tiering, request: &SettleRequest, deadline: Deadline) -> Result<(), Fault> {
    let (engine, backend) = (tiering.engine().ok_or(Fault::NotFormed)?, request.backend);
    match request.locations.first() {
        Some(&(namespace, _)) if request.all => {
            write_owed(tiering, engine, &engine.unwritten_in(namespace, backend), deadline).await?;
            match tiering.stores.store_of(backend.into()) {
                Some(store) if store.is_shared() && !request.removals => {
                    removals::settled(tiering, Rows::Journal, deadline).await
                }
                _ => removals::settled_in(tiering, namespace, backend, deadline).await,
            }
        }
        Some(_) => {
            let locations: Vec<_> = request
                .locations
                .iter()
                .map(|&(namespace, hash)| RecordLocation { namespace, backend, hash })
                .collect();
            write_owed(tiering, engine, &locations, deadline).await?;
            let valueless: Vec<_> =
                locations.iter().flat_map(|location| engine.valueless(*location, tiering.base.clock.now())).collect();
            for records in valueless.chunks(FETCHES_MAX) {
                let writes: Vec<_> =
                    records.iter().map(|record| write_valueless(tiering, engine, record, deadline)).collect();
                try_join_all(writes).await?;
            }
            removals::settled_at(tiering, backend, &locations, request.removals, deadline).await
        }
        None => {
            write_all(tiering, engine, deadline).await?;
            for (served, store) in tiering.stores.served() {
                if !store.is_shared() {
                    removals::settled(tiering, served, deadline).await?;
                }
            }
            removals::settled(tiering, Rows::Journal, deadline).await
        }
    }
}

async fn write_all(tiering: &Tiering, engine: &Engine, deadline: Deadline) -> Result<(), Fault> {
    let mut after = None;
    while !deadline.has_passed() {
        let locations = engine.unwritten_locations(after, LOCATIONS_MAX);
        after = locations.last().copied();
        if locations.is_empty() || !write_owed(tiering, engine, &locations, deadline).await? {
            break;
        }
    }
    // Other tasks may still be writing rows, each under its key's lock. Acquiring all key locks waits for them to finish.
    drop(tiering.stores.lock_all().await);
    Ok(())
}

/// Writes the rows at `locations`, and returns whether the disk took all of them.
///
/// # Errors
/// `Busy` if the disk has not taken all (rule R6).
async fn write_owed(
    tiering: &Tiering,
    engine: &Engine,
    locations: &[RecordLocation],
    deadline: Deadline,
) -> Result<bool, Fault> {
    let is_written = write(tiering, engine, locations, deadline).await;
    if is_written || FailPoint::ConfirmRefusedRows.is_set() { Ok(is_written) } else { Err(Fault::Busy) }
}
