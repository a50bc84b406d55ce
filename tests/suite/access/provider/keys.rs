//! Tests how a router gets a provider's keys, keeps them through an outage, and follows their changes.

use std::fs;

use ringhold_harness::{
    events::Events,
    issuer::{Issuer, Signer},
    resp::CLOSED,
    wait,
};
use ringhold_router::ClaimRules;
use serde_json::json;
use tempfile::TempDir;

use super::{ISSUER, await_warning, claims, followed, provider, redis, status, trusting, warning};
use crate::access::admin;

#[tokio::test]
async fn a_new_key_works_at_once_and_further_unknown_keys_cause_no_fetch() {
    let (old, new, claims) = (Signer::rsa("old"), Signer::p256("new"), claims(json!({})));
    let issuer = Issuer::start(&[old.jwk()]).await;
    let mut cluster = trusting(provider(&issuer.url, ClaimRules::new(ISSUER))).await;
    wait::until("the first fetch", async || (issuer.requests() == 1).then_some(())).await;
    issuer.publish(&[old.jwk(), new.jwk()]);
    assert_eq!(status(&cluster, &new.token(&claims)).await, 200);
    for id in 0..20 {
        assert_eq!(status(&cluster, &old.token(&claims)).await, 200);
        assert_eq!(status(&cluster, &new.token_with(json!({"kid": id.to_string()}), &claims)).await, 503);
    }
    assert_eq!(issuer.requests(), 2);
    cluster.start_router().await.with_key(new.token(&claims)).get("/api/whoami").await.ok();
}

#[tokio::test]
async fn removing_a_key_ends_its_tokens_and_their_connections_but_no_others() {
    let keys = [Signer::rsa("removed"), Signer::p256("kept")];
    let issuer = Issuer::start(&[keys[0].jwk(), keys[1].jwk()]).await;
    let cluster = trusting(followed(&issuer.url)).await;
    let [removed, kept] = keys.each_ref().map(|key| key.token(&claims(json!({}))));
    let logged_in = async |token: &str| {
        let mut client = redis(&cluster).await;
        assert_eq!(client.call(&format!("AUTH {token}")).await, "OK");
        client
    };
    let (mut idle, mut blocked) = (logged_in(&removed).await, logged_in(&removed).await);
    let (mut subscriber, mut other) = (logged_in(&removed).await, logged_in(&kept).await);
    blocked.send("BLPOP queue 0").await;
    assert!(subscriber.call("SUBSCRIBE news").await.contains("subscribe"));
    let api = cluster.api().with_key(&removed);
    let (mut stream, mut other_stream) = (Events::ready(&api, "").await, Events::ready(&api.with_key(&kept), "").await);
    assert_eq!(status(&cluster, &removed).await, 200);

    issuer.publish(&[keys[1].jwk()]);
    assert!(blocked.reply().await.contains("NOAUTH"));
    assert_eq!(subscriber.reply().await, CLOSED);
    assert!(idle.call("GET k").await.contains("NOAUTH"));
    assert_eq!(status(&cluster, &removed).await, 401);
    assert_eq!(other.call("SET k v").await, "OK");
    assert_eq!(other_stream.summaries(1).await, ["set k"]);
    while let Some(event) = stream.next().await {
        assert_eq!(event.key(), "", "the stream of the removed key goes on");
    }

    issuer.publish(&[]);
    await_warning(&cluster, "no signing key").await;
    assert_eq!(status(&cluster, &kept).await, 401);
}

#[tokio::test]
async fn keys_are_kept_through_an_outage_which_health_reports() {
    let key = Signer::p256("a");
    let issuer = Issuer::start(&[key.jwk()]).await;
    let cluster = trusting(followed(&issuer.url)).await;
    // Each token is new, so that it is verified with the kept key and not found in the cache.
    let fresh = |id: &str| key.token(&claims(json!({"jti": id})));
    assert_eq!((status(&cluster, &fresh("first")).await, warning(&cluster).await), (200, None));
    let huge = format!(r#"{{"keys": []{}}}"#, " ".repeat(1 << 20));
    for (response, body, cause) in [
        ("500 Internal Server Error", r#"{"keys": []}"#, "500"),
        ("200 OK", "<html>Maintenance</html>", "no JSON object"),
        ("200 OK", &huge, "larger than 1 MiB"),
    ] {
        issuer.respond_with(response, body);
        await_warning(&cluster, cause).await;
        assert_eq!(status(&cluster, &fresh(cause)).await, 200, "{cause}");
    }
    drop(issuer);
    let told = await_warning(&cluster, "refused").await;
    assert!(told.contains("keeps those that it has") && !told.contains("127.0.0.1"), "{told}");
    assert_eq!(status(&cluster, &fresh("last")).await, 200);
}

#[tokio::test]
async fn a_router_that_starts_during_an_outage_serves_api_keys_and_asks_tokens_to_retry() {
    let (key, issuer) = (Signer::rsa("a"), Issuer::start(&[]).await);
    issuer.respond_with("503 Service Unavailable", "");
    let (cluster, token) = (trusting(followed(&issuer.url)).await, key.token(&claims(json!({}))));
    await_warning(&cluster, "cannot be verified").await;
    admin(&cluster).set("k", json!(1)).await;
    let response = cluster.api().with_key(&token).post("/api/cache/set", &json!({"key": "k", "value": 2})).await;
    assert_eq!((response.status, response.header("retry-after")), (503, Some("1")));
    assert_eq!(response.json()["outcome"], "not_applied");
    let mut client = redis(&cluster).await;
    assert!(client.call(&format!("AUTH {token}")).await.contains("LOADING"));

    issuer.publish(&[key.jwk()]);
    wait::until("the end of the warning", async || warning(&cluster).await.is_none().then_some(())).await;
    assert_eq!((status(&cluster, &token).await, client.call(&format!("AUTH {token}")).await.as_str()), (200, "OK"));
}

#[tokio::test]
async fn https_needs_a_trusted_certificate_and_redirects_must_keep_it() {
    let (key, folder) = (Signer::p256("a"), TempDir::new().expect("a temporary folder"));
    let ((secure, certificate), front) = (Issuer::start_tls(&[key.jwk()]).await, Issuer::start(&[]).await);
    let (token, ca_file) = (key.token(&claims(json!({}))), folder.path().join("ca.pem"));
    fs::write(&ca_file, Issuer::start_tls(&[]).await.1).expect("a file can be written");
    front.redirect_to(&secure.url);
    let mut provider = followed(&front.url);
    provider.ca_file = Some(ca_file.clone());
    let cluster = trusting(provider).await;
    await_warning(&cluster, "certificate").await;
    assert_eq!((status(&cluster, &token).await, secure.requests()), (503, 0));

    fs::write(&ca_file, certificate).expect("a file can be written");
    wait::until("the keys", async || (status(&cluster, &token).await == 200).then_some(())).await;

    // 0.0.0.0 is not a loopback address, but a router that followed the redirect would still reach only this test's server.
    let plain = Issuer::start(&[]).await;
    secure.redirect_to(&plain.url.replace("127.0.0.1", "0.0.0.0"));
    await_warning(&cluster, "without HTTPS").await;
    front.redirect_to(&front.url);
    await_warning(&cluster, "redirects too often").await;
    assert_eq!((status(&cluster, &token).await, plain.requests()), (200, 0));
}

#[tokio::test]
async fn a_file_of_keys_is_followed_and_outlasts_a_broken_version() {
    let (keys, folder) = ([Signer::rsa("old"), Signer::p256("new")], TempDir::new().expect("a temporary folder"));
    let (path, [old, new]) =
        (folder.path().join("keys.json"), keys.each_ref().map(|key| key.token(&claims(json!({})))));
    let write = |text: String| fs::write(&path, text).expect("a file can be written");
    write(json!({"keys": [keys[0].jwk()]}).to_string());
    let cluster = trusting(followed(path.to_str().expect("a text"))).await;
    assert_eq!([status(&cluster, &old).await, status(&cluster, &new).await], [200, 401]);
    write(r#"{"keys": ["#.to_owned());
    await_warning(&cluster, "no JSON object").await;
    assert_eq!(status(&cluster, &old).await, 200);
    write(json!({"keys": [keys[1].jwk()]}).to_string());
    wait::until("the end of the old key", async || (status(&cluster, &old).await == 401).then_some(())).await;
    wait::until("the new key", async || (status(&cluster, &new).await == 200).then_some(())).await;
}

#[tokio::test]
async fn a_skipped_key_is_reported_with_its_field() {
    let (key, mut jwk) = (Signer::rsa("a"), Signer::rsa("a").jwk());
    jwk["key_ops"] = json!(["sign"]);
    let issuer = Issuer::start(&[jwk]).await;
    let cluster = trusting(followed(&issuer.url)).await;
    await_warning(&cluster, "key 1 is not used, because its `key_ops`").await;
    let refused = cluster.api().with_key(key.token(&claims(json!({})))).get("/api/whoami").await;
    assert!(refused.refused(401, "unauthorized")["detail"].to_string().contains("`key_ops`"), "{}", refused.text);
}
