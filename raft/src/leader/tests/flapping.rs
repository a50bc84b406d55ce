//! Tests of the wait of a node that keeps losing its lease.

use ringhold_model::{NodeId, cluster::Command};

use super::world::World;
use crate::{Duties, leader::Contact};

/// A cluster in which node 3 lacks one replica, and should be the primary of another range.
struct Watched {
    world: World,
    duties: Duties,
}

impl Watched {
    fn new() -> Self {
        let mut watched = Self { world: World::of(3, "13>1 31>13"), duties: Duties::default() };
        assert_eq!(watched.after(0), BACK);
        watched
    }

    /// Lets time pass, and returns the kinds of the commands that are due then.
    fn after(&mut self, ms: u64) -> Vec<&'static str> {
        self.world.now_ms += ms;
        let kind = |command| match command {
            Command::AddPending { .. } => "fill",
            Command::Handover { .. } => "handover",

            other => panic!("{other:?}"),
        };
        self.duties.due(&self.world.facts()).into_iter().map(kind).collect()
    }

    /// Takes a node's lease for 2.5 of 5 seconds. Returns the commands during the lapse and after it.
    fn lapse(&mut self, node: u64, is_planned: bool) -> [Vec<&'static str>; 2] {
        let before = self.world.standing(node).clone();
        self.world.dies(node, 100);
        self.world.standing(node).is_stopping = is_planned;
        let during = self.after(2_500);
        *self.world.standing(node) = before;
        [during, self.after(2_500)]
    }

    fn with_lapses(count: usize) -> Self {
        let mut watched = Self::new();
        (0..count).for_each(|_| drop(watched.lapse(3, false)));
        watched
    }
}

const BACK: &[&str] = &["fill", "handover"];
const NOTHING: &[&str] = &[];

#[test]
fn the_third_lapse_sets_a_node_aside_until_it_is_steady() {
    let mut watched = Watched::with_lapses(1);
    assert_eq!(watched.lapse(3, false), [NOTHING, BACK]);
    assert_eq!(watched.lapse(3, false), [NOTHING, NOTHING]);
    assert_eq!(watched.after(9_999), NOTHING);
    assert_eq!(watched.after(1), BACK);
    watched.after(60_000);
    assert_eq!(watched.lapse(3, false), [NOTHING, BACK], "old lapses are forgotten");
}

#[test]
fn planned_restarts_cost_no_wait_but_a_crash_loop_costs_the_primaries() {
    let mut watched = Watched::new();
    (0..5).for_each(|_| assert_eq!(watched.lapse(3, true), [NOTHING, BACK]));
    for expected in [BACK, BACK, &["fill"]] {
        watched.world.standing(3).incarnation.0 += 1;
        assert_eq!(watched.after(1_000), expected);
    }
}

#[test]
fn a_waiting_node_that_has_lost_its_replicas_gets_a_lease_and_is_filled() {
    let mut watched = Watched::with_lapses(3);
    assert_eq!(watched.duties.kept_away(&watched.world.facts()), [NodeId(3)].into());
    watched.world.standing(3).incarnation.0 += 1;
    assert_eq!(watched.after(100), ["fill"]);
    assert!(watched.duties.kept_away(&watched.world.facts()).is_empty());
    assert_eq!(watched.lapse(3, false), [NOTHING, NOTHING], "it has replicas to keep again");
}

#[test]
fn a_range_that_refuses_writes_gets_the_node_at_once() {
    let mut watched = Watched::with_lapses(3);
    watched.world.state.settings.min_in_sync = 2;
    assert_eq!(watched.lapse(3, false), [NOTHING, &["fill"]]);
}

#[test]
fn a_node_that_never_becomes_steady_is_filled_after_two_minutes() {
    let mut watched = Watched::with_lapses(3 + 23);
    assert_eq!(watched.after(2_499), NOTHING);
    assert_eq!(watched.after(1), BACK);
    (0..24).for_each(|_| assert_eq!(watched.lapse(3, false), [NOTHING, BACK]));
    assert_eq!(watched.lapse(3, false), [NOTHING, NOTHING]);
}

#[test]
fn nobody_is_set_aside_while_most_nodes_flap() {
    let mut watched = Watched::with_lapses(5);
    (0..2).for_each(|_| assert_eq!(watched.lapse(2, false)[1], NOTHING));
    assert_eq!(watched.lapse(2, false)[1], BACK);
}

#[test]
fn a_flapping_node_gets_no_lease_until_it_has_asked_steadily_or_is_needed() {
    let Watched { mut world, mut duties } = Watched::with_lapses(2);
    let mut is_kept_away = |world: &mut World, after_ms, is_asking: bool| {
        world.now_ms += after_ms;
        duties.due_with(
            &world.facts(),
            &Contact { asking: is_asking.then_some(NodeId(3)).into_iter().collect(), ..Contact::default() },
        );
        duties.kept_away(&world.facts()).contains(&NodeId(3))
    };
    world.dies(3, 100);
    assert!(is_kept_away(&mut world, 1_000, false) && is_kept_away(&mut world, 20_000, true));
    world.is_silent(1);
    assert!(!is_kept_away(&mut world, 0, true), "it has the last replica of a range");
    world.standing(1).holds = true;
    assert!(is_kept_away(&mut world, 9_999, true));
    assert!(!is_kept_away(&mut world, 1, true) && !is_kept_away(&mut world, 100, true));
}
