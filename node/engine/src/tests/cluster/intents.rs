//! Tests intents and decisions through changes of primary (rules S8 to S10).

use std::{
    cell::{Cell, RefCell},
    thread,
};

use ringhold_model::{
    RangeId,
    cluster::{Command, Reply, SettingsPatch},
    config::CacheConfig,
    fail_point::FailPoint,
    wire::{Action, Anchor, Decision, DecisionRequest, Fault, HOLD_MS, RemoveRequest, Step},
};

use super::{calm::settled, world::World};
use crate::{
    Executed, Now, Outcome, WalkLimits,
    eviction::LargeInUse,
    table::range::shortage::Shortage,
    tests::{
        holds::{packed, program, replies},
        rig::unlimited,
    },
};

const TRANSACTION: u64 = 7;

/// A transaction on one key of range 0, which is also its anchor. Node 0 is the primary, and node 1 the replica.
struct Prepared {
    world: World,
    key: String,
    anchor: Anchor,
}

impl Prepared {
    /// Runs the commands `before`, and then stages and prepares `commands`. `KEY` stands for the key.
    fn new(before: &str, commands: &str) -> Self {
        Self::in_world(World::calm(), before, commands)
    }

    fn in_world(world: World, before: &str, commands: &str) -> Self {
        let key = world.key_in(0, 0);
        let anchor = Anchor { hash: world.hash(&key), resets: world.log.now().ranges[0].resets };
        let mut this = Self { world, key, anchor };
        assert!(this.run(0, before).is_ok());
        let (n, code) = (this.world.n(), packed(&commands.replace("KEY", &this.key)));
        let step = Box::new(Step::Run(program(&code)));
        assert!(
            replies(this.deliver(0, Action::Transact { n, transaction: TRANSACTION, acquires: true, step })).is_ok()
        );
        assert!(matches!(this.step(0, Step::Prepare(anchor)), Outcome::Miss));
        this
    }

    fn deliver(&mut self, node: usize, action: Action<'_>) -> Outcome {
        let executed = self.world.execute(node, &self.key, action, false);
        self.world.deliver_all();
        settled(executed)
    }

    fn run(&mut self, node: usize, commands: &str) -> Result<String, Fault> {
        let (n, code) = (self.world.n(), packed(&commands.replace("KEY", &self.key)));
        replies(self.deliver(node, Action::Run { n, program: program(&code), when: Vec::new() }))
    }

    /// Executes a step without replicating it.
    fn send(&mut self, node: usize, step: Step<'_>) -> Executed {
        let n = self.world.n();
        self.world.execute(
            node,
            &self.key,
            Action::Transact { n, transaction: TRANSACTION, acquires: false, step: Box::new(step) },
            false,
        )
    }

    fn step(&mut self, node: usize, step: Step<'_>) -> Outcome {
        let executed = self.send(node, step);
        self.world.deliver_all();
        settled(executed)
    }

    fn decide(&self) -> Step<'static> {
        Step::Decide { resets: self.anchor.resets, ranges: vec![RangeId(0)] }
    }

    fn decision_after(&self, node: usize, ms: u64) -> Decision {
        let (now, request) = (self.world.now(), DecisionRequest { transaction: TRANSACTION, anchor: self.anchor });
        self.world.nodes[node].engine.decision(request, Now { mono_ms: now.mono_ms + ms, ..now })
    }

    fn change_primary(&mut self) {
        self.world.hand_over(0, 1);
        self.world.apply_state_on_all();
        self.world.deliver_all();
    }

    fn apply(&mut self, node: usize) {
        let outcome = self.step(node, Step::Apply);
        assert!(matches!(outcome, Outcome::Committed { .. }), "{outcome:?}");
    }
}

#[test]
fn a_new_primary_applies_each_kind_of_write_from_its_intent_once() {
    let long = "v".repeat(300);
    for (before, commands, check, expected) in [
        ("get KEY".to_owned(), "set KEY new ex 90", "get KEY; ttl KEY", "$3 new :90"),
        ("set KEY 1 ex 90".to_owned(), "incr KEY", "get KEY; ttl KEY", "$1 2 :90"),
        ("set KEY 1".to_owned(), "del KEY", "exists KEY", ":0"),
        (format!("set KEY {long}"), "append KEY x", "strlen KEY", ":301"),
        (format!("rpush KEY {long}"), "rpush KEY a; expire KEY 90", "llen KEY; ttl KEY", ":2 :90"),
        (
            format!("hset KEY a {long}"),
            "hset KEY b 1; hexpire KEY 90 fields 1 b",
            "hlen KEY; httl KEY fields 1 b",
            ":2 *1 :90",
        ),
    ] {
        let mut prepared = Prepared::new(&before, commands);
        prepared.step(0, prepared.decide());
        prepared.change_primary();
        assert_eq!(prepared.decision_after(1, 0), Decision::Committed);
        (0..2).for_each(|_| prepared.apply(1));
        assert_eq!(prepared.run(1, check).as_deref(), Ok(expected), "{commands}");
        prepared.world.nudge_all();
        prepared.world.assert_equal(0);
    }
}

#[test]
fn an_intent_blocks_its_key_at_every_replica_until_it_is_released() {
    let mut prepared = Prepared::new("set KEY 1", "incr KEY");
    let key = prepared.key.clone();
    assert_eq!(prepared.world.get_at_replica(1, &key), Err(Fault::NotCommitted));
    assert!(prepared.world.nodes[0].engine.overdue_transactions(prepared.world.now()).is_empty());
    prepared.change_primary();
    assert_eq!(prepared.world.get(1, &key), Err(Fault::Held));
    assert_eq!(prepared.run(1, "incr KEY"), Err(Fault::Held));
    let overdue = prepared.world.nodes[1].engine.overdue_transactions(prepared.world.now());
    assert_eq!(overdue, [(TRANSACTION, prepared.anchor)].into());
    prepared.step(1, Step::Release);
    assert_eq!(prepared.run(1, "get KEY").as_deref(), Ok("$1 1"));
    assert!(prepared.world.nodes.iter().all(|node| !node.engine.has_transactions()));
}

/// Asserts that a rule holds, and that it is broken with its fail point.
fn holds_only_without(point: FailPoint, holds: fn() -> bool) {
    assert!(holds());
    let broken = thread::spawn(move || {
        point.set();
        !holds()
    });
    assert!(broken.join().unwrap() || !cfg!(debug_assertions), "the rule is off, and nothing came of it");
}

#[test]
fn a_plain_write_waits_for_an_intent_that_has_no_hold() {
    holds_only_without(FailPoint::WritesIgnoreIntents, || {
        let mut prepared = Prepared::new("set KEY 1", "incr KEY");
        prepared.change_primary();
        let delete = Action::Delete { n: prepared.world.n(), when: Vec::new() };
        matches!(prepared.deliver(1, delete), Outcome::Failed(Fault::Held))
    });
}

#[test]
fn a_transaction_is_open_while_its_anchor_is_held() {
    holds_only_without(FailPoint::AbortBesideHold, || {
        Prepared::new("get KEY", "set KEY 1").decision_after(0, 0) == Decision::Open
    });
}

#[test]
fn a_release_that_preceded_the_intent_leaves_it_alone() {
    let mut prepared = Prepared::new("set KEY 1", "incr KEY");
    let late = Action::Transact { n: 1, transaction: TRANSACTION, acquires: false, step: Box::new(Step::Release) };
    prepared.deliver(0, late);
    prepared.apply(0);
    assert_eq!(prepared.run(0, "get KEY").as_deref(), Ok("$1 2"));
}

#[test]
fn no_decision_follows_the_answer_that_a_transaction_is_aborted() {
    let mut prepared = Prepared::new("get KEY", "set KEY 1");
    assert_eq!(prepared.decision_after(1, 0), Decision::Open, "a replica cannot tell");
    assert_eq!(prepared.decision_after(0, HOLD_MS), Decision::Aborted);
    assert!(matches!(prepared.step(0, prepared.decide()), Outcome::Failed(Fault::HoldLost)));
}

#[test]
fn a_decision_counts_once_it_is_replicated_and_stays_until_no_replica_has_an_intent() {
    let mut prepared = Prepared::new("get KEY", "set KEY 1");
    prepared.send(0, prepared.decide());
    assert_eq!(prepared.decision_after(0, HOLD_MS), Decision::Open);
    prepared.world.deliver_all();
    assert_eq!(prepared.decision_after(0, 0), Decision::Committed);
    prepared.send(0, Step::Apply);
    assert_eq!(prepared.world.nodes[0].engine.intents().transactions, [TRANSACTION]);
    prepared.world.deliver_all();
    let engine = &prepared.world.nodes[0].engine;
    assert_eq!(engine.intents().transactions, [0; 0]);
    engine.decisions().iter().for_each(|decision| engine.forget_decision(decision));
    prepared.world.deliver_all();
    assert!(prepared.world.nodes.iter().all(|node| !node.engine.has_transactions()));
}

#[test]
fn a_reset_of_the_anchor_loses_the_decision_for_good() {
    let mut prepared = Prepared::new("get KEY", "set KEY 1");
    prepared.step(0, prepared.decide());
    (0..2).for_each(|node| prepared.world.down(node));
    assert_eq!(prepared.world.reset_range(0, 2), Ok(Reply::Moved(1)));
    prepared.world.apply_state_on_all();
    prepared.world.deliver_all();
    assert_eq!(prepared.decision_after(2, 0), Decision::Lost);
    assert!(matches!(prepared.step(2, prepared.decide()), Outcome::Failed(Fault::Unknown)));
}

fn clear(world: &mut World) {
    let (namespace, backend) = (world.log.namespaces()[0], World::backend());
    assert!(world.log.propose(Command::Silence { namespace, backend }).is_ok());
    assert!(world.log.propose(Command::Clear { namespace, backend }).is_ok());
    world.apply_state_on_all();
}

#[test]
fn an_invalidation_a_clear_or_a_lost_decision_turns_an_intent_into_a_removal() {
    let removals: [fn(&mut World, u64); 3] = [
        |world, _| _ = world.remove_all(0, &[RangeId(0)]),
        |world, _| clear(world),
        |world, hash| world.nodes[0].engine.void_intent(hash, TRANSACTION),
    ];
    for remove in removals {
        let mut prepared = Prepared::new("set KEY 1", "set KEY 2");
        remove(&mut prepared.world, prepared.anchor.hash);
        prepared.world.deliver_all();
        prepared.change_primary();
        prepared.apply(1);
        assert_eq!(prepared.run(1, "exists KEY").as_deref(), Ok(":0"));
    }
}

#[test]
fn an_invalidation_does_not_finish_a_range_that_it_has_passed_during_a_takeover() {
    let Prepared { mut world, .. } = Prepared::new("set KEY 1", "set KEY 2");
    world.hand_over(0, 1);
    world.apply_state_on_all();
    let (engine, now, mut selection) = (world.nodes[1].engine.clone(), world.now(), world.selection(1, 0));
    selection.ranges.retain(|wanted| wanted.range.0 < 2);
    // The takeover ends between the shards of the two ranges.
    let (world, shards) = (RefCell::new(world), Cell::new(0));
    let stop = || {
        if shards.replace(shards.get() + 1) == 1 {
            world.borrow_mut().deliver_all();
        }
        false
    };
    let removal = engine.remove(None, &RemoveRequest { selection, tags: vec!["t"] }, now, WalkLimits::whole(&stop));
    assert_eq!(removal.unwrap().done, [RangeId(1)]);
}

#[test]
fn a_decided_write_is_applied_with_too_few_replicas() {
    let mut prepared = Prepared::new("set KEY 1", "set KEY 2");
    prepared.step(0, prepared.decide());
    let patch = SettingsPatch { min_in_sync: Some(2), ..SettingsPatch::default() };
    assert!(prepared.world.log.propose(Command::PatchSettings { patch }).is_ok());
    prepared.world.down(1);
    prepared.world.apply_state_on_all();
    prepared.apply(0);
    assert_eq!(prepared.world.get(0, &prepared.key), Ok(Some("2".to_owned())));
    assert!(matches!(prepared.run(0, "set KEY 3"), Err(Fault::NotEnoughCopies { .. })));
}

#[test]
fn a_full_node_applies_a_decided_write() {
    let world = World::calm_with(CacheConfig { max_items: 1, ..unlimited() });
    let mut prepared = Prepared::in_world(world, "get KEY", "set KEY 1");
    prepared.change_primary();
    let other = prepared.world.key_in(1, 0);
    prepared.world.put(1, &other, "1");
    prepared.apply(1);
    assert_eq!(prepared.run(1, "get KEY").as_deref(), Ok("$1 1"));
}

#[test]
fn a_replica_that_lacks_room_has_no_intent_or_decision_evicted() {
    let mut prepared = Prepared::new("get KEY", "set KEY 1");
    assert!(matches!(prepared.step(0, prepared.decide()), Outcome::Committed { .. }));
    let (engine, shortage) = (&prepared.world.nodes[0].engine, Shortage { space: None, items: 1, bytes: 1 });
    assert!(!engine.evict_in_range(RangeId(0), shortage, (u64::MAX, LargeInUse::NONE), prepared.world.now()));
    prepared.apply(0);
    assert_eq!(prepared.run(0, "get KEY").as_deref(), Ok("$1 1"));
}

#[test]
fn every_replica_reports_a_recent_commit_for_its_key_alone() {
    let mut world = World::calm();
    world.mono_ms += 500;
    let mut prepared = Prepared::in_world(world, "get KEY", "set KEY 1");
    prepared.apply(0);
    let (world, other) = (&prepared.world, prepared.world.hash(&prepared.world.key_in(0, 1)));
    for node in &world.nodes[..2] {
        assert_eq!(node.engine.commit_age_ms(|| [other, prepared.anchor.hash], world.now()), 0);
        assert_eq!(node.engine.commit_age_ms(|| [other], world.now()), 499);
    }
}
