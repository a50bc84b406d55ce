//! Properties of the placement across zones, on generated clusters that grow and shrink.

use proptest::{collection::vec, prelude::*, sample::select};

use super::*;

/// Returns a sequence of clusters, each of which differs from the one before by one node.
fn histories() -> impl Strategy<Value = Vec<Vec<Candidate>>> {
    let machine = || (select(vec![50, 100, 100, 100, 200, 700]), select(vec!["a", "a", "a", "b", "b", "c", "d"]));
    (vec(machine(), 3..10), vec((any::<Option<u8>>(), machine()), 0..5)).prop_map(|(first, changes)| {
        let mut nodes: Vec<_> = (1..).zip(first).map(|(id, (weight, zone))| node(id, weight, zone)).collect();
        let mut history = vec![nodes.clone()];
        for (id, (leaver, (weight, zone))) in (100..).zip(changes) {
            match leaver.filter(|_| nodes.len() > 3) {
                Some(at) => drop(nodes.remove(usize::from(at) % nodes.len())),
                None => nodes.push(node(id, weight, zone)),
            }
            history.push(nodes.clone());
        }
        history
    })
}

/// Counts the ranges that the loss of `zone` would destroy.
fn confined(nodes: &[Candidate], placement: &Placement, zone: &str) -> usize {
    let is_inside = |id: &NodeId| nodes.iter().any(|node| node.id == *id && node.zone == zone);
    placement.owners.iter().filter(|owners| owners.iter().all(is_inside)).count()
}

#[test]
fn a_zone_that_grows_to_half_of_the_cluster_gets_no_range_for_itself() {
    let nodes: Vec<_> =
        (1..).zip(["a", "b", "c", "a", "b", "c", "a", "a"]).map(|(id, zone)| node(id, 100, zone)).collect();
    let seven = place(&nodes[..7], 10, 3, SEED, Some(&place(&nodes[..6], 10, 3, SEED, None).owners));
    assert_eq!(confined(&nodes, &place(&nodes, 10, 3, SEED, Some(&seven.owners)), "a"), 0);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn more_replicas_never_leave_more_ranges_in_one_zone(
        history in histories(), bits in 3..8_u8, copies in 3..6_usize, seed: u64,
    ) {
        let (mut two, mut more) = (Vec::new(), Vec::new());
        for nodes in &history {
            let fewer = place(nodes, bits, 2, seed, Some(&two));
            let placement = place(nodes, bits, copies, seed, Some(&more));
            assert_sound(nodes, bits, 2, &fewer);
            assert_sound(nodes, bits, copies, &placement);
            for zone in ["a", "b", "c", "d"] {
                prop_assert!(confined(nodes, &placement, zone) <= confined(nodes, &fewer, zone), "zone {}", zone);
                let (inside, outside): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| node.zone == zone);
                let weight = |nodes: Vec<&Candidate>| nodes.iter().map(|node| node.weight).sum::<u32>();
                if weight(inside) <= weight(outside) {
                    prop_assert_eq!(confined(nodes, &fewer, zone), 0, "zone {}", zone);
                }
            }
            (two, more) = (fewer.owners, placement.owners);
        }
    }
}
