//! Tests in which namespace `ringhold bench` works.

use serde_json::{Value, json};

use crate::{
    access::{FIRST_KEY, admin, guarded, made},
    backup::Shell,
};

#[tokio::test]
async fn bench_stays_out_of_the_default_namespace_if_its_key_allows_that() {
    let (cluster, shell) = (guarded().await, Shell::new());
    let api = admin(&cluster);
    let bench = async |key: &str, flags: &str| {
        let said = shell.run(&api, &format!("bench -s 1 -c 1 -k 5 --api-key {key} {flags}"), 0).await;
        let listed = api.get("/api/namespaces").await.ok();
        let namespaces = listed["namespaces"].as_array().expect("a list");
        assert!(namespaces.iter().all(|namespace| namespace["total_items"] == 0), "{listed}");
        let is_counted = api.get("/api/cache/stats").await.ok()["statistics"]["hit_rate"] != 0.0;
        assert_eq!(said.contains("the statistics of `default`"), is_counted, "{said}");
        (namespaces.iter().map(|namespace| namespace["name"].clone()).collect::<Value>(), is_counted)
    };
    let (_, writer) = made(&api, json!({"scopes": ["read", "write"]})).await;
    let (_, tenant) = made(&api, json!({"scopes": ["read", "write"], "namespaces": ["default"]})).await;
    assert_eq!(bench(FIRST_KEY, "").await, (json!(["default"]), false));
    assert_eq!(bench(&writer, "").await, (json!(["default", "ringhold-bench"]), false));
    assert_eq!(bench(FIRST_KEY, "-n shop").await, (json!(["default", "ringhold-bench", "shop"]), false));
    assert!(bench(&tenant, "").await.1);
}
