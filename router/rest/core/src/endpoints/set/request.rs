//! Parses the body of `set`, or one item of a batch, into a typed request.

use std::borrow::Cow;

use ringhold_model::{
    config::{Backend, Strategy},
    value::Kind,
    wire::{Condition, NewRecord, Ttl},
};

use crate::{
    error::{ApiError, FieldFault, Location},
    json::{Fields, JsonKind, Reader, Value},
    parse::{
        body, condition, key,
        limits::Limits,
        names::{Names, UNKNOWN_NAMES_MAX},
        options::Purpose,
        scalar,
        tags::{self, Metadata},
        value,
    },
};

pub(crate) const NAMES: [&str; FIELDS] = [
    "key",
    "value",
    "data_type",
    "ttl",
    "backend",
    "strategy",
    "metadata",
    "if_absent",
    "if_version",
    "stale_ttl",
    "ttl_jitter",
];
pub(crate) const FIELDS: usize = 11;

/// The parameter and field names that `set-batch` and `getset` accept.
pub const ITEM: Names<'static> = Names::lenient(&[], &NAMES).of(Purpose::Set);
/// The parameter and field names that `set` accepts.
pub const ONE: Names<'static> = Names::lenient(&["keep_ttl", "keep_kind"], &NAMES).of(Purpose::Set);

/// A validated `set` request. It borrows from the body wherever no whitespace or escapes had to be removed.
#[derive(Clone, Debug, PartialEq)]
pub struct SetRequest<'a> {
    /// The key.
    pub key: Cow<'a, str>,
    /// The value as compact JSON. An import may replace it with raw bytes or an encoded structure.
    pub value: Cow<'a, [u8]>,
    /// The value's type, either declared and checked, or inferred.
    pub data_type: Kind,
    /// The item's TTL.
    pub ttl: Ttl,
    /// The backend, or `None` for the default one.
    pub backend: Option<Backend>,
    /// The strategy, or `None` for the configured one.
    pub strategy: Option<Strategy>,
    /// The metadata as a compact JSON object, or `None` for null. It is `{}` if the request omits it.
    pub metadata: Option<Cow<'a, [u8]>>,
    /// The tags in the metadata, without duplicates.
    pub tags: Vec<Cow<'a, str>>,
    /// The conditions from `if_absent` and `if_version`, all of which must hold.
    pub when: Vec<Condition>,
}

/// Returns the key.
impl AsRef<str> for SetRequest<'_> {
    fn as_ref(&self) -> &str {
        &self.key
    }
}

impl SetRequest<'_> {
    /// Returns the record to store.
    pub fn record(&self) -> NewRecord<'_> {
        NewRecord {
            metadata: self.metadata.as_deref(),
            tags: self.tags.iter().map(AsRef::as_ref).collect(),
            strategy: self.strategy,
            ttl: self.ttl,
            when: self.when.clone(),
            ..NewRecord::new(&self.value, self.data_type)
        }
    }
}

/// Parses the body of a `set` request.
pub fn parse<'a>(bytes: &'a [u8], limits: &Limits) -> Result<SetRequest<'a>, ApiError> {
    parse_with(bytes, None, limits, &ONE)
}

/// Parses the body of `set`, or with a `key` that of `getset`. `names` judges its unknown fields.
pub(crate) fn parse_with<'a>(
    bytes: &'a [u8],
    key: Option<Cow<'a, str>>,
    limits: &Limits,
    names: &Names<'_>,
) -> Result<SetRequest<'a>, ApiError> {
    build(&mut body::members(bytes, &NAMES)?, &Location::BODY, limits, key, names)
}

/// Parses one item of a `set-batch`. Returns `None` if the JSON is malformed.
pub(crate) fn read_item<'a>(
    reader: &mut Reader<'a>,
    location: &Location<'_>,
    limits: &Limits,
    names: &Names<'_>,
) -> Option<Result<SetRequest<'a>, ItemFault<'a>>> {
    if reader.kind() != JsonKind::Object {
        let fault = location.fault("model_attributes_type", &[], "Input should be a valid object");
        let error = ApiError::invalid(fault.with_raw(reader.value()?.raw));
        return Some(Err(ItemFault { key: None, error }));
    }
    let mut fields = Fields::default();
    reader.object(&NAMES, UNKNOWN_NAMES_MAX, &mut fields)?;
    let key = fields.values[0].as_ref().map(|key| key.raw);
    Some(
        build(&mut fields, location, limits, None, names)
            .map_err(|error| ItemFault { key: key.and_then(key_text), error }),
    )
}

/// The validation error of one item of a batch. It does not affect the other items.
#[derive(Clone, Debug, PartialEq)]
pub struct ItemFault<'a> {
    /// The item's key, if it had a usable one.
    pub key: Option<Cow<'a, str>>,
    /// The reason why the item is invalid.
    pub error: ApiError,
}

/// Decodes a raw JSON value as a key. Returns `None` if it is not a string.
pub(crate) fn key_text(raw: &str) -> Option<Cow<'_, str>> {
    scalar::string(raw, &Location::BODY, &[]).ok()
}

pub(crate) fn build<'a>(
    fields: &mut Fields<'a, FIELDS>,
    location: &Location<'_>,
    limits: &Limits,
    path_key: Option<Cow<'a, str>>,
    names: &Names<'_>,
) -> Result<SetRequest<'a>, ApiError> {
    let Fields { whole, values, repeated, others } = fields;
    let mut faults = Vec::new();
    if *repeated != [false; FIELDS] {
        for ((name, raw), _) in NAMES.iter().zip(&*values).zip(repeated).filter(|(_, twice)| **twice) {
            faults.push(scalar::repeated(raw.as_ref().map_or("null", |raw| raw.raw), location, &[name]));
        }
    }
    let [key, value, data_type, ttl, backend, strategy, metadata, if_absent, if_version, stale_ttl, jitter] = values;
    let raw = |value: &Option<Value<'a>>| value.as_ref().map(|value| value.raw);
    let missing = |name| location.fault("missing", &[name], "Field required").with_raw(whole);
    let key = match path_key {
        Some(key) => Ok(key),
        None => raw(key).ok_or_else(|| missing("key")).and_then(|raw| key::body_key(raw, location, &["key"], limits)),
    };
    let data_type = raw(data_type).map(|raw| scalar::data_type(raw, location)).transpose();
    let ttl = raw(ttl).map_or(Ok(Ttl::Default), |raw| value::ttl(raw, location, limits));
    let ttl = ttl.and_then(|ttl| value::shaped(ttl, (raw(stale_ttl), raw(jitter)), location, limits));
    let backend = optional_enum(raw(backend), &["backend"], location, scalar::backend);
    let strategy = optional_enum(raw(strategy), &["strategy"], location, scalar::strategy);
    let Metadata { text: metadata, tags } =
        metadata.take().map(|value| tags::metadata(value, location, &mut faults)).unwrap_or_default();
    let when = condition::in_body(raw(if_absent), raw(if_version), location, &mut faults);
    let value = value
        .take()
        .ok_or_else(|| missing("value"))
        .and_then(|value| value::value(value, *data_type.as_ref().unwrap_or(&None), location));

    let key = collect_error(key, &mut faults);
    let data_type = collect_error(data_type, &mut faults);
    let ttl = collect_error(ttl, &mut faults);
    let backend = collect_error(backend, &mut faults);
    let strategy = collect_error(strategy, &mut faults);
    let value = collect_error(value, &mut faults);
    if !others.is_empty() {
        faults.append(&mut names.faults(whole, others, location));
    }
    let (Some(key), Some(data_type), Some(ttl), Some(backend), Some(strategy), Some(value), true) =
        (key, data_type, ttl, backend, strategy, value, faults.is_empty())
    else {
        return Err(ApiError::Invalid(faults));
    };
    value::check_size(&value, limits)?;
    let data_type = data_type.unwrap_or_else(|| value::inferred(&value)).into();
    Ok(SetRequest { key, value, data_type, ttl, backend, strategy, metadata, tags, when })
}

/// Parses an optional enum field with `read`. Returns `None` if the field is missing or null.
#[inline(always)]
pub(crate) fn optional_enum<T>(
    raw: Option<&str>,
    path: &[&str],
    location: &Location<'_>,
    read: impl Fn(&str, &Location<'_>) -> Result<T, FieldFault>,
) -> Result<Option<T>, FieldFault> {
    match raw.filter(|raw| body::is_given(raw)) {
        None => Ok(None),
        Some(raw) => read(&scalar::string(raw, location, path)?, location).map(Some),
    }
}

#[inline(always)]
pub(crate) fn collect_error<T>(result: Result<T, FieldFault>, faults: &mut Vec<FieldFault>) -> Option<T> {
    result.map_err(|fault| faults.push(fault)).ok()
}

#[cfg(test)]
mod tests;
