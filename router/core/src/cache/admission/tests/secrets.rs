//! Tests tokens that are signed with a shared secret.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::hmac;
use ringhold_model::cluster::Scopes;

use crate::{
    cache::admission::token::Tokens,
    identity::{CredentialRefusal, Grant, Identity, Secret, secret},
};

const NOW_MS: u64 = 1_000_000_000;

fn signed(secret: &str, header: &str, claims: &str) -> String {
    let text = format!("{}.{}", URL_SAFE_NO_PAD.encode(header), URL_SAFE_NO_PAD.encode(claims));
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), text.as_bytes());
    format!("{text}.{}", URL_SAFE_NO_PAD.encode(tag))
}

fn found(token: &str) -> Option<Arc<Grant>> {
    match found_for(&[], token)? {
        Identity::Holder(grant, ..) => Some(grant),
        _ => None,
    }
}

fn found_for(audiences: &[&str], token: &str) -> Option<Identity> {
    let audiences: Vec<String> = audiences.iter().map(ToString::to_string).collect();
    Tokens::new([&Secret("s".into())], &audiences, None).find(token, &secret::hash(token), NOW_MS)
}

const HEADER: &str = r#"{"alg":"HS256","typ":"JWT"}"#;

#[test]
fn claims_become_a_grant() {
    let claims = r#"{"exp": 1000001, "nbf": 1000029, "scopes": ["read", "other"], "scope": "write x",
            "namespaces": ["a"], "key_patterns": ["user:*"]}"#;
    let grant = found(&signed("s", HEADER, claims)).unwrap();
    assert_eq!(grant.scopes, Scopes { read: true, write: true, admin: false });
    assert!(grant.sees("a") && !grant.sees("default"));
    assert_eq!(grant.patterns.as_ref().map(Vec::len), Some(1));
    assert!(found(&signed("s", HEADER, r#"{"exp": 1000000.5}"#)).unwrap().namespaces.is_none());
}

#[test]
fn a_token_is_named_after_its_subject() {
    let holder = |claims: &str| found(&signed("s", HEADER, claims)).unwrap().holder.to_string();
    assert_eq!(holder(r#"{"exp": 1000001, "sub": "ann"}"#), "token of ann");
    let (none, other) = (holder(r#"{"exp": 1000001}"#), holder(r#"{"exp": 1000002}"#));
    assert!(none != other && none.len() == other.len() && none.starts_with("token "));
    assert_eq!(holder(r#"{"exp": 1000001, "sub": "a\nb"}"#), holder(r#"{"exp": 1000002, "sub": "a\nb"}"#));
}

#[test]
fn a_token_for_another_audience_is_rejected() {
    let (ours, none): (&[&str], &[&str]) = (&["cache", "https://api"], &[]);
    for (audience, by_us, by_the_nameless) in [
        ("", true, true),
        (r#","aud":null"#, true, true),
        (r#","aud":"cache""#, true, false),
        (r#","aud":["billing","https://api"]"#, true, false),
        (r#","aud":"billing""#, false, false),
        (r#","aud":"Cache""#, false, false),
        (r#","aud":"cache,billing""#, false, false),
        (r#","aud":["billing"]"#, false, false),
        (r#","aud":[]"#, false, false),
    ] {
        let token = signed("s", HEADER, &format!("{{\"exp\":2000000{audience}}}"));
        let taken = [ours, none]
            .map(|audiences| matches!(found_for(audiences, &token).expect("it is good"), Identity::Holder(..)));
        assert_eq!(taken, [by_us, by_the_nameless], "{audience}");
    }
    for broken in [r#"{"exp":2000000,"aud":7}"#, r#"{"exp":2000000,"aud":["cache",7]}"#] {
        let identity = found_for(ours, &signed("s", HEADER, broken));
        assert!(matches!(identity, Some(Identity::Refused(CredentialRefusal::Audience))), "{broken}");
    }
}

#[test]
fn invalid_tokens_are_rejected() {
    let good = r#"{"exp": 2000000, "scopes": ["admin"]}"#;
    assert!(found(&signed("s", HEADER, good)).is_some());
    let unsigned = |header: &str| format!("{}.{}.", URL_SAFE_NO_PAD.encode(header), URL_SAFE_NO_PAD.encode(good));
    for token in [
        signed("other", HEADER, good),
        unsigned(r#"{"alg":"none"}"#),
        unsigned(HEADER),
        signed("s", r#"{"alg":"none"}"#, good),
        signed("s", r#"{"alg":"HS512"}"#, good),
        signed("s", r#"{"alg":"HS256","crit":["x"]}"#, good),
        signed("s", HEADER, r#"{"scopes": ["admin"]}"#),
        signed("s", HEADER, r#"{"exp": 1000000}"#),
        signed("s", HEADER, r#"{"exp": "2000000"}"#),
        signed("s", HEADER, r#"{"exp": null}"#),
        signed("s", HEADER, r#"{"exp": 2000000, "nbf": 1000031}"#),
        signed("s", HEADER, r#"{"exp": 2000000, "nbf": "x"}"#),
        signed("s", HEADER, r#"{"exp": 2000000, "namespaces": "a"}"#),
        signed("s", HEADER, r#"{"exp": 2000000, "key_patterns": [""]}"#),
        signed("s", HEADER, r#"{"exp": 2000000, "exp": 3000000}"#),
        format!("{}=", signed("s", HEADER, good)),
        format!("x.{}", signed("s", HEADER, good)),
        "..".into(),
        ".".into(),
        String::new(),
    ] {
        assert!(found(&token).is_none(), "{token}");
    }
}

#[test]
fn a_cached_token_still_expires() {
    let tokens = Tokens::new([&Secret("s".into())], &[], None);
    let token = signed("s", HEADER, r#"{"exp": 1000001}"#);
    let hash = secret::hash(&token);
    assert!(matches!(tokens.find(&token, &hash, NOW_MS), Some(Identity::Holder(..))));
    assert!(matches!(tokens.find(&token, &hash, NOW_MS + 999), Some(Identity::Holder(..))));
    assert!(matches!(tokens.find(&token, &hash, NOW_MS + 1_000), Some(Identity::Refused(CredentialRefusal::Expired))));
}

#[test]
fn a_token_that_came_too_early_is_accepted_later() {
    let tokens = Tokens::new([&Secret("s".into())], &[], None);
    let token = signed("s", r#"{"alg":"HS256","kid":7}"#, r#"{"exp": 2000000, "nbf": 1000031, "iss": 7}"#);
    let hash = secret::hash(&token);
    assert!(matches!(tokens.find(&token, &hash, NOW_MS), Some(Identity::Refused(CredentialRefusal::Early))));
    assert!(matches!(tokens.find(&token, &hash, NOW_MS + 1_000), Some(Identity::Holder(..))));
}

/// Uses the example key and signature of RFC 7515, appendix A.1.
#[test]
fn the_signature_is_that_of_the_standard() {
    let key = URL_SAFE_NO_PAD
        .decode("AyM1SysPpbyDfgZld3umj1qzKObwVMkoqQ-EstJQLr_T-1qS0gZH75aKtMN3Yj0iPS4hcgUuTwjAzZr1Z9CAow")
        .unwrap();
    let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
    let signed = "eyJ0eXAiOiJKV1QiLA0KICJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ";
    let tag = URL_SAFE_NO_PAD.decode("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk").unwrap();
    assert!(hmac::verify(&key, signed.as_bytes(), &tag).is_ok());
}
