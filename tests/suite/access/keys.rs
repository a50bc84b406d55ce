//! The life cycle of API keys: creation, rotation and revocation.

use base64::{Engine, engine::general_purpose::STANDARD};
use reqwest::Method;
use ring::digest::{SHA256, digest};
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    issuer::in_seconds,
    resp::Client,
    wait,
};
use serde_json::{Value, json};

use super::{FIRST_KEY, JWT_SECRET, admin, guarded, made, tokens::token};
use crate::backup::{Shell, assert_says};

/// Returns the status of a read with this API key.
async fn status(router: &Api, key: &str) -> u16 {
    router.with_key(key).get("/api/cache/get/k").await.status
}

#[tokio::test]
async fn a_key_is_good_on_every_router_and_ends_on_every_router() {
    let mut cluster = guarded().await;
    let other = cluster.start_router().await;
    let admin = admin(&cluster);
    let (id, text) = made(&admin, json!({"scopes": ["read"]})).await;
    // The other router may not know the new key yet, and must then look it up.
    for router in [&other, &cluster.api()] {
        assert_eq!(status(router, &text).await, 200);
    }
    assert_eq!(admin.delete(&format!("/api/keys/{id}")).await.ok()["found"], true);
    assert_eq!(status(&cluster.api(), &text).await, 401, "the router that was asked knows at once");
    wait::until("the other router to refuse the key", async || (status(&other, &text).await == 401).then_some(()))
        .await;
    assert_eq!(admin.delete(&format!("/api/keys/{id}")).await.ok()["found"], false);
    admin.post(&format!("/api/keys/{id}/rotate"), &json!({})).await.refused(404, "unknown_key");
}

#[tokio::test]
async fn a_rotation_fails_no_request_and_its_overlap_can_be_nothing() {
    let cluster = guarded().await;
    let (api, admin) = (cluster.api(), admin(&cluster));
    let (id, first) = made(&admin, json!({"scopes": ["read"]})).await;
    let rotate = async |body: Value| {
        let response = admin.post(&format!("/api/keys/{id}/rotate"), &body).await.ok();
        assert!(response["key"]["old_text_ends_at"].is_string(), "{response}");
        response["api_key"].as_str().expect("a text").to_owned()
    };
    let second = rotate(json!({})).await;
    assert_eq!([status(&api, &first).await, status(&api, &second).await], [200, 200], "both, for a while");
    let third = rotate(json!({"overlap": 0})).await;
    let statuses = [status(&api, &first).await, status(&api, &second).await, status(&api, &third).await];
    assert_eq!(statuses, [401, 401, 200]);
}

#[tokio::test]
async fn the_list_shows_everything_but_the_texts() {
    let cluster = guarded().await;
    let admin = admin(&cluster);
    let body = json!({"scopes": ["read", "write"], "namespaces": ["a"], "key_patterns": ["b:*"], "expires_in": 3_600});
    let (id, text) = made(&admin, body).await;
    let response = admin.get("/api/keys").await;
    let list = response.ok();
    assert_eq!((list["total_keys"].as_u64(), list["keys"][0]["id"].as_str()), (Some(1), Some(id.as_str())));
    assert_eq!(list["keys"][0]["scopes"], json!(["read", "write"]));
    assert_eq!(list["keys"][0]["namespaces"], json!(["a"]));
    assert_eq!(list["keys"][0]["key_patterns"], json!(["b:*"]));
    assert!(list["keys"][0]["expires_at"].is_string());
    let secret = text.splitn(3, '_').nth(2).expect("mark, id and secret");
    assert!(!response.text.contains(secret) && !response.text.contains(FIRST_KEY), "{}", response.text);
}

#[tokio::test]
async fn what_is_wrong_with_a_key_is_said_and_nothing_is_made() {
    let cluster = guarded().await;
    let admin = admin(&cluster);
    let refused = admin.post("/api/keys", &json!({"scopes": []})).await;
    assert_eq!(refused.validation_errors(), ["missing body.name", "too_short body.scopes"]);
    let bound = json!({"name": "n", "scopes": ["admin"], "namespaces": ["a"]});
    assert_eq!(admin.post("/api/keys", &bound).await.validation_errors(), ["value_error body.scopes"]);
    assert_eq!(admin.delete("/api/keys/xyz").await.validation_errors(), ["string_pattern_mismatch path.id"]);
    let narrowed = json!({"name": "n", "scopes": ["read"], "namespace": "shop", "expires": 60});
    assert_eq!(
        admin.post("/api/keys", &narrowed).await.validation_errors(),
        ["extra_forbidden body.expires", "extra_forbidden body.namespace"],
        "what narrows a right is never dropped"
    );
    assert_eq!(admin.get("/api/keys").await.ok()["total_keys"], 0);
}

#[tokio::test]
async fn refusals_say_nothing_of_what_is_there() {
    let cluster = guarded().await;
    let (api, admin) = (cluster.api(), admin(&cluster));
    let (id, _) = made(&admin, json!({"scopes": ["read"]})).await;
    let missing = api.get("/api/cache/get/k").await;
    assert_eq!(missing.header("www-authenticate"), Some("Bearer realm=\"ringhold\""));
    let detail = missing.refused(401, "unauthorized")["detail"].clone();
    for guess in
        [format!("rh_{id}_guess"), "rh_0123456789abcdef_guess".into(), "x".into(), "a.b.c".into(), "x".repeat(9_000)]
    {
        let refused = api.with_key(&guess).get("/api/cache/get/k").await;
        assert_eq!(refused.refused(401, "unauthorized")["detail"], detail, "{guess}");
        assert!(!refused.text.contains(&guess));
    }
}

#[tokio::test]
async fn browsers_may_read_why_they_were_refused_and_ask_before() {
    let cluster = guarded().await;
    let api = cluster.api();
    let origin = "http://localhost:3000";
    let refused = api.send(api.request(reqwest::Method::GET, "/api/cache/get/k").header("Origin", origin)).await;
    assert_eq!((refused.status, refused.header("access-control-allow-origin")), (401, Some(origin)));
    let preflight = api
        .request(reqwest::Method::OPTIONS, "/api/cache/get/k")
        .header("Origin", origin)
        .header("Access-Control-Request-Method", "GET")
        .header("Access-Control-Request-Headers", "x-api-key");
    let allowed = api.send(preflight).await;
    assert_eq!(allowed.status, 200);
    assert!(allowed.header("access-control-allow-headers").is_some_and(|names| names.contains("x-api-key")));
}

#[tokio::test]
async fn a_bound_key_reaches_its_namespaces_and_its_keys_alone() {
    let cluster = guarded().await;
    let (api, admin) = (cluster.api(), admin(&cluster));
    for namespace in ["a", "b"] {
        admin.in_namespace(namespace).set("user:1", json!(1)).await;
    }
    let (_, tenant) = made(&admin, json!({"scopes": ["read"], "namespaces": ["a"]})).await;
    let tenant = api.with_key(tenant);
    assert_eq!(tenant.in_namespace("a").value("user:1").await, Some(json!(1)));
    tenant.in_namespace("b").get("/api/cache/get/user:1").await.refused(403, "forbidden");
    tenant.get("/api/cache/get/user:1").await.refused(403, "forbidden");
    let seen = tenant.get("/api/namespaces").await.ok();
    assert_eq!((seen["total_namespaces"].as_u64(), seen["namespaces"][0]["name"].as_str()), (Some(1), Some("a")));

    let (_, narrow) = made(&admin, json!({"scopes": ["read", "write"], "key_patterns": ["user:*"]})).await;
    let narrow = api.with_key(narrow).in_namespace("a");
    assert_eq!(narrow.value("user:1").await, Some(json!(1)));
    narrow.get("/api/cache/get/admin:1").await.refused(403, "forbidden");
    narrow.delete("/api/cache/delete/admin:1").await.refused(403, "forbidden");
    narrow.post("/api/cache/set", &json!({"key": "admin:1", "value": 1})).await.refused(403, "forbidden");
    for path in ["incr", "getset", "touch"] {
        let body = json!({"value": 1});
        narrow.post(&format!("/api/cache/{path}/admin:1"), &body).await.refused(403, "forbidden");
    }
    let items = json!([{"key": "user:2", "value": 2}, {"key": "admin:2", "value": 2}]);
    let stored = narrow.post("/api/cache/set-batch", &items).await.ok();
    assert_eq!(
        (stored["successful_count"].as_u64(), stored["results"][1]["error"]["code"].as_str()),
        (Some(1), Some("forbidden"))
    );
    let warmed = narrow.post("/api/cache/warm", &json!({"admin:3": 1})).await.ok();
    assert_eq!(warmed["failed_count"], 1);
    let read = narrow.post("/api/cache/get-batch", &json!(["user:2", "admin:1"])).await.ok();
    assert_eq!(
        (read["found_count"].as_u64(), read["results"][1]["error"]["code"].as_str()),
        (Some(1), Some("forbidden"))
    );
    assert_eq!(admin.in_namespace("a").value("admin:2").await, None, "nothing was stored");
}

#[tokio::test]
async fn keys_stay_with_the_cluster_when_its_nodes_start_anew() {
    let mut cluster = guarded().await;
    let (_, text) = made(&admin(&cluster), json!({"scopes": ["read"]})).await;
    cluster.nodes[0].stop();
    cluster.restart(0);
    cluster.wait_healthy().await;
    assert_eq!(status(&cluster.api(), &text).await, 200);
}

#[tokio::test]
async fn an_open_router_makes_no_keys_and_says_when_it_is_open_to_others() {
    let api = crate::shared::api();
    api.post("/api/keys", &json!({"name": "n", "scopes": ["admin"]})).await.refused(409, "conflict");
    api.delete("/api/keys/0123456789abcdef").await.refused(409, "conflict");
    assert!(api.get("/health").await.ok()["warnings"].is_null(), "nobody else reaches loopback");
    let router = |router: &mut ringhold_router::Options| router.address.set_ip([0, 0, 0, 0].into());
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let health = cluster.api().get("/health").await.ok();
    let warning = health["warnings"][0].as_str().expect("a warning");
    assert!(warning.contains("authentication is off") && warning.contains("0.0.0.0"), "{warning}");
}

#[tokio::test]
async fn who_calls_may_ask_what_is_open_and_until_when() {
    let cluster = guarded().await;
    let (api, admin) = (cluster.api(), admin(&cluster));
    api.get("/api/whoami").await.refused(401, "unauthorized");
    let everything = admin.get("/api/whoami").await.ok();
    assert_eq!(
        (&everything["is_authentication_on"], &everything["scopes"], &everything["expires_at"]),
        (&json!(true), &json!(["read", "write", "admin"]), &Value::Null)
    );
    // Even a key that may only write a few keys can call `whoami`.
    let bounds = json!({"scopes": ["write"], "namespaces": ["a"], "key_patterns": ["b:*"], "expires_in": 3_600,
        "rate_limit_per_minute": 600});
    let (id, text) = made(&admin, bounds).await;
    let key = api.with_key(&text);
    let told = key.get("/api/whoami").await.ok();
    assert!(told["who"].as_str().is_some_and(|who| who.contains(&id)), "{told}");
    assert_eq!(
        (&told["scopes"], &told["namespaces"], &told["key_patterns"], &told["rate_limit_per_minute"]),
        (&json!(["write"]), &json!(["a"]), &json!(["b:*"]), &json!(600))
    );
    let end = told["expires_at"].as_str().expect("it ends").to_owned();
    admin.post(&format!("/api/keys/{id}/rotate"), &json!({"overlap": 60})).await.ok();
    let sooner = key.get("/api/whoami").await.ok();
    assert!(
        sooner["expires_at"].as_str().is_some_and(|sooner| *sooner < *end),
        "the text ends before the key: {sooner}"
    );

    let open = crate::shared::api().get("/api/whoami").await.ok();
    assert_eq!((&open["is_authentication_on"], &open["namespaces"]), (&json!(false), &Value::Null));
}

#[tokio::test]
async fn only_expired_keys_make_room_for_new_ones() {
    use futures_util::{StreamExt as _, stream};
    let cluster = guarded().await;
    let api = &admin(&cluster);
    let restore = async |number: usize| {
        // The first two keys have long expired, and the others expire in the year 2100.
        let expires_at_ms = if number < 2 { 2 - number as u64 } else { 4_102_444_800_000 };
        let hash = "ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=";
        let key = json!({"name": "job", "scopes": ["read"], "created_at_ms": 0, "expires_at_ms": expires_at_ms, "secret_sha256": hash});
        api.send(api.request(reqwest::Method::PUT, &format!("/api/keys/{:016x}", number + 1)).json(&key)).await.ok();
    };
    stream::iter(0..ringhold_model::cluster::ACCESS_KEYS_MAX).for_each_concurrent(16, restore).await;
    let create = async || api.post("/api/keys", &json!({"name": "new", "scopes": ["read"]})).await;
    create().await.ok();
    let listed = api.get("/api/keys").await.ok();
    assert_eq!([&listed["keys"][0]["id"], &listed["keys"][1]["id"]], ["0000000000000001", "0000000000000003"]);
    create().await.ok();
    create().await.refused(409, "conflict");
}

#[tokio::test]
async fn a_credential_with_a_caret_in_a_class_is_refused_and_doctor_names_the_key() {
    let cluster = guarded().await;
    let (api, admin, shell) = (cluster.api(), admin(&cluster), Shell::new());
    let new = admin.post("/api/keys", &json!({"name": "new", "scopes": ["read"], "key_patterns": ["[^s]*"]})).await;
    assert!(new.status == 422 && new.text.contains("`[!`"), "{new:?}");
    let (good_id, negated) = made(&admin, json!({"scopes": ["read"], "key_patterns": ["[!s]*"]})).await;
    assert_eq!(status(&api, &negated).await, 200);
    let doctor = format!("--api-key {FIRST_KEY} doctor");
    assert!(!shell.run(&api, &doctor, 0).await.contains("API key"));

    // A backup of an earlier release may contain such a key, and is restored whole.
    let id = "00000000000000aa";
    let stored = negated.replace(&good_id, id);
    let hash = STANDARD.encode(digest(&SHA256, stored.as_bytes()));
    let saved = json!({"name": "old", "scopes": ["read"], "key_patterns": ["[^s]*"], "created_at_ms": 1, "secret_sha256": hash});
    admin.send(admin.request(Method::PUT, &format!("/api/keys/{id}")).json(&saved)).await.ok();
    let token = token(JWT_SECRET, &json!({"exp": in_seconds(600), "scope": "read", "key_patterns": ["a", "[^s]*"]}));
    for credential in [stored, token] {
        let refusal = api.with_key(&credential).get("/api/cache/get/session:1").await;
        assert!(refusal.status == 401 && refusal.text.contains("`[!`"), "{refusal:?}");
        let mut redis = Client::connect(cluster.redis_addresses()[0]).await;
        assert_says(&redis.call(&format!("AUTH {credential}")).await, &["WRONGPASS", "`[!`"]);
    }
    assert_says(&shell.run(&api, &doctor, 1).await, &[&format!("API key {id} (old)"), "[^s]*", "`[!`"]);
}
