//! Reads the claims of a token that is signed with a shared secret, and those that all tokens have in common.
//!
//! | claim | meaning |
//! | --- | --- |
//! | `exp` | The expiry, in seconds since the Unix epoch. Required. |
//! | `sub` | The owner, for the audit log and rate limits. Without it, the token's fingerprint is used. |
//! | `nbf` | The start of validity. |
//! | `aud` | The audience, as a string or a list (RFC 7519, 4.1.3). If present, it must include a configured audience. |
//! | `scopes` (list) or `scope` (space-separated) | `read`, `write` or `admin`. Other values are ignored. |
//! | `namespaces` | The allowed namespaces. The default is all. |
//! | `key_patterns` | The allowed key patterns. The default is all keys. |

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ringhold_model::{
    cluster::{Scopes, SecretHash},
    pattern::{Pattern, has_caret_class},
};
use serde::Deserialize;
use serde_json::Value;

use super::verified::Verified;
use crate::identity::{CredentialRefusal, Grant, secret};

/// The maximum length of a subject that is used verbatim, in bytes.
const SUBJECT_BYTES_MAX: usize = 128;

/// The claims of an HS256 token. They are checked after parsing, so that a refusal can name the claim.
#[derive(Deserialize)]
pub(super) struct Claims {
    exp: Option<Value>,
    sub: Option<Value>,
    nbf: Option<Value>,
    aud: Option<Value>,
    scopes: Option<Value>,
    scope: Option<Value>,
    namespaces: Option<Value>,
    key_patterns: Option<Value>,
}

impl Claims {
    /// Returns what the claims grant. `signed` is the token without its signature.
    pub(super) fn judge(&self, audiences: &[String], signed: &str) -> Verified {
        timed(self.exp.as_ref(), self.nbf.as_ref(), self.grant(audiences, signed))
    }

    fn grant(&self, audiences: &[String], signed: &str) -> Result<Grant, CredentialRefusal> {
        if self.aud.as_ref().is_some_and(|claim| !is_for(claim, audiences)) {
            return Err(CredentialRefusal::Audience);
        }
        let subject = optional(self.sub.as_ref(), Value::as_str, CredentialRefusal::Subject)?;
        let listed = optional(self.scopes.as_ref(), list, CredentialRefusal::Scopes)?.unwrap_or_default();
        let words = optional(self.scope.as_ref(), Value::as_str, CredentialRefusal::Scope)?.unwrap_or_default();
        let namespaces = optional(self.namespaces.as_ref(), list, CredentialRefusal::Namespaces)?;
        Ok(Grant {
            holder: holder(subject, signed).into(),
            scopes: scopes(listed.into_iter().chain(words.split(' '))),
            namespaces: namespaces.map(|names| names.into_iter().map(str::to_owned).collect()),
            patterns: patterns(self.key_patterns.as_ref())?,
            ..Grant::default()
        })
    }
}

/// Limits a grant to the time between the claims `nbf` and `exp`.
pub(super) fn timed(exp: Option<&Value>, nbf: Option<&Value>, grant: Result<Grant, CredentialRefusal>) -> Verified {
    match (exp.and_then(Value::as_f64), optional(nbf, Value::as_f64, CredentialRefusal::Start)) {
        (None, _) => Verified::refused(CredentialRefusal::Expiry),
        (_, Err(refusal)) => Verified::refused(refusal),
        (Some(ends_at_s), Ok(start)) => {
            Verified { grant: grant.map(Arc::new), starts_at_s: start.unwrap_or(f64::NEG_INFINITY), ends_at_s }
        }
    }
}

/// Reads a claim that may be missing, and refuses one that is malformed.
pub(super) fn optional<'v, T>(
    claim: Option<&'v Value>,
    read: impl FnOnce(&'v Value) -> Option<T>,
    refusal: CredentialRefusal,
) -> Result<Option<T>, CredentialRefusal> {
    claim.map(|claim| read(claim).ok_or(refusal)).transpose()
}

/// Reads a list that holds only strings.
pub(super) fn list(claim: &Value) -> Option<Vec<&str>> {
    claim.as_array()?.iter().map(Value::as_str).collect()
}

/// Reads a list of strings, or a single string as a list of one.
pub(super) fn one_or_list(claim: &Value) -> Option<Vec<&str>> {
    claim.as_str().map(|one| vec![one]).or_else(|| list(claim))
}

/// Returns whether the claim `aud` names one of `audiences`.
pub(super) fn is_for(claim: &Value, audiences: &[String]) -> bool {
    one_or_list(claim).is_some_and(|names| audiences.iter().any(|ours| names.contains(&ours.as_str())))
}

/// Reads the claim `key_patterns`.
pub(super) fn patterns(claim: Option<&Value>) -> Result<Option<Vec<Pattern>>, CredentialRefusal> {
    if claim.and_then(list).is_some_and(|texts| texts.into_iter().any(has_caret_class)) {
        return Err(CredentialRefusal::CaretInToken);
    }
    let parse = |claim| list(claim)?.into_iter().map(|text| Pattern::parse(text).ok()).collect();
    optional(claim, parse, CredentialRefusal::KeyPatterns)
}

/// Returns the scopes among `words`.
pub(super) fn scopes<'w>(words: impl IntoIterator<Item = &'w str>) -> Scopes {
    let mut scopes = Scopes::default();
    for word in words {
        match word {
            "read" => scopes.read = true,
            "write" => scopes.write = true,
            "admin" => scopes.admin = true,
            _ => {}
        }
    }
    scopes
}

/// Returns the name of a token's owner: its subject, or a fingerprint if the subject is missing, too long or not
/// printable.
pub(super) fn holder(subject: Option<&str>, signed: &str) -> String {
    let is_plain = |text: &&str| (1..=SUBJECT_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control);
    if let Some(subject) = subject.filter(is_plain) {
        return format!("token of {subject}");
    }
    let SecretHash(hash) = secret::hash(subject.unwrap_or(signed));
    format!("token {}", URL_SAFE_NO_PAD.encode(&hash[..12]))
}
