//! Tests that fills yield to writes, and that room is made before a chunk is sent.

use ringhold_model::{RangeId, config::CacheConfig, wire::decode};

use super::{calm::WIDE, log::id, world::World};
use crate::{
    GatherLimits,
    replica::message::{Body, Request},
    tests::rig::unlimited,
};

#[test]
fn a_write_overtakes_the_chunks_of_other_ranges() {
    let mut world = World::calm();
    (0..20).for_each(|n| world.put(0, &world.key_in(0, n), "1"));
    world.hand_over(0, 1);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    assert!(world.exchange((1, 0)) && world.exchange((1, 2)) && world.exchange((1, 2)));
    drop(world.set(1, &world.key_in(1, 0), "1"));

    let next = || {
        let batch = world.nodes[1].engine.gather(id(2), world.now(), GatherLimits { bytes_max: 1, ..WIDE }).unwrap();
        (batch.ranges().next().unwrap(), batch.fill_bytes > 0)
    };
    assert_eq!([next(), next()], [(RangeId(1), false), (RangeId(0), true)]);
}

#[test]
fn a_full_member_is_sent_each_record_once() {
    let mut world = World::with(CacheConfig { max_items: 45, ..unlimited() }, 2, false, 300);
    world.down(1);
    world.come_to_rest();
    (0..30).for_each(|n| world.put(0, &world.key_in(0, n), "1"));
    (0..45).for_each(|n| world.put(2, &world.key_in(1, n), "1"));
    world.add_pending(0, 2);
    world.apply_state_on_all();
    let mut sent = 0;
    for _ in 0..200 {
        world.nodes[0].engine.nudge();
        world.send((0, 2), WIDE);
        for body in world.bodies((0, 2)) {
            for message in decode::<Request<'_>>(&body).unwrap().messages {
                sent += if let Body::Chunk(chunk) = message.body { chunk.records.len() as u64 } else { 0 };
            }
        }
        while world.deliver((0, 2), true) && world.deliver_response((0, 2)) {}
        world.check_limits();
    }
    assert_eq!((sent, world.finish_fill(0)), (30, 30));
    assert_eq!(world.nodes[2].engine.held().0, 45, "nothing was evicted in vain");
}
