//! Validates an item's value, its declared type and its TTL.

use std::borrow::Cow;

use ringhold_model::{base64, config::DataType, wire::Ttl};

use super::{body, limits::Limits, scalar};
use crate::{
    error::{ApiError, FieldFault, Location, capital},
    json::{self, JsonKind, kind, unescape},
};

/// Checks a value against its declared type, and returns it as compact JSON.
pub(crate) fn value<'a>(
    value: json::Value<'a>,
    declared: Option<DataType>,
    location: &Location<'_>,
) -> Result<Cow<'a, [u8]>, FieldFault> {
    let raw = value.raw;
    let fault = |kind: &'static str, msg: &str| location.fault(kind, &["value"], msg).with_raw(raw);
    let text = value.compact().map_err(|cause| {
        let kind = if cause == json::JsonFault::TooDeep { "recursion_limit" } else { "string_unicode" };
        fault(kind, &capital(&cause.to_string()))
    })?;
    let (fits, word, msg) = match declared {
        None | Some(DataType::Json) => return Ok(text),
        Some(DataType::String) => (kind(raw) == JsonKind::String, "string_type", "a valid string"),
        Some(DataType::Number) => (kind(raw) == JsonKind::Number, "number_type", "a valid number"),
        Some(DataType::Boolean) => (kind(raw) == JsonKind::Boolean, "bool_type", "a valid boolean"),
        Some(DataType::List) => (kind(raw) == JsonKind::Array, "list_type", "a valid list"),
        Some(DataType::Dictionary) => (kind(raw) == JsonKind::Object, "dict_type", "a valid dictionary"),
        Some(DataType::Binary) => (is_base64_string(raw), "base64_type", "base64 text"),
    };
    if fits {
        return Ok(text);
    }
    let declared = declared.map_or("json", DataType::as_str);
    Err(fault(word, &format!("Input should be {msg}, because data_type is '{declared}'")))
}

/// Infers the data type of a compact JSON value from its first byte.
pub(crate) fn inferred(compact: &[u8]) -> DataType {
    match compact.first() {
        Some(b'"') => DataType::String,
        Some(b'{') => DataType::Dictionary,
        Some(b'[') => DataType::List,
        Some(b't' | b'f') => DataType::Boolean,
        Some(b'n') | None => DataType::Json,
        Some(_) => DataType::Number,
    }
}

/// Returns a 413 error if the value exceeds the size limit.
pub(crate) fn check_size(value: &[u8], limits: &Limits) -> Result<(), ApiError> {
    if value.len() <= limits.value_bytes {
        return Ok(());
    }
    let (bytes, max) = (value.len(), limits.value_bytes);
    Err(ApiError::TooLarge(format!(
        "The value is {bytes} bytes long; at most {max} are allowed (CACHE_MAX_VALUE_SIZE)"
    )))
}

/// Parses the field `ttl`, which is in whole seconds. 0 means no expiry, and null selects the configured default.
pub(crate) fn ttl(raw: &str, location: &Location<'_>, limits: &Limits) -> Result<Ttl, FieldFault> {
    if !body::is_given(raw) {
        return Ok(Ttl::Default);
    }
    scalar::number(raw, location, &["ttl"], 0, limits.ttl_seconds).map(lifetime)
}

/// Applies the raw fields `stale_ttl` and `ttl_jitter` to a TTL. Jitter shortens the TTL by a random amount, so that
/// items stored together do not expire together.
pub(crate) fn shaped(
    ttl: Ttl,
    (stale_ttl, jitter): (Option<&str>, Option<&str>),
    location: &Location<'_>,
    limits: &Limits,
) -> Result<Ttl, FieldFault> {
    let seconds = |raw: Option<&str>, name| match raw.filter(|raw| body::is_given(raw)) {
        Some(raw) => scalar::number(raw, location, &[name], 0, limits.ttl_seconds),
        None => Ok(0),
    };
    let (stale_ms, jitter_ms) = (seconds(stale_ttl, "stale_ttl")? * 1_000, seconds(jitter, "ttl_jitter")? * 1_000);
    let ttl_ms = match ttl {
        // This is the common case, and it avoids the cost of a random number.
        _ if stale_ms == 0 && jitter_ms == 0 => return Ok(ttl),
        Ttl::Millis(ms) => Some(ms - rand::random_range(0..=jitter_ms.min(ms - 1))),
        _ if jitter_ms > 0 => {
            let msg = "Jitter needs an explicit `ttl` other than 0";
            return Err(location.fault("value_error", &["ttl_jitter"], msg));
        }
        Ttl::Never => return Ok(ttl),
        _ => None,
    };
    Ok(match ttl_ms {
        Some(ms) if stale_ms == 0 => Ttl::Millis(ms),
        _ => Ttl::ThenStale { ttl_ms, stale_ms },
    })
}

/// Converts seconds into a TTL, where 0 means no expiry.
pub fn lifetime(seconds: u64) -> Ttl {
    if seconds == 0 { Ttl::Never } else { Ttl::Millis(seconds.saturating_mul(1_000)) }
}

fn is_base64_string(raw: &str) -> bool {
    kind(raw) == JsonKind::String && unescape(raw).is_ok_and(|text| base64::decode(text.as_bytes()).is_some())
}
