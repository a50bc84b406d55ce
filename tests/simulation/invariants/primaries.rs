//! At most one node serves a range as its primary at any moment, and only members serve reads for it. A node that was
//! removed from a range has either stopped serving it or has no lease.

use std::collections::BTreeMap;

use ringhold_model::{NodeId, RangeId};

use super::Running;
use crate::{determinism::now_ms, world::World};

pub(super) fn check(world: &World, running: &[Running<'_>]) -> Vec<String> {
    let state = world.state();
    let mut serving: BTreeMap<RangeId, Vec<NodeId>> = BTreeMap::new();
    let mut found = Vec::new();
    for Running { machine, ranges, .. } in running.iter().filter(|process| process.has_lease) {
        for status in ranges.iter().filter(|status| status.answers) {
            let members = state.range(status.range).map_or(&[][..], |record| &record.in_sync);
            if !members.iter().any(|member| Some(*member) == status.member) {
                found.push(format!("{} {:?} answers for {:?} of {members:?}", now_ms(), machine.id, status.range));
            }
            if status.is_open {
                serving.entry(status.range).or_default().push(machine.id);
            }
        }
    }
    let several = serving.into_iter().filter(|(_, nodes)| nodes.len() > 1);
    found.extend(several.map(|(range, nodes)| format!("{} {range:?} is served by {nodes:?}", now_ms())));
    found
}
