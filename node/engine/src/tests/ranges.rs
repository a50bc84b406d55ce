//! Tests how a new cluster state changes roles and epochs, hands ranges over, and removes data.

use ringhold_model::{
    Epoch, Generation, MembershipId, NodeId, RangeId, RouterId,
    cluster::{Member, Namespace},
    config::Backend,
    key::range_start,
    wire::{Action, Fault, PointOp, PointRequest, RangeRef, WireError, encode},
};

use super::{
    cluster::WIDE,
    rig::{DEFAULT, EPOCH, ME, New, OTHER, Rig, state, unlimited},
};
use crate::{
    Engine, Now, Options, Outcome, WalkLimits,
    replica::message::{Body, Message, MessageResponse, Reply, Request},
};

fn fault(outcome: Outcome) -> Fault {
    match outcome {
        Outcome::Failed(fault) => fault,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_range_that_moved_away_responds_not_primary_and_comes_back_empty() {
    let mut rig = Rig::new(unlimited());
    let keys: Vec<String> = (0..200).map(|at| format!("key{at}")).collect();
    keys.iter().for_each(|key| rig.put(key, b"1"));
    let range = rig.range_of("key0");
    let inside = keys.iter().filter(|key| rig.range_of(key) == range).count() as u64;
    let record = &mut rig.state.ranges[usize::from(range.0)];
    let mine = record.clone();
    record.epoch = Epoch(20);
    record.primary = Some(NodeId(2));
    record.in_sync = vec![Member { node: NodeId(2), membership: MembershipId(20) }];
    rig.apply();
    let view = rig.state.applied;
    assert_eq!(fault(rig.run("key0", Action::Get)), Fault::NotPrimary { primary: Some(NodeId(2)), view });
    assert_eq!(rig.page(None, 0, 1_000).items.len() as u64, 200 - inside, "its records are not listed");

    rig.state.ranges[usize::from(range.0)] = mine;
    let record = &mut rig.state.ranges[usize::from(range.0)];
    record.epoch = Epoch(30);
    record.in_sync[0].membership = MembershipId(30);
    rig.apply();
    assert_eq!(fault(rig.run("key0", Action::Get)), Fault::WrongEpoch { epoch: Epoch(30), view: rig.state.applied });
    let mut op = rig.op("key0", Action::Get);
    op.epoch = Epoch(30);
    assert_eq!(fault(rig.send(op.clone(), false, 0)), Fault::Busy, "until the old records are freed");
    rig.settle();
    assert!(matches!(rig.send(op, false, 0), Outcome::Miss));
    assert_eq!(rig.stats().items, 200 - inside);
}

#[test]
fn a_new_epoch_of_the_same_membership_keeps_the_records() {
    let mut rig = Rig::new(unlimited());
    rig.put("a", b"1");
    let range = usize::from(rig.range_of("a").0);
    rig.state.ranges[range].epoch = Epoch(8);
    rig.apply();
    let mut op = rig.op("a", Action::Get);
    op.epoch = Epoch(8);
    assert!(matches!(rig.send(op, false, 0), Outcome::Hit(_)));
}

#[test]
fn ranges_in_another_epoch_are_left_out_of_done() {
    let mut rig = Rig::new(unlimited());
    rig.put("a", b"1");
    let mut selection = rig.selection(None);
    selection.ranges = vec![
        RangeRef { range: RangeId(0), epoch: EPOCH },
        RangeRef { range: RangeId(1), epoch: Epoch(4) },
        RangeRef { range: RangeId(40_000), epoch: EPOCH },
    ];
    assert_eq!(rig.engine.count(&selection, rig.now, WalkLimits::whole(&|| false)).unwrap().done, [RangeId(0)]);
}

#[test]
fn a_removed_namespace_is_unknown_at_once_and_its_memory_is_freed() {
    let mut rig = Rig::new(unlimited());
    rig.namespace = OTHER;
    for at in 0..100 {
        rig.put(&format!("key{at}"), b"1");
    }
    let removed = rig.state.namespaces.remove(&OTHER).unwrap();
    rig.apply();
    let mut executed = rig.engine.execute(
        &PointRequest {
            view: 0,
            namespace: OTHER,
            backend: Backend::Memory,
            router: RouterId(1),
            lowest_open: 0,
            retry: false,
            any_copy: false,
            ops: vec![rig.op("key1", Action::Get)],
        },
        rig.now,
    );
    assert_eq!(fault(executed.outcomes.remove(0)), Fault::UnknownNamespace);
    rig.settle();
    assert_eq!(rig.engine.stats(None, rig.now).total_records, 0);
    rig.state.namespaces.insert(OTHER, Namespace { name: "again".into(), ..removed });
    rig.apply();
    assert_eq!(rig.get("key1"), None);
    assert_eq!(rig.stats().misses, 1, "its counts begin anew");
}

/// Two ranges of one shard are wiped at the same time, each in many steps. If one wipe reset the other's progress,
/// neither would ever finish.
#[test]
fn large_lost_ranges_of_one_shard_are_wiped_in_bounded_steps() {
    let mut rig = Rig::new(unlimited());
    let keys: Vec<String> = (0..40_000).map(|at| format!("key{at}")).collect();
    keys.iter().for_each(|key| rig.put(key, b"1"));
    let range = rig.range_of("key0");
    let lost = [range, RangeId(range.0 ^ 1)];
    let inside = keys.iter().filter(|key| lost.contains(&rig.range_of(key))).count() as u64;
    for range in lost {
        let record = &mut rig.state.ranges[usize::from(range.0)];
        record.resets += 1;
        record.epoch = Epoch(9);
    }
    rig.apply();
    let mut steps = 1;
    while rig.engine.step(rig.now) {
        steps += 1;
        assert!(steps < 100, "it never ends");
    }
    assert_eq!(rig.stats().items, 40_000 - inside);
    let mut op = rig.op("key0", Action::Get);
    op.epoch = Epoch(9);
    assert!(matches!(rig.send(op, false, 0), Outcome::Miss), "it serves again, empty");
}

/// A read that still uses a view from before a clear may be the first to create the space in a shard. If it used the
/// old generation, later writes to that shard would carry it too, and the replicas would ignore them.
#[test]
fn a_read_from_before_a_clear_does_not_bring_the_former_generation_to_a_shard_that_was_not_used() {
    let mut rig = Rig::new(unlimited());
    let before = rig.engine.view.load_full();
    let generation = Generation(rig.state.applied + 1);
    rig.clear();
    let info = before.space(DEFAULT, Backend::Memory).expect("it was there");
    for shard in &rig.engine.shards {
        assert_eq!(shard.lock().space(&rig.engine.shared, info).generation, generation);
    }
}

/// A response above the frame limit of 64 MiB would never arrive, so the takeovers would never finish.
#[test]
fn the_promises_of_many_ranges_fit_into_one_response() {
    let (engine, mut state, now) = (Engine::new(Options::new(5)), state(5, unlimited()), Now::default());
    let copy = Member { node: NodeId(2), membership: MembershipId(EPOCH.0) };
    state.ranges.iter_mut().for_each(|record| record.in_sync.push(copy));
    engine.apply_view(&state, ME, now);
    let batch = engine.gather(copy.node, now, WIDE, usize::MAX).expect("it asks its copies what they have");
    let nothing = MessageResponse::Promise { applied: 0, committed: 0, effects: Vec::new() };
    let answers = vec![nothing; state.ranges.len()];
    engine.handle_responses(copy.node, &batch, &Reply { view: state.applied, answers }, now);

    let value = vec![b'1'; 900_000];
    for range in 0..state.ranges.len() as u16 {
        let hash = range_start(RangeId(range), 5) + 1;
        let action = Action::Set { n: 1, record: New::value(&value).record() };
        let request = PointRequest {
            view: 0,
            namespace: DEFAULT,
            backend: Backend::Memory,
            router: RouterId(1),
            lowest_open: 1,
            retry: false,
            any_copy: false,
            ops: vec![PointOp { hash, epoch: EPOCH, key: "k", action }],
        };
        let executed = engine.execute(&request, now);
        assert!(executed.commit.is_some(), "it waits for the copy: {:?}", executed.outcomes);
    }

    state.applied += 1;
    let epoch = Epoch(state.applied);
    state.ranges.iter_mut().for_each(|record| (record.epoch, record.primary) = (epoch, Some(copy.node)));
    engine.apply_view(&state, ME, now);
    let take = |range: u16| Message {
        range: RangeId(range),
        epoch,
        membership: MembershipId(EPOCH.0),
        body: Body::Take { applied: 0 },
    };
    let messages = (0..state.ranges.len() as u16).map(take).collect();
    let mut sizes = (0, 0);
    let count = |reply: &Reply<'_>| {
        let brings = |response: &&MessageResponse<'_>| matches!(response, MessageResponse::Promise { effects, .. } if !effects.is_empty());
        sizes = (encode(reply)?.len(), reply.answers.iter().filter(brings).count());
        Ok::<(), WireError>(())
    };
    engine.follow(&Request { view: state.applied, messages }, now, count).expect("it can be written");
    assert!(sizes.0 < 17 << 20 && sizes.1 > 15, "{sizes:?}");
}
