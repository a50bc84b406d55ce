//! Scripted tests of unresponsive members (rule L9). A member is made unresponsive by not delivering its messages.

use ringhold_model::{
    RangeId,
    cluster::{Change, Command, Move, SettingsPatch},
    wire::{Action, Fault, KeyWaitRequest, Ttl},
};

use super::{
    calm::{WIDE, commit_outcome, settled},
    log::{NODES, id},
    world::World,
};
use crate::{Outcome, Silences, WalkLimits, tests::rig::New};

/// A number of timer ticks (`Engine::nudge`) that is more than enough for a member to count as unresponsive.
const NUDGES: usize = 50;

impl World {
    /// Acts as the Raft leader: hands the ranges of a node without a lease over to members that have one.
    pub(super) fn relieve(&mut self, at: usize) {
        let state = self.log.now().clone();
        let moves = state.primaries_of(id(at)).filter_map(|(range, record)| {
            let mut members = record.in_sync.iter().map(|member| member.node);
            let to = members.find(|node| self.nodes[node.0 as usize - 1].has_lease())?;
            Some(Move { range, epoch: record.epoch, to })
        });
        let moves = moves.collect();
        drop(self.log.propose(Command::Handover { moves }));
    }

    /// Excludes members without a lease from the ranges in which a request waits for them.
    pub(super) fn exclude(&mut self) {
        let (living, away): (Vec<usize>, Vec<usize>) = (0..NODES).partition(|at| self.nodes[*at].has_lease());
        let silences: Silences = away.into_iter().map(|at| (id(at), u8::MAX)).collect();
        for at in living {
            let mut changes = self.nodes[at].engine.exclusions(&mut silences.clone());
            changes.retain(|change| silences.contains_key(&change.member.node));
            drop(self.log.propose(Command::Exclude { changes }));
        }
    }

    /// Lets the response timeout pass on a node, and returns the exclusions that it then proposes.
    fn exclusions(&self, node: usize) -> Vec<Change> {
        let engine = &self.nodes[node].engine;
        (0..NUDGES).for_each(|_| engine.nudge());
        engine.exclusions(&mut Silences::new())
    }

    /// Counts the records of range 0. Returns the count and whether it must wait for a commit, or `None` if the range
    /// is not served.
    fn counted(&mut self, node: usize) -> Option<(u64, bool)> {
        let mut selection = self.selection(node, 0);
        selection.ranges.retain(|wanted| wanted.range == RangeId(0));
        let count = self.nodes[node]
            .engine
            .count(&selection, self.now(), WalkLimits::whole(&|| false))
            .expect("the namespace is there");
        (count.done == [RangeId(0)]).then_some((count.total, count.commit.is_some()))
    }

    /// Hands range 0 over to `to`, whose takeover then gets no response from the former primary.
    fn take_over(&mut self, from: usize, to: usize) {
        self.nodes[from].set_lease(false);
        self.hand_over(0, to);
        self.apply_state(to, self.log.now().applied);
        self.send((to, from), WIDE);
    }
}

#[test]
fn a_new_primary_serves_reads_and_excludes_the_former_one_for_a_write() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    world.nudge_all();
    world.take_over(0, 1);
    assert_eq!(world.get(1, &key), Ok(Some("1".into())));
    assert_eq!(world.counted(1), Some((1, false)));
    assert_eq!(world.exclusions(1), [], "nobody waits for more");

    let refused = settled(world.set(1, &key, "2"));
    assert!(matches!(refused, Outcome::Failed(Fault::Busy)), "{refused:?}");
    let changes = world.exclusions(1);
    assert_eq!(
        changes.iter().map(|change| (change.range, change.member.node)).collect::<Vec<_>>(),
        [(RangeId(0), id(0))]
    );
    world.log.propose(Command::Exclude { changes }).unwrap();
    world.apply_state(1, world.log.now().applied);
    let stored = settled(world.set(1, &key, "2"));
    assert!(matches!(stored, Outcome::Stored { copies: 1, .. }), "{stored:?}");

    world.apply_state_on_all();
    world.grant(0);
    assert!(matches!(world.get_at_replica(0, &key), Err(Fault::NotPrimary { .. })), "it is no member any more");
}

#[test]
fn a_new_primary_excludes_the_former_one_for_a_claim() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    world.take_over(0, 1);
    let claim = Action::Claim { n: world.n(), seen: None, lease_ms: 1_000 };
    assert!(matches!(settled(world.execute(1, &key, claim.clone(), false)), Outcome::Failed(Fault::Busy)));
    let changes = world.exclusions(1);
    assert_eq!(changes.iter().map(|change| change.member.node).collect::<Vec<_>>(), [id(0)]);
    world.log.propose(Command::Exclude { changes }).unwrap();
    world.apply_state(1, world.log.now().applied);
    assert!(matches!(settled(world.execute(1, &key, claim, false)), Outcome::Claimed { is_own: true, .. }));
}

#[test]
fn a_blocked_client_learns_during_a_takeover_that_its_key_is_there() {
    let mut world = World::calm();
    let (key, missing) = (world.key_in(0, 0), world.key_in(0, 1));
    world.put(0, &key, "1");
    world.nudge_all();
    world.take_over(0, 1);
    let (namespace, kind) = (world.selection(1, 0).namespace, New::value(b"1").record().data_type);
    let epoch = world.log.now().range(RangeId(0)).unwrap().epoch;
    let is_there = |key| {
        let request = KeyWaitRequest { view: 0, namespace, hash: world.hash(key), epoch, key, kind };
        world.nodes[1].engine.key_wait(&request, world.now()).map(|wait| wait.is_none())
    };
    assert_eq!((is_there(&key), is_there(&missing)), (Ok(true), Err(Fault::Busy)));
    assert_eq!(world.exclusions(1), [], "waiting for a missing key costs no replica");
}

#[test]
fn an_unreachable_member_keeps_its_data_and_can_take_over_later() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    world.nudge_all();
    world.take_over(0, 1);
    world.take_over(1, 0);
    world.grant(0);
    assert_eq!(world.get(0, &key), Ok(Some("1".into())));
    drop(world.set(0, &key, "2"));
    let changes = world.exclusions(0);
    world.log.propose(Command::Exclude { changes }).unwrap();
    world.apply_state(0, world.log.now().applied);
    assert!(matches!(settled(world.set(0, &key, "2")), Outcome::Stored { copies: 1, .. }));
}

#[test]
fn an_uncommitted_effect_hides_its_key_until_the_takeover_ends() {
    let mut world = World::calm();
    let (key, other) = (world.key_in(0, 0), world.key_in(0, 1));
    world.put(0, &key, "1");
    world.put(0, &other, "1");
    world.nudge_all();
    drop(world.set(0, &key, "2"));
    assert!(world.send((0, 1), WIDE) && world.deliver((0, 1), true));
    world.take_over(0, 1);
    assert_eq!(world.get(1, &key), Err(Fault::Busy), "the former primary may have told of it");
    assert_eq!(world.get(1, &other), Ok(Some("1".into())));
    assert_eq!(world.counted(1), None);
    let changes = world.exclusions(1);
    assert_eq!(changes.len(), 1, "whether or not anybody waits");
    world.log.propose(Command::Exclude { changes }).unwrap();
    world.apply_state(1, world.log.now().applied);
    assert_eq!(world.get(1, &key), Ok(Some("2".into())));
}

#[test]
fn a_replica_is_excluded_for_a_waiting_client_but_not_for_an_expiry() {
    let mut world = World::calm();
    let (key, brief) = (world.key_in(0, 0), world.key_in(0, 1));
    world.put(0, &key, "1");
    let n = world.n();
    let record = New { ttl: Ttl::Millis(100), ..New::value(b"1") };
    let set = world.execute(0, &brief, Action::Set { n, record: record.record() }, false);
    world.deliver_all();
    settled(set);
    world.nudge_all();
    world.nodes[1].set_lease(false);
    world.mono_ms += 200;
    while world.nodes[0].engine.step(world.now()) {}
    assert_eq!(world.exclusions(0), []);
    assert_eq!(world.counted(0), Some((1, false)), "that one expired changes nothing for readers");
    assert_eq!(world.exclusions(0), []);

    let mut written = world.set(0, &key, "2");
    let changes = world.exclusions(0);
    assert_eq!(changes.iter().map(|change| change.member.node).collect::<Vec<_>>(), [id(1)]);
    assert_eq!(commit_outcome(&mut written), None);
    world.log.propose(Command::Exclude { changes }).unwrap();
    world.apply_state(0, world.log.now().applied);
    assert_eq!(commit_outcome(&mut written).expect("it is committed").held, [(0, 1)]);
}

#[test]
fn nobody_is_excluded_for_a_write_that_too_few_replicas_would_take() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    let patch = SettingsPatch { min_in_sync: Some(2), ..SettingsPatch::default() };
    world.log.propose(Command::PatchSettings { patch }).unwrap();
    world.apply_state_on_all();
    world.nudge_all();
    world.nodes[1].set_lease(false);
    drop(world.set(0, &key, "2"));
    assert_eq!(world.exclusions(0), []);
    let refused = settled(world.set(0, &key, "3"));
    assert!(matches!(refused, Outcome::Failed(Fault::NotEnoughCopies { have: 1, need: 2 })), "{refused:?}");
    assert_eq!(world.get(0, &key), Ok(Some("1".into())));

    world.grant(1);
    world.nudge_all();
    assert_eq!(world.get(0, &key), Ok(Some("2".into())), "it was only away");
    world.put(0, &key, "3");
}
