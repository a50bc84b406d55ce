//! The versions and the capacity that a cluster reports.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
};
use serde_json::{Value, json};

use super::run;

#[tokio::test]
async fn the_build_is_shown_wherever_a_version_is() {
    let options = Options {
        nodes: 1,
        node: |node| node.release = "7.0.0+node",
        router: |router| router.release = "7.0.0+router",
        ..Options::default()
    };
    let cluster = Cluster::start_with(options).await;
    let (router, node) = (cluster.api(), Api::new(format!("http://{}", cluster.nodes[0].health)));
    for path in ["/", "/health", "/livez", "/readyz"] {
        assert_eq!(router.get(path).await.json()["version"], "7.0.0+router", "{path}");
    }
    for (api, role) in [(&router, "router"), (&node, "node")] {
        let metrics = api.get("/metrics").await.text;
        let builds: Vec<_> = metrics.lines().filter(|line| line.contains("_build_info{")).collect();
        assert_eq!(builds, [format!("ringhold_{role}_build_info{{version=\"7.0.0+{role}\"}} 1")]);
    }
    let doctor = run(cluster.folder(), router.base(), &["doctor"]);
    assert!(doctor.text.contains("versions differ: 7.0.0+node, 7.0.0+router"), "{doctor:?}");
}

async fn stats(api: &Api) -> Value {
    api.get("/api/cache/stats").await.ok()
}

/// Writes three times as many items as the cluster can hold, and checks that the capacity estimate is within 10 % of
/// the number kept.
async fn assert_estimate_holds(api: &Api) -> u64 {
    for batch in 0..9 {
        let items: Vec<_> =
            (0..500).map(|number| json!({"key": format!("{batch}:{number:03}"), "value": "x"})).collect();
        api.post("/api/cache/set-batch", &json!(items)).await.ok();
    }
    let stats = stats(api).await;
    let number = |value: &Value| value.as_u64().unwrap_or_else(|| panic!("a number is missing in {stats}"));
    let (estimate, kept) = (number(&stats["capacity"]["items"]), number(&stats["statistics"]["total_items"]));
    assert!(estimate.abs_diff(kept) * 10 <= estimate, "{estimate} items should fit, but {kept} are kept");
    estimate
}

#[tokio::test]
async fn stats_say_how_many_items_fit_with_their_replicas() {
    let cluster = Cluster::start().await;
    cluster.settled().await;
    let api = cluster.api();
    let ringhold = |line: &str| {
        let ran = run(cluster.folder(), api.base(), &line.split(' ').collect::<Vec<_>>());
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
        ran.text
    };
    ringhold("config set max_items=500");
    let by_count = assert_estimate_holds(&api).await;
    assert!((686..=735).contains(&by_count), "three nodes with two replicas of each item: {by_count}");
    let shown = ringhold("stats");
    assert!(shown.contains(&format!("about {by_count} items fit")) && shown.contains("2 replicas"), "{shown}");

    ringhold("config set max_items=0 max_memory=48kb");
    assert!(assert_estimate_holds(&api).await < by_count);

    ringhold("config set max_memory=0");
    assert_eq!(stats(&api).await["capacity"], json!({"items": null, "memory": null, "replicas": 2}));
    ringhold("-n shop config set quota.max_items=40 quota.max_memory=1GB");
    assert_eq!(
        stats(&api.in_namespace("shop")).await["capacity"],
        json!({"items": 40, "memory": 1 << 30, "replicas": 2})
    );
}
