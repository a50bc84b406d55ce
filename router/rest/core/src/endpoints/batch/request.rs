//! Parses the bodies of batches. Each item is validated separately, so an invalid item never fails the others.

use std::borrow::Cow;

use ringhold_model::wire::Ttl;

use crate::{
    endpoints::set::{
        request as set,
        request::{ItemFault, SetRequest},
    },
    error::{ApiError, Location},
    json,
    parse::{body, key, limits::Limits, names::Names, scalar, tags::Metadata, value},
};

/// An item to store, or its validation error.
pub type SetItem<'a> = Result<SetRequest<'a>, ItemFault<'a>>;
/// A key to read or delete, or its validation error.
pub type KeyItem<'a> = Result<Cow<'a, str>, ItemFault<'a>>;

/// Parses the body of `set-batch`, which is a list of `set` requests.
pub fn parse_set<'a>(bytes: &'a [u8], limits: &Limits) -> Result<Vec<SetItem<'a>>, ApiError> {
    parse_set_with(bytes, limits, &set::ONE)
}

pub(crate) fn parse_set_with<'a>(
    bytes: &'a [u8],
    limits: &Limits,
    names: &Names<'_>,
) -> Result<Vec<SetItem<'a>>, ApiError> {
    items(bytes, limits, |reader, n| set::read_item(reader, &Location::item(n), limits, names))
}

/// Parses the body of `get-batch` or `delete-batch`, which is a list of keys.
pub fn parse_get<'a>(bytes: &'a [u8], limits: &Limits) -> Result<Vec<KeyItem<'a>>, ApiError> {
    items(bytes, limits, |reader, n| {
        let (location, raw) = (Location::item(n), reader.value()?.raw);
        let text = scalar::string(raw, &location, &[]).map_err(|fault| (None, fault));
        let key = text.and_then(|key| match key::checked(&key, &location, &[], limits) {
            Ok(()) => Ok(key),
            Err(fault) => Err((Some(key), fault)),
        });
        Some(key.map_err(|(key, fault)| ItemFault { key, error: ApiError::invalid(fault) }))
    })
}

/// Parses the body of `warm`, which is an object of keys and values. Repeated keys are kept, in order.
pub fn parse_warm<'a>(bytes: &'a [u8], limits: &Limits) -> Result<Vec<SetItem<'a>>, ApiError> {
    let text = body::text(bytes)?;
    let (members, total) = json::members(text, limits.batch_items)
        .map_err(|unfit| body::refusal(unfit, text, "dict_type", "Input should be a valid dictionary"))?;
    check_count(total, limits)?;
    let has = |field: &str| members.iter().any(|(name, _)| *name == field);
    if has(r#""exported_at""#) && has(r#""data""#) && has(r#""success""#) {
        let msg = "This is an export, not an object of keys and values; send it to POST /api/cache/import";
        return Err(ApiError::invalid(Location::BODY.fault("value_error", &[], msg)));
    }
    Ok(members.into_iter().map(|(name, value)| warm_item(name, value, limits)).collect())
}

/// Builds a `set` request with default settings from a raw JSON key and its value.
pub(crate) fn warm_item<'a>(name: &'a str, value: json::Value<'a>, limits: &Limits) -> SetItem<'a> {
    let key = scalar::string(name, &Location::BODY, &[])
        .map_err(|fault| ItemFault { key: None, error: ApiError::invalid(fault) })?;
    let location = Location { part: "body", index: None, name: Some(&key) };
    let value = match (key::checked(&key, &location, &[], limits), value::value(value, None, &location)) {
        (Ok(()), Ok(value)) => value::check_size(&value, limits).map(|()| value),
        (key, value) => Err(ApiError::Invalid(key.err().into_iter().chain(value.err()).collect())),
    };
    match value {
        Err(error) => Err(ItemFault { key: Some(key), error }),
        Ok(value) => Ok(SetRequest {
            key,
            data_type: value::inferred(&value).into(),
            value,
            ttl: Ttl::Default,
            backend: None,
            strategy: None,
            metadata: Metadata::default().text,
            tags: Vec::new(),
            when: Vec::new(),
        }),
    }
}

fn items<'a, T>(
    bytes: &'a [u8],
    limits: &Limits,
    read: impl FnMut(&mut json::Reader<'a>, usize) -> Option<T>,
) -> Result<Vec<T>, ApiError> {
    let text = body::text(bytes)?;
    let (items, total) = json::items(text, limits.batch_items, read)
        .map_err(|unfit| body::refusal(unfit, text, "list_type", "Input should be a valid list"))?;
    check_count(total, limits)?;
    Ok(items)
}

fn check_count(total: usize, limits: &Limits) -> Result<(), ApiError> {
    if total <= limits.batch_items {
        return Ok(());
    }
    let max = limits.batch_items;
    Err(ApiError::TooLarge(format!("The batch has {total} items; at most {max} are allowed (CACHE_MAX_BATCH_SIZE)")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status<T: std::fmt::Debug>(result: Result<T, ApiError>) -> u16 {
        result.unwrap_err().status().as_u16()
    }

    #[test]
    fn a_bad_item_never_fails_its_neighbours() {
        let body =
            br#"[{"key":"a","value":1}, {"value":1}, 5, {"key":"b\u0000","value":1}, {"key":"c","value":"\ud800"},
            {"key":"d","value":1,"ttl":-1}, {"key":"a","value":2}]"#;
        let items = parse_set(body, &Limits::default()).unwrap();
        let seen: Vec<_> = items
            .iter()
            .map(|item| match item {
                Ok(request) => (true, Some(&*request.key)),
                Err(fault) => (false, fault.key.as_deref()),
            })
            .collect();
        let expected = [
            (true, Some("a")),
            (false, None),
            (false, None),
            (false, Some("b\0")),
            (false, Some("c")),
            (false, Some("d")),
            (true, Some("a")),
        ];
        assert_eq!(seen, expected);
        let ApiError::Invalid(faults) = &items[5].as_ref().unwrap_err().error else { panic!() };
        assert_eq!(format!("{:?}", faults[0].loc), r#"[Name("body"), Index(5), Name("ttl")]"#);
    }

    #[test]
    fn an_item_that_is_too_large_fails_alone() {
        let limits = Limits { value_bytes: 3, ..Limits::default() };
        let items = parse_set(br#"[{"key":"a","value":"xx"},{"key":"b","value":1}]"#, &limits).unwrap();
        assert_eq!(items[0].as_ref().unwrap_err().error.code(), "too_large");
        assert!(items[1].is_ok());
    }

    #[test]
    fn keys_are_checked_one_by_one() {
        let items = parse_get(br#"["a", 1, "", "a", "\ud800", "b/c"]"#, &Limits::default()).unwrap();
        let seen: Vec<_> = items.iter().map(|item| item.as_deref().map_err(|fault| fault.key.as_deref())).collect();
        assert_eq!(seen, [Ok("a"), Err(None), Err(Some("")), Ok("a"), Err(None), Ok("b/c")]);
    }

    #[test]
    fn warm_takes_values_as_they_are_and_serves_repeats_in_order() {
        let items =
            parse_warm(br#"{"a": {"x": 1.50}, "a": null, "": 1, "\udfff": 2, "n": 1E5}"#, &Limits::default()).unwrap();
        let first = items[0].as_ref().unwrap();
        assert_eq!((&*first.key, &*first.value), ("a", &br#"{"x":1.50}"#[..]));
        assert_eq!(items[1].as_ref().unwrap().value, &b"null"[..]);
        assert_eq!(items[2].as_ref().unwrap_err().key.as_deref(), Some(""));
        assert_eq!(items[3].as_ref().unwrap_err().key, None);
        assert_eq!(items[4].as_ref().unwrap().value, &b"1E5"[..]);
    }

    #[test]
    fn the_whole_body_is_refused_only_for_its_own_faults() {
        let limits = Limits { batch_items: 2, ..Limits::default() };
        assert_eq!(status(parse_set(b"[1,2,3]", &limits)), 413);
        assert_eq!(status(parse_get(b"[1,2,3]", &limits)), 413);
        assert_eq!(status(parse_warm(br#"{"a":1,"b":2,"c":3}"#, &limits)), 413);
        assert_eq!(status(parse_set(b"{}", &limits)), 422);
        assert_eq!(status(parse_get(b"null", &limits)), 422);
        assert_eq!(status(parse_warm(b"[]", &limits)), 422);
        let export = br#"{"success": true, "format": "json", "data": {}, "exported_at": "2026-01-01T00:00:00Z"}"#;
        assert_eq!(status(parse_warm(export, &Limits::default())), 422);
        assert_eq!(status(parse_set(b"[1,2,3", &limits)), 400);
        assert_eq!(status(parse_warm(b"{\"a\":}", &limits)), 400);
        assert!(parse_set(b"[]", &limits).unwrap().is_empty());
        assert!(parse_warm(b"{}", &limits).unwrap().is_empty());
        let many = format!("[{}0]", "0,".repeat(1_000_000));
        assert_eq!(status(parse_get(many.as_bytes(), &limits)), 413);
    }
}
