//! Tests of the plans during the outage of a zone, and of the estimate of the nodes' room.

use std::collections::BTreeSet;

use proptest::{collection::vec, prelude::*, sample::select};
use ringhold_model::{
    Incarnation, MembershipId, NamespaceId, NodeId,
    cluster::{Command, Member, Namespace, Plan},
    config::Backend,
    wire::{NodeStats, SpaceStats},
};

use super::world::{PLANNED, World};
use crate::leader::{
    plan::Planner,
    room::{Room, capacities, hosted_ranges},
};

pub(super) const RANGES: usize = 64;

/// Returns a cluster with three replicas, and one node in the zone of each letter. All ranges are placed as planned.
pub(super) fn cluster(zones: &str) -> World {
    let mut world = World::of(zones.len() as u64, &"1>1 ".repeat(RANGES));
    world.state.settings.replication_factor = 3;
    world.state.nodes.values_mut().zip(zones.chars()).for_each(|(node, zone)| node.zone = zone.into());
    world.state.plan = None;
    replan(&mut Planner::default(), &mut world, 0);
    world
}

fn lose_zone_a(world: &mut World) {
    let lost: Vec<u64> = world.state.nodes.iter().filter(|(_, node)| node.zone == "a").map(|(id, _)| id.0).collect();
    lost.into_iter().for_each(|id| world.dies(id, 60_000));
}

/// Carries out the plan that is due if each node has room for `free` more ranges. Returns the number of planned replicas.
fn replan(planner: &mut Planner, world: &mut World, free: usize) -> Option<usize> {
    let (held, nodes) = (hosted_ranges(&world.state), world.facts().eligible_nodes());
    let memory = nodes.iter().map(|id| (*id, held.get(id).unwrap_or(&0) + free)).collect();
    planner.set_room(world.now_ms, Room { nodes, memory, ..Room::default() });
    carry_out(planner, world)
}

/// Carries out the plan that is due, and returns the number of its replicas.
pub(super) fn carry_out(planner: &mut Planner, world: &mut World) -> Option<usize> {
    let Command::SetPlan { owners, absent, .. } = planner.new_plan(&world.facts())? else { unreachable!() };
    for (record, owners) in world.state.ranges.iter_mut().zip(&owners) {
        record.in_sync = owners.iter().map(|id| Member { node: *id, membership: MembershipId(PLANNED) }).collect();
        record.primary = Some(owners[0]);
    }
    let replicas = owners.iter().flatten().count();
    world.state.applied += 1;
    world.state.plan = Some(Plan { id: world.state.applied, owners, absent });
    Some(replicas)
}

#[test]
fn third_replicas_are_added_as_room_becomes_free() {
    let (mut world, planner) = (cluster("abcabc"), &mut Planner::default());
    lose_zone_a(&mut world);
    assert_eq!(replan(planner, &mut world, 0), Some(2 * RANGES));
    world.now_ms += 5_000;
    assert_eq!(replan(planner, &mut world, 0), None);
    world.now_ms += 5_000;
    let replicas = replan(planner, &mut world, 2).unwrap();
    assert!((2 * RANGES + 1..=2 * RANGES + 8).contains(&replicas), "{replicas}");
    world.now_ms += 5_000;
    assert_eq!(replan(planner, &mut world, RANGES), Some(3 * RANGES));
}

#[test]
fn the_other_nodes_of_a_returning_zone_have_a_limited_time_to_follow() {
    let (mut world, planner) = (cluster("abcabc"), &mut Planner::default());
    lose_zone_a(&mut world);
    replan(planner, &mut world, 0);
    let standing = world.standing(1);
    (standing.holds, standing.may_hold, standing.down_ms) = (true, true, None);
    assert_eq!(replan(planner, &mut world, 0), Some(2 * RANGES));
    assert_eq!(replan(&mut Planner::default(), &mut world, 0), None, "a new leader waits too");
    world.now_ms += 60_001;
    assert_eq!(replan(planner, &mut world, 0), Some(3 * RANGES));
}

#[test]
fn all_replicas_are_restored_unless_a_zone_is_lost_and_the_ranges_are_safe() {
    type Case = (&'static str, &'static str, fn(&mut World));
    let cases: [Case; 3] = [
        ("the zone has another node", "abcdbc", |world| world.node(4).zone = "a".into()),
        ("only one zone is left", "abbabb", |_| {}),
        ("writes need three replicas", "abcabc", |world| world.state.settings.min_in_sync = 3),
    ];
    for (name, zones, change) in cases {
        let mut world = cluster(zones);
        lose_zone_a(&mut world);
        change(&mut world);
        assert_eq!(replan(&mut Planner::default(), &mut world, 0), Some(3 * RANGES), "{name}");
    }
}

#[test]
fn a_drain_during_the_outage_moves_the_replicas_that_keep_ranges_safe() {
    let (mut world, planner) = (cluster("abcabc"), &mut Planner::default());
    lose_zone_a(&mut world);
    replan(planner, &mut world, 0);
    world.leaves(2);
    world.state.nodes_changed_at = world.state.applied + 1;
    assert_eq!(replan(planner, &mut world, 0), Some(2 * RANGES));
    let held = hosted_ranges(&world.state);
    assert_eq!((held.get(&NodeId(2)), held[&NodeId(5)]), (None, RANGES));
}

#[test]
fn the_capacity_of_a_node_follows_its_tightest_limit() {
    let mut world = World::of(3, &"12>12 ".repeat(RANGES));
    let (generations, silent, quota) = Default::default();
    world.state.namespaces.insert(NamespaceId(4), Namespace { name: "default".into(), generations, silent, quota });
    let report = |node, items: u64, [max_items, max_memory, tenant_max_items]: [u64; 3]| {
        let space = |id| SpaceStats::empty(NamespaceId(id), Backend::Memory);
        let spaces = vec![
            SpaceStats { max_items, max_memory, ..space(4) },
            SpaceStats { copy_items: items / 2, max_items: tenant_max_items, ..space(9) },
        ];
        NodeStats {
            node: NodeId(node),
            incarnation: Incarnation(node),
            uptime_ms: 0,
            primary_ranges: 0,
            total_bytes: items * 100,
            total_records: items,
            rss_bytes: 0,
            latency_us: None,
            spaces,
            backends: Vec::new(),
        }
    };
    // A range has 10 items and 1,000 bytes, and half of its items are the tenant's.
    for (limits, expected) in
        [([0, 0, 0], [128, 64]), ([700, 0, 0], [66, 64]), ([700, 60_000, 0], [64, 57]), ([700, 60_000, 100], [64, 19])]
    {
        let found = capacities(&world.state, &[report(1, 640, limits), report(3, 0, limits)]);
        assert_eq!(Vec::from_iter(found.into_values()), expected, "{limits:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn safe_ranges_stay_safe_and_grow_only_into_free_room(
        more in vec(select(vec!["a", "b", "c", "d"]), 0..7), free in 0..6_usize,
    ) {
        let mut world = cluster(&format!("abc{}", more.concat()));
        lose_zone_a(&mut world);
        let before = world.state.clone();
        replan(&mut Planner::default(), &mut world, free).unwrap();
        let zones = |members: &[Member]| {
            let zones = members.iter().map(|member| before.nodes[&member.node].zone.as_str());
            zones.filter(|zone| *zone != "a").collect::<BTreeSet<_>>().len()
        };
        let mut added = Vec::new();
        for (old, new) in before.ranges.iter().zip(&world.state.ranges).filter(|(old, _)| zones(&old.in_sync) > 1) {
            prop_assert!(zones(&new.in_sync) > 1, "{:?} became {:?}", old, new);
            added.extend(new.in_sync.iter().filter(|member| !old.in_sync.contains(member)).map(|member| member.node));
        }
        prop_assert!(before.nodes.keys().all(|id| added.iter().filter(|node| *node == id).count() <= free));
    }
}
