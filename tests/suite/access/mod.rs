//! Who may call what, with authentication on.

mod keys;
mod matrix;
mod tokens;

use ringhold_router::{Authentication, Secret};
use serde_json::{Value, json};

use crate::harness::{
    client::Api,
    cluster::{Cluster, Options},
};

/// The key of the settings.
pub const FIRST_KEY: &str = "the-first-key-of-the-tests";
/// Signs tokens.
const JWT_SECRET: &str = "the-secret-that-signs-the-tokens-of-the-tests";

/// One node and a router that asks who calls.
pub async fn guarded() -> Cluster {
    Cluster::start_with(Options { nodes: 1, router: require_credentials, ..Options::default() }).await
}

/// Turns authentication on.
pub fn require_credentials(router: &mut ringhold_router::Options) {
    router.authentication = Some(Authentication {
        api_key: Some(Secret(FIRST_KEY.into())),
        jwt_secret: Some(Secret(JWT_SECRET.into())),
        jwt_audiences: Vec::new(),
    });
    // On a slow machine, a router that stops waiting for a rate limit's counter would let more requests through.
    router.counter_wait = std::time::Duration::from_secs(30);
}

/// A token with these scopes that expires after so many seconds.
pub fn token_for(scopes: &str, seconds: i64) -> String {
    tokens::token(JWT_SECRET, &json!({"exp": tokens::in_seconds(seconds), "scope": scopes}))
}

/// A client with the key of the settings.
pub fn admin(cluster: &Cluster) -> Api {
    cluster.api().with_key(FIRST_KEY)
}

/// Makes a key: its id and its text.
pub async fn made(admin: &Api, mut body: Value) -> (String, String) {
    body["name"] = json!("a key of the tests");
    let answer = admin.post("/api/keys", &body).await.ok();
    let text = |value: &Value| value.as_str().expect("a text").to_owned();
    (text(&answer["key"]["id"]), text(&answer["api_key"]))
}
