//! Extracts a request's credential from `X-API-Key` or `Authorization`. Either header may hold an API key or a JWT.

use base64::{
    Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use http::{HeaderMap, HeaderValue, header::AUTHORIZATION};

/// The maximum length of a credential, in bytes. It is that of a request's head, because a token that lists its holder's
/// groups can exceed 10 kB.
const BYTES_MAX: usize = 32 * 1024;
const BEARER: &str = "bearer ";
const BASIC: &str = "basic ";

/// The schemes of `Authorization` that a route accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Schemes {
    /// Only `Bearer`.
    Bearer,
    /// Also `Basic` (RFC 7617), whose password is the credential. Some build tools can send nothing else.
    BearerAndBasic,
}

/// Returns the credential, or `None` if it is missing, malformed or too long, or if the headers are repeated or
/// disagree.
pub(super) fn credential(headers: &HeaderMap, schemes: Schemes) -> Option<String> {
    let mut keys = headers.get_all("x-api-key").iter();
    let mut authorizations = headers.get_all(AUTHORIZATION).iter();
    let text = match (keys.next(), authorizations.next()) {
        (Some(_), Some(_)) if has_two_credentials(headers) => return None,
        // Any other scheme belongs to a proxy, which has asked for a password of its own and passes it on.
        (Some(key), _) => key.to_str().ok()?.to_owned(),
        (None, Some(value)) => match after(BEARER, value) {
            Some(token) => token.to_owned(),
            None if schemes == Schemes::BearerAndBasic => password(after(BASIC, value)?)?,
            None => return None,
        },
        (None, None) => return None,
    };
    let is_one = keys.next().is_none() && authorizations.next().is_none();
    (is_one && (1..=BYTES_MAX).contains(&text.len())).then_some(text)
}

/// Returns whether `X-API-Key` and a bearer token differ. Neither wins, because the wrong one may grant more.
pub(super) fn has_two_credentials(headers: &HeaderMap) -> bool {
    let token = headers.get(AUTHORIZATION).and_then(|value| after(BEARER, value));
    headers.get("x-api-key").zip(token).is_some_and(|(key, token)| key != token)
}

/// Returns the text that follows `scheme` in an `Authorization` header.
fn after<'v>(scheme: &str, value: &'v HeaderValue) -> Option<&'v str> {
    let (given, rest) = value.to_str().ok()?.split_at_checked(scheme.len())?;
    given.eq_ignore_ascii_case(scheme).then(|| rest.trim())
}

/// Decodes the password of Basic authentication. Some releases of Bazel use the URL-safe alphabet.
fn password(encoded: &str) -> Option<String> {
    const CONFIG: GeneralPurposeConfig =
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    const STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, CONFIG);
    const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, CONFIG);
    let pair = STANDARD.decode(encoded).or_else(|_| URL_SAFE.decode(encoded)).ok()?;
    let colon = pair.iter().position(|byte| *byte == b':')?;
    String::from_utf8(pair[colon + 1..].to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(headers: &[(&'static str, &'static str)]) -> Option<String> {
        found_with(Schemes::Bearer, headers)
    }

    fn found_with(schemes: Schemes, headers: &[(&'static str, &'static str)]) -> Option<String> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, HeaderValue::from_static(value));
        }
        credential(&map, schemes)
    }

    #[test]
    fn one_credential_in_either_header_is_taken() {
        assert_eq!(found(&[("x-api-key", "k")]).as_deref(), Some("k"));
        assert_eq!(found(&[("authorization", "Bearer k")]).as_deref(), Some("k"));
        assert_eq!(found(&[("authorization", "bearer  k")]).as_deref(), Some("k"));
        assert_eq!(found(&[("authorization", "Bearer k"), ("x-api-key", "k")]).as_deref(), Some("k"));
    }

    #[test]
    fn an_api_key_wins_over_the_password_of_a_proxy() {
        for schemes in [Schemes::Bearer, Schemes::BearerAndBasic] {
            for other in ["Basic dTpr", "Negotiate abc", ""] {
                assert_eq!(found_with(schemes, &[("authorization", other), ("x-api-key", "l")]).as_deref(), Some("l"));
            }
        }
    }

    #[test]
    fn the_basic_password_is_read_in_both_alphabets() {
        let password = |value| found_with(Schemes::BearerAndBasic, &[("authorization", value)]);
        for value in ["Basic dTo/Pz86fg==", "basic dTo_Pz86fg==", "Basic dTo_Pz86fg"] {
            assert_eq!(password(value).as_deref(), Some("???:~"), "{value}");
        }
        for without_password in ["Basic dTo=", "Basic dQ==", "Basic !", "Basic "] {
            assert_eq!(password(without_password), None, "{without_password}");
        }
    }

    #[test]
    fn anything_else_is_none() {
        for headers in [
            &[][..],
            &[("x-api-key", "")],
            &[("authorization", "k")],
            &[("authorization", "Basic dTpr")],
            &[("authorization", "Bearer ")],
            &[("x-api-key", "k"), ("x-api-key", "k")],
            &[("authorization", "Bearer k"), ("x-api-key", "l")],
        ] {
            assert_eq!(found(headers), None, "{headers:?}");
        }
    }
}
