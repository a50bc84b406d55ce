//! No node exceeds its limits, except by the records that a new primary had to accept during a takeover and has not yet
//! evicted.

use std::collections::BTreeMap;

use ringhold_model::NodeId;

use crate::{determinism::now_ms, world::World};

/// For each node incarnation, the engine's `overdrawn` totals at the last check at which the node was within its
/// limits. These totals count the records and bytes that the engine has accepted beyond its limits.
#[derive(Default)]
pub(super) struct Invariant(BTreeMap<(NodeId, u64), (u64, u64)>);

impl Invariant {
    pub(super) fn check(&mut self, world: &World) -> Vec<String> {
        let mut found = Vec::new();
        for machine in &world.nodes {
            let Some(engine) = machine.process.as_ref().and_then(|process| process.node.engine()) else { continue };
            let (items, bytes) = excess(engine.occupancy(), engine.limits());
            let overdrawn = engine.overdrawn();
            let settled = self.0.entry((machine.id, machine.boot)).or_default();
            if (items, bytes) == (0, 0) {
                *settled = overdrawn;
            } else if items > overdrawn.0 - settled.0 || bytes > overdrawn.1 - settled.1 {
                found.push(format!("{} {:?} holds {items} records and {bytes} bytes too many", now_ms(), machine.id));
            }
        }
        found
    }
}

/// Returns the number of records and bytes above the limits. A limit of 0 means unlimited.
pub(crate) fn excess(held: (u64, u64), most: (u64, u64)) -> (u64, u64) {
    let of = |held: u64, most: u64| if most == 0 { 0 } else { held.saturating_sub(most) };
    (of(held.0, most.0), of(held.1, most.1))
}
