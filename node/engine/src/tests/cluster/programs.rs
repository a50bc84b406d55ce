//! Tests the replication of programs and transaction commits.

use ringhold_model::wire::{Action, Fault, Step};

use super::{
    calm::{WIDE, settled},
    world::World,
};
use crate::{
    Outcome,
    tests::holds::{packed, program, replies},
};

#[test]
fn a_new_primary_gives_a_retry_the_reply_of_the_former_one() {
    let long = "v".repeat(100);
    for (commands, then) in [
        ("hincrby KEY n 1".to_owned(), ":2"),
        (format!("hset KEY long {long}; hincrby KEY n 1; hgetall KEY"), ":2"),
        ("hincrby KEY n 5; hgetall KEY; hgetall KEY; del KEY".to_owned(), ":1"),
    ] {
        let mut world = World::calm();
        let key = world.key_in(0, 0);
        let run = |world: &mut World, node, n, commands: &str, retry| {
            let code = packed(&commands.replace("KEY", &key));
            let executed =
                world.execute_as(node, &key, Action::Run { n, program: program(&code), when: vec![] }, false, retry);
            world.deliver_all();
            replies(settled(executed))
        };
        let (fill, n, later) = (world.n(), world.n(), world.n());
        assert!(run(&mut world, 0, fill, &format!("hset KEY filler {long}"), false).is_ok());
        let first = run(&mut world, 0, n, &commands, false);
        world.hand_over(0, 1);
        world.apply_state_on_all();
        world.deliver_all();
        assert!(first.is_ok());
        assert_eq!(run(&mut world, 1, n, &commands, true), first);
        assert_eq!(run(&mut world, 1, later, "hincrby KEY n 1", false).as_deref(), Ok(then), "it was applied once");
        world.assert_equal(0);
    }
}

#[test]
fn the_commands_of_a_program_reach_a_replica_as_one_edit() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    let members: String = (0..5_000).map(|at| format!(" {at} member{at}")).collect();
    for (commands, bytes_max) in [
        (format!("zadd {key}{members}"), usize::MAX),
        (format!("zpopmin {key} 0; zrem {key} member1; zincrby {key} 1 member7; expire {key} 90"), 250),
    ] {
        let (n, code) = (world.n(), packed(&commands));
        let executed = world.execute(0, &key, Action::Run { n, program: program(&code), when: vec![] }, false);
        assert!(world.send((0, 1), WIDE));
        assert!(world.bodies((0, 1)).iter().map(|body| body.len()).sum::<usize>() < bytes_max);
        world.deliver_all();
        assert!(replies(settled(executed)).is_ok());
    }
    world.nudge_all();
    let query = packed(&format!("zcard {key}; zscore {key} member7; ttl {key}"));
    assert_eq!(
        replies(settled(world.execute(1, &key, Action::Query(program(&query)), true))).as_deref(),
        Ok(":4999 $1 8 :90")
    );
}

#[test]
fn a_read_waits_until_the_replicas_have_a_commit() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    let code = packed(&format!("incr {key}"));
    let step = |world: &mut World, acquires, step| {
        let n = world.n();
        world.execute(0, &key, Action::Transact { n, transaction: 1, acquires, step: Box::new(step) }, false)
    };
    assert!(replies(settled(step(&mut world, true, Step::Run(program(&code))))).is_ok());
    let committed = step(&mut world, false, Step::Commit);
    assert_eq!(world.get(0, &key), Err(Fault::Held), "other keys of the transaction may be visible already");
    world.deliver_all();
    assert!(matches!(settled(committed), Outcome::Committed { has_written: true, .. }));
    assert_eq!(world.get(0, &key), Ok(Some("2".into())));
}

#[test]
fn a_change_to_part_of_a_string_is_replicated_without_the_rest() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    let run = |world: &mut World, node, commands: &str| {
        let (n, code) = (world.n(), packed(&commands.replace("KEY", &key)));
        let executed = world.execute(node, &key, Action::Run { n, program: program(&code), when: vec![] }, false);
        world.send((node, 1 - node), WIDE);
        let sent = world.bodies((node, 1 - node)).iter().map(|body| body.len()).sum::<usize>();
        world.deliver_all();
        (replies(settled(executed)), sent)
    };
    assert!(run(&mut world, 0, "setrange KEY 20000 end").1 > 20_000);
    for commands in [
        "append KEY more",
        "expire KEY 100",
        "persist KEY",
        "expire KEY 100; setrange KEY 5 abc; setrange KEY 2 x",
        "setbit KEY 0 1",
        "setrange KEY 30000 far",
        "bitfield KEY set u8 #1 65",
        "pexpire KEY 90000",
    ] {
        let (replies, sent) = run(&mut world, 0, commands);
        assert!(replies.is_ok() && (1..200).contains(&sent), "{commands}: {sent} bytes");
        world.nudge_all();
        world.assert_equal(0);
    }
    world.hand_over(0, 1);
    world.apply_state_on_all();
    world.deliver_all();
    for (command, expected) in [("strlen KEY", ":30003"), ("getbit KEY 0", ":1"), ("bitfield KEY get u8 #7", ":99")] {
        let reply = run(&mut world, 1, command).0;
        assert!(reply.as_deref().is_ok_and(|reply| reply.ends_with(expected)), "{command}: {reply:?}");
    }
    assert_eq!(run(&mut world, 1, "ttl KEY").0.as_deref(), Ok(":90"));
    // The nodes of the previous release need the whole value for a new TTL.
    world.log.set_level(ringhold_model::FeatureLevel::V7);
    world.apply_state_on_all();
    world.deliver_all();
    assert!(run(&mut world, 1, "expire KEY 5").1 > 30_000);
}
