//! Verifies JSON web tokens (RFC 7519). Only HMAC-SHA-256 is accepted, whichever algorithm a token's header names.
//!
//! | claim | meaning |
//! | --- | --- |
//! | `exp` | The expiry, in seconds since the Unix epoch. Required. |
//! | `sub` | The owner, for the audit log and rate limits. Without it, the token's fingerprint is used. |
//! | `nbf` | The start of validity. Clocks may differ by [`LEEWAY_S`]. |
//! | `aud` | The audience, as a string or a list (section 4.1.3). If present, it must include a configured audience. |
//! | `scopes` (list) or `scope` (space-separated) | `read`, `write` or `admin`. Other values are ignored. |
//! | `namespaces` | The allowed namespaces. The default is all. |
//! | `key_patterns` | The allowed key patterns. The default is all keys. |

use std::{collections::HashMap, sync::Arc};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use parking_lot::Mutex;
use ring::hmac;
use ringhold_model::{
    cluster::{Scopes, SecretHash},
    pattern::Pattern,
};
use serde::{Deserialize, de::DeserializeOwned};

use crate::identity::{Grant, Identity, Secret, secret};

/// The maximum number of verified tokens that are cached. A full cache is emptied, because verifying a token again is
/// cheap.
const VERIFIED_MAX: usize = 1_024;
/// The maximum length of a subject that is used verbatim, in bytes.
const SUBJECT_BYTES_MAX: usize = 128;
/// How far the issuer's clock may be ahead of the router's, in seconds.
const LEEWAY_S: f64 = 30.0;

/// Verifies tokens and caches the results.
pub(super) struct Tokens {
    key: hmac::Key,
    /// The accepted values of the `aud` claim.
    audiences: Vec<String>,
    /// The verified tokens, by hash. All workers take the lock, but never across an `await`.
    verified: Mutex<HashMap<[u8; 32], Verified>>,
}

#[derive(Clone)]
struct Verified {
    /// The token's grant, or `None` if the token is for another audience.
    grant: Option<Arc<Grant>>,
    ends_at_s: f64,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    crit: Option<serde_json::Value>,
}

#[derive(Deserialize)]
struct Claims {
    exp: f64,
    sub: Option<String>,
    nbf: Option<f64>,
    aud: Option<Audience>,
    scopes: Option<Vec<String>>,
    scope: Option<String>,
    namespaces: Option<Vec<String>>,
    key_patterns: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Audience {
    One(String),
    Many(Vec<String>),
}

impl std::fmt::Debug for Tokens {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tokens").finish_non_exhaustive()
    }
}

impl Tokens {
    /// Creates a verifier for this secret. If `audiences` is empty, only tokens without an `aud` claim are accepted.
    pub(super) fn new(secret: &Secret, audiences: &[String]) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.0.as_bytes());
        Self { key, audiences: audiences.to_vec(), verified: Mutex::default() }
    }

    /// Returns the identity of a token, or `None` if it is invalid or has expired. `hash` is the token's hash.
    pub(super) fn find(&self, token: &str, hash: &SecretHash, now_ms: u64) -> Option<Identity> {
        let now_s = now_ms as f64 / 1_000.0;
        let lives = |verified: &Verified| now_s < verified.ends_at_s;
        let known = self.verified.lock().get(&hash.0).cloned();
        if let Some(known) = known {
            return lives(&known).then(|| known.identity());
        }
        let verified = self.verify(token, now_s).filter(lives)?;
        let mut all = self.verified.lock();
        if all.len() >= VERIFIED_MAX {
            all.clear();
        }
        all.insert(hash.0, verified.clone());
        Some(verified.identity())
    }

    /// Verifies and parses a token. The signature is checked first, so that no unauthenticated JSON is parsed.
    fn verify(&self, token: &str, now_s: f64) -> Option<Verified> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        hmac::verify(&self.key, signed.as_bytes(), &URL_SAFE_NO_PAD.decode(signature).ok()?).ok()?;
        let header: Header = part(header)?;
        if header.alg != "HS256" || header.crit.is_some() {
            return None;
        }
        let claims: Claims = part(claims)?;
        if claims.nbf.is_some_and(|begin| begin > now_s + LEEWAY_S) {
            return None;
        }
        if claims.aud.as_ref().is_some_and(|audience| !self.is_among(audience)) {
            return Some(Verified { grant: None, ends_at_s: claims.exp });
        }
        let patterns =
            claims.key_patterns.as_ref().map(|texts| texts.iter().map(|text| Pattern::parse(text)).collect());
        let patterns: Option<Vec<Pattern>> = patterns.transpose().ok()?;
        let holder = holder(claims.sub.as_deref(), signed).into();
        let grant =
            Grant { holder, per_minute: None, scopes: claims.scopes(), namespaces: claims.namespaces, patterns };
        Some(Verified { grant: Some(Arc::new(grant)), ends_at_s: claims.exp })
    }

    fn is_among(&self, audience: &Audience) -> bool {
        match audience {
            Audience::One(name) => self.audiences.contains(name),
            Audience::Many(names) => names.iter().any(|name| self.audiences.contains(name)),
        }
    }
}

impl Verified {
    fn identity(self) -> Identity {
        let ends_at_ms = Some((self.ends_at_s * 1_000.0) as u64);
        self.grant.map_or(Identity::Misdirected, |grant| Identity::Holder(grant, ends_at_ms, None))
    }
}

impl Claims {
    fn scopes(&self) -> Scopes {
        let listed = self.scopes.iter().flatten().map(String::as_str);
        let words = self.scope.iter().flat_map(|text| text.split(' '));
        let mut scopes = Scopes::default();
        for word in listed.chain(words) {
            match word {
                "read" => scopes.read = true,
                "write" => scopes.write = true,
                "admin" => scopes.admin = true,
                _ => {}
            }
        }
        scopes
    }
}

/// Returns the name of a token's owner: its subject, or a fingerprint if the subject is missing, too long or not
/// printable.
fn holder(subject: Option<&str>, signed: &str) -> String {
    let is_plain = |text: &&str| (1..=SUBJECT_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control);
    if let Some(subject) = subject.filter(is_plain) {
        return format!("token of {subject}");
    }
    let SecretHash(hash) = secret::hash(subject.unwrap_or(signed));
    format!("token {}", URL_SAFE_NO_PAD.encode(&hash[..12]))
}

fn part<T: DeserializeOwned>(encoded: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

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
        Tokens::new(&Secret("s".into()), &audiences).find(token, &secret::hash(token), NOW_MS)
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
            assert!(found_for(ours, &signed("s", HEADER, broken)).is_none(), "{broken}");
        }
        let late = signed("s", HEADER, r#"{"exp":1000000,"aud":"billing"}"#);
        assert!(found_for(ours, &late).is_none(), "what else is wrong with a token is not told");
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
        let tokens = Tokens::new(&Secret("s".into()), &[]);
        let token = signed("s", HEADER, r#"{"exp": 1000001}"#);
        let hash = secret::hash(&token);
        assert!(tokens.find(&token, &hash, NOW_MS).is_some());
        assert!(tokens.find(&token, &hash, NOW_MS + 999).is_some());
        assert!(tokens.find(&token, &hash, NOW_MS + 1_000).is_none());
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
}
