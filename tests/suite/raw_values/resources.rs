//! The statuses, headers and bodies of the four methods.

use reqwest::Method;
use serde_json::json;

use super::{OCTET_STREAM, Store, noise};
use crate::{
    raw::{self, Raw},
    shared,
};

#[tokio::test]
async fn a_body_comes_back_byte_for_byte_with_its_type() {
    let store = Store::shared();
    let values = [Vec::new(), b"\"\"".to_vec(), b"\"quoted\"".to_vec(), b"{ broken".to_vec(), noise(9), noise(500_000)];
    for value in values {
        for content_type in
            [None, Some(OCTET_STREAM), Some("application/json"), Some("video/webm; codecs=\"vp8, opus\"")]
        {
            store.put("cas/a%20b//c", content_type, &value).await;
            let expected = (content_type.unwrap_or(OCTET_STREAM).to_owned(), value.clone());
            assert!(store.read("cas%2Fa%20b//c").await == expected, "{content_type:?}, {} bytes", value.len());
        }
    }
}

#[tokio::test]
async fn a_hit_has_its_length_age_and_a_strong_tag_and_ignores_a_range() {
    let store = Store::shared();
    for (value, length) in [("", "0"), ("value", "5")] {
        let tag = store.put("k?ttl=0", None, value.as_bytes()).await;
        assert!(tag.starts_with('"'), "{tag}");
        for (method, body) in [(Method::GET, value), (Method::HEAD, "")] {
            let hit = store.call(method, "k", &[("Range", "bytes=1-2")], b"").await;
            assert_eq!((hit.status, hit.text.as_str()), (200, body));
            let headers = ["content-length", "etag", "cache-status"].map(|name| hit.header(name));
            assert_eq!(headers, [Some(length), Some(&tag), Some("Ringhold; hit")]);
            assert!(hit.header("age").is_some());
        }
    }
}

#[tokio::test]
async fn a_miss_is_404_and_deleting_nothing_is_204() {
    let store = Store::shared();
    for has_namespace in [false, true] {
        let miss = store.get("k").await;
        miss.refused(404, "not_found");
        assert_eq!(miss.header("cache-status"), Some("Ringhold; fwd=miss"), "{has_namespace}");
        assert_eq!(store.call(Method::HEAD, "k", &[], b"").await.status, 404);
        assert_eq!(store.call(Method::DELETE, "k", &[], b"").await.status, 204);
        store.put("k", None, b"v").await;
        assert_eq!(store.call(Method::DELETE, "k", &[], b"").await.status, 204);
    }
    assert_eq!(store.api.get("/api/cache/raw/no-key").await.header("cache-status"), None);
}

#[tokio::test]
async fn a_miss_is_not_booked_as_an_error() {
    let store = Store::shared();
    store.put("k", None, b"v").await;
    let path = format!("/api/top?by=command&namespace={}", store.namespace);
    let row = ringhold_harness::wait::until("the misses to be booked", async || {
        assert_eq!(store.get("missing").await.status, 404);
        let top = store.api.get(&path).await.ok();
        let is_read = |row: &&serde_json::Value| row["command"] == "GET /api/cache/raw/";
        top["rows"]
            .as_array()
            .expect("rows")
            .iter()
            .find(is_read)
            .filter(|row| row["requests_per_second"] != 0.0)
            .cloned()
    })
    .await;
    assert_eq!(row["errors_per_second"], 0.0, "{row}");
}

#[tokio::test]
async fn conditions_hold_for_every_method() {
    let store = Store::shared();
    let status = async |method, header, tag| store.call(method, "k", &[(header, tag)], b"").await.status;
    for (method, expected) in [(Method::GET, 404), (Method::HEAD, 404), (Method::DELETE, 412)] {
        assert_eq!(status(method, "If-Match", "*").await, expected, "RFC 9110, section 13.2.1");
    }
    assert_eq!(status(Method::PUT, "If-None-Match", "*").await, 204);
    assert_eq!(status(Method::PUT, "If-None-Match", "*").await, 412);
    let (old, current) = (store.put("k", None, b"old").await, store.put("k", None, b"current").await);
    for method in [Method::GET, Method::HEAD] {
        assert_eq!(status(method.clone(), "If-None-Match", &current).await, 304);
        assert_eq!(status(method, "If-None-Match", &old).await, 200);
    }
    for method in [Method::GET, Method::PUT, Method::DELETE] {
        assert_eq!(status(method, "If-Match", &old).await, 412);
    }
    assert_eq!(store.read("k").await.1, b"current");
    assert_eq!(status(Method::DELETE, "If-Match", &current).await, 204);
    assert_eq!(store.get("k").await.status, 404);
}

#[tokio::test]
async fn the_query_gives_the_ttl_and_the_tags() {
    let store = Store::shared();
    store.put("k?ttl=600&tag=a+b&tag=c&tag=a%20b", Some("image/png"), b"v").await;
    store.put("plain", None, b"v").await;
    let item = async |key| store.json().get(&format!("/api/cache/get/{key}")).await.ok()["cache_item"].clone();
    let (tagged, plain) = (item("k").await, item("plain").await);
    assert_eq!(tagged["metadata"], json!({"content_type": "image/png", "tags": ["a b", "c"]}));
    assert!(tagged["ttl"].as_u64().is_some_and(|ttl| (500..=600).contains(&ttl)), "{tagged}");
    assert!(plain["ttl"].as_u64().is_some_and(|ttl| ttl > 3_000), "the default TTL applies: {plain}");
    store.json().post("/api/cache/invalidate", &json!({"tags": ["c"]})).await.ok();
    assert_eq!([store.get("k").await.status, store.get("plain").await.status], [404, 200]);
}

#[tokio::test]
async fn a_refused_request_stores_nothing() {
    let store = Store::shared();
    let many_tags = format!("k?{}", (0..129).map(|n| format!("tag={n}&")).collect::<String>());
    for key in
        ["k?ttl=-1", "k?ttl=1&ttl=2", "k?expire=5", "k?tags=a", "k?tag=", "k?strategy=x", "k?backend=x", &many_tags, ""]
    {
        store.call(Method::PUT, key, &[], b"v").await.refused(422, "validation_error");
    }
    for (header, status) in [
        (("Content-Encoding", "gzip"), 415),
        (("Content-Type", "text/plain, text/javascript"), 415),
        (("Content-Range", "bytes 1-1/2"), 400),
        (("X-Cache-Namespace", "other"), 422),
        (("Origin", "http://other.example"), 403),
    ] {
        assert_eq!(store.call(Method::PUT, "k", &[header], b"v").await.status, status, "{header:?}");
    }
    assert_eq!(store.get("k").await.status, 404);
    assert_eq!(store.call(Method::PUT, "k", &[("X-Cache-Namespace", &store.namespace)], b"v").await.status, 204);
    store.call(Method::DELETE, "k?if_version=1-1", &[], b"").await.refused(422, "validation_error");
}

#[tokio::test]
async fn every_response_is_confined_and_javascript_is_plain_text() {
    let store = Store::shared();
    let stored = store.call(Method::PUT, "k", &[("Content-Type", "Text/JavaScript; charset=utf-8")], b"1").await;
    assert_eq!(store.read("k").await.0, "text/plain; charset=utf-8");
    for response in [stored, store.get("k").await, store.get("missing").await, store.get("k?backend=x").await] {
        for (name, value) in [
            ("cache-control", "no-store"),
            ("x-content-type-options", "nosniff"),
            ("content-security-policy", "sandbox; default-src 'none'"),
            ("cross-origin-resource-policy", "same-origin"),
        ] {
            assert_eq!(response.header(name), Some(value), "{}", response.status);
        }
    }
    for (stored, served) in [
        (json!("application/x-javascript"), "text/plain"),
        (json!("text/plain,text/javascript"), "application/json"),
        (json!("text/html\r\nSet-Cookie: a=b"), "application/json"),
        (json!(["text/html"]), "application/json"),
        (json!("text/csv"), "text/csv"),
    ] {
        let item = json!({"key": "k", "value": 1, "metadata": {"content_type": stored}});
        store.json().post("/api/cache/set", &item).await.ok();
        assert_eq!(store.read("k").await.0, served, "{stored}");
    }
}

#[tokio::test]
async fn an_upload_may_wait_for_continue_and_come_in_chunks() {
    let store = Store::shared();
    let mut upload = Raw::connect(shared::calm().router_address()).await;
    let head = "HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked";
    upload.ask(&format!("PUT {} {head}\r\n\r\n", store.path("k")), "100 Continue\r\n\r\n").await.expect("it continues");
    let response = upload.ask("2\r\nab\r\n1\r\nc\r\n0\r\n\r\n", "\r\n\r\n").await.expect("a response");
    assert_eq!((raw::status(&response), store.read("k").await.1), (204, b"abc".to_vec()));
}

#[tokio::test]
async fn requests_with_the_same_headers_on_one_connection_keep_their_namespaces() {
    let (first, second) = (Store::shared(), Store::shared());
    first.put("k", None, b"first.").await;
    second.put("k", None, b"second.").await;
    let mut connection = Raw::connect(shared::calm().router_address()).await;
    for (path, end) in [(first.path("k"), "first."), ("/api/cache/get/none".into(), "}"), (second.path("k"), "second.")]
    {
        connection
            .ask(&format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n"), end)
            .await
            .expect("the connection stays open");
    }
}

#[tokio::test]
async fn large_responses_reach_a_client_that_reads_late() {
    const REQUESTS: usize = 16;
    let (store, value) = (Store::shared(), "0123456789".repeat(100_000));
    store.put("k", None, value.as_bytes()).await;
    // Together they are more than the sockets' buffers hold.
    let request =
        |connection| format!("GET {} HTTP/1.1\r\nHost: x\r\nConnection: {connection}\r\n\r\n", store.path("k"));
    let mut client = Raw::connect(shared::calm().router_address()).await;
    client.send(request("keep-alive").repeat(REQUESTS - 1) + &request("close")).await;
    ringhold_harness::wait::until("the router to fill the buffers", async || {
        (store.json().get("/api/cache/stats").await.ok()["raw_stats"]["hits"].as_u64() >= Some(1)).then_some(())
    })
    .await;
    let all = client.until_closed().await;
    let bodies = all.split("HTTP/1.1 200 OK").filter_map(|response| response.split_once("\r\n\r\n"));
    assert_eq!(bodies.filter(|(_, body)| *body == value).count(), REQUESTS);
}
