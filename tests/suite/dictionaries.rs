//! Dictionary compression as users meet it: over both protocols, in `advise`, through failures, and in backups.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    resp::Client,
    wait,
};
use serde_json::{Value, json};

use crate::backup::Shell;

fn product(number: usize) -> Value {
    let colour = ["red", "green", "blue"][number % 3];
    json!({
        "product_number": number * 7_919 % 100_003, "colour": colour, "price": {"amount": number % 500, "currency": "EUR"},
        "description": "A sturdy household article of good quality, which is delivered within three working days from our warehouse.",
        "availability": {"in_stock": number.is_multiple_of(2), "warehouse": "central", "returns_accepted_within_days": 30},
        "categories": ["household", "kitchen and dining", "storage and organisation"],
    })
}

async fn load(api: &Api, numbers: std::ops::Range<usize>) {
    for batch in numbers.collect::<Vec<_>>().chunks(500) {
        let items: Vec<_> =
            batch.iter().map(|number| json!({"key": format!("p{number}"), "value": product(*number)})).collect();
        assert_eq!(api.post("/api/cache/set-batch", &json!(items)).await.ok()["failed_count"], 0);
    }
}

/// Waits until every key is served, and checks its value.
async fn read_all(api: &Api, count: usize) {
    for first in (0..count).step_by(500) {
        let keys: Vec<_> = (first..first + 500).map(|number| format!("p{number}")).collect();
        let batch = wait::until("the keys to be served", async || {
            Some(api.post("/api/cache/get-batch", &json!(keys)).await.ok()).filter(|batch| batch["failed_count"] == 0)
        })
        .await;
        for (number, result) in (first..).zip(batch["results"].as_array().expect("a list")) {
            assert_eq!(result["result"]["cache_item"]["value"], product(number));
        }
    }
}

async fn statistic(api: &Api, name: &str) -> f64 {
    api.get("/api/cache/stats").await.ok()["statistics"][name].as_f64().unwrap_or(0.0)
}

async fn until_in_use(api: &Api) {
    let is_in_use = async || api.get("/api/cache/analytics/compression").await.ok()["dictionary_in_use"] == true;
    wait::until("every node to have a dictionary", async || is_in_use().await.then_some(())).await;
}

#[tokio::test]
async fn the_advised_command_shrinks_the_values_which_then_survive_a_crash_and_a_join() {
    let (mut cluster, shell) = (Cluster::start_for_faults().await, Shell::new());
    cluster.settled().await;
    let api = cluster.api();
    load(&api, 0..4_000).await;
    let plain = statistic(&api, "total_memory_usage").await;
    let advice = shell.run(&api, "advise", 0).await;
    assert!(advice.contains("times as many items") && advice.contains("ringhold config set max_items=0"), "{advice}");
    let command = advice.lines().find(|line| line.contains("compression_method")).expect("a command");
    shell.run(&api, command.trim().trim_start_matches("ringhold "), 0).await;
    until_in_use(&api).await;
    wait::until("the stored values to shrink", async || {
        (statistic(&api, "total_memory_usage").await < plain / 2.0).then_some(())
    })
    .await;
    assert!(statistic(&api, "compression_ratio").await > 4.0);
    assert_eq!(api.in_namespace("other").get("/api/cache/config").await.ok()["compression_method"], "lz4");

    let (mut redis, long) = (Client::connect(cluster.redis_addresses()[0]).await, "ab".repeat(100));
    let replies = redis
        .pipeline(&format!("SET s {long}\nAPPEND s !\nRENAME s t\nEXPIRE t 600\nSTRLEN t\nGETRANGE t -3 -1"))
        .await;
    assert_eq!(replies, ["OK", "201", "OK", "1", "201", "ab!"]);

    let victim = cluster.follower().await;
    cluster.nodes[victim].kill();
    read_all(&api, 4_000).await;
    cluster.restart(victim);
    cluster.add_node();
    cluster.wait_healthy().await;
    until_in_use(&api).await;
    read_all(&api, 4_000).await;
    assert!(api.get("/api/cache/export").await.text.contains("sturdy household article"));

    shell.run(&api, "clear --all", 0).await;
    let is_gone = async || api.get("/api/cache/analytics/compression").await.ok()["dictionaries"] == 0;
    wait::until("the dictionaries to be freed", async || is_gone().await.then_some(())).await;
}

#[tokio::test]
async fn a_backup_of_a_full_compressed_cache_fits_into_a_cluster_of_the_same_size() {
    let one_node = || Options { nodes: 1, ..Options::default() };
    let (source, target, shell) =
        (Cluster::start_with(one_node()).await, Cluster::start_with(one_node()).await, Shell::new());
    let config =
        json!({"max_items": 0, "max_memory": 3 << 20, "compression_enabled": true, "compression_method": "dictionary"});
    assert_eq!(source.api().post("/api/cache/config", &config).await.ok()["compression_method"], "dictionary");
    load(&source.api(), 0..1_000).await;
    until_in_use(&source.api()).await;
    load(&source.api(), 1_000..22_000).await;
    assert!(statistic(&source.api(), "eviction_count").await > 0.0);
    shell.run(&source.api(), "backup all", 0).await;
    shell.run(&target.api(), "restore all", 0).await;
    let (saved, restored) =
        (statistic(&source.api(), "total_items").await, statistic(&target.api(), "total_items").await);
    assert!(restored >= 0.95 * saved, "{restored} of {saved}");
}
