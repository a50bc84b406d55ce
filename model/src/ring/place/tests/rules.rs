use super::*;

#[test]
fn one_node_owns_everything() {
    let placement = place(&plain(1), 6, 3, SEED, None);
    assert!(placement.owners.iter().all(|owners| *owners == [NodeId(1)]));
    assert!(!placement.zone_rule_relaxed);
}

#[test]
fn no_node_or_none_with_a_weight_owns_nothing() {
    for nodes in [vec![], vec![node(1, 0, ""), node(2, 0, "")]] {
        let placement = place(&nodes, 4, 2, SEED, None);
        assert_eq!(placement.owners, vec![Vec::<NodeId>::new(); 16]);
    }
}

#[test]
fn more_replicas_than_nodes_means_every_node_everywhere() {
    let nodes = plain(3);
    let placement = place(&nodes, 8, 5, SEED, None);
    assert_sound(&nodes, 8, 5, &placement);
    assert!(placement.owners.iter().all(|owners| owners.len() == 3));
}

#[test]
fn the_order_of_the_nodes_and_repetitions_are_of_no_importance() {
    let nodes = plain(7);
    let mut shuffled: Vec<_> = nodes.iter().rev().cloned().collect();
    shuffled.push(nodes[2].clone());
    assert_eq!(place(&nodes, 10, 2, SEED, None), place(&shuffled, 10, 2, SEED, None));
}

#[test]
fn zones_are_kept_apart_while_there_are_enough() {
    let nodes: Vec<_> = (1..=6).map(|id| node(id, 100, ["a", "b", "c"][id as usize % 3])).collect();
    for copies in 1..=4 {
        let placement = place(&nodes, 10, copies, SEED, None);
        assert_sound(&nodes, 10, copies, &placement);
        assert!(!placement.zone_rule_relaxed, "{copies} copies in 3 equal zones");
    }
}

#[test]
fn unequal_zones_are_kept_apart_as_long_as_the_caps_allow() {
    let nodes = [node(1, 100, "a"), node(2, 100, "a"), node(3, 50, "b"), node(4, 150, "c"), node(5, 50, "d")];
    for copies in 1..=2 {
        let placement = place(&nodes, 10, copies, SEED, None);
        assert_sound(&nodes, 10, copies, &placement);
        assert!(!placement.zone_rule_relaxed, "no zone has more than 1/{copies} of the weight");
    }
}

#[test]
fn a_small_zone_loses_the_zone_rule_and_the_placement_says_so() {
    let nodes = [node(1, 100, "a"), node(2, 100, "a"), node(3, 100, "a"), node(4, 100, "b")];
    let placement = place(&nodes, 10, 2, SEED, None);
    assert_sound(&nodes, 10, 2, &placement);
    assert!(placement.zone_rule_relaxed);
    let in_both = placement.owners.iter().filter(|owners| owners.contains(&NodeId(4))).count();
    assert!(in_both >= 512, "it still gets all that its weight allows: {in_both}");
}

#[test]
fn placing_again_with_the_same_nodes_moves_nothing() {
    for (count, copies) in [(3, 1), (5, 1), (5, 2), (10, 3), (50, 1), (50, 2)] {
        let nodes = plain(count);
        let first = place(&nodes, 10, copies, SEED, None);
        assert_eq!(place(&nodes, 10, copies, SEED, Some(&first.owners)), first, "{count} nodes, {copies} copies");
    }
}

#[test]
fn a_previous_placement_of_another_length_is_ignored() {
    let nodes = plain(3);
    let short = place(&nodes, 4, 1, SEED, None);
    assert_eq!(place(&nodes, 10, 1, SEED, Some(&short.owners)), place(&nodes, 10, 1, SEED, None));
}

#[test]
fn the_replica_takes_over_when_the_primary_leaves() {
    let nodes = plain(5);
    let before = place(&nodes, 10, 2, SEED, None);
    let without: Vec<_> = nodes.iter().filter(|node| node.id != NodeId(3)).cloned().collect();
    let after = place(&without, 10, 2, SEED, Some(&before.owners));
    assert_sound(&without, 10, 2, &after);
    let orphans: Vec<_> = (0..1024).filter(|range| before.owners[*range][0] == NodeId(3)).collect();
    let inherited = orphans.iter().filter(|range| after.owners[**range][0] == before.owners[**range][1]).count();
    assert!(inherited * 10 >= orphans.len() * 9, "{inherited} of {}", orphans.len());
    assert!(orphans.iter().all(|range| after.owners[*range].contains(&before.owners[*range][1])), "copies are kept");
}

#[test]
fn a_wiped_nodes_successor_gets_its_share_at_once() {
    let before = place(&plain(5), 10, 1, SEED, None);
    let mut nodes = plain(5);
    nodes[2].id = NodeId(6);
    let after = place(&nodes, 10, 1, SEED, Some(&before.owners));
    let lost = primaries(&before, NodeId(3));
    assert!(moved(&before, &after) <= lost + 5, "{} moved for {lost} lost", moved(&before, &after));
}

#[test]
fn owners_that_an_exchange_put_in_another_order_of_zones_stay() {
    // With these nodes and this seed, a range's first two replicas share a zone, and only its third is in the other
    // zone. That is valid, so placing again must not move any of them.
    let nodes = [node(2, 100, "d"), node(3, 100, "c"), node(11, 61, "c"), node(31, 100, "d")];
    let seed = 620_289_527_792_967_407;
    let first = place(&nodes, 2, 3, seed, None);
    assert_eq!(place(&nodes, 2, 3, seed, Some(&first.owners)), first);
}
