//! The epoch of a range never decreases, either within a node's process or in the replicated state.

use std::collections::BTreeMap;

use ringhold_model::{Epoch, NodeId, RangeId};

use super::Running;
use crate::{determinism::now_ms, world::World};

/// The highest epoch of each range so far, for each node incarnation and, under `None`, for the replicated state.
#[derive(Default)]
pub(super) struct Epochs {
    seen: BTreeMap<(Option<(NodeId, u64)>, RangeId), Epoch>,
}

impl Epochs {
    pub(super) fn check(&mut self, world: &World, running: &[Running<'_>]) -> Vec<String> {
        let mut found = Vec::new();
        let mut take = |who, range, epoch: Epoch| {
            let highest = self.seen.entry((who, range)).or_insert(epoch);
            if epoch < *highest {
                found.push(format!("{} {who:?} {range:?} went back from {highest:?} to {epoch:?}", now_ms()));
            }
            *highest = epoch.max(*highest);
        };
        for (at, record) in world.state().ranges.iter().enumerate() {
            take(None, RangeId(at as u16), record.epoch);
        }
        for process in running {
            for status in &process.ranges {
                take(Some((process.machine.id, process.machine.boot)), status.range, status.epoch);
            }
        }
        found
    }
}
