//! Tests which tokens are refused, what their holders are told, and that HS256 tokens are not subject to a provider's rules.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::hmac;
use ringhold_harness::{
    cluster::{Cluster, Options},
    issuer::{Issuer, Signer, in_seconds},
};
use ringhold_router::{ClaimRules, Secret};
use serde_json::json;

use super::{ISSUER, claims, followed, provider, redis, router, status, trust, trusting};
use crate::access::{JWT_SECRET, guarded, tokens::token};

/// Asserts that the fast path, hyper, `AUTH` and `HELLO` refuse a token with a message that contains `reason`.
async fn assert_refused(cluster: &Cluster, token: &str, reason: &str) {
    for path in ["/api/cache/get/k", "/api/whoami"] {
        let refused = cluster.api().with_key(token).get(path).await.refused(401, "unauthorized");
        assert!(refused["detail"].to_string().contains(reason), "{reason}: {refused}");
    }
    let replies = redis(cluster).await.pipeline(&format!("AUTH {token}\nHELLO 3 AUTH default {token}\nGET k")).await;
    let reason = if reason == NO_REASON { "invalid username-password pair" } else { reason };
    assert!(replies[..2].iter().all(|reply| reply.contains("WRONGPASS") && reply.contains(reason)), "{replies:?}");
    assert!(replies[2].contains("NOAUTH"), "{replies:?}");
}

/// The message for a credential whose holder is told nothing.
const NO_REASON: &str = "A valid API key or token is needed";

#[tokio::test]
async fn a_correctly_signed_token_is_told_why_it_is_refused() {
    let (key, forger) = (Signer::rsa("a"), Signer::p256("b"));
    let issuer = Issuer::start(&[key.jwk(), Signer::p256("b").jwk()]).await;
    let cluster = trusting(provider(&issuer.url, ClaimRules::new(ISSUER))).await;
    assert_eq!(status(&cluster, &key.token(&claims(json!({})))).await, 200);
    for (changes, reason) in [
        (json!({"iss": null}), "CACHE_JWT_ISSUER"),
        (json!({"iss": ISSUER.trim_end_matches('/')}), "CACHE_JWT_ISSUER"),
        (json!({"aud": null}), "CACHE_JWT_AUDIENCE"),
        (json!({"aud": ["billing"]}), "CACHE_JWT_AUDIENCE"),
        (json!({"exp": null}), "`exp`"),
        (json!({"exp": in_seconds(-1)}), "has expired"),
        (json!({"nbf": in_seconds(600)}), "not valid yet"),
        (json!({"nbf": "now"}), "`nbf`"),
        (json!({"scope": "openid", "roles": ["admin"]}), "CACHE_JWT_ROLE_SCOPES"),
        (json!({"namespaces": 7}), "`namespaces`"),
        (json!({"key_patterns": "a*"}), "`key_patterns`"),
    ] {
        assert_refused(&cluster, &key.token(&claims(changes.clone())), reason).await;
        assert_refused(&cluster, &forger.token(&claims(changes)), NO_REASON).await;
    }
    assert_refused(&cluster, &key.token_with(json!({"crit": ["b64"]}), &claims(json!({}))), "`crit`").await;
    assert_refused(&cluster, &key.token(&json!(["no object"])), "JSON objects").await;
    assert_refused(&guarded().await, &key.token(&claims(json!({}))), "no CACHE_JWT_JWKS").await;
}

#[tokio::test]
async fn an_hs256_token_is_told_which_claim_is_wrong() {
    let cluster = guarded().await;
    for (claim, value) in [
        ("scope", json!(["read"])),
        ("scopes", json!("read")),
        ("namespaces", json!("default")),
        ("sub", json!(42)),
        ("exp", json!("tomorrow")),
    ] {
        let claims = claims(json!({"aud": null, claim: value}));
        assert_refused(&cluster, &token(JWT_SECRET, &claims), &format!("`{claim}`")).await;
        assert_refused(&cluster, &token("another secret", &claims), NO_REASON).await;
    }
}

#[tokio::test]
async fn a_token_chooses_neither_its_algorithm_nor_where_its_key_comes_from() {
    let (rsa, curve, stranger) = (Signer::rsa("rsa"), Signer::p256("curve"), Signer::p256("stranger"));
    let shared = json!({"kty": "oct", "kid": "shared", "alg": "HS256", "k": URL_SAFE_NO_PAD.encode("published")});
    let (issuer, other) =
        (Issuer::start(&[rsa.jwk(), curve.jwk(), shared]).await, Issuer::start(&[stranger.jwk()]).await);
    let (cluster, claims) = (trusting(followed(&issuer.url)).await, claims(json!({})));
    assert_eq!([status(&cluster, &rsa.token(&claims)).await, status(&cluster, &curve.token(&claims)).await], [200; 2]);
    let signed = |algorithm: &str, id: &str| {
        [&json!({"alg": algorithm, "kid": id}), &claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".")
    };
    let with_hmac = |signed: String, secret: &[u8]| {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), signed.as_bytes());
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(tag))
    };
    let modulus = URL_SAFE_NO_PAD.decode(rsa.jwk()["n"].as_str().expect("a text")).expect("base64");
    let own_key = json!({"jku": other.url, "x5u": other.url, "jwk": stranger.jwk()});
    for (token, reason) in [
        (format!("{}.", signed("none", "rsa")), "`alg`"),
        (format!("{}.", signed("RS256", "rsa")), NO_REASON),
        (rsa.token_with(json!({"alg": "PS256"}), &claims), "`alg`"),
        (rsa.token_with(json!({"alg": "ES256"}), &claims), NO_REASON),
        (rsa.token_with(json!({"alg": "HS256"}), &claims), NO_REASON),
        (curve.token_with(json!({"kid": "rsa"}), &claims), NO_REASON),
        (with_hmac(signed("HS256", "rsa"), &modulus), NO_REASON),
        (with_hmac(signed("HS256", "shared"), b"published"), NO_REASON),
        (with_hmac(signed("RS256", "rsa"), JWT_SECRET.as_bytes()), "`alg`"),
        (stranger.token_with(own_key, &claims), "`kid`"),
        (stranger.token_with(json!({"kid": other.url}), &super::claims(json!({"iss": other.url}))), "`kid`"),
    ] {
        assert_refused(&cluster, &token, reason).await;
    }
    assert_eq!(other.requests(), 0);
}

#[tokio::test]
async fn hs256_has_two_secrets_in_a_rotation_and_keeps_its_own_claims_beside_a_provider() {
    let issuer = Issuer::start(&[Signer::p256("a").jwk()]).await;
    let mut rules = ClaimRules::new(ISSUER);
    (rules.scopes_claim, rules.namespaces_claim) = (Some("permissions".into()), Some("teams".into()));
    let mut trust = trust(provider(&issuer.url, rules));
    trust.previous_jwt_secret = Some(Secret("the previous secret".into()));
    let cluster = Cluster::start_with(Options { nodes: 1, router, trust, ..Options::default() }).await;
    let claims = claims(json!({"iss": "me", "aud": null, "scope": "read", "permissions": ["admin"], "scp": "admin"}));
    for secret in [JWT_SECRET, "the previous secret"] {
        let who = cluster.api().with_key(token(secret, &claims)).get("/api/whoami").await.ok();
        assert_eq!(json!([who["who"], who["scopes"], who["namespaces"]]), json!(["token of ann", ["read"], null]));
    }
    assert_refused(&cluster, &token("an older secret", &claims), NO_REASON).await;
}
