//! The audit log records who changed what, and survives the loss of the node that accepted the change.

use reqwest::Method;
use ringhold_harness::cluster::Cluster;
use serde_json::{Value, json};

use super::from_address;
use crate::shared;

fn entries(log: &Value) -> &[Value] {
    log["entries"].as_array().expect("entries")
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux has loopback addresses besides 127.0.0.1")]
async fn changes_are_told_with_who_what_before_and_after() {
    let name = shared::namespace();
    let api = from_address(shared::calm().api().base(), 9).in_namespace(&name);
    let request = api.request(Method::PATCH, "/api/cache/config").header("X-Request-Id", format!("audit-of-{name}"));
    api.send(request.json(&json!({"max_items": 7, "default_ttl": 3_600}))).await.ok();
    api.post("/api/cache/clear", &Value::Null).await.ok();
    api.delete(&format!("/api/namespaces/{name}")).await.ok();
    api.patch("/api/cluster/settings", &json!({"min_in_sync": 5, "replication_factor": 4}))
        .await
        .refused(409, "conflict");
    let log = api.get("/api/audit?limit=1000").await.ok();
    let about = |subject: &str| {
        let mine = |entry: &&Value| entry["who"] == "address 127.0.0.9" && entry["subject"] == subject;
        entries(&log).iter().find(mine).unwrap_or_else(|| panic!("nothing about {subject}"))
    };
    let mine: Vec<_> = entries(&log).iter().filter(|entry| entry["who"] == "address 127.0.0.9").collect();
    let actions: Vec<_> = mine.iter().map(|entry| entry["action"].as_str().expect("a word")).collect();
    assert_eq!(actions, ["settings.change", "namespace.remove", "namespace.clear", "config.change"]);
    let changed = mine[3];
    assert_eq!(
        (&changed["outcome"], changed["request_id"].as_str()),
        (&json!("done"), Some(&*format!("audit-of-{name}")))
    );
    assert_eq!(changed["changes"], json!([{"field": "max_items", "before": "10000", "after": "7"}]));
    assert_eq!(changed["subject"], format!("{name}/memory"));
    assert_eq!(about(&name)["action"], "namespace.remove");
    let refused = about("cluster");
    assert!(refused["outcome"] == "refused" && refused["refusal"].as_str().expect("a reason").contains("min_in_sync"));
    // Reading the log page by page must give the same entries.
    let (mut paged, mut path) = (Vec::new(), "/api/audit?limit=2".to_owned());
    for _ in 0..1_000 {
        let page = api.get(&path).await.ok();
        paged.extend(entries(&page).iter().map(|entry| entry["id"].clone()));
        let Some(next) = page["next_cursor"].as_str() else { break };
        path = format!("/api/audit?limit=2&cursor={next}");
    }
    let ids: Vec<_> = entries(&log).iter().map(|entry| entry["id"].clone()).collect();
    assert!(paged.ends_with(&ids), "{paged:?} {ids:?}");
}

#[tokio::test]
async fn the_log_outlives_the_leader() {
    let mut cluster = Cluster::start_for_faults().await;
    cluster.api().patch("/api/cache/config", &json!({"max_items": 7})).await.ok();
    let leader = cluster.leader().await;
    cluster.nodes[leader].kill();
    let log = ringhold_harness::wait::until("the log from another node", async || {
        let response = cluster.api().get("/api/audit").await;
        (response.status == 200).then(|| response.json())
    });
    let log = log.await;
    assert_eq!((&log["total_entries"], &entries(&log)[0]["action"]), (&json!(1), &json!("config.change")));
}
