//! The account of who contributed to an answer.

use std::collections::BTreeSet;

use ringhold_model::{NodeId, RangeId};

use crate::cache::view::View;

/// Who contributed to an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Nodes that should have contributed.
    pub nodes_total: usize,
    /// Ranges that should have.
    pub ranges_total: usize,
    /// Ranges that did.
    pub ranges_done: usize,
    /// Nodes with ranges that did not.
    pub missing: BTreeSet<NodeId>,
}

impl Coverage {
    /// Nothing is missing.
    #[inline]
    pub fn whole(view: &View) -> Self {
        let (nodes_total, ranges) = (view.holders(), view.ranges());
        Self { nodes_total, ranges_total: ranges, ranges_done: ranges, missing: BTreeSet::new() }
    }

    /// The owners of these hashes did not answer for them.
    pub fn without(view: &View, lost: impl Iterator<Item = u64>) -> Self {
        let lost: BTreeSet<RangeId> = lost.map(|hash| view.state.range_of(hash)).collect();
        Self {
            ranges_done: view.ranges().saturating_sub(lost.len()),
            missing: lost.iter().filter_map(|range| view.route_of(*range).primary).collect(),
            ..Self::whole(view)
        }
    }

    /// True when nothing is missing.
    #[inline]
    pub fn is_complete(&self) -> bool {
        self.missing.is_empty() && self.ranges_done == self.ranges_total
    }

    /// Nodes that contributed all they hold.
    #[inline]
    pub fn nodes_done(&self) -> usize {
        self.nodes_total.saturating_sub(self.missing.len())
    }

    /// The account of several calls that make up one answer: what was missing in any of them is missing.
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
