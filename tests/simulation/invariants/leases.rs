//! The leader knows of every lease that a node holds. Otherwise it could take a role from a node that is still serving.

use super::Running;
use crate::{control::Control, determinism::now_ms, world::World};

pub(super) fn check(world: &World, running: &[Running<'_>]) -> Vec<String> {
    let Control::Authority(authority, _) = &world.control else { return Vec::new() };
    let holders = running.iter().filter(|process| process.has_lease).map(|process| process.machine.id);
    let forgotten = holders.filter(|id| !authority.may_hold(*id));
    forgotten.map(|id| format!("{} {id:?} has a lease that the leader takes for ended", now_ms())).collect()
}
