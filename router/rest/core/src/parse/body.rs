//! The parsing steps that all bodies share: checking the content type, and cutting the JSON into raw fields.

use super::{
    names::{Names, UNKNOWN_NAMES_MAX},
    scalar,
};
use crate::{
    error::{ApiError, FieldFault, Location},
    json::{self, Fields, Format, JsonKind},
};

/// Rejects a `Content-Type` that is not JSON. A missing header is treated as JSON.
pub(crate) fn check_content_type(content_type: Option<&[u8]>) -> Result<(), ApiError> {
    if content_type == Some(b"application/json") {
        return Ok(());
    }
    match media_type(content_type).as_deref() {
        None | Some("application/json") => Ok(()),
        Some(other) if other.starts_with("application/") && other.ends_with("+json") => Ok(()),
        Some(other) => Err(not_json(other, "application/json")),
    }
}

/// Returns the format that an import's `Content-Type` declares. A body that is declared as JSON may still turn out to
/// be NDJSON.
pub(crate) fn import_format(content_type: Option<&[u8]>) -> Result<Format, ApiError> {
    match media_type(content_type).as_deref() {
        Some("application/x-ndjson" | "application/ndjson" | "application/jsonl" | "application/x-jsonlines") => {
            Ok(Format::Ndjson)
        }
        _ => check_content_type(content_type).map(|()| Format::Auto).map_err(|_| {
            not_json(&media_type(content_type).unwrap_or_default(), "application/json or application/x-ndjson")
        }),
    }
}

/// Returns the media type in lower case, without parameters.
fn media_type(content_type: Option<&[u8]>) -> Option<String> {
    let text = String::from_utf8_lossy(content_type?).to_ascii_lowercase();
    Some(text.split(';').next().unwrap_or_default().trim().to_owned())
}

fn not_json(given: &str, wanted: &str) -> ApiError {
    let given: String = given.chars().take(100).collect();
    ApiError::NotJson(format!("The body must be {wanted}, not `{given}`"))
}

/// Returns the body as text, or a 400 error if it is not UTF-8.
pub(crate) fn text(body: &[u8]) -> Result<&str, ApiError> {
    json::utf8(body).map_err(|error| refusal(error, "", "", ""))
}

/// Parses a body that must be an object into the fields listed in `names`, and the first few unknown members.
pub(crate) fn members<'a, const N: usize>(
    body: &'a [u8],
    names: &[&'static str; N],
) -> Result<Fields<'a, N>, ApiError> {
    let text = text(body)?;
    json::object(text, names, UNKNOWN_NAMES_MAX)
        .map_err(|error| refusal(error, text, "model_attributes_type", "Input should be a valid object"))
}

/// Parses a body that must be an object. Returns the raw value of each field in `names`, and the errors for repeated
/// and unknown names.
pub(crate) fn object<'a, const N: usize>(
    body: &'a [u8],
    names: &[&'static str; N],
    known: &Names<'_>,
) -> Result<([Option<&'a str>; N], Vec<FieldFault>), ApiError> {
    object_at(body, names, known, &Location::BODY)
}

/// Parses an object like [`object`], for one that is nested at `location` within a body.
pub(crate) fn object_at<'a, const N: usize>(
    body: &'a [u8],
    names: &[&'static str; N],
    known: &Names<'_>,
    location: &Location<'_>,
) -> Result<([Option<&'a str>; N], Vec<FieldFault>), ApiError> {
    let Fields { whole, values, repeated, others } = members(body, names)?;
    let values = values.map(|value| value.map(|value| value.raw));
    let all = names.iter().zip(values).zip(repeated);
    let twice = all.filter_map(|((name, raw), is_repeated)| Some((name, raw.filter(|_| is_repeated)?)));
    let mut faults: Vec<_> = twice.map(|(name, raw)| scalar::repeated(raw, location, &[name])).collect();
    if !others.is_empty() {
        faults.append(&mut known.faults(whole, &others, location));
    }
    Ok((values, faults))
}

/// Returns the body, or `{}` if it is empty.
pub(crate) fn given(bytes: &[u8]) -> &[u8] {
    if bytes.is_empty() { b"{}" } else { bytes }
}

/// Converts a JSON error into a 400 for malformed text, or into a 422 with `kind` and `msg` for a value of the wrong
/// kind.
pub(crate) fn refusal(error: json::Error, text: &str, kind: &'static str, msg: &str) -> ApiError {
    match error {
        json::Error::Malformed(what) => ApiError::Malformed(format!("The body is not valid JSON: {what}")),
        json::Error::Kind(_) => ApiError::invalid(Location::BODY.fault(kind, &[], msg).with_raw(text.trim())),
    }
}

/// Returns a 422 error with `faults`, or `Ok` if there are none.
pub(super) fn into_result(faults: Vec<FieldFault>) -> Result<(), ApiError> {
    if faults.is_empty() { Ok(()) } else { Err(ApiError::Invalid(faults)) }
}

/// Returns whether a raw JSON value is not null.
pub(crate) fn is_given(raw: &str) -> bool {
    json::kind(raw) != JsonKind::Null
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_json_is_taken() {
        for good in
            [None, Some("application/json"), Some("Application/JSON; charset=utf-8"), Some("application/a+json")]
        {
            assert!(check_content_type(good.map(str::as_bytes)).is_ok(), "{good:?}");
        }
        for bad in ["text/plain", "application/x-www-form-urlencoded", "", "json", "application/x-ndjson"] {
            assert_eq!(check_content_type(Some(bad.as_bytes())).map_err(|e| e.status().as_u16()), Err(415), "{bad}");
        }
        assert_eq!(import_format(Some(b"application/x-ndjson")), Ok(Format::Ndjson));
        assert_eq!(import_format(Some(b"application/json")), Ok(Format::Auto));
        assert!(import_format(Some(b"text/csv")).is_err());
    }
}
