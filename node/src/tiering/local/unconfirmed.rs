//! Tracks the removals whose rows a replica's disk may still have (rule R3).
//!
//! The primary's record no longer shows such a row, so a later write of the key would not wait for its deletion. Until all disks
//! have confirmed, the writes in the same space and range therefore ask the replicas about their own keys.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_model::{NamespaceId, RangeId, config::Backend};
use ringhold_rpc::Deadline;

use crate::tiering::Tiering;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

type Space = (NamespaceId, Backend);
/// A space and one of its ranges, or all of them.
type Scope = (Space, Option<RangeId>);

/// The unconfirmed removals. There is at most one entry for each space and range.
#[derive(Debug, Default)]
pub(crate) struct Unconfirmed(Mutex<BTreeMap<Scope, Counts>>);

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

    /// Returns whether a replica may still have rows of removed items. `range` is called only if the space has any.
    pub(crate) fn covers(&self, space: Space, range: impl FnOnce() -> RangeId) -> bool {
        let scopes = self.0.lock();
        match scopes.range((space, None)..=(space, Some(RangeId(u16::MAX)))).next() {
            Some(((_, first), _)) => first.is_none() || scopes.contains_key(&(space, Some(range()))),
            None => false,
        }
    }

    fn update(&self, scope: Scope, change: impl FnOnce(&mut Counts)) {
        let mut scopes = self.0.lock();
        let counts = scopes.entry(scope).or_default();
        change(counts);
        if *counts == Counts::default() {
            scopes.remove(&scope);
        }
    }

    /// Returns the number of failed removals in each range, by space.
    fn failed(&self) -> BTreeMap<Space, BTreeMap<Option<RangeId>, u64>> {
        let mut spaces = BTreeMap::<_, BTreeMap<_, _>>::new();
        for ((space, range), counts) in self.0.lock().iter().filter(|(_, counts)| counts.failed > 0) {
            spaces.entry(*space).or_default().insert(*range, counts.failed);
        }
        spaces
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
    let control = &tiering.base.control;
    loop {
        tiering.base.pace.next(RETRY_INTERVAL).await;
        for (space, failed) in tiering.unconfirmed.failed() {
            let (state, me) = (control.state(), control.node_id().unwrap_or_default());
            let mut ranges: BTreeSet<_> = failed.keys().flatten().copied().collect();
            if failed.contains_key(&None) {
                ranges.extend(state.primaries_of(me).map(|(range, _)| range));
            }
            if tiering.settle_space(space, ranges, Deadline::after(CALL_TIMEOUT)).await.is_ok() {
                for (range, count) in failed {
                    tiering.unconfirmed.update((space, range), |counts| counts.failed -= count);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_covers_only_its_scope_and_only_until_it_is_confirmed() {
        let (all, own, other) =
            (Unconfirmed::default(), (NamespaceId(1), Backend::Memory), (NamespaceId(2), Backend::Memory));
        let covered = || [(own, 3), (own, 4), (other, 3)].map(|(space, range)| all.covers(space, || RangeId(range)));
        let invalidation = all.begin(own, None);
        assert_eq!(covered(), [true, true, false]);
        invalidation.confirm();
        assert_eq!(covered(), [false; 3]);
        drop(all.begin(own, Some(RangeId(3))));
        all.begin(own, Some(RangeId(3))).confirm();
        assert_eq!(covered(), [true, false, false]);
    }
}
