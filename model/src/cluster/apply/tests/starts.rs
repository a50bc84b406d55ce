//! Tests of the tokens that tell a data folder from an outdated copy.

use crate::{
    cluster::{
        Command, Outcome, Rejection, Reply, Starts,
        configuration::{Field, Owner, Purpose},
        world::World,
    },
    ids::{FeatureLevel, NodeId},
};

const NODE: NodeId = NodeId(1);

fn note(world: &mut World, starts: &Starts) -> Outcome {
    world.apply(Command::NoteStart { node: NODE, birth: world.state.nodes[&NODE].birth, starts: starts.clone() })
}

/// Returns a cluster whose first node has restarted once, and that node's folder.
fn restarted() -> (World, Starts) {
    let (mut world, mut folder) = (World::serving(3), Starts::default());
    folder.push(2, 20);
    note(&mut world, &folder).unwrap();
    world.start(1, 2).unwrap();
    (world, folder)
}

#[test]
fn a_copy_from_before_the_last_start_is_rejected_at_every_boot_count() {
    let (mut world, folder) = restarted();
    let mut copy = Starts::default();
    for boot in 2..6 {
        copy.push(boot, 70 + boot);
        assert_eq!(note(&mut world, &copy), Err(Rejection::OldStart(NODE)), "{boot}");
    }
    assert_eq!(note(&mut world, &folder), Ok(Reply::Done), "a retry of the real start is accepted");
}

#[test]
fn a_change_of_configuration_keeps_the_tokens_once_all_nodes_would() {
    for (level, outcome) in [(FeatureLevel(6), Err(Rejection::OldStart(NODE))), (FeatureLevel(5), Ok(Reply::Done))] {
        let ((mut world, _), mut copy) = (restarted(), Starts::default());
        world.state.level = level;
        let edits = vec![(Owner::Cluster, vec![(Field::MovesPaused, Some(1))])];
        world
            .apply(Command::Configure { edits, expected: None, purpose: Purpose::Apply, message: String::new() })
            .unwrap();
        copy.push(2, 72);
        copy.push(3, 73);
        assert_eq!(note(&mut world, &copy), outcome, "{level}");
    }
}

#[test]
fn any_number_of_starts_that_the_cluster_never_saw_keeps_a_folder_current() {
    for unseen in [1, 255, 256, 5_000] {
        let (mut world, mut folder) = restarted();
        (3..3 + unseen).for_each(|boot| folder.push(boot, boot));
        assert_eq!(note(&mut world, &folder), Ok(Reply::Done), "{unseen}");
    }
}

#[test]
fn a_copy_from_before_a_recorded_renewal_is_rejected() {
    for (stored, outcome) in [(1, Err(Rejection::OldStart(NODE))), (2, Ok(Reply::Done)), (3, Ok(Reply::Done))] {
        let (mut world, mut folder) = restarted();
        for recorded in [2, 1] {
            note(&mut world, &folder.renew(recorded)).unwrap();
        }
        folder.renew(stored);
        folder.push(3, 30);
        assert_eq!(note(&mut world, &folder), outcome, "{stored}");
    }
}

#[test]
fn a_renewal_records_a_first_token_but_never_replaces_that_of_the_next_start() {
    let (mut world, mut folder) = (World::serving(3), Starts::default());
    folder.push(1, 10);
    note(&mut world, &folder.renew(1)).unwrap();
    assert_eq!(world.state.starts[&NODE].boot, 1);

    let delayed = folder.renew(2);
    folder.push(2, 20);
    note(&mut world, &folder).unwrap();
    note(&mut world, &delayed).unwrap();
    assert_eq!(world.state.starts[&NODE].boot, 2);
}
