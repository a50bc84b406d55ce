//! Tests a provider's tokens: the rules for their claims, the choice of keys, and what bad tokens can cost.

use std::{
    cell::{Cell, RefCell},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use ringhold_model::cluster::Scopes;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::{
    cache::admission::{ClaimRules, Provider, key_set::KeySet, lanes::PAUSE, token::Tokens},
    clock::{ClusterClock, wall_ms},
    identity::{CredentialRefusal, Identity, secret},
};

const GAP: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(2);
const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));
const READ: Scopes = Scopes { read: true, write: false, admin: false };
const ADMIN: Scopes = Scopes { read: false, write: false, admin: true };

struct Signer(EcdsaKeyPair);

impl Signer {
    fn new() -> Self {
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let document = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        Self(EcdsaKeyPair::from_pkcs8(algorithm, document.as_ref(), &random).unwrap())
    }

    fn jwk(&self, id: Option<&str>) -> Value {
        let (x, y) = self.0.public_key().as_ref()[1..].split_at(32);
        json!({"kty": "EC", "crv": "P-256", "kid": id, "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y)})
    }

    fn token(&self, id: Option<&str>) -> String {
        let claims = json!({"iss": "idp", "aud": "cache", "exp": u32::MAX, "scope": "read"});
        let signed = [json!({"alg": "ES256", "kid": id}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let signature = self.0.sign(&SystemRandom::new(), signed.join(".").as_bytes()).unwrap();
        format!("{}.{}", signed.join("."), URL_SAFE_NO_PAD.encode(signature))
    }
}

fn document(keys: &[Value]) -> Vec<u8> {
    json!({"keys": keys}).to_string().into_bytes()
}

fn trusting(keys: &[Value]) -> (Tokens, Arc<Provider>) {
    let provider = Arc::new(Provider::new(ClaimRules::new("idp"), GAP, TIMEOUT));
    provider.replace_keys(&document(keys)).unwrap();
    (Tokens::new([], &["cache".into()], Some(provider.clone())), provider)
}

/// Identifies a token as a request does, and returns the reason if it is refused.
async fn identify(tokens: &Tokens, token: &str) -> Result<(), Option<CredentialRefusal>> {
    let identity = match tokens.find(token, &secret::hash(token), wall_ms()) {
        Some(identity) => identity,
        None => tokens.find_at_provider(token, CLIENT, &ClusterClock::default()).await,
    };
    match identity {
        Identity::Holder(..) => Ok(()),
        Identity::Refused(refusal) => Err(Some(refusal)),
        _ => Err(None),
    }
}

fn granted(rules: &ClaimRules, mut claims: Value) -> Result<(Scopes, Option<Vec<String>>), CredentialRefusal> {
    (claims["iss"], claims["aud"], claims["exp"]) = (json!("idp"), json!("cache"), json!(u32::MAX));
    let verified = rules.judge((claims.as_object().unwrap(), ""), &["cache".into()], Arc::default());
    verified.grant.map(|grant| (grant.scopes, grant.namespaces.clone()))
}

#[test]
fn only_the_configured_claims_grant_scopes() {
    let default = ClaimRules::new("idp");
    let named = ClaimRules { scopes_claim: Some("https://a.example/app.rights".into()), ..default.clone() };
    let role_scopes = vec![("viewer".into(), READ), ("boss".into(), ADMIN)];
    let roles = ClaimRules { roles_claim: Some("access.my.app.roles".into()), role_scopes, ..default.clone() };
    let renamed = ClaimRules { roles_claim: Some("scp".into()), ..roles.clone() };
    let both = ClaimRules { scopes_claim: Some("scope".into()), ..roles.clone() };
    let with_roles = |roles: Value| json!({"access": {"my.app": {"roles": roles}}, "scope": "read"});
    for (rules, claims, expected) in [
        (&default, json!({"scope": "openid read"}), Some(READ)),
        (&default, json!({"scope": ["read"]}), Some(READ)),
        (&default, json!({"scp": "read"}), Some(READ)),
        (&default, json!({"scope": "read:admin Admin", "roles": ["admin"], "permissions": ["admin"]}), None),
        (&named, json!({"https://a.example/app.rights": ["read"], "scope": "admin"}), Some(READ)),
        (&named, json!({"https://a.example/app": {"rights": "read"}}), Some(READ)),
        (&named, json!({"scope": "admin"}), None),
        (&named, json!({"https://a.example/app.rights": ["admin", 7]}), None),
        (&named, json!({"https://a.example/app.rights": {"admin": true}}), None),
        (&roles, with_roles(json!(["viewer", "admin", "Boss"])), Some(READ)),
        (&roles, with_roles(json!("boss")), Some(ADMIN)),
        (&roles, with_roles(json!("not boss")), None),
        (&roles, with_roles(json!([["boss"]])), None),
        (&roles, json!({"access": "boss"}), None),
        (&renamed, json!({"scp": "openid viewer admin"}), Some(READ)),
        (&both, with_roles(json!(["boss"])), Some(Scopes { admin: true, ..READ })),
    ] {
        let scopes = granted(rules, claims.clone()).map(|(scopes, _)| scopes);
        assert_eq!(scopes, expected.ok_or(CredentialRefusal::NoScope), "{claims}");
    }
}

#[test]
fn a_missing_or_malformed_claim_never_opens_all_namespaces() {
    let default = ClaimRules::new("idp");
    let named = ClaimRules { namespaces_claim: Some("teams".into()), ..default.clone() };
    let namespaces = |rules, name: &str, claim: Value| {
        granted(rules, json!({"scope": "read", name: claim})).map(|(_, names)| names.map(|names| names.join(",")))
    };
    assert_eq!(namespaces(&named, "teams", json!(["a", "/b", "c"])), Ok(Some("a,c".into())));
    assert_eq!(namespaces(&named, "teams", json!("a")), Ok(Some("a".into())));
    assert_eq!(namespaces(&named, "namespaces", json!(["a"])), Err(CredentialRefusal::NoNamespace));
    assert_eq!(namespaces(&named, "teams", Value::Null), Err(CredentialRefusal::NoNamespace));
    assert_eq!(namespaces(&default, "teams", json!(["a"])), Ok(None));
    assert_eq!(namespaces(&default, "namespaces", json!(["a"])), Ok(Some("a".into())));
    for claim in [json!([]), json!(""), json!("*"), json!(7), json!(["a", 7]), json!({"a": true})] {
        assert_eq!(namespaces(&named, "teams", claim.clone()), Err(CredentialRefusal::NoNamespace), "{claim}");
        assert_eq!(namespaces(&default, "namespaces", claim.clone()), Err(CredentialRefusal::Namespaces), "{claim}");
    }
}

#[test]
fn keys_of_other_kinds_and_purposes_are_skipped() {
    let modulus = |bytes: usize| URL_SAFE_NO_PAD.encode([vec![0], vec![0xff; bytes]].concat());
    let (rsa, curve) = (json!({"kty": "RSA", "n": modulus(256), "e": "AQAB"}), Signer::new().jwk(None));
    for (key, field, value, count) in [
        (&rsa, "use", json!("sig"), 1),
        (&rsa, "use", json!("enc"), 0),
        (&rsa, "key_ops", json!(["verify"]), 1),
        (&rsa, "key_ops", json!(["encrypt"]), 0),
        (&rsa, "alg", json!("PS256"), 0),
        (&rsa, "alg", json!("ES256"), 0),
        (&rsa, "n", json!(modulus(255)), 0),
        (&rsa, "n", json!(7), 0),
        (&rsa, "kty", json!("oct"), 0),
        (&curve, "alg", json!("ES256"), 1),
        (&curve, "crv", json!("secp256k1"), 0),
        (&curve, "x", json!(modulus(33)), 0),
    ] {
        let mut key = key.clone();
        key[field] = value.clone();
        let set = KeySet::parse(&document(&[json!("junk"), key])).unwrap();
        assert_eq!((set.count(), set.skipped.len()), (count, 2 - count), "{field}: {value}");
        assert!(set.skipped[1..].iter().all(|key| key.exclusion.reason.contains(&format!("`{field}`"))), "{set:?}");
    }
    for other in ["", "<html>", "{}", r#"{"keys": null}"#, r#"{"jwks_uri": "x"}"#] {
        assert!(KeySet::parse(other.as_bytes()).is_err(), "{other}");
    }
}

#[test]
fn a_key_set_may_be_saved_as_windows_saves_text() {
    let text = format!("\u{feff}{}\r\n", json!({"keys": [Signer::new().jwk(None)]}));
    for bytes in [text.clone().into_bytes(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        assert_eq!(KeySet::parse(&bytes).unwrap().count(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_token_or_a_key_may_lack_its_id() {
    let [named, nameless] = [Signer::new(), Signer::new()];
    let (tokens, _) = trusting(&[named.jwk(Some("a")), nameless.jwk(None)]);
    for token in [named.token(Some("a")), named.token(None), nameless.token(Some("b")), nameless.token(None)] {
        assert_eq!(identify(&tokens, &token).await, Ok(()));
    }
    assert_eq!(identify(&tokens, &nameless.token(Some("a"))).await, Err(None));
}

#[tokio::test(start_paused = true)]
async fn a_key_that_is_replaced_under_its_id_ends_its_cached_tokens_until_it_returns() {
    let [old, new] = [Signer::new(), Signer::new()];
    let ((tokens, provider), token) = (trusting(&[old.jwk(Some("a"))]), old.token(Some("a")));
    for (signer, expected) in [(&old, Ok(())), (&new, Err(None)), (&old, Ok(())), (&new, Err(None))] {
        provider.replace_keys(&document(&[signer.jwk(Some("a"))])).unwrap();
        assert_eq!(identify(&tokens, &token).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn forged_tokens_are_slowed_down_and_cached_ones_are_not() {
    let [signer, forger] = [Signer::new(), Signer::new()];
    let ((tokens, _), start) = (trusting(&[signer.jwk(Some("a"))]), Instant::now());
    let (good, forged) = (signer.token(Some("a")), forger.token(Some("a")));
    assert_eq!((identify(&tokens, &good).await, start.elapsed()), (Ok(()), Duration::ZERO));
    let flood = futures_util::future::join_all((0..500).map(|_| identify(&tokens, &forged)));
    let meanwhile = async {
        sleep(PAUSE * 3).await;
        assert_eq!((identify(&tokens, &good).await, start.elapsed()), (Ok(()), PAUSE * 3));
    };
    let (results, ()) = tokio::join!(flood, meanwhile);
    let verified = results.iter().filter(|result| **result == Err(None)).count();
    assert!((2..=1 + TIMEOUT.div_duration_f64(PAUSE) as usize).contains(&verified), "{verified}");
    assert!(results.contains(&Err(Some(CredentialRefusal::Busy))) && !results.contains(&Ok(())));
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_one_fetch_per_gap_whether_or_not_fetches_fail() {
    let (signer, fetches, is_down) = (Signer::new(), Cell::new(0), Cell::new(false));
    let (tokens, provider) = trusting(&[]);
    let fetch = || {
        fetches.set(fetches.get() + 1);
        std::future::ready(if is_down.get() { Err("down".to_owned()) } else { Ok(document(&[signer.jwk(Some("a"))])) })
    };
    let flood = async {
        for down in [false, true] {
            is_down.set(down);
            fetches.set(0);
            let end = Instant::now() + GAP * 10;
            while Instant::now() < end {
                let refusal = identify(&tokens, &signer.token(Some("unknown"))).await.unwrap_err().unwrap();
                assert!(refusal.is_retryable() || (refusal == CredentialRefusal::UnknownKey && !down), "{refusal:?}");
                sleep(GAP / 10).await;
            }
            assert!((10..=12).contains(&fetches.get()), "{} fetches in ten gaps", fetches.get());
            assert_eq!(identify(&tokens, &signer.token(Some("a"))).await, Ok(()));
        }
    };
    tokio::select! {
        () = provider.follow(GAP * 1_000, fetch) => panic!("the fetches have ended"),
        () = flood => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_is_unknown_only_after_a_fetch_that_began_after_its_token_was_seen() {
    let ([retired, new], published) = ([Signer::new(), Signer::new()], RefCell::new(Vec::new()));
    let ((tokens, provider), stale, fresh) = (trusting(&[]), retired.token(Some("retired")), new.token(Some("new")));
    let fetch = || std::future::ready(Ok(document(&published.borrow())));
    let requests = async {
        sleep(GAP).await;
        let start = Instant::now();
        assert_eq!(identify(&tokens, &stale).await, Err(Some(CredentialRefusal::UnknownKey)));
        sleep(GAP / 10).await;
        published.borrow_mut().push(new.jwk(Some("new")));
        assert_eq!(identify(&tokens, &fresh).await, Err(Some(CredentialRefusal::KeysPending)));
        assert_eq!(identify(&tokens, &stale).await, Err(Some(CredentialRefusal::UnknownKey)));
        assert_eq!(start.elapsed(), GAP / 10, "neither waits in vain");
        sleep(GAP - TIMEOUT).await;
        assert_eq!((identify(&tokens, &fresh).await, start.elapsed()), (Ok(()), GAP));
    };
    tokio::select! {
        () = provider.follow(GAP * 1_000, fetch) => panic!("the fetches have ended"),
        () = requests => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_does_not_wait_for_a_silent_provider_beyond_its_timeout() {
    let ((tokens, _), start) = (trusting(&[]), Instant::now());
    let refusal = identify(&tokens, &Signer::new().token(Some("a"))).await;
    assert_eq!((refusal, start.elapsed()), (Err(Some(CredentialRefusal::KeysUnavailable)), TIMEOUT));
}
