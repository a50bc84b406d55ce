//! Routers of older releases cannot decode the `Kind` that marks a list, so nodes send them lists as JSON arrays.

use ringhold_harness::{
    cluster::{Cluster, Options},
    direct::{Direct, route},
};
use ringhold_model::{
    FeatureLevel, RouterId,
    config::Backend,
    key::DEFAULT_NAMESPACE,
    value::Kind,
    wire::{
        Action, Method, NewRecord, Pick, PointResult, RangeRef, ScanContent, ScanReply, ScanRequest, Selection, decode,
    },
};
use serde_json::json;

const LIST: &[u8] = br#"["b","a"]"#;

#[tokio::test]
async fn an_older_router_gets_a_list_as_a_json_array() {
    let cluster = Cluster::start_with(Options { nodes: 1, ..Options::default() }).await;
    let state = cluster.settled().await;
    let shown = |result: &PointResult<'_>| match result {
        PointResult::Hit(item) => (item.data_type, item.value.to_vec()),
        PointResult::Swapped { previous: Some(item), .. } => (item.data_type, item.value.to_vec()),
        other => panic!("{other:?}"),
    };
    for level in [FeatureLevel::V1, FeatureLevel::V2] {
        let item = json!({"key": "l", "value": ["b", "a"], "structure": "list"});
        cluster.api().post("/api/cache/import", &json!({"data": {"l": item}})).await.ok();
        assert_eq!(cluster.api().get("/api/cache/get/l").await.ok()["cache_item"]["structure"], "list");
        let node = Direct::at_level(cluster.nodes[0].rpc, level);
        let router = RouterId(level.0.into());
        let ask = async |action| node.retry(&state, Backend::Memory, router, "l", action, shown).await.unwrap();
        assert_eq!(ask(Action::Get).await, (Kind::List, LIST.to_vec()));
        if level == FeatureLevel::V2 {
            assert_eq!(ask(Action::Pick(Pick::Count)).await.0, Kind::List);
            let (kind, value) = ask(Action::Pick(Pick::Nothing)).await;
            let clock_ms = u64::from_le_bytes(value[..8].try_into().unwrap());
            assert!(
                kind == Kind::List
                    && clock_ms.abs_diff(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64) < 600_000
            );
        }
        let (hash, epoch, _) = route(&state, "l");
        for content in [ScanContent::Info, ScanContent::Described, ScanContent::Full] {
            let selection = Selection {
                view: state.applied,
                namespace: state.namespace_id(DEFAULT_NAMESPACE).unwrap(),
                backend: Backend::Memory,
                ranges: vec![RangeRef { range: state.range_of(hash), epoch }],
                pattern: None,
            };
            let request = ScanRequest { selection, from_hash: 0, records_max: 10, bytes_max: 1_000, content };
            let frame = node.call(Method::Scan, &request).await.unwrap();
            let item = &decode::<ScanReply<'_>>(&frame).unwrap().entries[0].item;
            assert!(item.data_type == Kind::List && (content != ScanContent::Full || item.value == LIST), "{item:?}");
        }
        let swap = Action::Swap { n: 1, record: NewRecord::new(b"1", Kind::Number) };
        assert_eq!(ask(swap).await, (Kind::List, LIST.to_vec()));
    }
}
