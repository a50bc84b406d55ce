//! Reservations, which protect part of a namespace from eviction by other namespaces' writes.
//!
//! Like a quota, a reservation applies to the whole cluster and counts each item once. Memory and item limits apply to
//! single nodes and count replicas. This module converts between the two, to decide whether the reservations fit.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use super::state::ClusterState;
use crate::{config::Backend, ids::NodeId, key::DEFAULT_NAMESPACE};

/// The reservation of one namespace on the backend `memory`, across the whole cluster and not counting replicas.
///
/// A field of 0 is unset. A namespace is protected from eviction while its usage is within every field that is set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// The number of reserved bytes, measured as they are charged to items.
    pub memory: u64,
    /// The number of reserved items.
    pub items: u64,
}

/// A report that the reservations do not fit: on some node they would take more than half of the memory limit or item
/// limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overbooking {
    /// The name of the limit in the configuration: `max_memory` or `max_items`.
    pub limit: &'static str,
    /// The sum of all reservations.
    pub reserved: u64,
    /// The largest sum of reservations that would fit.
    pub available: u64,
}

impl ClusterState {
    /// Returns the limits that the reservations exceed on the nodes of the current plan. The list is empty if they fit.
    pub fn overbookings(&self) -> Vec<Overbooking> {
        if self.reservations.is_empty() {
            return Vec::new();
        }
        let Some(default) = self.namespace_id(DEFAULT_NAMESPACE) else { return Vec::new() };
        let (limits, _) = self.config_of(default, Backend::Memory);
        let (part, whole) = self.fullest_node();
        let check = |limit, max: u64, figure: fn(&Reservation) -> u64| {
            let reserved = self.reservations.values().map(figure).fold(0, u64::saturating_add);
            let available = u64::try_from(u128::from(max) * whole / (2 * part)).unwrap_or(u64::MAX);
            (max != 0 && reserved > available).then_some(Overbooking { limit, reserved, available })
        };
        let memory = check("max_memory", limits.max_memory, |reservation| reservation.memory);
        let items = check("max_items", limits.max_items, |reservation| reservation.items);
        memory.into_iter().chain(items).collect()
    }

    /// Returns the fraction of all keys that the plan's fullest node holds, as a primary or as another replica. The
    /// result is a numerator and a denominator. Without a plan the fraction is 1.
    fn fullest_node(&self) -> (u128, u128) {
        let mut ranges = BTreeMap::<NodeId, u64>::new();
        for owner in self.plan.iter().flat_map(|plan| plan.owners.iter().flatten()) {
            *ranges.entry(*owner).or_default() += 1;
        }
        let counts = || ranges.values().copied().map(u128::from);
        let Some(most) = counts().max() else { return (1, 1) };
        let (replicas, nodes, all) = (counts().sum::<u128>(), ranges.len() as u128, self.ranges.len() as u128);
        // Ranges seldom divide evenly among nodes. If the fullest node is within 3 % of the average load, use the
        // average, so that the limit on reservations is the round number that operators expect. The small underestimate
        // is harmless, because reservations may use only half of a node's capacity.
        if most <= replicas.div_ceil(nodes) + replicas / nodes / 32 { (replicas, nodes * all) } else { (most, all) }
    }
}

impl fmt::Display for Overbooking {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { limit, reserved, available } = self;
        let field = limit.replace("max_", "reserved_");
        write!(
            f,
            "the reservations add up to {reserved} {field}, but only {available} fit into half of each node's {limit}, \
             replicas included; lower a reservation, raise {limit} or add nodes"
        )
    }
}
