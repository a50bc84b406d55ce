//! Credentials, and what they grant on the raw route.

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE},
};
use reqwest::Method;
use serde_json::json;

use super::Store;
use crate::access::{FIRST_KEY, admin, guarded, made, token_for};

fn basic(password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("anybody:{password}")))
}

#[tokio::test]
async fn basic_authentication_works_only_here_and_is_never_asked_for() {
    let cluster = guarded().await;
    let (nobody, store) = (cluster.api(), Store::new(cluster.api(), "builds"));
    let url_safe = format!("Basic {}", URL_SAFE.encode(format!("???:{FIRST_KEY}")));
    for credential in [basic(FIRST_KEY), basic(&token_for("write", 600)), url_safe, format!("Bearer {FIRST_KEY}")] {
        assert_eq!(store.call(Method::PUT, "k", &[("Authorization", &credential)], b"v").await.status, 204);
    }
    for headers in [&[][..], &[("Authorization", basic("wrong").as_str())]] {
        let refused = store.call(Method::GET, "k", headers, b"").await;
        refused.refused(401, "unauthorized");
        assert_eq!(refused.header("www-authenticate"), Some("Bearer realm=\"ringhold\""));
    }
    for path in
        ["/api/cache/get/k", "/api/keys", "/api/cache/raw", "/api/cache/raw/builds", "/api/cache/rawer/builds/k"]
    {
        let request = nobody.request(Method::GET, path).header("Authorization", basic(FIRST_KEY));
        assert_eq!(nobody.send(request).await.status, 401, "{path}");
    }
}

#[tokio::test]
async fn an_api_key_wins_over_basic_authentication() {
    let cluster = guarded().await;
    let (_, reader) = made(&admin(&cluster), json!({"scopes": ["read"]})).await;
    let store = Store::new(cluster.api(), "builds");
    for (key, password, status) in
        [(FIRST_KEY, "of the proxy", 204), (&reader, FIRST_KEY, 403), ("wrong", FIRST_KEY, 401)]
    {
        let headers = [("X-API-Key", key), ("Authorization", &basic(password))];
        assert_eq!(store.call(Method::PUT, "k", &headers, b"v").await.status, status, "{key}");
    }
}

#[tokio::test]
async fn the_namespace_in_the_path_and_the_key_must_be_granted() {
    let cluster = guarded().await;
    let grant = json!({"scopes": ["read", "write"], "namespaces": ["own", "default"], "key_patterns": ["cas/*"]});
    let tenant = cluster.api().with_key(made(&admin(&cluster), grant).await.1);
    let foreign = Store::new(admin(&cluster), "foreign");
    foreign.put("cas/k", None, b"secret").await;
    for method in [Method::GET, Method::HEAD, Method::PUT, Method::DELETE] {
        for (namespace, key, header, status) in [
            ("foreign", "cas/k", None, 403),
            ("%66oreign", "cas/k", None, 403),
            ("foreign", "cas/k", Some("own"), 403),
            ("own", "cas/k", Some("foreign"), 422),
            ("own%2F..%2Fforeign", "cas/k", None, 422),
            ("own", "ac/k", None, 403),
        ] {
            let headers = header.map(|name| ("X-Cache-Namespace", name));
            let response =
                Store::new(tenant.clone(), namespace).call(method.clone(), key, headers.as_slice(), b"").await;
            assert_eq!(response.status, status, "{method} {namespace} {key} {header:?}");
        }
    }
    assert_eq!(foreign.read("cas/k").await.1, b"secret");
    let (own, value) = (Store::new(tenant, "own"), super::noise(500_000));
    own.put("cas/k", None, &value).await;
    assert!(own.read("cas/k").await.1 == value);
}
