//! Records the times at which a range lost its data because none of its members was still running. The other invariants
//! excuse values that are missing after such a loss. In a run whose clients only read, and in a lossless one, the loss
//! itself is a violation: only one node or zone fails at a time, or the nodes save their ranges.

use std::collections::BTreeMap;

use ringhold_model::{NodeId, RangeId, cluster::RangeRecord, config::Strategy};

use crate::{determinism::now_ms, scenario::Storage, world::World};

/// For each range, its number of resets and whether a running node had its data at the last check.
#[derive(Default)]
pub(super) struct Invariant {
    ranges: BTreeMap<RangeId, (u32, bool)>,
}

pub(super) fn check(seen: &mut Invariant, world: &mut World) -> Vec<String> {
    let (state, mut found) = (world.state(), Vec::new());
    for (at, record) in state.ranges.iter().enumerate() {
        let (range, is_held) = (RangeId(at as u16), is_held(world, record));
        let (resets, was_held) = seen.ranges.insert(range, (record.resets, is_held)).unwrap_or((0, is_held));
        let is_lost = match world.scenario.storage {
            None => resets != record.resets || (was_held && !is_held),
            Some(Storage::Shared(Strategy::WriteThrough)) => false,
            // Nodes without rows do not wait for each other, so only the history can tell whether a reset has lost anything.
            Some(_) if world.scenario.is_lossless => false,
            Some(_) => resets != record.resets && !is_restored(world, record),
        };
        if is_lost {
            world.losses.add(range, now_ms());
            world.trace.log(now_ms(), "lost", &range);
            if world.scenario.is_idle || world.scenario.is_lossless {
                found.push(format!("{} {range:?} lost its data although a replica should have survived", now_ms()));
            }
        }
    }
    found
}

/// Returns whether the range's last reset was the start of its last member, which restores its rows.
fn is_restored(world: &World, record: &RangeRecord) -> bool {
    record
        .in_sync
        .iter()
        .any(|member| world.state().nodes[&member.node].incarnation.is_some_and(|run| run.0 == member.membership.0))
}

/// Returns whether any in-sync member of the range still has its data, in memory or in a file that is not void.
fn is_held(world: &World, record: &RangeRecord) -> bool {
    record.in_sync.iter().any(|member| has_data(world, member.node))
}

fn has_data(world: &World, node: NodeId) -> bool {
    let known = world.state().nodes.get(&node).map(|node| node.boot);
    let machine = world.nodes.iter().find(|machine| machine.id == node);
    machine.is_some_and(|machine| {
        let has_file = machine.saved.as_ref().is_some_and(|(boot, _)| Some(*boot) >= known);
        has_file || (machine.process.is_some() && Some(machine.boot) == known)
    })
}
