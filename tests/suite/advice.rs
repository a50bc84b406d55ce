//! The adviser and `strategy=auto` in whole clusters.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    resp::Client,
    wait,
};
use ringhold_model::config::{CacheConfig, Strategy};
use serde_json::{Value, json};

const ADVICE: &str = "/api/cache/analytics/advice";

async fn start(nodes: usize, max_items: u64, strategy: Strategy) -> (Cluster, Api) {
    let config = CacheConfig { max_items, strategy, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { nodes, config, ..Options::for_faults() }).await;
    cluster.settled().await;
    let api = cluster.api();
    (cluster, api)
}

/// Reads the keys in batches, and stores those that were missing.
async fn read_through(client: &mut Client, keys: impl IntoIterator<Item = u64>) {
    for batch in Vec::from_iter(keys).chunks(50) {
        let reads: Vec<_> = batch.iter().map(|key| format!("GET k{key}")).collect();
        let replies = client.pipeline(&reads.join("\n")).await;
        let missed = batch.iter().zip(replies).filter(|(_, reply)| reply != "v");
        let writes: Vec<_> = missed.map(|(key, _)| format!("SET k{key} v")).collect();
        if !writes.is_empty() {
            assert!(client.pipeline(&writes.join("\n")).await.iter().all(|reply| reply == "OK"));
        }
    }
}

fn hit_rates(advice: &Value, list: &str) -> Vec<f64> {
    advice[list].as_array().expect("a list").iter().map(|row| row["hit_rate"].as_f64().expect("a number")).collect()
}

/// Three nodes of 400 items keep about 590 items with two replicas, so a loop over 850 keys defeats LRU.
#[tokio::test]
async fn the_advice_accounts_for_replicas_applies_as_given_and_outlives_a_node() {
    let (mut cluster, api) = start(3, 400, Strategy::Lru).await;
    let early = api.get(ADVICE).await.ok();
    assert!(early["advice"][0]["text"].as_str().unwrap().starts_with("The sample is too small"), "{early}");
    let mut client = Client::connect(cluster.redis_addresses()[0]).await;
    let loops = |count| (0..count).flat_map(|_| 0..850);
    read_through(&mut client, loops(6)).await;
    let advice = api.get(ADVICE).await.ok();
    let sizes = hit_rates(&advice, "sizes");
    assert!(sizes[2] < 15.0 && (78.0..86.0).contains(&sizes[3]), "{advice}");
    assert_eq!((&advice["binding_limit"], &advice["coverage"]["nodes"]), (&json!("max_items"), &json!(3)));
    assert!(advice.to_string().contains("\"ringhold config set max_items=800\""), "{advice}");

    api.patch("/api/cache/config", &json!({"max_items": 800})).await.ok();
    assert_eq!(api.get(ADVICE).await.ok()["reads"], 0, "the counts start again");
    read_through(&mut client, loops(5)).await;
    let advice = api.get(ADVICE).await.ok();
    assert!(advice["hit_rate"].as_f64().unwrap() > 85.0, "{advice}");

    // The two remaining nodes lead all ranges, and adopt the items that they have only replicated so far.
    let (dead, id) = (2, cluster.id(2));
    cluster.nodes[dead].kill();
    wait::until("the failover", || async { cluster.state().primaries_of(id).next().is_none().then_some(()) }).await;
    read_through(&mut client, loops(3)).await;
    let advice = api.get(ADVICE).await.ok();
    assert_eq!((&advice["coverage"]["nodes"], &advice["coverage"]["ranges"]), (&json!(2), &json!(64)), "{advice}");
    let sizes = hit_rates(&advice, "sizes");
    assert!(sizes[0] < 30.0 && sizes[2] > 85.0 && sizes[4] >= sizes[2], "{advice}");
}

#[tokio::test]
async fn auto_changes_the_policy_and_the_statistics_show_it() {
    let (cluster, api) = start(1, 300, Strategy::Auto).await;
    let in_force = async || {
        let stats = api.get("/api/cache/stats").await.ok();
        assert_eq!(stats["statistics"]["strategy"], "auto");
        assert_eq!(stats["statistics"]["policy_in_force"], stats["nodes"][0]["statistics"]["policy_in_force"]);
        stats["statistics"]["policy_in_force"].clone()
    };
    assert_eq!(in_force().await, "s3fifo");
    // Each key is read a second time after 100 newer ones, and then never again. Only a recency policy keeps it that long.
    let mut client = Client::connect(cluster.redis_addresses()[0]).await;
    read_through(&mut client, (0..300).flat_map(|key| [key; 3])).await;
    read_through(&mut client, (1_000..5_500).flat_map(|key| [key, key - 100])).await;
    assert_ne!(in_force().await, "s3fifo");
    assert_eq!(api.get("/api/cache/stats").await.ok()["statistics"]["total_items"], 300);
    // An export must not pin its items to the policy of the moment.
    assert!(!api.get("/api/cache/export").await.text.contains("\"strategy\":\"lru\""));
}

#[tokio::test]
async fn only_namespaces_that_set_a_limit_are_said_to_have_their_own() {
    let (_cluster, api) = start(1, 400, Strategy::Lru).await;
    api.in_namespace("shop").patch("/api/cache/config", &json!({"default_ttl": 300})).await.ok();
    api.in_namespace("blog").patch("/api/cache/config", &json!({"strategy": "lfu"})).await.ok();
    let advice = api.get(ADVICE).await.ok()["advice"].to_string();
    assert!(advice.contains("`blog`") && !advice.contains("shop"), "{advice}");
}
