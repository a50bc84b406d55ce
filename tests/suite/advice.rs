//! The adviser and `strategy=auto` in whole clusters.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    direct::{Direct, route},
    resp::Client,
    wait,
};
use ringhold_model::{
    FeatureLevel, RouterId,
    cluster::{Command, Reply},
    config::{Backend, CacheConfig, ConfigPatch, Strategy},
    key::DEFAULT_NAMESPACE,
    wire::{
        Action, Method, PointOp, PointReply, PointRequest, PointResult, RangeRef, ScanContent, ScanReply, ScanRequest,
        Selection, decode,
    },
};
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
async fn auto_and_the_adviser_wait_for_the_upgrade_of_all_nodes() {
    let cluster = Cluster::start_with(Options { nodes: 1, level: FeatureLevel::V3, ..Options::default() }).await;
    let api = cluster.api();
    let refusal = api.patch("/api/cache/config", &json!({"strategy": "auto"})).await;
    assert!((400..500).contains(&refusal.status) && refusal.text.contains("upgrade"), "{}", refusal.text);
    assert_eq!(api.get(ADVICE).await.ok()["advice"][0]["text"], "The adviser works when all nodes are upgraded.");
}

#[tokio::test]
async fn an_older_router_is_never_sent_the_strategy_auto() {
    let (cluster, api) = start(1, 100, Strategy::Auto).await;
    assert_eq!(api.set("k", json!(1)).await["strategy"], "auto");
    let node = Direct::at_level(cluster.nodes[0].rpc, FeatureLevel::V3);
    let state = node.state().await;
    let (namespace, backend) = (state.namespace_id(DEFAULT_NAMESPACE).unwrap(), Backend::Memory);
    assert_eq!(state.config_of(namespace, backend).0.strategy, Strategy::Lru);

    let ((hash, epoch, _), view) = (route(&state, "k"), state.applied);
    let ops = vec![PointOp { hash, epoch, key: "k", action: Action::Get }];
    let read = PointRequest {
        view,
        namespace,
        backend,
        router: RouterId(3),
        lowest_open: 1,
        retry: false,
        any_copy: false,
        ops,
    };
    let response = node.call(Method::Point, &read).await.unwrap();
    let result = decode::<PointReply<'_>>(&response).unwrap().results.remove(0);
    assert!(matches!(&result, PointResult::Hit(item) if item.strategy == Strategy::Lru), "{result:?}");

    let ranges = vec![RangeRef { range: state.range_of(hash), epoch }];
    let selection = Selection { view, namespace, backend, ranges, pattern: None };
    let scan = ScanRequest { selection, from_hash: 0, records_max: 9, bytes_max: 999, content: ScanContent::Full };
    let page = node.call(Method::Scan, &scan).await.unwrap();
    assert_eq!(decode::<ScanReply<'_>>(&page).unwrap().entries[0].item.strategy, Strategy::Lru);

    let patch = ConfigPatch { max_items: Some(200), ..ConfigPatch::default() };
    let command = Command::PatchConfig { namespace, backend, patch, default_backend: None };
    let outcome = node.propose(command).await;
    assert!(matches!(&outcome, Ok(Reply::Config(config, _)) if config.strategy == Strategy::Lru), "{outcome:?}");
    assert_eq!(cluster.state().config_of(namespace, backend).0.strategy, Strategy::Auto);
}

#[tokio::test]
async fn only_namespaces_that_set_a_limit_are_said_to_have_their_own() {
    let (_cluster, api) = start(1, 400, Strategy::Lru).await;
    api.in_namespace("shop").patch("/api/cache/config", &json!({"default_ttl": 300})).await.ok();
    api.in_namespace("blog").patch("/api/cache/config", &json!({"strategy": "lfu"})).await.ok();
    let advice = api.get(ADVICE).await.ok()["advice"].to_string();
    assert!(advice.contains("`blog`") && !advice.contains("shop"), "{advice}");
}
