//! Reads the settings for the tokens of an identity provider.

use std::path::PathBuf;

use ringhold_model::cluster::Scopes;
use ringhold_router::{ClaimRules, IdentityProvider, JwksSource};

use super::{parse, read::Reader};

/// The settings that have no effect without `CACHE_JWT_JWKS`. An operator who sets one may believe that it restricts HS256
/// tokens, so that is an error.
const DEPENDENT: [&str; 7] = [
    "CACHE_JWT_JWKS_CA_FILE",
    "CACHE_JWT_ISSUER",
    "CACHE_JWT_AUDIENCE_CLAIM",
    "CACHE_JWT_SCOPES_CLAIM",
    "CACHE_JWT_NAMESPACES_CLAIM",
    "CACHE_JWT_ROLES_CLAIM",
    "CACHE_JWT_ROLE_SCOPES",
];

/// Reads the provider's settings. Returns `None` if there is no provider.
pub(super) fn provider(reader: &mut Reader<'_>) -> Option<IdentityProvider> {
    if !reader.is_given("CACHE_JWT_JWKS") {
        for name in DEPENDENT {
            if reader.is_given(name) {
                reader
                    .refuse(name, "CACHE_JWT_JWKS as well; this setting applies only to an identity provider's tokens");
            }
        }
        return None;
    }
    let jwks: Option<JwksSource> = reader.optional("CACHE_JWT_JWKS", |text| parse::plain(text)?.parse().ok());
    let ca_file = reader.optional("CACHE_JWT_JWKS_CA_FILE", parse::plain).map(PathBuf::from);
    let claims = claim_rules(reader);
    let mut provider = IdentityProvider::new(jwks?, claims);
    if !reader.is_given("CACHE_JWT_ISSUER") || !reader.is_given("CACHE_JWT_AUDIENCE") {
        reader.refuse(
            "CACHE_JWT_JWKS",
            "CACHE_JWT_ISSUER and CACHE_JWT_AUDIENCE as well, because the same keys sign tokens for other tenants and services",
        );
    }
    if ca_file.is_some() && provider.jwks.is_file() {
        reader.refuse("CACHE_JWT_JWKS_CA_FILE", "a URL in CACHE_JWT_JWKS; a file of keys needs no CA");
    }
    provider.ca_file = ca_file;
    Some(provider)
}

fn claim_rules(reader: &mut Reader<'_>) -> ClaimRules {
    let mut rules = ClaimRules::new(reader.optional("CACHE_JWT_ISSUER", parse::plain).unwrap_or_default());
    rules.audience_claim = reader.optional("CACHE_JWT_AUDIENCE_CLAIM", parse::plain);
    rules.scopes_claim = reader.optional("CACHE_JWT_SCOPES_CLAIM", parse::plain);
    rules.namespaces_claim = reader.optional("CACHE_JWT_NAMESPACES_CLAIM", parse::plain);
    rules.roles_claim = reader.optional("CACHE_JWT_ROLES_CLAIM", parse::plain);
    rules.role_scopes = reader.parsed("CACHE_JWT_ROLE_SCOPES", |text| parse::list(text, role_scope));
    match (reader.is_given("CACHE_JWT_ROLES_CLAIM"), reader.is_given("CACHE_JWT_ROLE_SCOPES")) {
        (true, false) => {
            reader.refuse("CACHE_JWT_ROLES_CLAIM", "CACHE_JWT_ROLE_SCOPES as well; without it no role grants anything");
        }
        (false, true) => {
            reader.refuse("CACHE_JWT_ROLE_SCOPES", "CACHE_JWT_ROLES_CLAIM as well, the claim that holds the roles");
        }
        _ => {}
    }
    rules
}

/// Parses `role=scope`.
fn role_scope(text: &str) -> Option<(String, Scopes)> {
    let (role, scope) = text.rsplit_once('=')?;
    let (role, scope) = (parse::plain(role.trim())?, scope.trim());
    let scopes = Scopes { read: scope == "read", write: scope == "write", admin: scope == "admin" };
    (!role.is_empty() && scopes != Scopes::default()).then_some((role, scopes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::given::Given;

    const NEEDED: [(&str, &str); 3] =
        [("CACHE_JWT_JWKS", "https://idp.example/keys"), ("CACHE_JWT_ISSUER", "idp"), ("CACHE_JWT_AUDIENCE", "cache")];

    /// Reads the provider from the needed settings and `more`, and returns it with the errors.
    fn read(more: &[(&'static str, &str)]) -> (Option<IdentityProvider>, Vec<String>) {
        let mut given = Given::default();
        given.add_flags(&NEEDED.iter().chain(more).map(|(name, value)| (*name, (*value).to_owned())).collect());
        let mut reader = Reader::new(&given);
        (provider(&mut reader), reader.errors.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn every_setting_reaches_the_provider() {
        let (provider, errors) = read(&[
            ("CACHE_JWT_JWKS_CA_FILE", "ca.pem"),
            ("CACHE_JWT_AUDIENCE_CLAIM", "client_id"),
            ("CACHE_JWT_SCOPES_CLAIM", "scp"),
            ("CACHE_JWT_NAMESPACES_CLAIM", "teams"),
            ("CACHE_JWT_ROLES_CLAIM", "roles"),
            ("CACHE_JWT_ROLE_SCOPES", "Cache Editor = write, a=b=admin"),
        ]);
        assert!(errors.is_empty(), "{errors:?}");
        let IdentityProvider { ca_file, claims, .. } = provider.unwrap();
        assert_eq!((ca_file, claims.issuer.as_str()), (Some("ca.pem".into()), "idp"));
        let names = [claims.audience_claim, claims.scopes_claim, claims.namespaces_claim, claims.roles_claim]
            .map(Option::unwrap);
        assert_eq!(names, ["client_id", "scp", "teams", "roles"]);
        let (write, admin) = (Scopes { write: true, ..Scopes::default() }, Scopes { admin: true, ..Scopes::default() });
        assert_eq!(claims.role_scopes, [("Cache Editor".to_owned(), write), ("a=b".to_owned(), admin)]);
    }

    #[test]
    fn an_incomplete_or_unsafe_provider_is_one_error_that_says_what_is_needed() {
        let roles = ("CACHE_JWT_ROLES_CLAIM", "roles");
        for (more, expected) in [
            (&[("CACHE_JWT_JWKS", "http://idp.example/keys")][..], "an https URL"),
            (&[("CACHE_JWT_ISSUER", "")], "CACHE_JWT_ISSUER and CACHE_JWT_AUDIENCE as well"),
            (&[("CACHE_JWT_AUDIENCE", "")], "CACHE_JWT_ISSUER and CACHE_JWT_AUDIENCE as well"),
            (&[("CACHE_JWT_JWKS", "keys.json"), ("CACHE_JWT_JWKS_CA_FILE", "ca.pem")], "needs no CA"),
            (&[roles], "CACHE_JWT_ROLE_SCOPES as well"),
            (&[("CACHE_JWT_ROLE_SCOPES", "a=read")], "CACHE_JWT_ROLES_CLAIM as well"),
            (&[roles, ("CACHE_JWT_ROLE_SCOPES", "a=owner")], "pairs of a role and a scope"),
            (&[roles, ("CACHE_JWT_ROLE_SCOPES", "a=read,write")], "pairs of a role and a scope"),
        ] {
            let (_, errors) = read(more);
            assert!(errors.len() == 1 && errors[0].contains(expected), "{more:?}: {errors:?}");
        }
    }
}
