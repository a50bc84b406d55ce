//! The media type of a raw value: the one that a `PUT` declares, and the one that a `GET` serves.

use std::borrow::Cow;

use http::{HeaderMap, header::CONTENT_TYPE};
use ringhold_model::{value::Kind, wire::ItemRef};
use serde::Deserialize;

use crate::error::ApiError;

/// The maximum length of a media type with its parameters, in bytes.
const BYTES_MAX: usize = 256;
/// The type of bytes about which nothing is known.
pub(super) const OCTET_STREAM: &str = "application/octet-stream";
/// The beginnings of the subtypes that browsers run as JavaScript, with or without `x-` before them.
const SCRIPTS: [&str; 4] = ["javascript", "ecmascript", "jscript", "livescript"];

#[derive(Deserialize)]
struct Metadata {
    content_type: Option<String>,
}

/// Returns the type to store for a request, or `None` if it says nothing about the bytes.
pub(super) fn declared(headers: &HeaderMap) -> Result<Option<&str>, ApiError> {
    let mut values = headers.get_all(CONTENT_TYPE).iter().map(|value| value.to_str().ok());
    match (values.next(), values.next()) {
        (None | Some(Some("")), None) => Ok(None),
        (Some(Some(text)), None) if text.eq_ignore_ascii_case(OCTET_STREAM) => Ok(None),
        (Some(Some(text)), None) if split(text).is_some() => Ok(Some(text)),
        _ => Err(ApiError::NotJson(format!(
            "Content-Type must be one media type of at most {BYTES_MAX} bytes, such as image/png; or leave it out"
        ))),
    }
}

/// Returns the type with which an item is served. It is always a valid header value.
///
/// Other routes can store any metadata, so the stored type is checked again. JavaScript is served as plain text, because
/// the console runs every script of its own origin.
pub(super) fn served(item: &ItemRef<'_>) -> Cow<'static, str> {
    let stored = item.metadata.and_then(|text| serde_json::from_slice::<Metadata>(text).ok()?.content_type);
    match stored.as_deref().and_then(split) {
        Some((subtype, parameters)) if is_script(subtype) => format!("text/plain{parameters}").into(),
        Some(_) => stored.unwrap_or_default().into(),
        None => implied(item).into(),
    }
}

/// Returns the type of an item that has none in its metadata.
fn implied(item: &ItemRef<'_>) -> &'static str {
    match (item.data_type, item.value) {
        (Kind::Text | Kind::Bytes | Kind::Binary, _) => OCTET_STREAM,
        // Empty bytes are stored as the empty JSON string. Unlike one that `set` has stored, they have no metadata.
        (_, b"\"\"") if item.metadata.is_none() => OCTET_STREAM,
        (_, [b'"', ..]) => "text/plain; charset=utf-8",
        _ => "application/json",
    }
}

fn is_script(subtype: &str) -> bool {
    let subtype = subtype.to_ascii_lowercase();
    SCRIPTS.iter().any(|script| subtype.trim_start_matches("x-").starts_with(script))
}

/// Returns the subtype and the parameters of a single media type (RFC 9110, section 8.3.1), or `None` for other text.
///
/// Browsers take the last type of a list, so a comma is allowed only between quotes. Escapes are not allowed, so that all
/// parsers agree on where the quotes end.
fn split(text: &str) -> Option<(&str, &str)> {
    let is_printable = text.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'\\');
    let (_, rest) = token(text).filter(|_| is_printable && text.len() <= BYTES_MAX)?;
    let (subtype, parameters) = token(rest.strip_prefix('/')?)?;
    let mut rest = parameters.trim_start();
    while !rest.is_empty() {
        rest = rest.strip_prefix(';')?.trim_start();
        let Some((_, after_name)) = token(rest) else { continue };
        let value = after_name.strip_prefix('=')?;
        let (_, after_value) = value.strip_prefix('"').map_or_else(|| token(value), |quoted| quoted.split_once('"'))?;
        rest = after_value.trim_start();
    }
    Some((subtype, parameters))
}

/// Splits `text` after the token with which it starts.
fn token(text: &str) -> Option<(&str, &str)> {
    let length =
        text.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(byte)).count();
    (length > 0).then(|| text.split_at(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_media_type_is_valid() {
        for valid in ["image/png", "text/html;charset=utf-8", "a/b ; c=d;; e=\"f, g;\" ;", "application/ld+json"] {
            assert!(split(valid).is_some(), "{valid}");
        }
        let long = format!("a/{}", "b".repeat(BYTES_MAX));
        for invalid in [
            "",
            "text",
            "text/",
            " a/b",
            "a/b/c",
            "a/b c",
            "a/b\r\nx: y",
            "a/b; c",
            "a/b; c=",
            "a/b; c=\"d",
            "a/ü",
            "text/plain, text/javascript",
            "text/plain; a=b, text/javascript",
            "text/plain; a=\"\\\"; b=\", text/javascript; c=\"",
            &long,
        ] {
            assert_eq!(split(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn every_subtype_of_javascript_is_a_script() {
        for subtype in
            ["javascript", "JavaScript1.5", "X-JAVASCRIPT", "ecmascript", "x-ecmascript", "jscript", "livescript"]
        {
            assert!(is_script(subtype), "{subtype}");
        }
        assert!(!is_script("postscript") && !is_script("json"));
    }
}
