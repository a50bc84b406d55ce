//! Keys and TTLs that would break a backend's protocol, path handling or time arithmetic if a driver did not escape or
//! convert them.

use ringhold_harness::{client::Api, server::Server};
use ringhold_node::backend::{DatabaseSettings, Driver, Settings, file::Files};
use serde_json::{Value, json};

use crate::{
    cluster::start_patient,
    conformance::{key, row, stamp},
};

const KEYS: &[&str] = &[
    "with space",
    " with space",
    "../../etc/passwd",
    "/etc/passwd",
    "..",
    "CON",
    "a",
    "A",
    "é",
    "e\u{301}",
    "\u{202e}txt",
    "*",
    "a*b?[c]",
    "k noreply",
    "%0d%0aflush_all",
    "\\r\\nflush_all",
    "'; DROP TABLE cache; --",
    "\" or 1=1",
    "100%_",
    "$(reboot)",
    "{tag}key",
    "-1",
];

/// The TTLs to test. memcached treats a TTL above 30 days as a timestamp, and the last value is the API's maximum.
const TTLS: &[u64] = &[0, 2_592_000, 2_592_001, 315_360_000];

#[tokio::test]
async fn nothing_breaks_out_of_memory_files_or_sqlite() {
    let database = Some(DatabaseSettings::Sqlite("cache.db".into()));
    let node = start_patient(1, Settings { file: Some("cache".into()), database, ..Settings::default() }).await;
    for backend in ["memory", "file", "database"] {
        withstands(&node.api(), backend).await;
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn nothing_breaks_out_of_redis() {
    let server = Server::redis().await;
    withstands(&start_patient(1, server.settings.clone()).await.api(), "redis").await;
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn nothing_breaks_out_of_memcached() {
    let server = Server::memcached().await;
    withstands(&start_patient(1, server.settings.clone()).await.api(), "memcached").await;
}

async fn withstands(api: &Api, backend: &str) {
    let set = async |item: Value| {
        let mut item = item;
        item["backend"] = json!(backend);
        api.post("/api/cache/set", &item).await
    };
    let found = async |keys: &Value| {
        let response = api.post(&format!("/api/cache/get-batch?backend={backend}"), keys).await.ok();
        let results = response["results"].as_array().expect("a list").clone();
        results.into_iter().map(|result| result["result"]["cache_item"].clone()).collect::<Vec<_>>()
    };
    for (n, key) in KEYS.iter().enumerate() {
        set(json!({"key": key, "value": n})).await.ok();
    }
    for broken in ["k\r\nflush_all", "k\nset x 0 0 1", "k\0", "\u{7f}", ""] {
        assert_eq!(set(json!({"key": broken, "value": 1})).await.validation_errors().len(), 1, "{broken:?}");
    }
    for (n, item) in found(&json!(KEYS)).await.iter().enumerate() {
        assert_eq!((&item["key"], &item["value"]), (&json!(KEYS[n]), &json!(n)), "each is its own on {backend}");
    }
    let one = format!("/api/cache/clear?pattern=a%5B*%5Db%3F%5B%5B%5Dc%5D&backend={backend}");
    assert_eq!(api.post(&one, &json!({})).await.ok()["deleted_count"], 1, "a key is no pattern");

    for ttl in TTLS {
        set(json!({"key": format!("ttl {ttl}"), "value": 1, "ttl": ttl})).await.ok();
    }
    let keys: Vec<String> = TTLS.iter().map(|ttl| format!("ttl {ttl}")).collect();
    for (item, ttl) in found(&json!(keys)).await.iter().zip(TTLS) {
        let left = item["ttl"].as_u64().unwrap_or(0);
        assert!(item["value"] == 1 && left <= *ttl && left + 600 >= *ttl, "{ttl} on {backend}: {item}");
    }
    for wrong in [json!(-1), json!(1.5), json!(1e308), json!(u64::MAX), json!(315_360_001), json!("1e3"), json!("NaN")]
    {
        let response = set(json!({"key": "ttl 0", "value": 2, "ttl": wrong})).await;
        assert_eq!(response.validation_errors().len(), 1, "{wrong} on {backend}");
    }
    assert_eq!(found(&json!(["ttl 0"])).await[0]["value"], 1, "what was refused changed nothing");
}

/// A symbolic link that is planted in the backend's folder must not give access to other files.
#[tokio::test]
async fn a_link_in_the_place_of_a_row_leads_nowhere() {
    let folder = tempfile::tempdir().unwrap();
    let (root, secret) = (folder.path().join("root"), folder.path().join("secret"));
    std::fs::write(&secret, "of others").unwrap();
    let (files, key) = (Files::new(&root).unwrap(), key("default", "k"));
    let row = row(&key, stamp(1, 1), "value", None);
    files.put(std::slice::from_ref(&row)).await.unwrap();
    let place = crate::files::file_of_the_row(&root);
    std::fs::remove_file(&place).unwrap();
    std::os::unix::fs::symlink(&secret, &place).unwrap();
    assert_eq!(files.get(std::slice::from_ref(&key)).await.unwrap(), [None]);
    files.put(std::slice::from_ref(&row)).await.unwrap();
    assert_eq!(files.get(&[key]).await.unwrap(), [Some(row.body)]);
    assert_eq!(std::fs::read_to_string(&secret).unwrap(), "of others");
}
