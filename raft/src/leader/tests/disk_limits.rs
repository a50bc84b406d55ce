//! Tests of the plans for nodes whose disks have little room.

use proptest::{collection::vec, prelude::*};
use ringhold_model::{
    NodeId,
    config::Backend,
    wire::{DiskRoom, VolumeRoom},
};

use super::{
    world::World,
    zone_outage::{RANGES, carry_out, cluster},
};
use crate::leader::{
    plan::Planner,
    room::{Room, disk_capacities, hosted_ranges},
};

const AMPLE: usize = 1_000;

/// Returns a cluster with two replicas, whose last node has just returned after the others had taken its ranges.
fn after_a_return(zones: &str) -> World {
    let (mut world, last) = (cluster(zones), zones.len() as u64);
    world.state.settings.replication_factor = 2;
    world.dies(last, 60_000);
    carry_out(&mut Planner::default(), &mut world).unwrap();
    let standing = world.standing(last);
    (standing.holds, standing.may_hold, standing.down_ms) = (true, true, None);
    world
}

/// Takes a measurement if the planner asks for one.
fn measure(planner: &mut Planner, world: &mut World, disks: &[usize], memory: usize) {
    world.now_ms += 2_000;
    assert_eq!(carry_out(planner, world), None, "a plan waits for a measurement");
    if let Some(nodes) = planner.nodes_to_measure(&world.facts()) {
        let (disks, memory) = ((1..).map(NodeId).zip(disks.iter().copied()), nodes.iter().map(|id| (*id, memory)));
        planner.set_room(world.now_ms, Room { disks: disks.collect(), memory: memory.collect(), nodes });
    }
}

/// Carries out the plan for these capacities of the disks, if there is a new one, and returns each node's number of ranges.
fn replan(planner: &mut Planner, world: &mut World, disks: &[usize]) -> Option<Vec<usize>> {
    measure(planner, world, disks, AMPLE);
    carry_out(planner, world)?;
    let held = hosted_ranges(&world.state);
    Some(world.state.nodes.keys().map(|id| held.get(id).copied().unwrap_or(0)).collect())
}

#[test]
fn a_small_disk_gets_what_fits_and_its_share_when_it_has_grown() {
    let (mut world, planner) = (after_a_return("aaa"), &mut Planner::measuring());
    let held = replan(planner, &mut world, &[AMPLE, AMPLE, 20]).unwrap();
    assert_eq!((held[2], held.iter().sum()), (18, 2 * RANGES));
    assert_eq!(planner.warnings().len(), 1);
    for capacity in [20, 19, 5] {
        assert_eq!(replan(planner, &mut world, &[AMPLE, AMPLE, capacity]), None, "it keeps what it holds");
    }
    let new_leader = &mut Planner::measuring();
    assert_eq!(replan(new_leader, &mut world, &[AMPLE, AMPLE, 20]), None);
    assert!(replan(new_leader, &mut world, &[AMPLE; 3]).unwrap()[2] >= 2 * RANGES / 3);
    assert_eq!(replan(new_leader, &mut world, &[AMPLE; 3]), None);
    world.now_ms += 60_000;
    assert_eq!((new_leader.nodes_to_measure(&world.facts()), new_leader.warnings()), (None, Vec::new()));
}

#[test]
fn disks_with_room_change_no_plan() {
    let (mut measured, mut unmeasured) = (after_a_return("abcabc"), after_a_return("abcabc"));
    let planner = &mut Planner::measuring();
    replan(planner, &mut measured, &[30; 6]).unwrap();
    carry_out(&mut Planner::default(), &mut unmeasured).unwrap();
    assert_eq!((measured.state.plan, planner.warnings()), (unmeasured.state.plan, Vec::new()));
}

#[test]
fn a_repair_omits_the_replicas_that_fit_nowhere_until_they_do() {
    let (mut world, planner) = (after_a_return("aaa"), &mut Planner::measuring());
    replan(planner, &mut world, &[AMPLE; 3]).unwrap();
    world.dies(3, 60_000);
    assert_eq!(replan(planner, &mut world, &[60, AMPLE]).unwrap(), [54, RANGES, 0]);
    world.now_ms += 60_001;
    assert_eq!(replan(planner, &mut world, &[60, AMPLE]), None);
    assert_eq!(replan(planner, &mut world, &[AMPLE; 2]).unwrap(), [RANGES, RANGES, 0]);
}

#[test]
fn a_restarted_node_loses_the_ranges_that_no_longer_fit_only_to_free_memory() {
    for (capacity, memory, replicas) in [(44, AMPLE, None), (20, AMPLE, Some(2 * RANGES)), (20, 0, Some(0))] {
        let mut world = after_a_return("aaa");
        carry_out(&mut Planner::default(), &mut world).unwrap();
        world.state.ranges.iter_mut().for_each(|record| record.in_sync.retain(|member| member.node != NodeId(3)));
        let (on_others, planner) = (hosted_ranges(&world.state).values().sum::<usize>(), &mut Planner::measuring());
        measure(planner, &mut world, &[AMPLE, AMPLE, capacity], memory);
        assert_eq!(carry_out(planner, &mut world), replicas.map(|replicas| replicas.max(on_others + 18)));
    }
}

#[test]
fn the_capacity_of_a_disk_follows_its_bytes_and_inodes() {
    let world = World::of(5, &"123>123 ".repeat(RANGES));
    let room = |bytes, inodes| DiskRoom { bytes, inodes };
    // A range takes 100 bytes in SQLite, and 50 bytes in 10 files.
    let stores =
        |ranges: u64| vec![(Backend::Database, room(100 * ranges, 0)), (Backend::File, room(50 * ranges, 10 * ranges))];
    let volume = |free, ranges| vec![VolumeRoom { free, used: stores(ranges) }];
    let apart = stores(0).into_iter().map(|store| VolumeRoom { free: room(3_000, u64::MAX), used: vec![store] });
    let nodes = [
        volume(room(1_500, 1_000), 64),
        volume(room(1_500, 20), 64),
        // This node has the rows of 36 former ranges too.
        volume(room(0, 0), 100),
        volume(room(3_000, u64::MAX), 0),
        apart.collect(),
    ];
    let found = disk_capacities(&world.state, &(1..).map(NodeId).zip(nodes).collect());
    assert_eq!(Vec::from_iter(found.into_values()), [74, 66, 100, 20, 30]);
    assert!(disk_capacities(&world.state, &[(NodeId(1), volume(room(0, 0), 0))].into()).is_empty(), "no rows");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn plans_fit_keep_their_replicas_and_come_to_rest(disks in vec(0..70_usize, 5)) {
        let (mut world, planner) = (after_a_return("abcab"), &mut Planner::measuring());
        let before = hosted_ranges(&world.state);
        let plans: Vec<_> = (0..8).map(|_| replan(planner, &mut world, &disks)).collect();
        prop_assert!(plans[0].is_some() && plans[7].is_none(), "{:?}", plans);
        prop_assert!(world.state.ranges.iter().all(|record| record.in_sync.len() == 2));
        for (node, held) in hosted_ranges(&world.state) {
            prop_assert!(held <= disks[node.0 as usize - 1].max(before.get(&node).copied().unwrap_or(0)), "{}", node);
        }
    }
}
