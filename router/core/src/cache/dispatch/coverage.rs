//! Records which nodes and ranges contributed to a response.

use std::collections::BTreeSet;

use ringhold_model::{NodeId, RangeId};

use crate::view::View;

/// The nodes and ranges that contributed to a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// The number of nodes that should have contributed.
    pub nodes_total: usize,
    /// The number of ranges that should have contributed.
    pub ranges_total: usize,
    /// The number of ranges that contributed.
    pub ranges_done: usize,
    /// The nodes that failed to respond for at least one of their ranges.
    pub missing: BTreeSet<NodeId>,
}

impl Coverage {
    /// Returns the coverage of a response to which all ranges contributed.
    #[inline]
    pub fn whole(view: &View) -> Self {
        let (nodes_total, ranges) = (view.holders(), view.ranges());
        Self { nodes_total, ranges_total: ranges, ranges_done: ranges, missing: BTreeSet::new() }
    }

    /// Returns the coverage of a response that lacks the ranges of the key hashes in `lost`.
    pub fn without(view: &View, lost: impl Iterator<Item = u64>) -> Self {
        let lost: BTreeSet<RangeId> = lost.map(|hash| view.state.range_of(hash)).collect();
        Self {
            ranges_done: view.ranges().saturating_sub(lost.len()),
            missing: lost.iter().filter_map(|range| view.route_of(*range).primary).collect(),
            ..Self::whole(view)
        }
    }

    /// Returns whether all nodes and ranges contributed.
    #[inline]
    pub fn is_complete(&self) -> bool {
        self.missing.is_empty() && self.ranges_done == self.ranges_total
    }

    /// Returns the number of nodes that responded for all their ranges.
    #[inline]
    pub fn nodes_done(&self) -> usize {
        self.nodes_total.saturating_sub(self.missing.len())
    }

    /// Merges the coverage of another call for the same response. A node that is missing in either call is missing in
    /// the result.
    pub fn join(&mut self, other: &Self) {
        self.nodes_total = self.nodes_total.max(other.nodes_total);
        self.ranges_done = match self.ranges_total {
            0 => other.ranges_done,
            _ => self.ranges_done.min(other.ranges_done),
        };
        self.ranges_total = self.ranges_total.max(other.ranges_total);
        self.missing.extend(&other.missing);
    }
}
