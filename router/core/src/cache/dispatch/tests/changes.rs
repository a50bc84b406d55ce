//! Tests of cluster state changes that all serving nodes must apply before they are acknowledged.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_model::{
    Generation, NodeId,
    cluster::{ClusterState, Command, Reply},
    wire::{
        BarrierReply, BarrierRequest, Fault, LeasesReply, Method, NodeLease, NodeStatus, ProgressReply, ProposeReply,
        ProposeRequest, PurgeReply, Selection, WatchReply, decode, encode,
    },
};
use ringhold_rpc::Deadline;
use tokio::time::sleep;

use crate::cache::{
    Applied, Reason,
    dispatch::{
        clear::Afterwards,
        fan_out::Filter,
        mock_cluster::{Answer, Asked, MockCluster, NODES, SPACE, alike, soon},
    },
};

/// The proposals and barriers that the mock nodes have received, in order.
type CallLog = Arc<Mutex<Vec<String>>>;

fn now<T: serde::Serialize>(message: &T) -> Answer {
    Answer::Now(encode(message).expect("plain data is written"))
}

fn leases(held: &[u64]) -> Answer {
    let lease = |node| NodeLease { node: NodeId(node), is_held: held.contains(&node), since_ms: 0, is_stopping: false };
    now(&LeasesReply { nodes: (1..=NODES).map(lease).collect() })
}

/// If the call log starts with this marker, the nodes never respond to the proposal of a clear.
const IS_LOST: &str = "the answer is lost";

/// Scripts all nodes to accept every request. The last node is the leader, and reports that the nodes in `held` hold
/// leases.
fn accept_everything(mock: &MockCluster, held: &'static [u64], state: fn(u64) -> ClusterState) -> CallLog {
    let log = CallLog::default();
    for node in 1..=NODES {
        let (calls, view, mut index) = (Arc::clone(&log), mock.view.clone(), 20);
        mock.script(node, move |asked| match asked.method {
            Method::Barrier => {
                let wanted: BarrierRequest = decode(&asked.body).unwrap();
                calls.lock().push(format!("barrier {}", wanted.index));
                now(&BarrierReply { view: wanted.index })
            }
            Method::Propose => {
                let request: ProposeRequest = decode(&asked.body).unwrap();
                let (word, reply) = match request.proposal.command {
                    Command::Silence { .. } => ("silence".to_owned(), Reply::Silenced(index)),
                    Command::Clear { .. } => ("clear".to_owned(), Reply::Cleared(Generation(index))),
                    Command::EndSilence { since, .. } => (format!("end of {since}"), Reply::Done),
                    command => panic!("{command:?}"),
                };
                let is_lost = word == "clear" && calls.lock().first().is_some_and(|first| first == IS_LOST);
                calls.lock().push(word);
                if is_lost {
                    return Answer::Never;
                }
                view.offer(state(index));
                index += 1;
                now(&ProposeReply { index: index - 1, outcome: Ok(reply) })
            }
            Method::Purge => {
                let selection: Selection<'_> = decode(&asked.body).unwrap();
                let done = selection.ranges.iter().map(|range| range.range).collect();
                now(&PurgeReply { view: selection.view, removed: 5, generation: Generation(selection.view), done })
            }
            Method::Progress => now(&ProgressReply { view: 9, has_lease: true, ..ProgressReply::default() }),
            Method::Leases if node == NODES => leases(held),
            Method::Watch if node == NODES => now(&WatchReply { state: None, status: leading() }),
            _ => Answer::Fault(Fault::NoLeader),
        });
    }
    log
}

fn leading() -> NodeStatus {
    NodeStatus { leader: Some(NodeId(NODES)), ..NodeStatus::default() }
}

fn with_replicas(applied: u64) -> ClusterState {
    alike(applied, 3, &[1, 2])
}

fn without_replicas(applied: u64) -> ClusterState {
    alike(applied, 3, &[1])
}

const FILTER: Filter<'static> = Filter { namespace: SPACE.0, backend: SPACE.1, pattern: None };

#[tokio::test(start_paused = true)]
async fn replicas_are_silent_from_before_a_clear_until_every_node_has_applied_it() {
    let mock = MockCluster::start(with_replicas(9));
    let log = accept_everything(&mock, &[1, 2, 3, 4], with_replicas);
    let cleared = mock.dispatcher.remove_all(FILTER, None, Afterwards::Speak, soon()).await.unwrap();
    assert!(cleared.is_done() && cleared.total.count == 5 && cleared.total.coverage.is_complete());
    let mut expected = vec!["silence"];
    expected.extend(["barrier 20"; 4]);
    expected.push("clear");
    expected.extend(["barrier 21"; 4]);
    expected.push("end of 20");
    assert_eq!(*log.lock(), expected);
}

#[tokio::test(start_paused = true)]
async fn replicas_that_this_router_does_not_see_yet_are_silent_too() {
    let mock = MockCluster::start(without_replicas(9));
    let log = accept_everything(&mock, &[1, 2, 3, 4], without_replicas);
    assert!(mock.dispatcher.remove_all(FILTER, None, Afterwards::Speak, soon()).await.unwrap().is_done());
    assert_eq!(log.lock()[0], "silence");
}

#[tokio::test(start_paused = true)]
async fn replicas_stay_silent_if_the_namespace_is_removed_next() {
    let mock = MockCluster::start(with_replicas(9));
    let log = accept_everything(&mock, &[1, 2, 3, 4], with_replicas);
    assert!(mock.dispatcher.remove_all(FILTER, None, Afterwards::StaySilent, soon()).await.unwrap().is_done());
    assert!(!log.lock().iter().any(|word| word.starts_with("end")));
}

#[tokio::test(start_paused = true)]
async fn replicas_stay_silent_while_the_outcome_of_the_clear_is_unknown() {
    let mock = MockCluster::start(with_replicas(9));
    let log = accept_everything(&mock, &[1, 2, 3, 4], with_replicas);
    log.lock().push(IS_LOST.to_owned());
    let failure = mock.dispatcher.remove_all(FILTER, None, Afterwards::Speak, soon()).await.unwrap_err();
    assert_eq!(failure.applied, Applied::Unknown);
    let log = log.lock();
    assert!(log.contains(&"clear".to_owned()) && !log.iter().any(|word| word.starts_with("end")), "{log:?}");
}

#[tokio::test(start_paused = true)]
async fn a_clear_is_not_begun_while_a_node_that_may_serve_has_not_silenced_its_replicas() {
    let mock = MockCluster::start(with_replicas(9));
    let log = accept_everything(&mock, &[3], with_replicas);
    mock.script(3, |_| Answer::Never);
    let failure = mock.dispatcher.remove_all(FILTER, None, Afterwards::Speak, soon()).await.unwrap_err();
    assert_eq!((failure.reason, failure.applied), (Reason::Unavailable, Applied::No));
    let log = log.lock();
    assert!(!log.contains(&"clear".to_owned()) && log.contains(&"end of 20".to_owned()), "{log:?}");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_does_not_respond_is_waited_for_until_its_lease_has_ended() {
    let mock = MockCluster::start(without_replicas(9));
    accept_everything(&mock, &[], without_replicas);
    mock.kill(1);
    mock.script(3, |_| Answer::Never);
    let polls = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&polls);
    mock.script(NODES, move |asked| match asked.method {
        Method::Leases => leases(if count.fetch_add(1, Ordering::Relaxed) < 5 { &[3] } else { &[] }),
        _ => now(&BarrierReply { view: 20 }),
    });
    let deadline = soon();
    let coverage = mock.dispatcher.barrier(20, deadline).await;
    assert!(coverage.missing.is_empty() && !deadline.has_passed(), "{coverage:?}");
    assert_eq!(polls.load(Ordering::Relaxed), 6);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_keeps_its_lease_and_does_not_respond_is_missing() {
    let mock = MockCluster::start(without_replicas(9));
    accept_everything(&mock, &[3], without_replicas);
    mock.script(3, |_| Answer::Never);
    let coverage = mock.dispatcher.barrier(20, soon()).await;
    assert_eq!(coverage.missing, BTreeSet::from([NodeId(3)]));
    // Without a leader, the router cannot learn that the lease of node 3 has ended.
    mock.kill(NODES);
    let coverage = mock.dispatcher.barrier(20, soon()).await;
    assert_eq!(coverage.missing, BTreeSet::from([NodeId(3), NodeId(NODES)]));
}

/// Returns the view's applied index after `catch_up` has finished. A view with index 12 arrives after one second.
async fn caught_up_at(mock: &MockCluster) -> u64 {
    let caught_up = async {
        mock.dispatcher.catch_up(soon()).await.unwrap();
        mock.view.load().index()
    };
    let newer = async {
        sleep(Duration::from_secs(1)).await;
        mock.view.offer(without_replicas(12));
    };
    tokio::join!(caught_up, newer).0
}

#[tokio::test(start_paused = true)]
async fn catching_up_waits_for_the_newest_view_of_any_serving_node() {
    let mock = MockCluster::start(without_replicas(9));
    let reports = |view| move |_: &Asked| now(&ProgressReply { view, has_lease: true, ..ProgressReply::default() });
    (1..=NODES).for_each(|node| mock.script(node, reports(9)));
    mock.dispatcher.catch_up(soon()).await.unwrap();
    mock.script(2, reports(12));
    assert_eq!(caught_up_at(&mock).await, 12);
}

#[tokio::test(start_paused = true)]
async fn catching_up_fails_without_a_reachable_lease_holder() {
    let mock = MockCluster::start(without_replicas(9));
    accept_everything(&mock, &[], without_replicas);
    let no_lease = |_: &Asked| now(&ProgressReply { view: 9, has_lease: false, ..ProgressReply::default() });
    (1..=NODES).for_each(|node| mock.script(node, no_lease));
    assert_eq!(mock.dispatcher.catch_up(soon()).await.unwrap_err().reason, Reason::NoLease);
    // Node 2 holds a lease but is unreachable. It may have a newer view than the others, so catching up must fail.
    accept_everything(&mock, &[2], without_replicas);
    mock.kill(2);
    let deadline = Deadline::after(Duration::from_secs(1));
    assert_eq!(mock.dispatcher.catch_up(deadline).await.unwrap_err().reason, Reason::Unavailable);
    accept_everything(&mock, &[], without_replicas);
    mock.dispatcher.catch_up(soon()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn catching_up_waits_for_a_lease_until_the_deadline() {
    let mock = MockCluster::start(without_replicas(9));
    accept_everything(&mock, &[], without_replicas);
    let no_lease = |_: &Asked| now(&ProgressReply { view: 9, has_lease: false, ..ProgressReply::default() });
    (1..=NODES).for_each(|node| mock.script(node, no_lease));
    let given = async {
        sleep(Duration::from_millis(4_500)).await;
        accept_everything(&mock, &[], without_replicas);
    };
    tokio::join!(mock.dispatcher.catch_up(soon()), given).0.unwrap();
}

#[tokio::test(start_paused = true)]
async fn catching_up_uses_the_leaders_view_when_a_node_is_gone() {
    let mock = MockCluster::start(without_replicas(9));
    accept_everything(&mock, &[], without_replicas);
    mock.kill(2);
    mock.script(NODES, |asked| match asked.method {
        Method::Leases => leases(&[]),
        Method::Progress => now(&ProgressReply { view: 9, has_lease: true, ..ProgressReply::default() }),
        Method::Watch => now(&WatchReply { state: Some(Box::new(without_replicas(12))), status: leading() }),
        _ => Answer::Fault(Fault::Malformed),
    });
    assert_eq!(caught_up_at(&mock).await, 12);
}

#[tokio::test(start_paused = true)]
async fn the_next_leader_is_waited_for_when_a_node_is_gone() {
    let mock = MockCluster::start(without_replicas(9));
    accept_everything(&mock, &[], without_replicas);
    mock.kill(2);
    let elections = AtomicUsize::new(0);
    mock.script(NODES, move |asked| match asked.method {
        Method::Leases => leases(&[]),
        Method::Progress => now(&ProgressReply { view: 9, has_lease: true, ..ProgressReply::default() }),
        Method::Watch if elections.fetch_add(1, Ordering::Relaxed) < 20 => Answer::Fault(Fault::NoLeader),
        Method::Watch => now(&WatchReply { state: None, status: leading() }),
        _ => Answer::Fault(Fault::Malformed),
    });
    mock.dispatcher.catch_up(soon()).await.unwrap();
}
