//! The TTLs of hash fields outside the Redis port: REST, export and import, backups, and routers of an older release.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    direct::{Direct, route},
    resp::Client,
};
use ringhold_model::{
    FeatureLevel, RouterId,
    config::Backend,
    key::DEFAULT_NAMESPACE,
    structure::Structure,
    value::Kind,
    wire::{
        Action, ChangesPage, ChangesRequest, ChangesStart, Method, Pick, PointOp, PointReply, PointRequest,
        PointResult, RangeRef, ScanContent, ScanReply, ScanRequest, Selection, Step, decode,
    },
};
use serde_json::{Value, json};

use crate::backup::Shell;

async fn one_node(level: FeatureLevel) -> (Cluster, Api, Client) {
    let cluster = Cluster::start_with(Options { nodes: 1, level, ..Options::default() }).await;
    cluster.settled().await;
    let (api, client) = (cluster.api(), Client::connect(cluster.redis_addresses()[0]).await);
    (cluster, api, client)
}

/// Returns whether `ttl_ms` is what is left of 900 seconds during a test.
fn is_left(ttl_ms: &Value) -> bool {
    ttl_ms.as_u64().is_some_and(|ttl_ms| (600_000..=900_100).contains(&ttl_ms))
}

#[tokio::test]
async fn rest_sets_and_shows_the_ttls_of_fields() {
    let (_cluster, api, mut client) = one_node(FeatureLevel::CURRENT).await;
    client.call("HSETEX h EX 900 FIELDS 2 a 1 b 2").await;
    let expire = |field, ttl| json!({"op": "expire", "field": field, "ttl": ttl});
    let changes = json!([expire("a", 0), {"op": "set", "field": "c", "value": "3"}, expire("c", 900), expire("x", 5)]);
    let changed = api.post("/api/cache/members/h", &json!({"type": "hash", "changes": changes})).await.ok();
    assert_eq!(changed["results"], json!([true, true, true, false]));

    let batch = api.post("/api/cache/get-batch?peek=true", &json!(["h"])).await.ok();
    for item in [&api.get("/api/cache/get/h").await.ok()["cache_item"], &batch["results"][0]["result"]["cache_item"]] {
        assert_eq!(item["value"], json!({"a": "1", "b": "2", "c": "3"}));
        let ttls = &item["field_ttls_ms"];
        assert!(ttls["a"].is_null() && is_left(&ttls["b"]) && is_left(&ttls["c"]), "{item}");
    }
    for (query, count) in [("", 3), ("?limit=2", 2), ("?name=a", 1), ("?name=b", 1), ("?name=x", 0)] {
        let page = api.get(&format!("/api/cache/members/h{query}")).await.ok();
        let members = page["members"].as_array().unwrap();
        assert_eq!(members.len(), count);
        assert!(members.iter().all(|member| is_left(&member["ttl_ms"]) == (member["field"] != "a")), "{page}");
    }
}

#[tokio::test]
async fn a_backup_keeps_the_deadlines_of_fields() {
    let ((_source, from, mut writer), shell) = (one_node(FeatureLevel::CURRENT).await, Shell::new());
    writer.call("HSET h lasting 1").await;
    writer.call_with(&["HSETEX", "h", "EXAT", "4000000000", "FIELDS", "2", "a", "1", "\u{10}escaped", "2"]).await;
    shell.run(&from, "backup cache.backup", 0).await;
    let (_target, to, mut reader) = one_node(FeatureLevel::CURRENT).await;
    shell.run(&to, "restore cache.backup", 0).await;
    let deadlines = reader.call_with(&["HPEXPIRETIME", "h", "FIELDS", "3", "lasting", "a", "\u{10}escaped"]).await;
    assert_eq!(deadlines, "[-1 4000000000000 4000000000000]");
}

#[tokio::test]
async fn an_import_leaves_out_the_fields_that_have_expired_since_the_export() {
    let item = |structure, ttls| {
        let exported_at = "2020-01-01T00:00:00Z";
        json!({"value": {"a": "1", "b": "2"}, "structure": structure, "field_ttls_ms": ttls, "ttl": null, "exported_at": exported_at})
    };
    let export = json!({"data": {
        "some": item("hash", json!({"a": 5, "gone": 5})),
        "all": item("hash", json!({"a": 5, "b": 5})),
        "later": item("hash", json!({"a": 4_000_000_000_000_u64 - 1_577_836_800_000})),
        "invalid": item("hash", json!({"a": -1})),
        "json": item("none", json!({"a": 5})),
    }});
    let counts =
        |outcome: Value| ["successful_count", "expired_count", "failed_count"].map(|name| outcome[name].clone());
    let (_cluster, api, mut client) = one_node(FeatureLevel::CURRENT).await;
    assert_eq!(counts(api.post("/api/cache/import", &export).await.json()), [2, 1, 2]);
    assert_eq!(client.pipeline("HKEYS some\nHEXPIRETIME later FIELDS 2 a b").await, ["[b]", "[4000000000 -1]"]);

    let (_older, api, _) = one_node(FeatureLevel::V3).await;
    let outcome = api.post("/api/cache/import", &export).await.json();
    assert!(outcome.to_string().contains("TTLs on hash fields work when all nodes are upgraded"), "{outcome}");
    assert_eq!(counts(outcome), [1, 1, 3]);
}

#[tokio::test]
async fn an_older_router_can_read_a_hash_with_field_ttls_but_not_copy_it() {
    let (cluster, _, mut client) = one_node(FeatureLevel::CURRENT).await;
    client.call("HSET h a 1").await;
    let node = Direct::at_level(cluster.nodes[0].rpc, FeatureLevel::V3);
    let state = node.state().await;
    let changes = async |start| {
        let request =
            ChangesRequest { namespace: DEFAULT_NAMESPACE.into(), reader: 1, stamp: state.feed_index(), start };
        decode::<Option<ChangesPage>>(&node.call(Method::Changes, &request).await.unwrap()).unwrap().unwrap()
    };
    let start = changes(ChangesStart::End).await.first;
    client.pipeline("MULTI\nHSETEX h EX 900 FIELDS 2 a 1 b 2\nHEXPIRE h 0 FIELDS 1 b\nEXEC").await;
    let (_, event) = changes(ChangesStart::From(Some(start))).await.entries.remove(0);
    assert_eq!(event.names.iter().map(|name| name.as_str()).collect::<Vec<_>>(), ["hset", "hdel"]);

    let is_plain = |value: &[u8]| Structure::read(Kind::Hash, value).is_some_and(|hash| !hash.has_deadlines());
    let ((hash, epoch, _), view) = (route(&state, "h"), state.applied);
    let namespace = state.namespace_id(DEFAULT_NAMESPACE).unwrap();
    let read = async |actions: Vec<Action<'static>>| {
        let ops = actions.into_iter().map(|action| PointOp { hash, epoch, key: "h", action }).collect();
        let (backend, router) = (Backend::Memory, RouterId(3));
        let request =
            PointRequest { view, namespace, backend, router, lowest_open: 1, retry: false, any_copy: false, ops };
        match decode::<PointReply<'_>>(&node.call(Method::Point, &request).await.unwrap()).unwrap().results.pop() {
            Some(PointResult::Hit(item)) => Ok(is_plain(item.value)),
            other => Err(format!("{other:?}").contains("upgraded router")),
        }
    };
    assert_eq!(read(vec![Action::Get]).await, Ok(true));
    assert_eq!(read(vec![Action::Pick(Pick::Nothing), Action::Get]).await, Err(true));
    let scan = async |content| {
        let ranges = vec![RangeRef { range: state.range_of(hash), epoch }];
        let selection = Selection { view, namespace, backend: Backend::Memory, ranges, pattern: None };
        node.call(Method::Scan, &ScanRequest { selection, from_hash: 0, records_max: 9, bytes_max: 999, content }).await
    };
    let page = scan(ScanContent::Full).await.unwrap();
    assert!(is_plain(decode::<ScanReply<'_>>(&page).unwrap().entries[0].item.value));
    assert!(format!("{:?}", scan(ScanContent::Exported).await).contains("upgraded router"));
    let step = Box::new(Step::Read { pick: None, is_access: false });
    assert_eq!(read(vec![Action::Transact { n: 1, transaction: 1, acquires: true, step }]).await, Err(true));
}
