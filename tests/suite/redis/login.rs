//! Connects RESP clients to a cluster that has authentication turned on.

use ringhold_harness::{cluster::Cluster, resp::Client};
use serde_json::Value;

use crate::access::{FIRST_KEY, admin, made};

/// Constructors for a client that is logged in at the cluster's first router.
pub trait Login {
    /// Logs in with an API key or a token.
    async fn logged_in(cluster: &Cluster, credential: &str) -> Client {
        let mut client = Client::connect(cluster.redis_addresses()[0]).await;
        assert_eq!(client.call(&format!("AUTH {credential}")).await, "OK");
        client
    }

    /// Logs in with the bootstrap API key.
    async fn admin(cluster: &Cluster) -> Client {
        Self::logged_in(cluster, FIRST_KEY).await
    }

    /// Creates an API key and logs in with it.
    async fn with_new_key(cluster: &Cluster, key: Value) -> Client {
        Self::logged_in(cluster, &made(&admin(cluster), key).await.1).await
    }
}

impl Login for Client {}
