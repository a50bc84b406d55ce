//! Tests of disaster recovery from one data folder or a saved state.

use ringhold_model::{
    FeatureLevel, NodeId,
    cluster::{Command, NodeState, ValueKey},
    config::CacheConfig,
};
use ringhold_raft::{Formation, RecoveryError, StoreKind, Survivor, restore};
use ringhold_rpc::Deadline;

use crate::cluster::{Cluster, WAIT_TIMEOUT, block_on, must_write, wait_for};

#[test]
fn a_survivor_goes_on_alone_with_all_that_was_agreed_and_others_join_anew() {
    let mut cluster = Cluster::started(3);
    must_write(&cluster.handle(0), "kept");
    cluster.wait_equal();
    let (old, survivor) = (cluster.handle(0).cluster_id(), cluster.follower());
    let id = cluster.handle(survivor).node_id().unwrap();
    let folder = cluster.folder(survivor);
    assert!(matches!(Survivor::open(&folder), Err(RecoveryError::Identity(_))), "its node runs");
    cluster.stop(survivor);

    let found = Survivor::open(&folder).unwrap();
    assert_eq!((found.node(), found.cluster()), (id, old));
    assert!(found.state().namespace_id("kept").is_some());
    assert_eq!(block_on(found.answering()).len(), 2, "the others run");
    for at in cluster.running() {
        cluster.stop(at);
    }
    assert_eq!(block_on(found.answering()), []);
    let begun = found.go_on_alone().unwrap();
    assert!(begun.cluster != old && begun.node == id);

    cluster.start(survivor);
    cluster.wait_healthy();
    let handle = cluster.handle(survivor);
    assert_eq!((handle.cluster_id(), handle.node_id()), (begun.cluster, Some(id)));
    let state = handle.state();
    assert!(state.namespace_id("kept").is_some());
    assert!(state.nodes.iter().all(|(other, node)| (*other == id) == (node.state != NodeState::Gone)));
    assert!(state.ranges.iter().all(|range| range.primary == Some(id)));
    must_write(&handle, "since");

    // The returning nodes must not affect the new cluster, although they are a majority of the old voters.
    let others: Vec<usize> = (0..3).filter(|at| *at != survivor).collect();
    for at in &others {
        cluster.start(*at);
    }
    wait_for("the old majority to go on by itself", || {
        others.iter().all(|at| cluster.handle(*at).status().leader.is_some())
    });
    assert!(others.iter().all(|at| cluster.handle(*at).state().namespace_id("since").is_none()));
    assert_eq!(handle.state().nodes.values().filter(|node| node.state != NodeState::Gone).count(), 1);
    for at in others {
        cluster.stop(at);
        cluster.wipe(at);
        cluster.start(at);
    }
    cluster.wait_healthy();
    assert!(cluster.handles().iter().all(|handle| handle.state().namespace_id("since").is_some()));
}

#[test]
fn a_saved_state_begins_a_cluster_in_an_empty_folder() {
    let mut cluster = Cluster::started(1);
    must_write(&cluster.handle(0), "kept");
    wait_for("the level to rise", || cluster.handle(0).state().level == FeatureLevel::CURRENT);
    let state = cluster.handle(0).state();
    let at = cluster.add_slot(Formation::Alone);
    let begun = restore(&cluster.folder(at), StoreKind::Sled, (*state).clone()).unwrap();
    assert!(begun.cluster != state.cluster && begun.node > NodeId(1));
    assert!(matches!(restore(&cluster.folder(at), StoreKind::Sled, (*state).clone()), Err(RecoveryError::NotEmpty(_))));

    cluster.stop(0);
    cluster.start(at);
    cluster.wait_healthy();
    let handle = cluster.handle(at);
    assert_eq!(handle.cluster_id(), begun.cluster);
    assert!(!state.unused_backends.is_empty() && handle.state().unused_backends.is_empty(), "a first use may be lost");
    assert!(handle.state().namespace_id("kept").is_some());
    must_write(&handle, "since");
    cluster.stop(at);
    cluster.start(at);
    cluster.wait_healthy();
    assert!(cluster.handle(at).state().namespace_id("since").is_some(), "its log goes on from the saved state");
}

#[test]
fn a_cluster_that_encrypts_values_can_begin_again() {
    let mut cluster = Cluster::of_seeds(1);
    cluster.value_keys = vec![ValueKey { id: "2026".into(), mark: 7 }];
    cluster.start_all();
    cluster.wait_healthy();
    let handle = cluster.handle(0);
    wait_for("the level to rise", || handle.state().level == FeatureLevel::CURRENT);
    let config = CacheConfig { encryption_enabled: true, ..CacheConfig::default() };
    let namespace = handle.state().namespace_id("default").unwrap();
    let put = Command::PutConfig { namespace, config };
    block_on(handle.propose(put, Deadline::after(WAIT_TIMEOUT))).unwrap();
    let state = handle.state();
    cluster.stop(0);

    let at = cluster.add_slot(Formation::Alone);
    restore(&cluster.folder(at), StoreKind::Sled, (*state).clone()).unwrap();
    Survivor::open(&cluster.folder(0)).unwrap().go_on_alone().unwrap();
    for at in [0, at] {
        cluster.start(at);
        wait_for("the node to serve", || cluster.handle(at).state().ranges.iter().all(|range| range.primary.is_some()));
        cluster.stop(at);
    }
}

#[test]
fn a_folder_of_no_member_cannot_be_recovered() {
    let empty = tempfile::tempdir().unwrap();
    assert!(matches!(Survivor::open(empty.path()), Err(RecoveryError::NotAMember(_))));
    assert_eq!(std::fs::read_dir(empty.path()).unwrap().count(), 0, "it is left as it was");
}

#[test]
fn a_folder_that_cannot_be_read_is_refused_with_the_cause() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let error = Survivor::open(file.path()).err().unwrap().to_string();
    assert!(error.contains("Not a directory"), "{error}");
}
