//! Parses the bodies of `incr` and `touch`. Both may be empty, because every field has a default.

use std::borrow::Cow;

use ringhold_model::{
    config::{Backend, Strategy},
    value::Kind,
    wire::{Condition, NewRecord, Ttl},
};

use crate::{
    endpoints::set::request::{collect_error, optional_enum},
    error::{ApiError, FieldFault, Location},
    json,
    parse::{
        body,
        limits::Limits,
        names::Names,
        options::Purpose,
        scalar,
        tags::{self, Metadata},
        value,
    },
};

const INCR_NAMES: [&str; 8] = ["by", "initial", "min", "max", "ttl", "backend", "strategy", "metadata"];
const TOUCH_NAMES: [&str; 2] = ["ttl", "backend"];
/// The parameter and field names that `incr` accepts.
pub const INCR: Names<'static> = Names::lenient(&[], &INCR_NAMES).of(Purpose::Incr).with_key_in_path(true);
/// The parameter and field names that `touch` accepts.
pub const TOUCH: Names<'static> = Names::lenient(&[], &TOUCH_NAMES).of(Purpose::Touch).with_key_in_path(true);
const BODY: Location<'static> = Location::BODY;

/// A validated `incr` request.
#[derive(Clone, Debug, PartialEq)]
pub struct IncrRequest<'a> {
    /// The amount to add.
    pub by: i64,
    /// The value to start from if the item does not exist.
    pub initial: i64,
    /// The condition on the sum, if the request has `min` or `max`.
    pub bounds: Option<Condition>,
    /// The TTL, used only if the item is created.
    pub ttl: Ttl,
    /// The backend, or `None` for the default one.
    pub backend: Option<Backend>,
    /// The strategy, used only if the item is created. `None` selects the configured strategy.
    pub strategy: Option<Strategy>,
    /// The metadata as compact JSON, used only if the item is created. `None` stands for null.
    pub metadata: Option<Cow<'a, [u8]>>,
    /// The tags in the metadata, without duplicates.
    pub tags: Vec<Cow<'a, str>>,
}

/// A validated `touch` request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TouchRequest {
    /// The new TTL, counted from now.
    pub ttl: Ttl,
    /// The backend, or `None` for the default one.
    pub backend: Option<Backend>,
}

impl IncrRequest<'_> {
    /// Returns the record to create if the item does not exist, with the bounds as its condition.
    pub fn record(&self) -> NewRecord<'_> {
        NewRecord {
            metadata: self.metadata.as_deref(),
            tags: self.tags.iter().map(AsRef::as_ref).collect(),
            strategy: self.strategy,
            ttl: self.ttl,
            when: self.bounds.iter().cloned().collect(),
            ..NewRecord::new(&[], Kind::Number)
        }
    }
}

/// Parses the body of an `incr` request.
pub fn incr<'a>(bytes: &'a [u8], limits: &Limits) -> Result<IncrRequest<'a>, ApiError> {
    incr_with(bytes, limits, &INCR)
}

pub(super) fn incr_with<'a>(bytes: &'a [u8], limits: &Limits, names: &Names<'_>) -> Result<IncrRequest<'a>, ApiError> {
    let (fields, mut faults) = body::object(body::given(bytes), &INCR_NAMES, names)?;
    incr_fields(fields, &BODY, limits, &mut faults).filter(|_| faults.is_empty()).ok_or(ApiError::Invalid(faults))
}

/// Parses the raw fields of an increment, and appends any validation errors to `faults`.
pub(crate) fn incr_fields<'a>(
    [by, initial, min, max, ttl, backend, strategy, metadata]: [Option<&'a str>; 8],
    location: &Location<'_>,
    limits: &Limits,
    faults: &mut Vec<FieldFault>,
) -> Option<IncrRequest<'a>> {
    let Metadata { text: metadata, tags } =
        metadata.map(|raw| tags::metadata(json::Value::of(raw), location, faults)).unwrap_or_default();
    let by = collect_error(integer(by, location, "by", 1), faults);
    let initial = collect_error(integer(initial, location, "initial", 0), faults);
    let bounds = bounds([min, max], location, faults);
    let ttl = collect_error(ttl.map_or(Ok(Ttl::Default), |raw| value::ttl(raw, location, limits)), faults);
    let backend = collect_error(optional_enum(backend, &["backend"], location, scalar::backend), faults);
    let strategy = collect_error(optional_enum(strategy, &["strategy"], location, scalar::strategy), faults);
    Some(IncrRequest {
        by: by?,
        initial: initial?,
        bounds,
        ttl: ttl?,
        backend: backend?,
        strategy: strategy?,
        metadata,
        tags,
    })
}

/// Parses `min` and `max`, and appends any validation errors to `faults`. Returns `None` unless they restrict the sum.
fn bounds([min, max]: [Option<&str>; 2], location: &Location<'_>, faults: &mut Vec<FieldFault>) -> Option<Condition> {
    let lowest = collect_error(integer(min, location, "min", i64::MIN), faults);
    let highest = collect_error(integer(max, location, "max", i64::MAX), faults);
    let (lowest, highest) = lowest.zip(highest).filter(|bounds| *bounds != (i64::MIN, i64::MAX))?;
    if lowest > highest {
        let message = format!("Input should be greater than or equal to min, which is {lowest}");
        faults.push(location.fault("greater_than_equal", &["max"], message).with_raw(max?));
    }
    Some(Condition::SumWithin { min: lowest, max: highest })
}

/// Parses the body of a `touch` request.
pub fn touch(bytes: &[u8], limits: &Limits) -> Result<TouchRequest, ApiError> {
    touch_with(bytes, limits, &TOUCH)
}

pub(super) fn touch_with(bytes: &[u8], limits: &Limits, names: &Names<'_>) -> Result<TouchRequest, ApiError> {
    let ([ttl, backend], mut faults) = body::object(body::given(bytes), &TOUCH_NAMES, names)?;
    let ttl = collect_error(ttl.map_or(Ok(Ttl::Default), |raw| value::ttl(raw, &BODY, limits)), &mut faults);
    let backend = collect_error(optional_enum(backend, &["backend"], &BODY, scalar::backend), &mut faults);
    match (ttl, backend, faults.is_empty()) {
        (Some(ttl), Some(backend), true) => Ok(TouchRequest { ttl, backend }),
        _ => Err(ApiError::Invalid(faults)),
    }
}

fn integer(raw: Option<&str>, location: &Location<'_>, name: &str, default: i64) -> Result<i64, FieldFault> {
    raw.filter(|raw| body::is_given(raw)).map_or(Ok(default), |raw| scalar::integer(raw, location, &[name]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counted(body: &str) -> Result<IncrRequest<'_>, ApiError> {
        incr(body.as_bytes(), &Limits::default())
    }

    fn kinds<T: std::fmt::Debug>(result: Result<T, ApiError>) -> Vec<&'static str> {
        match result {
            Err(ApiError::Invalid(faults)) => faults.into_iter().map(|fault| fault.kind).collect(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_field_has_a_default() {
        for body in ["", "{}", r#"{"by":null,"initial":null,"ttl":null,"backend":null,"strategy":null}"#] {
            let request = counted(body).unwrap();
            assert_eq!((request.by, request.initial, request.ttl), (1, 0, Ttl::Default), "{body}");
        }
        let sliding = TouchRequest { ttl: Ttl::Default, backend: None };
        assert_eq!(touch(b"", &Limits::default()), Ok(sliding));
        assert_eq!(touch(br#"{"ttl":0}"#, &Limits::default()), Ok(TouchRequest { ttl: Ttl::Never, ..sliding }));
    }

    #[test]
    fn numbers_are_whole_and_fit_64_bits() {
        for (text, value) in [
            ("-9223372036854775808", i64::MIN),
            ("9223372036854775807", i64::MAX),
            ("-0", 0),
            ("2.0", 2),
            ("-1e3", -1_000),
        ] {
            let body = format!("{{\"by\":{text},\"initial\":{text}}}");
            let request = counted(&body).unwrap();
            assert_eq!((request.by, request.initial), (value, value), "{text}");
        }
        for (text, kind) in [
            ("9223372036854775808", "less_than_equal"),
            ("-9223372036854775809", "greater_than_equal"),
            ("1e99", "less_than_equal"),
            ("-1e99", "greater_than_equal"),
            ("0.5", "int_from_float"),
            ("-0.5", "int_from_float"),
            ("\"1\"", "int_type"),
            ("\"0\"", "int_type"),
            ("\"\"", "int_type"),
            ("true", "int_type"),
            ("[]", "int_type"),
        ] {
            assert_eq!(kinds(counted(&format!("{{\"by\":{text}}}"))), [kind], "{text}");
        }
    }

    #[test]
    fn bounds_are_optional_and_in_order() {
        let within = |min, max| Some(Condition::SumWithin { min, max });
        for (body, bounds) in [
            (r#"{"min":null,"max":null}"#, None),
            (r#"{"min":0}"#, within(0, i64::MAX)),
            (r#"{"max":-1}"#, within(i64::MIN, -1)),
            (r#"{"min":3,"max":3}"#, within(3, 3)),
        ] {
            assert_eq!(counted(body).unwrap().bounds, bounds, "{body}");
        }
        assert_eq!(kinds(counted(r#"{"min":4,"max":3}"#)), ["greater_than_equal"]);
        assert_eq!(kinds(counted(r#"{"min":"0","max":0.5}"#)), ["int_type", "int_from_float"]);
        for name in ["minimum", "min_value", "Max", "upper_bound"] {
            assert_eq!(kinds(counted(&format!("{{\"{name}\":0}}"))), ["extra_forbidden"], "{name}");
        }
    }

    #[test]
    fn every_fault_is_listed() {
        let body = r#"{"by":"x","initial":0.5,"ttl":-1,"backend":"floppy","strategy":"best","metadata":[],"by":"y"}"#;
        let found = kinds(counted(body));
        assert_eq!(
            found,
            ["duplicate_field", "dict_type", "int_type", "int_from_float", "greater_than_equal", "enum", "enum"]
        );
        assert_eq!(kinds(counted(r#"{"amount":5,"note":1}"#)), ["extra_forbidden"], "another word for `by`");
        assert_eq!(kinds(touch(br#"{"ttl":"1","backend":1}"#, &Limits::default())), ["int_type", "string_type"]);
    }
}
