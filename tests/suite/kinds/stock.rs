//! A cluster that holds every sample, and the check that both protocols still show each one as it was written.

use std::collections::{BTreeMap, BTreeSet};

use ::redis::{FromRedisValue, RedisResult, aio::MultiplexedConnection, cmd};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    redis_library::connect_async,
    wait,
};
use ringhold_model::{config::Backend, key::key_text};
use ringhold_node::backend::Settings;
use serde_json::{Value, json};

use super::samples::{Form, SAMPLES, Sample};

/// TTL of every item, in seconds.
const TTL_S: u64 = 5_000;
/// Key of the item that is past its TTL and inside its `stale_ttl`.
pub(super) const STALE: &str = "stale";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Rest,
    Redis,
}

/// A sample under one key.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) sample: Sample,
    /// The key as Redis clients send it.
    pub(super) bytes: Vec<u8>,
    /// The key as REST, the CLI and the console spell it.
    pub(super) key: String,
}

impl Item {
    /// Returns the path of a REST call on this item.
    pub(super) fn path(&self, call: &str) -> String {
        format!("/api/cache/{call}/{}", utf8_percent_encode(&self.key, NON_ALPHANUMERIC))
    }
}

/// A client of each protocol, both in the same namespace.
pub(super) struct Clients {
    pub(super) api: Api,
    redis: MultiplexedConnection,
}

/// A cluster that stores every sample through each protocol that can write it, under both a text key and a binary key.
pub(super) struct Stock {
    pub(super) cluster: Cluster,
    pub(super) clients: Clients,
    pub(super) items: Vec<Item>,
}

impl Stock {
    pub(super) async fn start(nodes: usize) -> Self {
        let backends = Settings { file: Some("files".into()), write_store: Backend::File, ..Settings::default() };
        let cluster = Cluster::start_with(Options { nodes, backends, ..Options::for_faults() }).await;
        cluster.settled().await;
        let clients = Clients::connect(&cluster, 0).await;
        let stale = json!({"key": STALE, "value": "old", "ttl": 1, "stale_ttl": TTL_S});
        clients.api.post("/api/cache/set", &stale).await.ok();
        let mut items = Vec::new();
        for sample in SAMPLES {
            let redis = (sample.form != Form::Json).then_some(Protocol::Redis);
            for protocol in [Protocol::Rest].into_iter().chain(redis) {
                for prefix in [&b""[..], b"\0\xff%\xc3\xa4"] {
                    let bytes = [prefix, format!("{protocol:?}:{}", sample.name).as_bytes()].concat();
                    let item = Item { sample: *sample, key: key_text(&bytes).into_owned(), bytes };
                    match protocol {
                        Protocol::Rest => clients.write_by_rest(&item).await,
                        Protocol::Redis => clients.write_by_redis(&item).await,
                    }
                    items.push(item);
                }
            }
        }
        wait::until("the item to go stale", async || clients.api.value(STALE).await.is_none().then_some(())).await;
        Self { cluster, clients, items }
    }

    /// Checks every item, and the stale one, through both protocols.
    pub(super) async fn check(&self) {
        self.clients.check(&self.items).await;
        let stale = self.clients.api.get(&format!("/api/cache/get/{STALE}?stale=true")).await.ok();
        assert_eq!((&stale["stale"], &stale["cache_item"]["value"]), (&json!(true), &json!("old")));
        assert_eq!(self.clients.ask::<Option<String>>(&[b"GET"], STALE.as_bytes()).await, None);
        assert_eq!(self.clients.ask::<String>(&[b"TYPE"], STALE.as_bytes()).await, "none");
        assert_eq!(self.clients.ask::<i64>(&[b"TTL"], STALE.as_bytes()).await, -2);
    }
}

impl Clients {
    /// Connects a Redis client to a database, and a REST client to the corresponding namespace.
    pub(super) async fn connect(cluster: &Cluster, database: u8) -> Self {
        let redis = connect_async(cluster.redis_addresses()[0], database).await;
        let api = if database == 0 { cluster.api() } else { cluster.api().in_namespace(&format!("db{database}")) };
        Self { api, redis }
    }

    /// Sends a Redis command with `key` after its first word.
    pub(super) async fn try_ask<T: FromRedisValue>(&self, words: &[&[u8]], key: &[u8]) -> RedisResult<T> {
        let mut command = cmd(&String::from_utf8_lossy(words[0]));
        for word in [key].iter().chain(&words[1..]) {
            command.arg(*word);
        }
        command.query_async(&mut self.redis.clone()).await
    }

    /// Sends a Redis command that must succeed.
    pub(super) async fn ask<T: FromRedisValue>(&self, words: &[&[u8]], key: &[u8]) -> T {
        let reply = self.try_ask(words, key).await;
        reply.unwrap_or_else(|error| panic!("{} {}: {error}", words[0].escape_ascii(), key.escape_ascii()))
    }

    async fn write_by_rest(&self, item: &Item) {
        let Sample { json, data_type, form, .. } = item.sample;
        let fields = format!(r#""key":{},"value":{json},"data_type":"{data_type}","ttl":{TTL_S}"#, json!(item.key));
        let import = |marker: &str| ("/api/cache/import".to_owned(), format!("[{{{fields},{marker}}}]"));
        let (path, body) = match form {
            Form::Json => ("/api/cache/set".to_owned(), format!("{{{fields}}}")),
            Form::Counter => (item.path("incr"), json!({"by": 41, "ttl": TTL_S}).to_string()),
            Form::Raw => import(r#""raw":true"#),
            Form::Structure { name, .. } => import(&format!(r#""structure":"{name}""#)),
        };
        let response = self.api.post_raw(&path, body).await.ok();
        assert_eq!(response["failed_count"].as_u64().unwrap_or(0), 0, "{response}");
    }

    async fn write_by_redis(&self, item: &Item) {
        match item.sample.form {
            Form::Structure { write, .. } => self.ask::<()>(write, &item.bytes).await,
            Form::Counter => self.ask(&[b"INCRBY", b"41"], &item.bytes).await,
            Form::Raw | Form::Json => self.ask(&[b"SET", item.sample.reply[0]], &item.bytes).await,
        }
        self.ask::<()>(&[b"EXPIRE", TTL_S.to_string().as_bytes()], &item.bytes).await;
    }

    /// Checks that the namespace lists exactly these items, and that each has its value, kind and TTL in both
    /// protocols.
    pub(super) async fn check(&self, items: &[Item]) {
        let export = self.api.get("/api/cache/export").await.ok();
        for item in items {
            self.check_rest(item).await;
            self.check_redis(item).await;
            // An empty value is always stored as an empty JSON string.
            let is_raw = item.sample.form == Form::Raw && !item.sample.reply[0].is_empty();
            assert_eq!(export["data"][&item.key]["raw"] == true, is_raw, "{item:?} is stored in another form");
        }
        let listed: BTreeSet<Vec<u8>> = self.ask(&[b"KEYS"], b"*").await;
        assert_eq!(listed, items.iter().map(|item| item.bytes.clone()).collect());
        let page = self.api.get("/api/cache/keys?limit=1000").await.ok();
        let rows = page["keys"].as_array().expect("a list").iter();
        let listed: BTreeMap<_, _> =
            rows.map(|row| (row["key"].as_str(), (row["data_type"].as_str(), row["structure"].as_str()))).collect();
        let kinds = items.iter().map(|item| (Some(&*item.key), (Some(item.sample.data_type), item.sample.structure())));
        assert_eq!(listed, kinds.collect());
    }

    async fn check_rest(&self, item: &Item) {
        let response = self.api.get(&item.path("get")).await;
        let shown = &response.ok()["cache_item"];
        assert_eq!((&shown["key"], &shown["data_type"]), (&json!(item.key), &json!(item.sample.data_type)));
        assert_eq!(response.raw(&["cache_item", "value"]), item.sample.json, "{item:?}");
        assert_eq!(shown["structure"].as_str(), item.sample.structure(), "{item:?}");
        assert!(shown["ttl"].as_u64().is_some_and(is_near_ttl), "{shown}");
        let batch: Value = self.api.post("/api/cache/get-batch", &json!([item.key])).await.ok();
        assert_eq!(batch["results"][0]["result"]["cache_item"]["value"], shown["value"], "{item:?}");
    }

    async fn check_redis(&self, item: &Item) {
        let (name, read) = item.sample.redis_type();
        assert_eq!(self.ask::<String>(&[b"TYPE"], &item.bytes).await, name, "{item:?}");
        let mut reply: Vec<Vec<u8>> = match item.sample.structure() {
            Some(_) => self.ask(read, &item.bytes).await,
            None => self.ask::<Option<Vec<u8>>>(read, &item.bytes).await.into_iter().collect(),
        };
        reply.sort();
        assert_eq!(reply, item.sample.reply, "{item:?}");
        assert!(is_near_ttl(self.ask(&[b"TTL"], &item.bytes).await), "{item:?}");
    }
}

/// Returns whether a remaining TTL is plausible for an item that was stored with [`TTL_S`] during this test.
fn is_near_ttl(seconds: u64) -> bool {
    (TTL_S - 1_000..=TTL_S + 1).contains(&seconds)
}
