//! Scripted tests of the backlogs that grow while a node fails over. A write that meets one must get `Busy`, because
//! routers give up on `Overloaded` before the failed node's lease has ended.

use ringhold_model::{
    RangeId,
    wire::{Action, Fault, Ttl},
};

use super::{calm::settled, world::World};
use crate::{Outcome, replica::TAIL_MAX, tests::rig::New};

/// Fills range 0 with more records than its tail holds, and silences its replica. Then `fill_tail` runs, and a write
/// must wait until the replica has been excluded.
fn assert_write_waits_behind(fill_tail: impl FnOnce(&mut World, &[String])) {
    let mut world = World::calm();
    let keys: Vec<String> =
        (0..).map(|n| format!("key{n}")).filter(|key| world.key_range(key) == 0).take(TAIL_MAX + 1).collect();
    let brief = New { ttl: Ttl::Millis(100), ..New::value(b"1") };
    for batch in keys.chunks(200) {
        for key in batch {
            let n = world.n();
            drop(world.execute(0, key, Action::Set { n, record: brief.record() }, false));
        }
        world.deliver_all();
    }
    world.nodes[1].set_lease(false);
    fill_tail(&mut world, &keys);

    let refused = settled(world.set(0, &keys[0], "2"));
    assert!(matches!(refused, Outcome::Failed(Fault::Busy)), "{refused:?}");
    world.exclude();
    world.apply_state(0, world.log.now().applied);
    let stored = settled(world.set(0, &keys[0], "2"));
    assert!(matches!(stored, Outcome::Stored { copies: 1, .. }), "{stored:?}");
}

#[test]
fn a_write_waits_behind_a_removal() {
    assert_write_waits_behind(|world, _| drop(world.remove_all(0, &[RangeId(0)])));
}

#[test]
fn a_write_waits_behind_expiries() {
    assert_write_waits_behind(|world, _| {
        world.mono_ms += 200;
        while world.nodes[0].engine.step(world.now()) {}
    });
}

#[test]
fn a_write_waits_behind_other_writes() {
    assert_write_waits_behind(|world, keys| drop(world.set_all(0, keys)));
}
