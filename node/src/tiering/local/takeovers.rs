//! Keeps a new primary from acknowledging writes from memory until the disks have those of its predecessor. It cannot know
//! how old they are, and a crash may lose only one second of writes.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use ringhold_engine::{Engine, RecordLocation};
use ringhold_model::{Epoch, NamespaceId, RangeId, cluster::ClusterState, config::Backend};
use ringhold_rpc::Deadline;

use super::replicas::lagging_members;
use crate::tiering::Tiering;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

type Space = (NamespaceId, Backend);

/// The ranges that this node leads, and how far their members' disks have caught up since it took them over.
#[derive(Debug, Default)]
pub(crate) struct Takeovers(Mutex<Led>);

#[derive(Debug, Default)]
struct Led {
    /// The latest epoch of each range that has been noticed.
    epochs: BTreeMap<RangeId, Epoch>,
    /// The ranges in which a disk may still lack a space's writes from an earlier epoch.
    unconfirmed: BTreeMap<Space, BTreeSet<RangeId>>,
}

impl Takeovers {
    /// Returns whether the disks have all writes of a location's space and range from before the range's current epoch.
    pub(crate) fn is_confirmed(&self, state: &ClusterState, location: RecordLocation) -> bool {
        let (range, led) = (state.range_of(location.hash), self.0.lock());
        state.range(range).is_some_and(|record| led.epochs.get(&range) == Some(&record.epoch))
            && led
                .unconfirmed
                .get(&(location.namespace, location.backend))
                .is_none_or(|ranges| !ranges.contains(&range))
    }
}

/// Confirms each range that this node takes over.
pub(super) async fn run(tiering: &Tiering) {
    let mut states = tiering.base.control.watch();
    loop {
        let state = states.borrow_and_update().clone();
        let engine = tiering.engine();
        let unconfirmed = engine.map(|engine| notice(tiering, engine, &state));
        join_all(unconfirmed.into_iter().flatten().map(|(space, ranges)| confirm(tiering, space, ranges))).await;
        let is_done = engine.is_some() && tiering.takeovers.0.lock().unconfirmed.is_empty();
        tokio::select! {
            biased;
            Ok(()) = states.changed() => {}
            () = tokio::time::sleep(RETRY_INTERVAL), if !is_done => {}
            else => return,
        }
    }
}

/// Records the ranges that this node has taken over, and returns all that are unconfirmed.
fn notice(tiering: &Tiering, engine: &Engine, state: &ClusterState) -> BTreeMap<Space, BTreeSet<RangeId>> {
    let me = tiering.base.control.node_id().unwrap_or_default();
    let Led { epochs, unconfirmed } = &mut *tiering.takeovers.0.lock();
    let new =
        state.primaries_of(me).filter(|(range, record)| epochs.insert(*range, record.epoch) != Some(record.epoch));
    let new: Vec<RangeId> = new.map(|(range, _)| range).collect();
    for namespace in state.namespaces.keys().filter(|namespace| !new.is_empty() && engine.defers_rows(**namespace)) {
        for (backend, _) in
            tiering.stores.served().filter(|(backend, _)| engine.has_had_local_rows(*namespace, *backend))
        {
            unconfirmed.entry((*namespace, backend)).or_default().extend(&new);
        }
    }
    unconfirmed.retain(|(namespace, _), ranges| {
        ranges.retain(|range| state.range(*range).is_some_and(|record| record.primary == Some(me)));
        !ranges.is_empty() && state.namespaces.contains_key(namespace)
    });
    unconfirmed.clone()
}

/// Asks the members of `ranges` about a space, and keeps only the ranges with a disk that is behind.
async fn confirm(tiering: &Tiering, space: Space, mut ranges: BTreeSet<RangeId>) {
    let lagging = lagging_members(tiering, space, &ranges, false, Deadline::after(CALL_TIMEOUT)).await;
    // A member may have been excluded meanwhile.
    let state = tiering.base.control.state();
    ranges.retain(|range| {
        let mut members =
            state.range(*range).into_iter().flat_map(|record| record.in_sync.iter().chain(&record.pending));
        members.any(|member| lagging.contains(&member.node))
    });
    let unconfirmed = &mut tiering.takeovers.0.lock().unconfirmed;
    if ranges.is_empty() {
        unconfirmed.remove(&space);
    } else {
        unconfirmed.insert(space, ranges);
    }
}
