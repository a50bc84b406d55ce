//! Tests the tools for finding the cause of a problem, on a cluster with two routers and authentication.

mod clients;
mod commands;
mod news;
mod slow_log;
mod why;

use std::net::SocketAddr;

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    resp::Client,
    wait::until,
};
use serde_json::{Value, json};

use crate::access::{FIRST_KEY, require_credentials};

/// A cluster whose clients use one router, while its administrator asks the other.
struct TwoRouters {
    cluster: Cluster,
    /// The router of the clients, without a credential.
    clients: Api,
    admin: Api,
}

/// An application with its own API key.
struct Application {
    api: Api,
    redis: Client,
    /// The name of the API key in logs.
    name: String,
}

impl TwoRouters {
    async fn start(nodes: usize) -> Self {
        let mut cluster =
            Cluster::start_with(Options { nodes, router: require_credentials, ..Options::for_faults() }).await;
        let clients = cluster.api();
        let admin = cluster.start_router().await.with_key(FIRST_KEY);
        for router in [&admin, &clients.with_key(FIRST_KEY)] {
            until("both routers are known", async || {
                let listed = router.get("/api/routers").await.ok();
                (listed["routers"].as_array()?.len() == 2 && listed["warnings"] == json!([])).then_some(())
            })
            .await;
        }
        Self { cluster, clients, admin }
    }

    /// Creates an API key that may read and write, within `limits`, and logs in with it.
    async fn application(&self, name: &str, mut limits: Value) -> Application {
        (limits["name"], limits["scopes"]) = (json!(name), json!(["read", "write"]));
        let made = self.clients.with_key(FIRST_KEY).post("/api/keys", &limits).await.ok();
        let key = made["api_key"].as_str().expect("a text");
        let name = format!("key {} ({name})", made["key"]["id"].as_str().expect("a text"));
        Application {
            api: self.clients.with_key(key),
            redis: logged_in(self.cluster.redis_addresses()[0], key).await,
            name,
        }
    }

    async fn admin_redis(&self) -> Client {
        logged_in(self.cluster.redis_addresses()[1], FIRST_KEY).await
    }
}

async fn logged_in(address: SocketAddr, key: &str) -> Client {
    let mut client = Client::connect(address).await;
    assert_eq!(client.call(&format!("AUTH {key}")).await, "OK");
    client
}

/// Returns these fields of each object in a list.
fn columns(list: &Value, fields: &[&str]) -> Value {
    let row = |object: &Value| fields.iter().map(|field| object[field].clone()).collect::<Value>();
    list.as_array().expect("a list").iter().map(row).collect()
}
