//! Assigns the non-primary replicas of every range.

use super::{
    augment,
    inputs::{Bound, Inputs, Reach},
};
use crate::ring::quota::Quota;

/// The maximum number of failed attempts to keep a range's replicas in different zones by moving other replicas. Each
/// attempt scans the whole placement, and repeated failures mean that the nodes' weights make it impossible.
const ZONE_SEARCHES_MAX: usize = 64;

/// Returns the replicas of each range, starting with its given primary. No node exceeds its `members_cap`.
pub(super) fn assign<'a>(inputs: &'a Inputs, primaries: &[usize]) -> ReplicaAssignment<'a> {
    let owners = primaries.iter().map(|primary| vec![*primary]).collect();
    let mut assignment = ReplicaAssignment { inputs, owners, load: vec![0; inputs.nodes()], failed_zone_searches: 0 };
    for primary in primaries {
        assignment.load[*primary] += 1;
    }
    if inputs.replicas > 1 {
        assignment.keep();
        assignment.shrink();
        assignment.trim();
        assignment.fill();
        assignment.settle();
    }
    assignment
}

/// An assignment in progress: the replicas of each range, and the number of replicas on each node.
pub(super) struct ReplicaAssignment<'a> {
    pub(super) inputs: &'a Inputs,
    pub(super) owners: Vec<Vec<usize>>,
    pub(super) load: Vec<u64>,
    failed_zone_searches: usize,
}

impl ReplicaAssignment<'_> {
    /// Keeps each range's previous replicas, unless that would put them into too few zones. A range with a new primary
    /// may then have one replica too many.
    fn keep(&mut self) {
        for range in 0..self.owners.len() {
            let primary = self.owners[range][0];
            let others = || self.inputs.previous(range).iter().copied().filter(move |node| *node != primary);
            let all: Vec<_> = [primary].into_iter().chain(others()).collect();
            // If the previous replicas together span enough zones, keep them all. Checking them one at a time would
            // reject the second replica of zones (a, a, b), although the three together are valid in a cluster with two
            // zones.
            let all_fit = self.inputs.is_spread(&all);
            for node in others() {
                if all_fit || self.inputs.is_spread_with(&self.owners[range], node) {
                    self.add(range, node);
                }
            }
        }
    }

    /// Removes replicas from ranges that have too many. The first priority is to keep the remaining replicas spread
    /// across zones. The second is to unload the node that is furthest above its fair share.
    fn shrink(&mut self) {
        for range in 0..self.owners.len() {
            while self.owners[range].len() > self.inputs.replicas {
                let owners = &self.owners[range];
                let surplus = |node: usize| self.load[node] as i64 - self.inputs.quotas[node].members_floor as i64;
                let stays_spread = |at: usize| {
                    let others: Vec<_> = owners.iter().copied().filter(|node| *node != owners[at]).collect();
                    self.inputs.is_spread(&others)
                };
                let goes = (1..owners.len()).max_by_key(|at| (stays_spread(*at), surplus(owners[*at]), *at));
                self.remove(range, goes.unwrap_or(owners.len() - 1));
            }
        }
    }

    /// Removes non-primary replicas from nodes that are above their maximum load. This is enough, because a node's
    /// primaries alone never exceed that maximum.
    fn trim(&mut self) {
        for range in (0..self.owners.len()).rev() {
            for at in (1..self.owners[range].len()).rev() {
                let node = self.owners[range][at];
                if self.load[node] > self.bound(node, Bound::Cap) {
                    self.remove(range, at);
                }
            }
        }
    }

    fn fill(&mut self) {
        for count in 1..self.inputs.replicas {
            for range in 0..self.owners.len() {
                if self.owners[range].len() == count {
                    self.add_one(range);
                }
            }
        }
    }

    /// Adds one replica to `range`. It keeps the range's replicas spread across zones if the nodes' maximum loads allow
    /// that, and otherwise ignores zones.
    fn add_one(&mut self, range: usize) {
        if let Some(node) = self.next_within_zone_rule(range) {
            return self.add(range, node);
        }
        if self.failed_zone_searches < ZONE_SEARCHES_MAX {
            if augment::exchange(self, range, augment::Zones::Apart) {
                return;
            }
            self.failed_zone_searches += 1;
        }
        let has_room = |node: &usize| self.may_take(range, *node, Bound::Cap);
        let before = self.inputs.previous(range).iter().copied().find(has_room);
        match before.or_else(|| self.inputs.walk(range).find(has_room)) {
            Some(node) => self.add(range, node),
            None => {
                let found = augment::exchange(self, range, augment::Zones::Ignored);
                debug_assert!(found, "the caps add up to all copies, so an exchange makes room");
            }
        }
    }

    /// Returns the first node, clockwise from the start of `range`, that is below its maximum load and keeps the
    /// range's replicas spread across zones. If there is a previous placement, nodes below their fair share are
    /// preferred.
    fn next_within_zone_rule(&self, range: usize) -> Option<usize> {
        let bounds: &[Bound] = if self.inputs.previous.is_some() { &[Bound::Floor, Bound::Cap] } else { &[Bound::Cap] };
        let first_below = |bound: &Bound| {
            let fits = |node: &usize| {
                self.may_take(range, *node, *bound) && self.inputs.is_spread_with(&self.owners[range], *node)
            };
            self.inputs.walk(range).find(fits)
        };
        bounds.iter().find_map(first_below)
    }

    /// Moves replicas from nodes above their fair share to nodes below theirs, as long as each range stays spread
    /// across zones.
    fn settle(&mut self) {
        for reach in [Reach::Before, Reach::Anywhere] {
            for range in 0..self.owners.len() {
                for at in 1..self.owners[range].len() {
                    self.settle_one(range, at, reach);
                }
            }
        }
    }

    fn settle_one(&mut self, range: usize, at: usize, reach: Reach) {
        let owners = &self.owners[range];
        let donor = owners[at];
        if self.load[donor] <= self.bound(donor, Bound::Floor) || !self.is_any_below_floor() {
            return;
        }
        let fits = |node: &usize| {
            self.may_take(range, *node, Bound::Floor) && self.inputs.is_spread_after(owners, donor, *node)
        };
        let may_pass = |node: &usize| reach != Reach::Before || *node != donor;
        if let Some(taker) = self.inputs.walk(range).take_while(may_pass).find(fits) {
            self.owners[range][at] = taker;
            self.load[donor] -= 1;
            self.load[taker] += 1;
        }
    }

    fn is_any_below_floor(&self) -> bool {
        (0..self.load.len()).any(|node| self.load[node] < self.bound(node, Bound::Floor))
    }

    fn may_take(&self, range: usize, node: usize, bound: Bound) -> bool {
        self.load[node] < self.bound(node, bound) && !self.owners[range].contains(&node)
    }

    pub(super) fn has_room(&self, node: usize) -> bool {
        self.load[node] < self.bound(node, Bound::Cap)
    }

    pub(super) fn add(&mut self, range: usize, node: usize) {
        self.owners[range].push(node);
        self.load[node] += 1;
    }

    pub(super) fn remove(&mut self, range: usize, at: usize) {
        let node = self.owners[range].remove(at);
        self.load[node] -= 1;
    }

    fn bound(&self, node: usize, bound: Bound) -> u64 {
        let Quota { members_floor, members_cap, .. } = self.inputs.quotas[node];
        match bound {
            Bound::Floor => members_floor,
            Bound::Cap => members_cap,
        }
    }
}
