//! Tests the records that a node retains when its membership ends (rule C9).

use std::thread;

use ringhold_model::{cluster::Command, config::CacheConfig, fail_point::FailPoint, wire::Action};

use super::{calm::WIDE, world::World};
use crate::tests::{rig::unlimited, tiers::written};

const RECORDS: usize = 40;

impl World {
    /// Applies the newest state, and finishes the background work and the messages that follow from it.
    pub(super) fn come_to_rest(&mut self) {
        self.apply_state_on_all();
        for _ in 0..3 {
            self.nodes.iter().for_each(|node| while node.engine.step(self.now()) {});
            self.nudge_all();
        }
    }

    /// Finishes the fill of range 0, promotes the member and compares the replicas. Returns the records that were sent.
    pub(super) fn finish_fill(&mut self, primary: usize) -> u64 {
        self.come_to_rest();
        let changes = self.promotions(primary);
        assert_eq!(changes.len(), 1, "the fill is complete");
        self.log.propose(Command::Promote { changes }).expect("it is pending");
        self.come_to_rest();
        self.assert_equal(0);
        self.nodes[primary].engine.progress(self.now()).filled.records
    }
}

/// Returns a cluster with records in range 0, and their keys.
fn filled() -> (World, Vec<String>) {
    let mut world = World::calm();
    let keys: Vec<_> = (0..RECORDS).map(|n| world.key_in(0, n)).collect();
    keys.iter().for_each(|key| world.put(0, key, "1"));
    (world, keys)
}

/// Ends a node's memberships, and gives it a lease again.
fn exclude(world: &mut World, node: usize) {
    world.down(node);
    world.come_to_rest();
    world.grant(node);
}

fn held(world: &World, node: usize) -> usize {
    world.nodes[node].engine.occupancy().0 as usize
}

#[test]
fn a_returning_replica_is_sent_only_what_changed_and_serves_nothing_before() {
    let (mut world, keys) = filled();
    exclude(&mut world, 1);
    world.put(0, &keys[0], "2");
    world.put(0, &world.key_in(0, RECORDS), "2");
    let n = world.n();
    drop(world.execute(0, &keys[1], Action::Delete { n, when: Vec::new() }, false));
    assert!(world.get_at_replica(1, &keys[1]).is_err());
    world.add_pending(0, 1);
    world.apply_state_on_all();
    assert!(world.get_at_replica(1, &keys[1]).is_err());

    assert_eq!(world.finish_fill(0), 2);
    assert_eq!(world.get_at_replica(1, &keys[1]), Ok(None));
}

#[test]
fn the_uncommitted_writes_of_a_former_primary_are_not_reused() {
    let (mut world, keys) = filled();
    drop((world.set(0, &keys[0], "2"), world.set(0, &keys[1], "2")));
    exclude(&mut world, 0);
    // This write gets the sequence number of the first lost one.
    world.put(1, &keys[0], "3");
    world.add_pending(0, 0);

    assert_eq!(world.finish_fill(1), 2);
    assert_eq!(world.get_at_replica(0, &keys[0]), Ok(Some("3".into())));
}

#[test]
fn records_with_rows_are_wiped_and_sent_again() {
    let (mut world, keys) = filled();
    (0..5).for_each(|n| world.put(0, &keys[n], &written(n as u64)));
    exclude(&mut world, 1);
    assert_eq!(held(&world, 1), RECORDS - 5);
    world.add_pending(0, 1);
    assert_eq!(world.finish_fill(0), 5);
}

#[test]
fn retained_records_go_before_any_eviction_and_when_the_plan_moves_on() {
    let (mut world, _) = filled();
    world.limit(CacheConfig { max_items: RECORDS as u64, ..unlimited() });
    exclude(&mut world, 1);
    world.add_pending(1, 1);
    world.come_to_rest();
    (0..10).for_each(|n| world.put(2, &world.key_in(1, n), "1"));
    assert_eq!(held(&world, 2), 10);
    assert!((RECORDS - 8..=RECORDS).contains(&held(&world, 1)));

    world.plan_for(&[2, 0]);
    world.come_to_rest();
    assert_eq!(held(&world, 1), 10);
}

#[test]
fn a_chunk_that_counts_on_a_missing_record_leads_to_a_full_fill() {
    let (mut world, keys) = filled();
    exclude(&mut world, 1);
    world.add_pending(0, 1);
    world.apply_state_on_all();
    // After `Begin` and `Prepare`, the first chunk is on its way.
    assert!(world.exchange((0, 1)) && world.exchange((0, 1)) && world.send((0, 1), WIDE));
    let (engine, first) = (&world.nodes[1].engine, keys.iter().map(|key| world.hash(key)).min());
    let mut shard = engine.shards[0].lock();
    let at = shard.slots_of(&engine.shared, 0).into_iter().find(|at| Some(shard.slots.get(*at).hash) == first);
    shard.remove(&engine.shared, at.unwrap(), crate::records::Reason::Wiped, 0);
    drop(shard);

    assert_eq!(world.finish_fill(0), RECORDS as u64);
}

fn is_served_after_a_reset() -> bool {
    let (mut world, keys) = filled();
    exclude(&mut world, 1);
    world.nodes[0].set_lease(false);
    world.reset_range(0, 1).expect("the range has lost its member");
    world.come_to_rest();
    world.get(1, &keys[0]).expect("the range is open").is_some()
}

#[test]
fn a_reset_discards_retained_records() {
    assert!(!is_served_after_a_reset());
    let broken = thread::spawn(|| {
        FailPoint::ServeRetainedRecords.set();
        is_served_after_a_reset()
    });
    assert!(broken.join().unwrap() || !cfg!(debug_assertions), "the rule is off, and nothing came of it");
}
