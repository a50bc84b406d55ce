//! Parses scalar fields from raw JSON: strings, booleans, integers and enum values.

use std::{borrow::Cow, str::FromStr};

use ringhold_model::{
    NodeId,
    config::{Backend, DataType, Strategy},
};

use crate::{
    error::{FieldFault, Location, capital},
    json::{JsonKind, Whole, as_it_stands, kind, unescape, whole},
};

/// Parses a string field.
#[inline(always)]
pub(crate) fn string<'a>(raw: &'a str, location: &Location<'_>, path: &[&str]) -> Result<Cow<'a, str>, FieldFault> {
    as_it_stands(raw).map_or_else(|| other_string(raw, location, path), |text| Ok(Cow::Borrowed(text)))
}

#[cold]
fn other_string<'a>(raw: &'a str, location: &Location<'_>, path: &[&str]) -> Result<Cow<'a, str>, FieldFault> {
    if kind(raw) != JsonKind::String {
        return Err(location.fault("string_type", path, "Input should be a valid string").with_raw(raw));
    }
    unescape(raw).map_err(|fault| location.fault("string_unicode", path, capital(&fault.to_string())).with_raw(raw))
}

/// Parses a boolean field.
pub(crate) fn boolean(raw: &str, location: &Location<'_>, path: &[&str]) -> Result<bool, FieldFault> {
    match raw {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err(location.fault("bool_type", path, "Input should be a valid boolean").with_raw(raw)),
    }
}

/// Parses an integer field that must be between `min` and `max`, inclusive.
pub(crate) fn number(raw: &str, location: &Location<'_>, path: &[&str], min: u64, max: u64) -> Result<u64, FieldFault> {
    if kind(raw) != JsonKind::Number {
        return Err(location.fault("int_type", path, "Input should be a valid integer").with_raw(raw));
    }
    let (kind, msg) = match whole(raw) {
        Whole::Value(value) if value > max => {
            ("less_than_equal", format!("Input should be less than or equal to {max}"))
        }
        Whole::Value(value) if value >= min => return Ok(value),
        Whole::Value(_) | Whole::Negative => {
            ("greater_than_equal", format!("Input should be greater than or equal to {min}"))
        }
        Whole::TooLarge => ("less_than_equal", format!("Input should be less than or equal to {max}")),
        Whole::Fractional => {
            ("int_from_float", "Input should be a valid integer, got a number with a fractional part".into())
        }
    };
    Err(location.fault(kind, path, msg).with_raw(raw))
}

/// Parses a signed 64-bit integer field.
pub(crate) fn integer(raw: &str, location: &Location<'_>, path: &[&str]) -> Result<i64, FieldFault> {
    if kind(raw) != JsonKind::Number {
        return Err(location.fault("int_type", path, "Input should be a valid integer").with_raw(raw));
    }
    let (is_negative, digits) = match raw.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, raw),
    };
    let size = whole(digits);
    if let Whole::Value(size) = size
        && let Ok(value) = i64::try_from(if is_negative { -i128::from(size) } else { i128::from(size) })
    {
        return Ok(value);
    }
    let (kind, msg) = match (size, is_negative) {
        (Whole::Fractional, _) => {
            ("int_from_float", "Input should be a valid integer, got a number with a fractional part".to_owned())
        }
        (_, true) => ("greater_than_equal", format!("Input should be greater than or equal to {}", i64::MIN)),
        (_, false) => ("less_than_equal", format!("Input should be less than or equal to {}", i64::MAX)),
    };
    Err(location.fault(kind, path, msg).with_raw(raw))
}

/// Parses the field `data_type`.
pub(crate) fn data_type(raw: &str, location: &Location<'_>) -> Result<DataType, FieldFault> {
    // Try the raw text first, because clients almost never put escapes in a type name.
    if let Some(Ok(known)) = raw.strip_prefix('"').and_then(|raw| raw.strip_suffix('"')).map(str::parse) {
        return Ok(known);
    }
    let text = string(raw, location, &["data_type"])?;
    choice(&text, DataType::ALL.iter().map(|word| word.as_str()), location, &["data_type"])
}

/// Parses the name of a backend, from a field or parameter called `backend`.
pub(crate) fn backend(text: &str, location: &Location<'_>) -> Result<Backend, FieldFault> {
    backend_at(text, location, &["backend"])
}

/// Parses the name of a backend, and reports an error at `path`.
pub(super) fn backend_at(text: &str, location: &Location<'_>, path: &[&str]) -> Result<Backend, FieldFault> {
    choice(text, Backend::ALL.iter().map(|word| word.as_str()), location, path)
}

/// Parses the name of a strategy.
pub(crate) fn strategy(text: &str, location: &Location<'_>) -> Result<Strategy, FieldFault> {
    choice(text, Strategy::ALL.iter().map(|word| word.as_str()), location, &["strategy"])
}

/// Parses an enum value. The error lists the valid `words`.
pub(crate) fn choice<T: FromStr>(
    text: &str,
    words: impl Iterator<Item = &'static str>,
    location: &Location<'_>,
    path: &[&str],
) -> Result<T, FieldFault> {
    text.parse().map_err(|_| location.fault("enum", path, format!("Input should be {}", listed(words))).with_text(text))
}

/// Formats the valid values for an error message, such as `'a', 'b' or 'c'`.
pub(crate) fn listed<'w>(words: impl Iterator<Item = &'w str>) -> String {
    let words: Vec<String> = words.map(|word| format!("'{word}'")).collect();
    let (last, first) = words.split_last().map_or(("", &[][..]), |(last, first)| (last.as_str(), first));
    if first.is_empty() { last.to_owned() } else { format!("{} or {last}", first.join(", ")) }
}

/// Returns the error for a field that occurs more than once.
pub(crate) fn repeated(raw: &str, location: &Location<'_>, path: &[&str]) -> FieldFault {
    location.fault("duplicate_field", path, "The field is given more than once").with_raw(raw)
}

/// Returns the error for a request that names a backend which `node` has not configured.
pub(crate) fn unconfigured(backend: Backend, node: NodeId, loc: &[&str]) -> FieldFault {
    let msg = format!("The backend `{backend}` is not configured on node {node}; set {} there", setting_of(backend));
    FieldFault::new("not_available", loc, msg).with_text(backend.as_str())
}

const fn setting_of(backend: Backend) -> &'static str {
    match backend {
        Backend::Memory => "CACHE_BACKEND",
        Backend::Redis => "REDIS_URL",
        Backend::Memcached => "MEMCACHED_URL",
        Backend::Database => "DATABASE_URL",
        Backend::File => "FILE_CACHE_PATH",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_type_is_a_string_however_it_is_spelled() {
        let read = |raw| data_type(raw, &Location::BODY).map_err(|fault| fault.kind);
        assert_eq!([r#""json""#, r#""js\u006fn""#].map(read), [Ok(DataType::Json); 2]);
        assert_eq!([r#""\"json\"""#, r#"["json"]"#].map(read), [Err("enum"), Err("string_type")]);
    }
}
