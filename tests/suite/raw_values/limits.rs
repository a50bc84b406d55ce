//! Size limits, quotas and rate limits on the raw route.

use reqwest::Method;
use ringhold_harness::{
    cluster::{Cluster, Options},
    wait,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{Store, noise};
use crate::{
    raw::{self, exchange},
    shared,
};

const MIB: usize = 1 << 20;

#[tokio::test]
async fn a_body_above_either_size_limit_is_refused_unread_and_names_the_setting() {
    let router = |router: &mut ringhold_router::Options| router.limits.body_bytes = 2_000;
    let small_bodies = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    for (cluster, limit, setting) in
        [(shared::calm(), MIB, "(CACHE_MAX_VALUE_SIZE)"), (&small_bodies, 2_000, "(CACHE_MAX_BODY_SIZE)")]
    {
        let store = Store::new(cluster.api(), &shared::namespace());
        let head = format!("PUT {} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n", store.path("k"));
        let declared = |length| format!("{head}Expect: 100-continue\r\nContent-Length: {length}\r\n\r\n");
        let chunk = format!("{:x}\r\n{}\r\n0\r\n\r\n", limit + 1, "x".repeat(limit + 1));
        for (request, named) in [
            (declared(limit + 1), setting),
            (format!("{head}Transfer-Encoding: chunked\r\n\r\n{chunk}"), setting),
            (declared(9 * MIB), "(CACHE_MAX_VALUE_SIZE and CACHE_MAX_BODY_SIZE)"),
        ] {
            let response = exchange(cluster.router_address(), request).await;
            assert!(raw::status(&response) == 413 && response.contains(named), "{response}");
        }
        assert_eq!(store.get("k").await.status, 404);
        store.put("k", None, &noise(limit)).await;
    }
}

#[tokio::test]
async fn a_body_that_is_cut_off_leaves_the_old_value() {
    let store = Store::shared();
    store.put("k", None, b"old").await;
    for rest in ["Content-Length: 4\r\n\r\nnew", "Transfer-Encoding: chunked\r\n\r\n3\r\nnew\r\n"] {
        let mut stream = TcpStream::connect(shared::calm().router_address()).await.expect("the router listens");
        let request = format!("PUT {} HTTP/1.1\r\nHost: x\r\n{rest}", store.path("k"));
        stream.write_all(request.as_bytes()).await.expect("it is sent");
        stream.shutdown().await.expect("it ends");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a response");
        assert_eq!((raw::status(&response), store.read("k").await.1), (400, b"old".to_vec()), "{rest}");
    }
}

async fn with_quota(quota: Value) -> Store {
    let store = Store::shared();
    let path = format!("/api/namespaces/{}/quota", store.namespace);
    store.api.send(store.api.request(Method::PUT, &path).json(&quota)).await.ok();
    store
}

#[tokio::test]
async fn the_quotas_of_the_namespace_in_the_path_hold() {
    for (quota, status) in [(json!({"max_memory": 1}), 507), (json!({"max_value_size": 10}), 413)] {
        let store = with_quota(quota).await;
        assert_eq!(store.call(Method::PUT, "k", &[], &noise(100)).await.status, status);
        assert_eq!(store.get("k").await.status, 404);
    }
    let store = with_quota(json!({"max_operations_per_second": 1})).await;
    wait::until("the quota to be used up", async || (store.get("k").await.status == 429).then_some(())).await;
}

#[tokio::test]
async fn the_callers_rate_limit_holds() {
    let cluster = crate::access::guarded().await;
    let grant = json!({"scopes": ["read"], "rate_limit_per_minute": 3});
    let (_, key) = crate::access::made(&crate::access::admin(&cluster), grant).await;
    let store = Store::new(cluster.api().with_key(key), "builds");
    assert!(store.get("k").await.header("ratelimit").is_some());
    wait::until("the limit to be reached", async || (store.get("k").await.status == 429).then_some(())).await;
}
