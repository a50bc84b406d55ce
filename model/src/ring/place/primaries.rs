//! Assigns the primary of every range.

use super::inputs::{Bound, Inputs, Reach};
use crate::ring::quota::Quota;

/// Returns the primary of each range. Every node ends up between its `primaries_floor` and its `primaries_cap`.
pub(super) fn assign(inputs: &Inputs) -> Vec<usize> {
    let kept = (0..inputs.ranges()).map(|range| inputs.previous(range).first().copied());
    let mut assignment = PrimaryAssignment { inputs, primaries: kept.collect(), load: vec![0; inputs.nodes()] };
    for node in assignment.primaries.iter().flatten() {
        assignment.load[*node] += 1;
    }
    assignment.fill();
    assignment.settle();
    assignment.primaries.into_iter().flatten().collect()
}

struct PrimaryAssignment<'a> {
    inputs: &'a Inputs,
    primaries: Vec<Option<usize>>,
    load: Vec<u64>,
}

impl PrimaryAssignment<'_> {
    /// Assigns a primary to each range that has none: the first node, clockwise from the start of the range, that is
    /// below its maximum load. Such a node always exists, because the maximum loads add up to at least the number of
    /// ranges.
    ///
    /// If there is a previous placement, nodes below their fair share are preferred, which saves moving primaries to
    /// them later.
    fn fill(&mut self) {
        let bounds: &[Bound] = if self.inputs.previous.is_some() { &[Bound::Floor, Bound::Cap] } else { &[Bound::Cap] };
        for range in 0..self.primaries.len() {
            if self.primaries[range].is_none() {
                let first_below = |bound: &Bound| self.inputs.walk(range).find(|node| self.is_below(*node, *bound));
                let node = bounds.iter().find_map(first_below);
                self.primaries[range] = node;
                node.into_iter().for_each(|node| self.load[node] += 1);
            }
        }
    }

    /// Balances the primaries, so that each node ends up between its floor (its fair share, rounded down) and its cap
    /// (its maximum load).
    ///
    /// Nodes below their floor take ranges first from nodes above their cap, and then from nodes above their floor.
    /// This always fills them, because the floors add up to at most the number of ranges. Finally, nodes that are still
    /// above their cap give ranges away.
    fn settle(&mut self) {
        for donors in [Bound::Cap, Bound::Floor] {
            for reach in [Reach::Holders, Reach::Before, Reach::Anywhere] {
                self.sweep(donors, Bound::Floor, reach);
            }
        }
        for reach in [Reach::Holders, Reach::Anywhere] {
            self.sweep(Bound::Cap, Bound::Cap, reach);
        }
    }

    /// Moves primaries from nodes whose load is above the threshold `donors` to nodes whose load is below the threshold
    /// `takers`. `reach` limits which nodes may receive a range.
    fn sweep(&mut self, donors: Bound, takers: Bound, reach: Reach) {
        if !(0..self.load.len()).any(|node| self.is_below(node, takers)) {
            return;
        }
        for range in 0..self.primaries.len() {
            let Some(donor) = self.primaries[range].filter(|node| self.load[*node] > self.bound(*node, donors)) else {
                continue;
            };
            if let Some(taker) = self.taker(range, donor, takers, reach) {
                self.load[donor] -= 1;
                self.load[taker] += 1;
                self.primaries[range] = Some(taker);
            }
        }
    }

    fn taker(&self, range: usize, donor: usize, takers: Bound, reach: Reach) -> Option<usize> {
        let may_take = |node: &usize| *node != donor && self.is_below(*node, takers);
        match reach {
            Reach::Holders => self.inputs.previous(range).iter().copied().find(may_take),
            Reach::Before => self.inputs.walk(range).take_while(|node| *node != donor).find(may_take),
            Reach::Anywhere => self.inputs.walk(range).find(may_take),
        }
    }

    fn is_below(&self, node: usize, bound: Bound) -> bool {
        self.load[node] < self.bound(node, bound)
    }

    fn bound(&self, node: usize, bound: Bound) -> u64 {
        let Quota { primaries_floor, primaries_cap, .. } = self.inputs.quotas[node];
        match bound {
            Bound::Floor => primaries_floor,
            Bound::Cap => primaries_cap,
        }
    }
}
