//! The inputs of a placement. Nodes are identified by their index in the list of candidates, which is sorted by id.

use crate::{
    ids::RangeId,
    key::range_start,
    ring::{
        quota::Quota,
        table::{Table, Walk},
    },
};

pub(super) struct Inputs {
    pub(super) table: Table,
    pub(super) quotas: Vec<Quota>,
    /// The zone index of each node.
    pub(super) zones: Vec<usize>,
    pub(super) zone_count: usize,
    pub(super) range_bits: u8,
    /// The number of replicas per range, which is at most the number of nodes.
    pub(super) replicas: usize,
    /// The previous replicas of each range that are still on candidate nodes.
    pub(super) previous: Option<Vec<Vec<usize>>>,
}

/// The set of nodes to which rebalancing may move a range's replica.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// Nodes that already hold a replica of the range, so that no data has to move.
    Holders,
    /// Nodes that come before the replica's current node, clockwise from the start of the range. Consistent hashing
    /// prefers these nodes.
    Before,
    /// All nodes.
    Anywhere,
}

/// Selects one of a node's two load thresholds: its fair share or its maximum.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Bound {
    /// The node's fair share, rounded down.
    Floor,
    /// The node's maximum load.
    Cap,
}

impl Inputs {
    pub(super) fn ranges(&self) -> usize {
        1 << self.range_bits
    }

    pub(super) fn nodes(&self) -> usize {
        self.quotas.len()
    }

    /// Returns all nodes in clockwise order from the start of `range`.
    pub(super) fn walk(&self, range: usize) -> Walk<'_> {
        self.table.walk(range_start(RangeId(range as u16), self.range_bits))
    }

    /// Returns the range's previous replicas, with the primary first.
    pub(super) fn previous(&self, range: usize) -> &[usize] {
        self.previous.as_ref().map_or(&[], |previous| &previous[range])
    }

    /// Returns whether `owners` satisfy the zone rule: they are all in different zones, or they cover every zone.
    pub(super) fn is_spread(&self, owners: &[usize]) -> bool {
        self.are_spread(owners.iter().copied())
    }

    /// Returns whether the replicas in `owners` are still spread across zones (see `is_spread`) after node `more` is
    /// added.
    pub(super) fn is_spread_with(&self, owners: &[usize], more: usize) -> bool {
        self.are_spread(owners.iter().copied().chain([more]))
    }

    /// Returns whether the replicas in `owners` are still spread across zones (see `is_spread`) after node `new`
    /// replaces `old`.
    pub(super) fn is_spread_after(&self, owners: &[usize], old: usize, new: usize) -> bool {
        self.are_spread(owners.iter().map(|owner| if *owner == old { new } else { *owner }))
    }

    fn are_spread(&self, owners: impl Iterator<Item = usize> + Clone) -> bool {
        let zone = |owner: usize| self.zones[owner];
        let is_first_of_its_zone =
            |(at, owner): &(usize, usize)| !owners.clone().take(*at).any(|other| zone(other) == zone(*owner));
        let zones = owners.clone().enumerate().filter(is_first_of_its_zone).count();
        zones >= owners.clone().count().min(self.zone_count)
    }
}
