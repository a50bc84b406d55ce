//! Tests of reads in the router's own zone.

use std::time::Duration;

use ringhold_model::{NodeId, wire::Fault};
use tokio::time::Instant;

use crate::cache::dispatch::{
    mock_cluster::{Answer, MockCluster, SPACE, alike, value},
    pending::Reads,
};

/// Starts a cluster with the primary on node 1 and replicas on nodes 2 and 3. Only node 3 is in the router's zone.
fn cluster(is_nearest: bool) -> MockCluster {
    let mut state = alike(9, 3, &[1, 2, 3]);
    state.nodes.entry(NodeId(3)).and_modify(|node| node.zone = "here".into());
    state.nearest_reads.extend(is_nearest.then_some(SPACE.0));
    MockCluster::start_in_zone(state, "here")
}

/// Returns the numbers of calls to each node, and the numbers of local and remote reads.
fn traffic(mock: &MockCluster) -> ([usize; 3], [u64; 2]) {
    ([1, 2, 3].map(|node| mock.points(node)), [mock.counters.local_reads.get(), mock.counters.remote_reads.get()])
}

#[tokio::test(start_paused = true)]
async fn only_plain_reads_of_a_namespace_that_has_opted_in_stay_in_the_zone() {
    let mock = cluster(true);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    assert_eq!(traffic(&mock), ([0, 0, 1], [1, 0]));
    mock.get(0, Reads::Strict).await;
    mock.get(0, Reads::PrimaryFirst).await;
    mock.delete(0).await;
    assert_eq!(traffic(&mock), ([3, 0, 1], [1, 2]));
    let mock = cluster(false);
    mock.get(0, Reads::Fresh).await;
    assert_eq!(traffic(&mock), ([1, 0, 0], [0, 1]));
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_is_unsure_sends_every_read_to_the_primary_at_once() {
    let (mock, began) = (cluster(true), Instant::now());
    mock.refuse(3, &Fault::NotCommitted);
    for _ in 0..200 {
        assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    }
    assert_eq!((traffic(&mock), began.elapsed()), (([200, 0, 200], [0, 200]), Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn a_slow_or_dead_replica_in_the_zone_fails_no_read() {
    let mock = cluster(true);
    mock.script(3, |_| Answer::Never);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    mock.kill(3);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    assert_eq!(traffic(&mock).1, [0, 2]);
}
