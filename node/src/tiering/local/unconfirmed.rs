//! Tracks the removals whose rows a replica's disk may still have (rule R3).
//!
//! The primary's record no longer shows such a row, so a later write of the key would not wait for its deletion. Until all disks
//! have confirmed, the writes in the same space and range therefore ask the replicas about their own keys. A new primary does not
//! know its predecessor's removals, and assumes that one has failed.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use ringhold_engine::Engine;
use ringhold_model::{Epoch, NamespaceId, RangeId, config::Backend};
use ringhold_rpc::Deadline;

use super::replicas::lagging_members;
use crate::tiering::Tiering;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

type Space = (NamespaceId, Backend);
/// A space and one of its ranges, or all of them.
type Scope = (Space, Option<RangeId>);
/// The number of failed removals in each scope of one space.
type Failures = BTreeMap<Option<RangeId>, u64>;

/// The unconfirmed removals. There is at most one entry for each space and range.
#[derive(Debug, Default)]
pub(crate) struct Unconfirmed(Mutex<Scopes>);

#[derive(Debug, Default)]
struct Scopes {
    counts: BTreeMap<Scope, Counts>,
    /// The epoch of the latest write to each space and range.
    epochs: BTreeMap<NamespaceId, BTreeMap<(Backend, RangeId), Epoch>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    running: u64,
    failed: u64,
}

/// A running removal. It counts as failed if it is dropped without a confirmation.
pub(crate) struct Removal<'a> {
    all: &'a Unconfirmed,
    scope: Scope,
    is_confirmed: bool,
}

impl Unconfirmed {
    /// Registers a removal in one range of a space, or in all.
    pub(crate) fn begin(&self, space: Space, range: Option<RangeId>) -> Removal<'_> {
        self.update((space, range), |counts| counts.running += 1);
        Removal { all: self, scope: (space, range), is_confirmed: false }
    }

    /// Records a write, and returns whether a replica may still have rows of removed items in its range.
    fn covers(&self, space @ (namespace, backend): Space, range: RangeId, epoch: Epoch) -> bool {
        let Scopes { counts, epochs } = &mut *self.0.lock();
        if epochs.entry(namespace).or_default().insert((backend, range), epoch) != Some(epoch) {
            counts.entry((space, Some(range))).or_default().failed += 1;
        }
        counts.contains_key(&(space, Some(range))) || counts.contains_key(&(space, None))
    }

    fn update(&self, scope: Scope, change: impl FnOnce(&mut Counts)) {
        let scopes = &mut self.0.lock().counts;
        let counts = scopes.entry(scope).or_default();
        change(counts);
        if *counts == Counts::default() {
            scopes.remove(&scope);
        }
    }

    fn failed(&self) -> BTreeMap<Space, Failures> {
        let mut spaces = BTreeMap::<_, Failures>::new();
        for ((space, range), counts) in self.0.lock().counts.iter().filter(|(_, counts)| counts.failed > 0) {
            spaces.entry(*space).or_default().insert(*range, counts.failed);
        }
        spaces
    }
}

impl Tiering {
    /// Returns whether an unconfirmed removal may have left a row of a key on a replica's disk. Call it for writes only.
    pub(crate) fn follows_removal(&self, engine: &Engine, space @ (namespace, backend): Space, hash: u64) -> bool {
        if !engine.has_had_local_rows(namespace, backend) {
            return false;
        }
        let state = self.base.control.state();
        let range = state.range_of(hash);
        state.range(range).is_some_and(|record| self.unconfirmed.covers(space, range, record.epoch))
    }
}

impl Removal<'_> {
    pub(crate) fn confirm(mut self) {
        self.is_confirmed = true;
    }
}

impl Drop for Removal<'_> {
    fn drop(&mut self) {
        self.all.update(self.scope, |counts| {
            counts.running -= 1;
            counts.failed += u64::from(!self.is_confirmed);
        });
    }
}

/// Asks the disks about failed removals until they confirm.
pub(super) async fn run(tiering: &Tiering) {
    loop {
        tiering.base.pace.next(RETRY_INTERVAL).await;
        let state = tiering.base.control.state();
        tiering.unconfirmed.0.lock().epochs.retain(|namespace, _| state.namespaces.contains_key(namespace));
        let failed = tiering.unconfirmed.failed();
        let Some(engine) = tiering.engine().filter(|_| !failed.is_empty()) else { continue };
        // Until a takeover has ended, the predecessor's last removals may not have reached the replicas.
        let open = engine.range_statuses().into_iter().filter(|status| status.is_open);
        let open = open.map(|status| (status.range, status.epoch)).collect();
        join_all(failed.into_iter().map(|(space, failures)| confirm(tiering, space, failures, &open))).await;
    }
}

/// Forgets the failures in the ranges whose disks are now up to date, and in those that have another primary.
async fn confirm(tiering: &Tiering, space: Space, failures: Failures, open: &BTreeSet<(RangeId, Epoch)>) {
    let (state, me) = (tiering.base.control.state(), tiering.base.control.node_id().unwrap_or_default());
    let has_failure = |range: RangeId| failures.contains_key(&None) || failures.contains_key(&Some(range));
    let led: Vec<_> = state.primaries_of(me).filter(|(range, _)| has_failure(*range)).collect();
    let ranges = led.iter().map(|(range, _)| *range).collect();
    let lagging = lagging_members(tiering, space, &ranges, true, Deadline::after(CALL_TIMEOUT)).await;
    let doubtful = led.into_iter().filter(|(range, record)| {
        !open.contains(&(*range, record.epoch))
            || !state.standbys(*range).is_empty()
            || record.in_sync.iter().chain(&record.pending).any(|member| lagging.contains(&member.node))
    });
    for (range, _) in doubtful {
        tiering.unconfirmed.update((space, Some(range)), |counts| counts.failed += 1);
    }
    for (range, count) in failures {
        tiering.unconfirmed.update((space, range), |counts| counts.failed -= count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Space = (NamespaceId(1), Backend::Memory);
    const OTHER: Space = (NamespaceId(2), Backend::Memory);

    fn confirm_failures(all: &Unconfirmed) {
        all.0.lock().counts.clear();
    }

    #[test]
    fn a_removal_covers_only_its_scope_and_only_until_it_is_confirmed() {
        let all = Unconfirmed::default();
        let covered = || [(OWN, 3), (OWN, 4), (OTHER, 3)].map(|(space, n)| all.covers(space, RangeId(n), Epoch(1)));
        covered();
        confirm_failures(&all);
        let invalidation = all.begin(OWN, None);
        assert_eq!(covered(), [true, true, false]);
        invalidation.confirm();
        assert_eq!(covered(), [false; 3]);
        drop(all.begin(OWN, Some(RangeId(3))));
        all.begin(OWN, Some(RangeId(3))).confirm();
        assert_eq!(covered(), [true, false, false]);
    }

    #[test]
    fn each_new_epoch_counts_as_one_failed_removal() {
        let all = Unconfirmed::default();
        for epoch in [Epoch(1), Epoch(2)] {
            assert!(all.covers(OWN, RangeId(3), epoch) && all.covers(OWN, RangeId(3), epoch));
            assert_eq!(all.failed(), [(OWN, [(Some(RangeId(3)), 1)].into())].into());
            confirm_failures(&all);
            assert!(!all.covers(OWN, RangeId(3), epoch));
        }
    }
}
