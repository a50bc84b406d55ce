//! A node starts from whatever a crash has left on its disk.

use crate::{determinism::now_ms, machines::NodeMachine, world::World};

pub(super) fn check(world: &World) -> Vec<String> {
    let failure = |machine: &NodeMachine| {
        Some(format!("{} {:?} does not start again: {}", now_ms(), machine.id, machine.disk.start_failure()?))
    };
    world.nodes.iter().filter_map(failure).collect()
}
