//! Applies while the leader dies, and the history across a restart of all nodes.

use futures_util::future::join_all;
use ringhold_harness::{cluster::Cluster, wait::until};
use serde_json::json;

use super::{apply, config, in_memory, revisions};

#[tokio::test]
async fn an_apply_during_a_leader_change_is_applied_once_or_not_at_all_and_the_history_outlasts_all_nodes() {
    const WRITERS: u64 = 6;
    let mut cluster = Cluster::start_for_faults().await;
    let (api, leader) = (cluster.api(), cluster.leader().await);
    let writer = async |number: u64| {
        let mut outcomes = Vec::new();
        for value in 1..=5 {
            let document = in_memory(&format!("a{number}"), &format!("default_ttl: {value}"))
                + &format!("  b{number}: {{backends: {{memory: {{default_ttl: {value}}}}}}}");
            let response = apply(&api, &document).await;
            outcomes.push((value, response.status == 200, response.json()["outcome"] == "not_applied"));
        }
        outcomes
    };
    let killer = async {
        until("the first applies", async || (cluster.state().history.number_at(u64::MAX) >= 3).then_some(())).await;
        cluster.nodes[leader].kill();
    };
    let (outcomes, ()) = tokio::join!(join_all((0..WRITERS).map(writer)), killer);
    cluster.restart(leader);
    cluster.wait_healthy().await;
    let history = revisions(&api).await;
    for (number, outcomes) in outcomes.into_iter().enumerate() {
        let own = history.iter().rev().filter(|revision| revision["changes"][0]["namespace"] == format!("a{number}"));
        let values: Vec<_> =
            own.map(|revision| [0, 1].map(|at| revision["changes"][at]["after"].as_u64().unwrap())).collect();
        for (value, has_succeeded, was_refused) in outcomes {
            let times = values.iter().filter(|both| **both == [value; 2]).count();
            assert!((usize::from(has_succeeded)..=usize::from(!was_refused)).contains(&times), "{value}: {values:?}");
        }
        for name in ["a", "b"] {
            let last = values.last().map_or(3_600, |both| both[0]);
            assert_eq!(config(&api, &format!("{name}{number}")).await["default_ttl"], last);
        }
    }

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    (0..3).for_each(|number| cluster.restart(number));
    cluster.wait_healthy().await;
    assert_eq!(revisions(&api).await, history);
    api.post("/api/config/rollback", &json!({"to": 0})).await.ok();
    assert!(cluster.state().configs.keys().all(|(id, _)| *id == cluster.state().usual_space().0));
}
