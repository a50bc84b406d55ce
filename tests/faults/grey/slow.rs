//! Links with a high latency, as between zones and regions or to a throttled machine.

use std::time::Duration;

use ringhold_harness::{direct::Direct, oracle::stats::Class, proxy::rule::Party, wait};
use ringhold_model::wire::{Method, StepDownRequest, decode};
use serde_json::{Value, json};

use super::{Grey, INTERRUPTED, PLAN, Promise, bound, lasting, late};
use crate::ground::{Ground, Plan, sized};

/// The longest outages that are allowed while one follower's links are slow. They allow two round trips for a write
/// whose primary is that follower, and one more for messages in flight when the delay begins.
const SERVED: Promise = Promise { at_rest: Duration::from_millis(500), others: Duration::from_millis(2_000) };
/// Like [`SERVED`], for links with a shorter round trip.
const NO_GAP: Promise = Promise { at_rest: Duration::from_millis(500), others: Duration::from_millis(1_000) };
/// The bounds for a leader's crash while all links are slow.
const DEAD_LEADER: Promise = Promise { at_rest: Duration::from_secs(3), others: Duration::from_secs(3) };
/// The time within which a slow leader must be replaced.
const SUCCEEDED_MAX: Duration = Duration::from_secs(2);

#[tokio::test]
async fn a_node_that_is_far_away_serves_its_ranges() {
    let mut grey = Grey::start().await;
    for millis in sized(&[300][..], &[100, 200, 300]) {
        let follower = (grey.ground.leader().await + 1) % PLAN.nodes;
        grey.begin();
        grey.set_links(follower, late(*millis), late(*millis));
        grey.lasts(lasting()).await;
        grey.end(&format!("a follower is {millis} ms away"), SERVED).await;
    }
    grey.finish().await;
}

#[tokio::test]
async fn a_leader_that_is_far_away_is_succeeded_in_time() {
    let mut grey = Grey::start().await;
    for millis in sized(&[100, 300][..], &[100, 200, 300]) {
        let leader = grey.ground.leader().await;
        grey.begin();
        grey.set_links(leader, late(*millis), late(*millis));
        let successor = grey.successor(leader, lasting()).await;
        let what = format!("the leader is {millis} ms away");
        println!("{what}: another one led after {successor:?}");
        grey.expect(successor.is_some_and(|after| after <= bound(SUCCEEDED_MAX)), || {
            format!("{what}: another one led after {successor:?}")
        });
        grey.lasts(lasting()).await;
        grey.end(&what, INTERRUPTED).await;
    }
    grey.finish().await;
}

/// The encoding of openraft's vote: the term, the candidate, and whether a majority has granted it.
type Vote = (u64, u64, bool);
/// The encoding of openraft's log id: the term, the leader and the index.
type LogId = (u64, u64, u64);

/// The test plays a candidate that gets one vote and no majority. The next candidate does not know of that term, and loses it too.
#[tokio::test]
async fn a_leader_that_is_far_away_does_not_return_after_a_split_vote() {
    let ground = Ground::start(Plan { nodes: 3, ..PLAN }).await;
    ground.wait_settled().await;
    let (state, leader) = (ground.state().await, ground.leader().await);
    let term = ground.cluster().await.expect("a response")["term"].as_u64().expect("a term");
    let [voter, challenger] = [1, 2].map(|offset| {
        let follower = (leader + offset) % 3;
        ground.fleet.network().set(Party::Node(leader), Party::Node(follower), late(100));
        ground.fleet.network().set(Party::Node(follower), Party::Node(leader), late(100));
        Direct::to_member(ground.fleet.members[follower].listen, state.cluster, ground.id_in(&state, follower))
    });
    let notice = |delay_ms| StepDownRequest { term, unless_within_ms: Some(delay_ms) };
    voter.control(Method::StepDown, &notice(0)).await.expect("the notice arrives");
    let (vote, log_end): (Vote, Option<LogId>) = ((term + 1, u64::MAX, false), Some((term, u64::MAX, u64::MAX)));
    wait::until("the vote", async || {
        let response = voter.control(Method::RaftVote, &(vote, log_end)).await.expect("the request arrives");
        let response: Result<(Vote, bool, Option<LogId>), ()> = decode(&response).expect("a vote");
        response.is_ok_and(|(_, is_granted, _)| is_granted).then_some(())
    })
    .await;
    challenger.control(Method::StepDown, &notice(10_000)).await.expect("the notice arrives");
    let next = wait::until("the leader of a later term", async || {
        let cluster = ground.cluster().await?;
        cluster["leader"].as_u64().filter(|_| cluster["term"].as_u64() > Some(term + 1))
    })
    .await;
    assert_ne!(next, ground.id_in(&state, leader).0);
    // After their election timeout, the followers would win only by luck.
    let log = ground.fleet.process((leader + 2) % 3).logged();
    assert!(log.contains("no successor of the slow leader has been elected"), "{log}");
}

/// An invalidation must succeed although one follower's links are slow. That is at risk because it waits, in each
/// backend, for the writes that are in flight to that follower.
#[tokio::test]
async fn invalidation_by_tag_works_while_a_follower_is_far_away() {
    let mut grey = Grey::start().await;
    let (api, follower) = (grey.ground.fleet.api(), (grey.ground.leader().await + 1) % PLAN.nodes);
    let items: Vec<Value> =
        (0..50).map(|n| json!({"key": format!("tagged-{n}"), "value": n, "metadata": {"tags": ["t"]}})).collect();
    grey.begin();
    for other in (0..PLAN.nodes).filter(|other| *other != follower) {
        grey.ground.fleet.network().set(Party::Node(other), Party::Node(follower), late(350));
        grey.ground.fleet.network().set(Party::Node(follower), Party::Node(other), late(350));
    }
    // The first invalidation takes two more round trips, because it also opens the connections over which replicas
    // confirm that the removal has reached their disks.
    let first = api.post("/api/cache/invalidate", &json!({"tags": ["t"]})).await;
    grey.expect(first.status == 200, || format!("over new connections: {}", first.text));
    while grey.elapsed() < lasting() * 2 {
        api.post("/api/cache/set-batch", &json!(items)).await.ok();
        let began = grey.elapsed();
        let response = api.post("/api/cache/invalidate", &json!({"tags": ["t"]})).await;
        let took = grey.elapsed() - began;
        grey.expect(response.status == 200 && took <= INTERRUPTED.others, || {
            format!("after {took:?}: {}", response.text)
        });
    }
    grey.end("a follower is 350 ms from the other nodes", INTERRUPTED).await;
    grey.finish().await;
}

/// Delays all links between nodes by 150 ms. Links to routers stay fast.
fn set_all_apart(grey: &Grey) {
    for from in 0..PLAN.nodes {
        for to in (0..PLAN.nodes).filter(|to| *to != from) {
            grey.ground.fleet.network().set(Party::Node(from), Party::Node(to), late(150));
        }
    }
}

#[tokio::test]
async fn a_cluster_over_regions_has_no_gap() {
    let mut grey = Grey::start().await;
    grey.begin();
    set_all_apart(&grey);
    grey.lasts(lasting()).await;
    grey.end("all nodes are 150 ms from each other", NO_GAP).await;
    grey.finish().await;
}

#[tokio::test]
async fn a_cluster_over_regions_survives_its_leader() {
    let mut grey = Grey::start().await;
    set_all_apart(&grey);
    // Wait until the nodes have measured their latencies, which takes three probes of each peer.
    grey.load.requests_of(Duration::from_secs(4)).await;
    let leader = grey.ground.leader().await;
    grey.begin();
    grey.ground.fleet.kill(&[leader]);
    grey.lasts(lasting()).await;
    grey.ground.fleet.network().heal();
    grey.ground.fleet.start_nodes(&[leader]);
    grey.end("the same, and the leader is killed", DEAD_LEADER).await;
    grey.finish().await;
}

/// How long the leader and a node may disagree about the node's lease: one lease duration, plus the time that polling
/// both takes.
const LIE_MAX: Duration = Duration::from_millis(2_500);
/// A range that has been unavailable for this long must be reported as not serving.
const STANDS: Duration = Duration::from_secs(3);

#[tokio::test]
async fn a_node_too_far_away_for_a_lease_holds_up_nothing_and_nobody_is_lied_to() {
    let mut grey = Grey::start().await;
    let follower = (grey.ground.leader().await + 1) % PLAN.nodes;
    let id = grey.ground.id_in(&grey.ground.state().await, follower).0;
    grey.begin();
    grey.set_links(follower, late(350), late(350));
    // Track when the leader and the node last agreed about the lease, their longest disagreement, and the most ranges
    // that were unavailable but reported as serving.
    let (mut agreed, mut longest, mut unsaid) = (Duration::ZERO, Duration::ZERO, 0);
    let mut samples = 0;
    while grey.elapsed() < lasting() * 2 {
        let cluster = grey.ground.cluster().await;
        let ready = grey.ground.fleet.get_from_node(follower, "/readyz?verbose").await;
        let standing = grey.load.unavailable_ranges(Class::Strict, STANDS) as u64;
        let (Some(cluster), Some(ready)) = (cluster, ready) else { continue };
        samples += 1;
        let now = grey.elapsed();
        if has_lease(&cluster, id) == Some(is_good(&ready.json(), "lease")) {
            agreed = now;
        }
        longest = longest.max(now - agreed);
        let ranges = &cluster["ranges"];
        let not_serving = ranges["total"].as_u64().zip(ranges["serving"].as_u64()).map(|(all, serving)| all - serving);
        unsaid = unsaid.max(standing.saturating_sub(not_serving.unwrap_or_default()));
    }
    println!(
        "a follower is 350 ms away: leader and node differed on its lease for {longest:?}, {unsaid} ranges stood unsaid"
    );
    grey.expect(samples > 0, || "the router and the node never both responded".to_owned());
    grey.expect(longest <= bound(LIE_MAX), || format!("leader and node differed on the node's lease for {longest:?}"));
    grey.expect(unsaid == 0, || format!("{unsaid} ranges stood and were said to be served"));
    grey.end("a follower is 350 ms away", INTERRUPTED).await;
    grey.finish().await;
}

/// Returns whether `GET /api/cluster` shows a lease for the node, or `None` if it has no such information.
fn has_lease(cluster: &Value, id: u64) -> Option<bool> {
    cluster["nodes"].as_array()?.iter().find(|node| node["id"] == id)?["has_lease"].as_bool()
}

fn is_good(checks: &Value, name: &str) -> bool {
    let checks = checks.as_array().expect("a list of checks");
    checks.iter().any(|check| check["name"] == name && check["ok"] == true)
}
