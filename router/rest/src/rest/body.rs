//! What all bodies share: the content type and the way from bytes to raw pieces.

use super::{
    fault::ApiError,
    field::{FieldFault, Location},
    names::{Names, TOLD_MAX},
    word,
};
use crate::json::{self, Fields, Format, JsonKind};

/// Refuses a body that is declared as something else than JSON. No declaration is taken as JSON.
pub fn check_content_type(content_type: Option<&[u8]>) -> Result<(), ApiError> {
    if content_type == Some(b"application/json") {
        return Ok(());
    }
    match media_type(content_type).as_deref() {
        None | Some("application/json") => Ok(()),
        Some(other) if other.starts_with("application/") && other.ends_with("+json") => Ok(()),
        Some(other) => Err(not_json(other, "application/json")),
    }
}

/// The format of an import's body as its content type declares it. JSON may turn out to be lines.
pub fn import_format(content_type: Option<&[u8]>) -> Result<Format, ApiError> {
    match media_type(content_type).as_deref() {
        Some("application/x-ndjson" | "application/ndjson" | "application/jsonl" | "application/x-jsonlines") => {
            Ok(Format::Ndjson)
        }
        _ => check_content_type(content_type).map(|()| Format::Auto).map_err(|_| {
            not_json(&media_type(content_type).unwrap_or_default(), "application/json or application/x-ndjson")
        }),
    }
}

/// Type and subtype in lower case.
fn media_type(content_type: Option<&[u8]>) -> Option<String> {
    let text = String::from_utf8_lossy(content_type?).to_ascii_lowercase();
    Some(text.split(';').next().unwrap_or_default().trim().to_owned())
}

fn not_json(given: &str, wanted: &str) -> ApiError {
    let given: String = given.chars().take(100).collect();
    ApiError::NotJson(format!("The body must be {wanted}, not `{given}`"))
}

/// The body as text.
pub(crate) fn text(body: &[u8]) -> Result<&str, ApiError> {
    json::utf8(body).map_err(|error| refusal(error, "", "", ""))
}

/// The fields of a body that is an object, and the first others.
pub(crate) fn members<'a, const N: usize>(
    body: &'a [u8],
    names: &[&'static str; N],
) -> Result<Fields<'a, N>, ApiError> {
    let text = text(body)?;
    json::object(text, names, TOLD_MAX)
        .map_err(|error| refusal(error, text, "model_attributes_type", "Input should be a valid object"))
}

/// The fields of a body that is an object, null for those left out of it, and what is wrong with names: they come twice, or are not known.
pub(crate) fn object<'a, const N: usize>(
    body: &'a [u8],
    names: &[&'static str; N],
    known: &Names<'_>,
) -> Result<([Option<&'a str>; N], Vec<FieldFault>), ApiError> {
    object_at(body, names, known, &Location::BODY)
}

/// Like [`object`], for an object at `location` within a body.
pub(crate) fn object_at<'a, const N: usize>(
    body: &'a [u8],
    names: &[&'static str; N],
    known: &Names<'_>,
    location: &Location<'_>,
) -> Result<([Option<&'a str>; N], Vec<FieldFault>), ApiError> {
    let Fields { values, repeated, others, .. } = members(body, names)?;
    let values = values.map(|value| value.map(|value| value.raw));
    let all = names.iter().zip(values).zip(repeated);
    let twice = all.filter_map(|((name, raw), is_repeated)| Some((name, raw.filter(|_| is_repeated)?)));
    let mut faults: Vec<_> = twice.map(|(name, raw)| word::repeated(raw, location, &[name])).collect();
    faults.append(&mut known.faults(others, location));
    Ok((values, faults))
}

/// No body at all is an object without fields.
pub(crate) fn given(bytes: &[u8]) -> &[u8] {
    if bytes.is_empty() { b"{}" } else { bytes }
}

/// What a body that cannot be cut means to the client.
pub(crate) fn refusal(error: json::Error, text: &str, kind: &'static str, msg: &str) -> ApiError {
    match error {
        json::Error::Malformed(what) => ApiError::Malformed(format!("The body is not valid JSON: {what}")),
        json::Error::Kind(_) => ApiError::invalid(Location::BODY.fault(kind, &[], msg).with_raw(text.trim())),
    }
}

/// `Ok` without faults.
pub(super) fn verdict(faults: Vec<FieldFault>) -> Result<(), ApiError> {
    if faults.is_empty() { Ok(()) } else { Err(ApiError::Invalid(faults)) }
}

/// True for a field that is given and not null.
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
