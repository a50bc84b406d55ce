//! Tests warming, which copies the items of one backend into another.

use reqwest::Method;
use ringhold_harness::client::{Api, Response};
use ringhold_node::backend::Settings;
use serde_json::{Value, json};

use crate::cluster::{item, set, start};

async fn warm(api: &Api, query: &str) -> Response {
    api.send(api.request(Method::POST, &format!("/api/cache/warm/file?{query}"))).await
}

/// Parses the lines of an NDJSON response.
fn lines(response: &Response) -> Vec<Value> {
    assert_eq!(response.status, 200, "{}", response.text);
    response.text.lines().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
}

fn counts(line: &Value) -> [u64; 4] {
    ["total_items", "successful_count", "skipped_count", "failed_count"]
        .map(|name| line[name].as_u64().expect("a count"))
}

#[tokio::test]
async fn memory_is_warmed_from_files() {
    let cluster = start(3, Settings { file: Some("cache".into()), ..Settings::default() }).await;
    let api = cluster.api();
    for n in 0..1_200 {
        let item =
            json!({"key": format!("k:{n}"), "value": {"n": n}, "ttl": 900, "metadata": {"tags": ["old"], "n": n}});
        set(&api, "file", item).await;
    }
    set(&api, "file", json!({"key": "other", "value": 1})).await;
    set(&api, "memory", json!({"key": "k:7", "value": "newer"})).await;

    let told = lines(&warm(&api, "backend=memory&pattern=k:*").await);
    let last = told.last().expect("a line");
    assert_eq!((counts(last), &last["success"]), ([1_200, 1_199, 1, 0], &json!(true)), "{last}");
    let progress = &told[..told.len() - 1];
    assert!(progress.len() >= 2 && progress.iter().all(|line| line["total_items"] == 1_200), "{progress:?}");
    assert_eq!(item(&api, "memory", "k:7").await.expect("it stays")["value"], "newer");
    assert_eq!(item(&api, "memory", "other").await, None);
    let copied = item(&api, "memory", "k:8").await.expect("it was copied");
    assert_eq!((&copied["value"], &copied["metadata"]["n"]), (&json!({"n": 8}), &json!(8)));
    assert!(copied["ttl"].as_u64().is_some_and(|ttl| (800..=900).contains(&ttl)), "{copied}");
    let removed = api.post("/api/cache/invalidate", &json!({"tags": ["old"]})).await.ok();
    assert_eq!(removed["deleted_count"], 1_200 + 1_199, "the tags came along: {removed}");

    warm(&api, "backend=file").await.refused(409, "conflict");
    warm(&api, "items_per_second=0").await.refused(422, "validation_error");
    let nothing = api.in_namespace("nobody");
    assert_eq!(counts(lines(&warm(&nothing, "").await).last().expect("a line")), [0; 4]);
}
