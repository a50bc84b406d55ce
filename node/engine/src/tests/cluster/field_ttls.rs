//! Tests the replication of the TTLs of hash fields, and that only a primary removes expired fields (rule E1).

use ringhold_model::{
    cluster::Command,
    value::Kind,
    wire::{Action, Fault, NewRecord, decode, encode},
};

use super::{
    calm::{WIDE, settled},
    log::id,
    world::World,
};
use crate::{
    Engine, Loader, Options,
    tests::{
        field_ttls::staggered,
        holds::{packed, program, replies},
    },
};

/// Returns a cluster in which range 0 has a hash whose 1,000 fields expire one per millisecond, and the hash's key.
fn with_hash() -> (World, String) {
    let mut world = World::calm();
    let (key, n, value) = (world.key_in(0, 0), world.n(), staggered(1_000, world.now().wall_ms));
    drop(world.execute(0, &key, Action::Set { n, record: NewRecord::new(&value, Kind::Hash) }, false));
    world.nudge_all();
    (world, key)
}

/// Runs read-only commands at a node, which need not be the primary.
fn query(world: &mut World, node: usize, key: &str, commands: &str) -> Result<String, Fault> {
    let code = packed(&commands.replace("KEY", key));
    replies(settled(world.execute(node, key, Action::Query(program(&code)), true)))
}

fn sweep(world: &World, node: usize) {
    while world.nodes[node].engine.step(world.now()) {}
}

/// Delivers what node 0 has to send to node 1, and returns its size.
fn replicate(world: &mut World) -> usize {
    assert!(world.send((0, 1), WIDE));
    let bytes = world.bodies((0, 1)).iter().map(|body| body.len()).sum();
    world.deliver_all();
    world.nudge_all();
    bytes
}

#[test]
fn changes_of_ttls_and_expiries_reach_a_replica_as_small_edits() {
    let (mut world, key) = with_hash();
    let commands =
        "hpexpire KEY 5000 fields 1 0; hpersist KEY fields 1 1; hset KEY 2 v; hsetex KEY keepttl fields 1 9 w";
    let (n, code) = (world.n(), packed(&commands.replace("KEY", &key)));
    drop(world.execute(0, &key, Action::Run { n, program: program(&code), when: vec![] }, false));
    assert!(replicate(&mut world) < 250);
    assert_eq!(query(&mut world, 1, &key, "hpttl KEY fields 5 0 1 2 3 9").as_deref(), Ok("*5 :5000 :-1 :-1 :4 :10"));

    world.mono_ms += 10;
    let held = world.nodes[1].engine.occupancy();
    sweep(&world, 1);
    assert_eq!(query(&mut world, 1, &key, "hlen KEY; hexists KEY 9").as_deref(), Ok(":993 :0"));
    assert_eq!(world.nodes[1].engine.occupancy(), held, "a replica only hides them");
    sweep(&world, 0);
    assert_eq!(query(&mut world, 0, &key, "hlen KEY").as_deref(), Ok(":993"), "before the effect is committed");
    assert!(replicate(&mut world) < 200);
    assert_ne!(world.nodes[1].engine.occupancy(), held);
    world.assert_equal(0);
}

#[test]
fn a_replica_leaves_a_hash_with_many_expired_fields_to_the_primary() {
    let (mut world, key) = with_hash();
    world.mono_ms += 500;
    assert_eq!(query(&mut world, 1, &key, "hlen KEY"), Err(Fault::NotCommitted));
    assert_eq!(query(&mut world, 0, &key, "hlen KEY").as_deref(), Ok(":500"));
    replicate(&mut world);
    assert_eq!(query(&mut world, 1, &key, "hlen KEY").as_deref(), Ok(":500"));
    world.mono_ms += 500;
    assert_eq!(query(&mut world, 1, &key, "exists KEY").as_deref(), Ok(":0"));
}

#[test]
fn a_replica_that_was_filled_expires_the_fields_after_a_failover() {
    let (mut world, key) = with_hash();
    world.plan_for(&[0, 1, 2]);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    world.mono_ms += 10;
    sweep(&world, 0);
    world.deliver_all();
    let changes = world.promotions(0);
    world.log.propose(Command::Promote { changes }).unwrap();
    world.apply_state_on_all();
    world.nudge_all();
    world.hand_over(0, 2);
    world.apply_state_on_all();
    world.nudge_all();
    world.assert_equal(0);
    assert_eq!(query(&mut world, 2, &key, "hlen KEY; hpttl KEY fields 1 99").as_deref(), Ok(":990 *1 :90"));

    world.down(2);
    world.apply_state_on_all();
    world.nudge_all();
    world.mono_ms += 990;
    (0..2).for_each(|node| sweep(&world, node));
    world.nudge_all();
    assert_eq!([0, 1].map(|node| world.nodes[node].engine.occupancy()), [(0, 0); 2]);
}

#[test]
fn deadlines_run_on_while_a_node_with_saved_ranges_is_stopped() {
    let (mut world, key) = with_hash();
    let mut parts = Vec::new();
    world.nodes[0].engine.save(world.now(), |part| encode(part).map(|bytes| parts.push(bytes))).unwrap();
    world.mono_ms += 100;
    let (state, engine) = (world.log.now().clone(), Engine::new(Options::new(world.log.range_bits)));
    let mut loader = Loader::new(engine, &state, id(0), 100, world.now());
    parts.iter().for_each(|part| loader.add(decode(part).unwrap()).unwrap());
    world.nodes[0].engine = loader.finish().into();
    world.hand_over(0, 1);
    world.hand_over(0, 0);
    world.apply_state_on_all();
    world.nudge_all();
    assert_eq!(query(&mut world, 0, &key, "hlen KEY; hpttl KEY fields 1 149").as_deref(), Ok(":900 *1 :50"));
    world.mono_ms += 900;
    sweep(&world, 0);
    assert_eq!(world.nodes[0].engine.occupancy(), (0, 0));
}
