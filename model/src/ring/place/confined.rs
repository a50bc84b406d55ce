//! Gives a second zone to each range whose replicas are all in one. Such a range is *confined*.
//!
//! The earlier steps try to put all replicas of a range into different zones, and ignore zones once the small ones are
//! full. So some ranges may have taken two replicas there, and have left none for others.
//!
//! Afterwards, a range is confined to a zone only if all nodes outside it are at their caps, and no range has two replicas
//! on them. No placement within the caps confines fewer, and the caps grow with the number of replicas.

use std::collections::BTreeSet;

use super::replicas::ReplicaAssignment;

/// Moves one replica of as many confined ranges as possible to another zone. No primary changes.
pub(super) fn release(assignment: &mut ReplicaAssignment<'_>) {
    let inputs = assignment.inputs;
    if inputs.replicas < 2 || inputs.zone_count < 2 {
        return;
    }
    let mut by_zone = vec![Vec::new(); inputs.zone_count];
    for (range, owners) in assignment.owners.iter().enumerate() {
        if count_zones(assignment, owners.iter().copied()) == 1 {
            by_zone[inputs.zones[owners[0]]].push(range);
        }
    }
    for mut confined in by_zone {
        confined.retain(|range| !move_out(assignment, *range));
        for may_narrow in [false, true] {
            for other in 0..inputs.ranges() {
                while confined.pop_if(|range| trade(assignment, *range, other, may_narrow)).is_some() {}
            }
        }
    }
}

/// Moves a replica of a confined range to a node of another zone that is below its cap. Returns false if there is none.
fn move_out(assignment: &mut ReplicaAssignment<'_>, range: usize) -> bool {
    let inputs = assignment.inputs;
    let zone = inputs.zones[assignment.owners[range][0]];
    let mut nodes = inputs.previous(range).iter().copied().chain(inputs.walk(range));
    let Some(taker) = nodes.find(|node| inputs.zones[*node] != zone && assignment.has_room(*node)) else {
        return false;
    };
    assignment.remove(range, inputs.replicas - 1);
    assignment.add(range, taker);
    true
}

/// Exchanges a replica of a confined range for one of the range `other`, if that has two outside the zone. Unless
/// `may_narrow` is set, `other` must keep its number of zones. Returns whether the exchange was made.
fn trade(assignment: &mut ReplicaAssignment<'_>, range: usize, other: usize, may_narrow: bool) -> bool {
    let (ours, theirs, zones) = (&assignment.owners[range], &assignment.owners[other], &assignment.inputs.zones);
    let is_outside = |node: usize| zones[node] != zones[ours[0]];
    if theirs.iter().filter(|node| is_outside(**node)).count() < 2 {
        return false;
    }
    // `other` has at most `replicas - 2` nodes in the zone, so it lacks one of the range's `replicas - 1` non-primaries.
    let Some(given) = (1..ours.len()).rfind(|at| !theirs.contains(&ours[*at])) else { return false };
    let keeps_zones = |taken: usize| {
        let after = theirs.iter().map(|node| if *node == taken { ours[given] } else { *node });
        count_zones(assignment, after) >= count_zones(assignment, theirs.iter().copied())
    };
    let fits = |at: &usize| is_outside(theirs[*at]) && (may_narrow || keeps_zones(theirs[*at]));
    let Some(taken) = (1..theirs.len()).rfind(fits) else { return false };
    (assignment.owners[range][given], assignment.owners[other][taken]) = (theirs[taken], ours[given]);
    true
}

fn count_zones(assignment: &ReplicaAssignment<'_>, nodes: impl Iterator<Item = usize>) -> usize {
    nodes.map(|node| assignment.inputs.zones[node]).collect::<BTreeSet<_>>().len()
}
