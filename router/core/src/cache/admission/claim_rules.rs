//! Turns the claims of an identity provider's token into a grant.
//!
//! A provider issues tokens to many users and for many services, so a claim grants only what the rules make it grant.

use std::sync::{Arc, atomic::AtomicBool};

use ringhold_model::{cluster::Scopes, key::is_namespace};
use serde_json::{Map, Value};

use super::{
    claims::{holder, is_for, list, one_or_list, optional, patterns, scopes, timed},
    verified::Verified,
};
use crate::identity::{CredentialRefusal, Grant};

/// The claims in which providers put OAuth scopes. A string in one of them is a space-separated list.
const SCOPE_CLAIMS: [&str; 3] = ["scope", "scopes", "scp"];

/// Says which claims of a provider's tokens grant what.
///
/// A claim is given by its name, or by a path of names that are separated by dots. The names may contain dots themselves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimRules {
    /// The value that the claim `iss` must have.
    pub issuer: String,
    /// The claim that must name one of the audiences if a token has no `aud`. If it is not set, such a token is refused.
    pub audience_claim: Option<String>,
    /// The claim that holds `read`, `write` or `admin`. If neither it nor `roles_claim` is set, `scope`, `scopes` and `scp`
    /// are read.
    pub scopes_claim: Option<String>,
    /// The claim that holds the allowed namespaces. If it is set, a token without that claim is refused. Otherwise a token
    /// is limited only by the optional claim `namespaces`.
    pub namespaces_claim: Option<String>,
    /// The claim that holds the provider's roles.
    pub roles_claim: Option<String>,
    /// The scopes that roles grant. A role may be listed several times, and other roles grant nothing.
    pub role_scopes: Vec<(String, Scopes)>,
}

impl ClaimRules {
    /// Returns the default rules for the tokens of `issuer`.
    pub fn new(issuer: impl Into<String>) -> Self {
        let (audience_claim, scopes_claim, namespaces_claim, roles_claim, role_scopes) = Default::default();
        Self { issuer: issuer.into(), audience_claim, scopes_claim, namespaces_claim, roles_claim, role_scopes }
    }

    /// Returns what the claims grant until `withdrawn` is set. `signed` is the token without its signature.
    pub(super) fn judge(
        &self,
        (claims, signed): (&Map<String, Value>, &str),
        audiences: &[String],
        withdrawn: Arc<AtomicBool>,
    ) -> Verified {
        let grant = self.grant(claims, signed, audiences).map(|grant| Grant { withdrawn: Some(withdrawn), ..grant });
        timed(find(claims, "exp"), find(claims, "nbf"), grant)
    }

    fn grant(
        &self,
        claims: &Map<String, Value>,
        signed: &str,
        audiences: &[String],
    ) -> Result<Grant, CredentialRefusal> {
        if find(claims, "iss").and_then(Value::as_str) != Some(self.issuer.as_str()) {
            return Err(CredentialRefusal::Issuer);
        }
        // A token that names another service in `aud` stays refused, whatever its other claims say.
        let audience = find(claims, "aud").or_else(|| find(claims, self.audience_claim.as_deref()?));
        if !audience.is_some_and(|claim| is_for(claim, audiences)) {
            return Err(CredentialRefusal::ProviderAudience);
        }
        let subject = find(claims, "sub").map(|claim| claim.as_str().map_or_else(|| claim.to_string(), str::to_owned));
        Ok(Grant {
            // The same subject in an HS256 token is somebody else, who must not share limits or subscriptions with this one.
            holder: format!("provider {}", holder(subject.as_deref(), signed)).into(),
            scopes: Some(self.scopes(claims))
                .filter(|all| *all != Scopes::default())
                .ok_or(CredentialRefusal::NoScope)?,
            namespaces: self.namespaces(claims)?,
            patterns: patterns(find(claims, "key_patterns"))?,
            ..Grant::default()
        })
    }

    fn scopes(&self, claims: &Map<String, Value>) -> Scopes {
        let words_of = |name: &str| find(claims, name).and_then(words).unwrap_or_default();
        let mut all = match (&self.scopes_claim, &self.roles_claim) {
            (Some(name), _) => scopes(words_of(name)),
            (None, Some(_)) => Scopes::default(),
            (None, None) => scopes(SCOPE_CLAIMS.into_iter().flat_map(words_of)),
        };
        let roles = match self.roles_claim.as_deref() {
            Some(name) if SCOPE_CLAIMS.contains(&name) => words_of(name),
            // A role's name may contain spaces, and "not admin" must not count as "admin".
            Some(name) => find(claims, name).and_then(one_or_list).unwrap_or_default(),
            None => Vec::new(),
        };
        for (_, granted) in self.role_scopes.iter().filter(|(role, _)| roles.contains(&role.as_str())) {
            all.read |= granted.read;
            all.write |= granted.write;
            all.admin |= granted.admin;
        }
        all
    }

    fn namespaces(&self, claims: &Map<String, Value>) -> Result<Option<Vec<String>>, CredentialRefusal> {
        let valid = |names: Vec<&str>| {
            let names: Vec<_> = names.into_iter().filter(|name| is_namespace(name)).map(str::to_owned).collect();
            (!names.is_empty()).then_some(names)
        };
        match &self.namespaces_claim {
            Some(name) => {
                find(claims, name).and_then(words).and_then(valid).map(Some).ok_or(CredentialRefusal::NoNamespace)
            }
            None => optional(find(claims, "namespaces"), |claim| valid(words(claim)?), CredentialRefusal::Namespaces),
        }
    }
}

/// Finds the claim with this name or path. `null` counts as missing.
fn find<'c>(claims: &'c Map<String, Value>, path: &str) -> Option<&'c Value> {
    let nested = |(at, _): (usize, &str)| find(claims.get(&path[..at])?.as_object()?, &path[at + 1..]);
    claims.get(path).filter(|claim| !claim.is_null()).or_else(|| path.match_indices('.').find_map(nested))
}

/// Reads a list of strings, or a space-separated string.
fn words(claim: &Value) -> Option<Vec<&str>> {
    claim.as_str().map(|text| text.split(' ').collect()).or_else(|| list(claim))
}
