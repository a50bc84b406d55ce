//! Tests of which handovers wait for the holds at their primary.

use std::time::Duration;

use ringhold_model::cluster::Command;

use super::world::{World, steps};
use crate::leader::{Duties, Handovers, urgent};

fn admitted(handovers: &mut Handovers, world: &World) -> Vec<String> {
    let facts = world.facts();
    let due = urgent(&facts).into_iter().chain(Duties::default().due(&facts)).collect();
    let moves = handovers.admit(due, &facts, |_| None).into_iter().flat_map(|command| match command {
        Command::Handover { moves } => moves,
        _ => Vec::new(),
    });
    steps(&moves.collect::<Vec<_>>())
}

/// Returns a world in which node 1 is stopping, node 2 is dead, and node 4 leads a range that the plan gives to node 3.
fn world() -> World {
    let mut world = World::of(4, "13>13 23>23 34>43 34>34");
    world.standing(1).is_stopping = true;
    world.dies(2, 0);
    world
}

#[tokio::test]
async fn a_failover_does_not_wait_for_planned_handovers() {
    let (mut handovers, world) = (Handovers::default(), world());
    assert_eq!(admitted(&mut handovers, &world), ["1:3"]);
    // The test has no control channels, so the preparations end at once, as they do for unreachable primaries.
    handovers.prepared().await;
    assert_eq!(admitted(&mut handovers, &world), ["0:3", "1:3", "2:3"]);
    let again = tokio::time::timeout(Duration::ZERO, handovers.prepared()).await;
    assert!(again.is_err(), "the leader is woken once");
}

#[tokio::test]
async fn a_primary_that_dies_while_it_is_asked_is_not_waited_for() {
    let (mut handovers, mut world) = (Handovers::default(), world());
    assert_eq!(admitted(&mut handovers, &world), ["1:3"]);
    world.dies(1, 0);
    assert_eq!(admitted(&mut handovers, &world), ["0:3", "1:3"]);
}
