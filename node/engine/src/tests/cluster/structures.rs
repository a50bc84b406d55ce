//! Tests the replication of structures: an edit carries only its members, and the whole record is sent if a replica
//! lacks the base (rule S2).

use ringhold_model::{
    members::{Member, append},
    value::Kind,
    wire::{Action, Edit, Found, NewRecord, Pick, Ttl, decode, encode},
};

use super::{
    calm::{WIDE, settled},
    world::World,
};
use crate::{
    Executed, Outcome,
    replica::{
        Refusal,
        message::{Body, ChangeRef, MessageResponse, Reply, Request},
    },
};

const MEMBERS: u32 = 100_000;

/// Stores a large set on both members of range 0.
fn large(world: &mut World, key: &str) {
    let mut value = Vec::new();
    (0..MEMBERS).for_each(|at| append(&mut value, Member { name: format!("member {at}").as_bytes(), value: &[] }));
    let n = world.n();
    let set = world.execute(0, key, Action::Set { n, record: NewRecord::new(&value, Kind::Set) }, false);
    world.deliver_all();
    assert!(matches!(settled(set), Outcome::Stored { copies: 2, .. }));
}

fn add(world: &mut World, node: usize, key: &str, name: &str) -> Executed {
    let (n, put) = (world.n(), vec![Member { name: name.as_bytes(), value: &[] }]);
    world.execute(node, key, Action::Edit { n, edit: Edit { put, ..Edit::new(Kind::Set) } }, false)
}

/// Returns a set's number of members on a node, and whether it contains all of `names`.
fn count(world: &mut World, node: usize, key: &str, names: &[&str], any_copy: bool) -> (u64, bool) {
    let pick = Pick::Named(names.iter().map(|name| name.as_bytes()).collect());
    match settled(world.execute(node, key, Action::Pick(pick), any_copy)) {
        Outcome::Hit(item) => {
            let found = Found::read(item.full().value).unwrap();
            (found.length, found.members.iter().all(Option::is_some))
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_edit_replicates_its_members_and_not_the_structure() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    large(&mut world, &key);
    let edited = add(&mut world, 0, &key, "new");
    assert_eq!(count(&mut world, 0, &key, &["new"], false), (MEMBERS.into(), false), "as it was before");
    assert!(world.send((0, 1), WIDE));
    let sent = world.bodies((0, 1)).iter().map(|body| body.len()).sum::<usize>();
    assert!(sent < 200, "{sent} bytes");
    world.deliver_all();
    assert!(matches!(settled(edited), Outcome::Edited { added: 1, length: 100_001, copies: 2, .. }));
    let n = world.n();
    let touched = world.execute(0, &key, Action::Touch { n, ttl: Ttl::Millis(90_000), when: vec![] }, false);
    assert!(world.send((0, 1), WIDE));
    let sent = world.bodies((0, 1)).iter().map(|body| body.len()).sum::<usize>();
    assert!(sent < 200, "{sent} bytes for a new time to live");
    world.deliver_all();
    assert!(matches!(settled(touched), Outcome::Touched { ttl_ms: Some(90_000), .. }));
    world.nudge_all();
    assert_eq!(count(&mut world, 1, &key, &["new", "member 7"], true), (u64::from(MEMBERS) + 1, true));
    world.assert_equal(0);
}

#[test]
fn a_replica_that_is_filled_during_edits_holds_them_and_can_take_over() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    large(&mut world, &key);
    world.plan_for(&[0, 1, 2]);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    for at in 0..6 {
        drop(add(&mut world, 0, &key, &format!("new {at}")));
        if at % 2 == 0 {
            for pair in [(0, 1), (0, 2)] {
                world.exchange(pair);
            }
        }
    }
    world.deliver_all();
    let changes = world.promotions(0);
    world.log.propose(ringhold_model::cluster::Command::Promote { changes }).unwrap();
    world.apply_state_on_all();
    world.nudge_all();
    world.assert_equal(0);
    // The last edit reaches only one replica before the primary fails. The takeover must bring it to the other.
    let lost = add(&mut world, 0, &key, "last");
    world.exchange((0, 2));
    drop(lost);
    world.down(0);
    world.apply_state_on_all();
    world.nudge_all();
    let primary = world.log.now().ranges[0].primary.unwrap().0 as usize - 1;
    assert_eq!(count(&mut world, primary, &key, &["new 5", "last"], false), (u64::from(MEMBERS) + 7, true));
    world.assert_equal(0);
}

#[test]
fn a_replica_without_the_base_of_an_edit_is_sent_the_whole_record() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    for name in ["a member that is long", "another one that is long"] {
        drop(add(&mut world, 0, &key, name));
        world.deliver_all();
    }
    let edited = add(&mut world, 0, &key, "new");
    assert!(world.send((0, 1), WIDE));
    let body = world.bodies((0, 1)).remove(0);
    let mut request: Request<'_> = decode(&body).unwrap();
    for message in &mut request.messages {
        let Body::Append { effect, .. } = &mut message.body else { panic!("{message:?}") };
        let ChangeRef::Edit(delta) = &mut effect.change else { panic!("{effect:?}") };
        delta.base.seq += 1;
    }
    let (now, mut reply) = (world.now(), Vec::new());
    let write = |response: &Reply<'_>| {
        assert!(matches!(response.answers[..], [MessageResponse::Refused(Refusal::Unfounded { .. })]), "{response:?}");
        reply = encode(response)?;
        Ok::<(), ringhold_model::wire::WireError>(())
    };
    world.nodes[1].engine.follow(&request, now, write).unwrap();
    world.deliver_response_bytes((0, 1), &reply);
    assert!(world.send((0, 1), WIDE));
    let body = world.bodies((0, 1)).remove(0);
    let request: Request<'_> = decode(&body).unwrap();
    let Body::Append { effect, .. } = &request.messages[0].body else { panic!("{request:?}") };
    assert!(matches!(effect.change, ChangeRef::Store(_)), "{effect:?}");
    world.deliver_all();
    assert!(matches!(settled(edited), Outcome::Edited { length: 3, copies: 2, .. }));
    world.assert_equal(0);
}
