//! Reads the settings for the authentication of clients and for their TLS.

use std::path::PathBuf;

use ringhold_router::{Authentication, Secret, TlsFiles, Trust};

use super::{parse, placeholders::is_placeholder, provider::provider, read::Reader};

/// The length in bytes below which an API key is considered guessable and causes a warning.
const KEY_BYTES_MIN: usize = 16;
/// The length in bytes below which a JWT secret causes a warning. RFC 7518 requires a secret as long as the signature.
const JWT_BYTES_MIN: usize = 32;

/// Reads the paths of the API's TLS files. Returns `None` if the API uses plain HTTP.
pub(super) fn tls(reader: &mut Reader<'_>) -> Option<TlsFiles> {
    let mut path = |name| reader.optional(name, parse::plain).map(PathBuf::from);
    let (certificate, key) = (path("TLS_CERT_FILE"), path("TLS_KEY_FILE"));
    let client_ca = path("TLS_CLIENT_CA_FILE");
    match (certificate, key) {
        (Some(certificate), Some(key)) => return Some(TlsFiles { certificate, key, client_ca }),
        (Some(_), None) => reader.refuse("TLS_CERT_FILE", "TLS_KEY_FILE as well, the certificate's private key"),
        (None, Some(_)) => reader.refuse("TLS_KEY_FILE", "TLS_CERT_FILE as well, the certificate of this private key"),
        (None, None) => {}
    }
    if client_ca.is_some() {
        reader.refuse(
            "TLS_CLIENT_CA_FILE",
            "TLS_CERT_FILE and TLS_KEY_FILE as well, because client certificates need TLS",
        );
    }
    None
}

/// Reads the settings for client authentication. Returns `None` if it is off.
pub(super) fn authentication(reader: &mut Reader<'_>, warnings: &mut Vec<String>) -> Option<Authentication> {
    let is_on = reader.boolean("CACHE_AUTH_ENABLED");
    let api_key = secret(reader, ("CACHE_API_KEY", KEY_BYTES_MIN), warnings);
    let jwt_secret = secret(reader, ("CACHE_JWT_SECRET", JWT_BYTES_MIN), warnings);
    let accepts_tokens = jwt_secret.is_some() || reader.is_given("CACHE_JWT_JWKS");
    if is_on && api_key.is_none() && !accepts_tokens {
        warnings.push(
            "CACHE_AUTH_ENABLED is true without CACHE_API_KEY and CACHE_JWT_SECRET: only API keys that the cluster already has \
             grant access"
                .to_owned(),
        );
    }
    let audiences = |text: &str| {
        // An audience may be any text, but the brackets of a JSON array are no part of it.
        parse::list(text, |one| parse::plain(one).filter(|_| !one.starts_with('[') || !text.ends_with(']')))
    };
    let jwt_audiences = reader.optional("CACHE_JWT_AUDIENCE", audiences).unwrap_or_default();
    if !jwt_audiences.is_empty() && !accepts_tokens {
        reader.refuse(
            "CACHE_JWT_AUDIENCE",
            "CACHE_JWT_JWKS or CACHE_JWT_SECRET as well; without them no JWT is accepted",
        );
    }
    is_on.then_some(Authentication { api_key, jwt_secret, jwt_audiences })
}

/// Reads the proxies and the further issuers of tokens that the router trusts.
pub(super) fn trust(reader: &mut Reader<'_>, warnings: &mut Vec<String>) -> Trust {
    let proxies = reader.parsed("RINGHOLD_TRUSTED_PROXIES", |text| parse::list(text, |proxy| proxy.parse().ok()));
    let mut trust = Trust { proxies, ..Trust::default() };
    trust.previous_jwt_secret = secret(reader, ("CACHE_JWT_PREVIOUS_SECRET", JWT_BYTES_MIN), warnings);
    if trust.previous_jwt_secret.is_some() && reader.uses("CACHE_JWT_SECRET") && !reader.is_given("CACHE_JWT_SECRET") {
        reader.refuse("CACHE_JWT_PREVIOUS_SECRET", "CACHE_JWT_SECRET as well, the secret that replaces it");
    }
    trust.provider = provider(reader);
    if trust.provider.is_some() && !reader.boolean("CACHE_AUTH_ENABLED") {
        warnings.push(unused("CACHE_JWT_JWKS"));
    }
    trust
}

/// Reads a secret, and refuses a placeholder. Warns if the secret has no effect or is shorter than `bytes_min`.
fn secret(
    reader: &mut Reader<'_>,
    (name, bytes_min): (&'static str, usize),
    warnings: &mut Vec<String>,
) -> Option<Secret> {
    let text = reader.optional(name, parse::plain)?;
    if !reader.boolean("CACHE_AUTH_ENABLED") {
        // A placeholder was copied with a template, so it shows no wish for authentication.
        warnings.extend((!is_placeholder(&text)).then(|| unused(name)));
    } else if reader.uses(name) && is_placeholder(&text) {
        reader.refuse(
            name,
            "a secret from `openssl rand -hex 32`; this is a published placeholder, which anyone can use",
        );
    } else if text.len() < bytes_min {
        warnings.push(format!("{name} is shorter than {bytes_min} bytes; it may be guessed"));
    }
    Some(Secret(text))
}

fn unused(name: &str) -> String {
    format!("{name} is set, but CACHE_AUTH_ENABLED is false: the API is open to everyone who reaches it")
}
