//! Decodes and validates keys, tags and path parameters.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;
use ringhold_model::{
    config::Backend,
    key::{KeyFault, TAG_BYTES_MAX, check_key},
};

use super::{limits::Limits, scalar};
use crate::error::{ApiError, FieldFault, Location, capital};

/// Percent-decodes and validates the key in a path. The key may contain `/`.
pub fn path_key<'a>(encoded: &'a str, limits: &Limits) -> Result<Cow<'a, str>, ApiError> {
    let location = Location { part: "path", index: None, name: Some("key") };
    let key = decoded(encoded, &location, &[]).map_err(ApiError::invalid)?;
    checked(&key, &location, &[], limits).map_err(ApiError::invalid)?;
    Ok(key)
}

/// Percent-decodes the path parameter `name`.
pub fn path_text<'a>(encoded: &'a str, name: &str) -> Result<Cow<'a, str>, ApiError> {
    decoded(encoded, &Location { part: "path", index: None, name: Some(name) }, &[]).map_err(ApiError::invalid)
}

/// Parses the path parameter `name` as a backend.
pub(crate) fn path_backend(encoded: &str, name: &str) -> Result<Backend, ApiError> {
    let location = Location { part: "path", index: None, name: None };
    scalar::backend_at(&path_text(encoded, name)?, &location, &[name]).map_err(ApiError::invalid)
}

/// Percent-decodes text. The result must be UTF-8.
pub(super) fn decoded<'a>(
    encoded: &'a str,
    location: &Location<'_>,
    path: &[&str],
) -> Result<Cow<'a, str>, FieldFault> {
    if memchr::memchr(b'%', encoded.as_bytes()).is_none() {
        return Ok(Cow::Borrowed(encoded));
    }
    percent_decode_str(encoded).decode_utf8().map_err(|_| {
        location.fault("string_unicode", path, "The text is not UTF-8 once percent-decoded").with_text(encoded)
    })
}

/// Parses and validates a key that is given as a raw JSON string.
pub(crate) fn body_key<'a>(
    raw: &'a str,
    location: &Location<'_>,
    path: &[&str],
    limits: &Limits,
) -> Result<Cow<'a, str>, FieldFault> {
    let key = scalar::string(raw, location, path)?;
    checked(&key, location, path, limits)?;
    Ok(key)
}

/// Checks a key's length and characters.
pub(crate) fn checked(key: &str, location: &Location<'_>, path: &[&str], limits: &Limits) -> Result<(), FieldFault> {
    check_key(key, limits.key_bytes).map_err(|fault| {
        let kind = match fault {
            KeyFault::Empty => "string_too_short",
            KeyFault::TooLong { .. } => "string_too_long",
            KeyFault::Control { .. } => "string_pattern_mismatch",
        };
        location.fault(kind, path, capital(&fault.to_string())).with_text(key)
    })
}

/// Checks a tag's length.
pub(crate) fn tag(text: &str, location: &Location<'_>, path: &[&str]) -> Result<(), FieldFault> {
    let (kind, msg) = match text.len() {
        0 => ("string_too_short", "The tag is empty".to_owned()),
        1..=TAG_BYTES_MAX => return Ok(()),
        bytes => ("string_too_long", format!("The tag is {bytes} bytes long; at most {TAG_BYTES_MAX} are allowed")),
    };
    Err(location.fault(kind, path, msg).with_text(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_in_paths_are_decoded_and_checked() {
        let limits = Limits::default();
        for (path, key) in [
            ("user:1", "user:1"),
            ("a/b", "a/b"),
            ("a%2Fb", "a/b"),
            ("a%20b+c", "a b+c"),
            ("100%25", "100%"),
            ("100%", "100%"),
            ("%zz", "%zz"),
            ("%F0%9F%98%80", "\u{1f600}"),
            ("..%2f..%2fetc/passwd", "../../etc/passwd"),
        ] {
            assert_eq!(path_key(path, &limits).unwrap(), key);
        }
        let long = "x".repeat(251);
        for bad in ["", "%00", "a%0d%0ab", "%ff%fe", "%C2%85", "%ed%a0%80", &long] {
            assert_eq!(path_key(bad, &limits).map_err(|e| e.status().as_u16()), Err(422), "{bad}");
        }
    }
}
