//! Parses a request's conditions: `if_absent` and `if_version` in the body, and `If-Match` and `If-None-Match` in the
//! headers (RFC 9110, section 13.1).
//!
//! An entity tag is a version in quotes. Versions are opaque to clients, so a tag that is not a version is no error; it
//! just never matches.
//!
//! Both headers ignore `W/`, although the RFC requires strong tags for `If-Match`. The version alone identifies the
//! item's content. A weak tag only means that the rest of the response may differ, such as the remaining TTL or a
//! proxy's compression.
//!
//! A malformed header is rejected with 422, because ignoring it could overwrite the item that the client meant to
//! protect.

use std::str::FromStr;

use http::{HeaderMap, HeaderName, header};
use ringhold_model::{Version, wire::Condition};

use super::{body, scalar};
use crate::error::{ApiError, FieldFault, Location};

/// The maximum number of entity tags in one header.
pub const TAGS_MAX: usize = 64;
/// The suffixes that proxies add to the entity tags of responses that they compress. Jetty adds the first, and Apache
/// the others.
const CODINGS: [&str; 4] = ["--gzip", "-gzip", "-br", "-zstd"];

/// Parses `If-Match` and `If-None-Match`. It does not allocate if both are missing.
pub(crate) fn in_headers(headers: &HeaderMap) -> Result<Vec<Condition>, ApiError> {
    let mut conditions = Vec::new();
    let mut faults = Vec::new();
    for (name, shown, any, of) in [
        (header::IF_MATCH, "If-Match", Condition::Present, Condition::OneOf as fn(Vec<Version>) -> Condition),
        (header::IF_NONE_MATCH, "If-None-Match", Condition::Absent, Condition::NoneOf),
    ] {
        match tags(headers, &name) {
            None => {}
            Some(Ok(Tags::Any)) => conditions.push(any),
            Some(Ok(Tags::These(versions))) => conditions.push(of(versions)),
            Some(Err(msg)) => faults.push(malformed(headers, &name, shown, msg)),
        }
    }
    body::into_result(faults).map(|()| conditions)
}

/// Rejects the conditional headers of a write to many keys, which cannot apply them. `advice` names the right form.
pub(crate) fn refuse_in_headers(
    conditions: &[Condition],
    is_in_effect: impl Fn(&Condition) -> bool,
    advice: &str,
) -> Result<(), ApiError> {
    if conditions.iter().all(is_in_effect) {
        return Ok(());
    }
    let message = format!("A request for many keys takes no If-Match or If-None-Match; {advice}");
    Err(ApiError::invalid(FieldFault::new("extra_forbidden", &["header"], message)))
}

/// Returns whether `If-Match` holds for a resource that always exists and whose entity tag is the number `current`, or
/// `None` if the header is missing or `*`.
pub fn matches_number(headers: &HeaderMap, current: u64) -> Result<Option<bool>, ApiError> {
    match tags(headers, &header::IF_MATCH) {
        None | Some(Ok(Tags::Any)) => Ok(None),
        Some(Ok(Tags::These(numbers))) => Ok(Some(numbers.contains(&current))),
        Some(Err(msg)) => Err(ApiError::invalid(malformed(headers, &header::IF_MATCH, "If-Match", msg))),
    }
}

fn malformed(headers: &HeaderMap, name: &HeaderName, shown: &str, msg: String) -> FieldFault {
    let text = headers.get(name).map_or(&[][..], |value| value.as_bytes());
    FieldFault::new("value_error", &["header", shown], msg).with_text(&String::from_utf8_lossy(text))
}

/// Parses the raw `if_absent` and `if_version` fields, and appends any validation errors to `faults`.
pub(crate) fn in_body(
    if_absent: Option<&str>,
    if_version: Option<&str>,
    location: &Location<'_>,
    faults: &mut Vec<FieldFault>,
) -> Vec<Condition> {
    let mut conditions = Vec::new();
    if let Some(raw) = if_absent.filter(|raw| body::is_given(raw)) {
        match scalar::boolean(raw, location, &["if_absent"]) {
            Ok(true) => conditions.push(Condition::Absent),
            Ok(false) => {}
            Err(fault) => faults.push(fault),
        }
    }
    if let Some(raw) = if_version.filter(|raw| body::is_given(raw)) {
        match scalar::string(raw, location, &["if_version"]) {
            // Clients copy the version from the `version` field or from the `ETag` header, so `W/` and quotes are
            // tolerated.
            Ok(text) => {
                let text = text.strip_prefix("W/").unwrap_or(&text).trim_matches('"');
                conditions.push(Condition::OneOf(version::<Version>(text.as_bytes()).into_iter().collect()));
            }
            Err(fault) => faults.push(fault),
        }
    }
    conditions
}

#[derive(Debug, PartialEq, Eq)]
enum Tags<V = Version> {
    Any,
    These(Vec<V>),
}

/// Parses all lines of one conditional header. Returns `None` if the header is missing.
fn tags<V: FromStr>(headers: &HeaderMap, name: &HeaderName) -> Option<Result<Tags<V>, String>> {
    if !headers.contains_key(name) {
        return None;
    }
    let mut lines = headers.get_all(name).iter();
    if let (Some(line), None) = (lines.next(), lines.next())
        && line.as_bytes().trim_ascii() == b"*"
    {
        return Some(Ok(Tags::Any));
    }
    let (mut versions, mut count) = (Vec::new(), 0);
    for line in headers.get_all(name) {
        if let Err(msg) = list(line.as_bytes(), &mut versions, &mut count) {
            return Some(Err(msg));
        }
    }
    Some(if count == 0 { Err("Input should be `*` or entity tags".to_owned()) } else { Ok(Tags::These(versions)) })
}

/// Parses one header line of comma-separated entity tags, skipping empty elements (RFC 9110, section 5.6.1).
fn list<V: FromStr>(line: &[u8], versions: &mut Vec<V>, count: &mut usize) -> Result<(), String> {
    let mut rest = line;
    loop {
        while let Some((b' ' | b'\t' | b',', after)) = rest.split_first() {
            rest = after;
        }
        if rest.is_empty() {
            return Ok(());
        }
        let (opaque, after) = entity_tag(rest)
            .ok_or("Input should be `*` or entity tags: versions in double quotes, with commas between them")?;
        *count += 1;
        if *count > TAGS_MAX {
            return Err(format!("Input should have at most {TAGS_MAX} entity tags"));
        }
        versions.extend(version::<V>(opaque));
        rest = after.trim_ascii_start();
        if !matches!(rest.first(), None | Some(b',')) {
            return Err("Input should have commas between its entity tags".to_owned());
        }
    }
}

/// Parses the version in an entity tag, ignoring a suffix that a compressing proxy has added.
fn version<V: FromStr>(opaque: &[u8]) -> Option<V> {
    let text = std::str::from_utf8(opaque).ok()?;
    let plain = CODINGS.iter().find_map(|coding| text.strip_suffix(coding)).unwrap_or(text);
    plain.parse().ok()
}

/// Parses the weak or strong entity tag at the start of `text`. Returns the bytes between its quotes, and the remaining
/// text.
fn entity_tag(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let quoted = text.strip_prefix(b"W/").unwrap_or(text);
    let inner = quoted.strip_prefix(b"\"")?;
    let end = memchr::memchr(b'"', inner)?;
    let is_opaque = inner[..end].iter().all(|byte| matches!(byte, 0x21 | 0x23..=0x7e | 0x80..));
    is_opaque.then(|| (&inner[..end], &inner[end + 1..]))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use ringhold_model::Epoch;

    use super::*;

    fn version(seq: u64) -> Version {
        Version { epoch: Epoch(1), seq }
    }

    fn read(pairs: &[(&'static str, &str)]) -> Result<Vec<Condition>, ApiError> {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, value.parse().unwrap());
        }
        in_headers(&headers)
    }

    #[test]
    fn lists_of_tags_are_read_as_rfc_9110_says() {
        let one_of = |seqs: &[u64]| Condition::OneOf(seqs.iter().map(|seq| version(*seq)).collect());
        let none_of = |seqs: &[u64]| Condition::NoneOf(seqs.iter().map(|seq| version(*seq)).collect());
        for (name, value, condition) in [
            ("if-match", "*", Condition::Present),
            ("if-none-match", " * ", Condition::Absent),
            ("if-match", "\"1-2\"", one_of(&[2])),
            ("if-match", ",\"1-2\" ,\t, \"1-3\",", one_of(&[2, 3])),
            ("if-match", "\"other\", \"a,b\", \"\", \"1-3\"", one_of(&[3])),
            ("if-match", "W/\"1-2\", \"1-4\"", one_of(&[2, 4])),
            ("if-match", "\"1-2-gzip\", W/\"1-3-br\", \"1-4--gzip\", \"1-5-other\"", one_of(&[2, 3, 4])),
            ("if-none-match", "W/\"1-2\", \"1-4\"", none_of(&[2, 4])),
            ("if-match", "\"*\"", one_of(&[])),
        ] {
            assert_eq!(read(&[(name, value)]).unwrap(), [condition], "{name}: {value}");
        }
        assert_eq!(read(&[]).unwrap(), []);
        let both = read(&[("if-none-match", "\"1-1\""), ("if-match", "\"1-2\""), ("if-match", "\"1-3\"")]).unwrap();
        assert_eq!(both, [one_of(&[2, 3]), none_of(&[1])]);
    }

    #[test]
    fn what_is_no_list_of_tags_is_refused() {
        let many = "\"1-1\",".repeat(TAGS_MAX + 1);
        for bad in [
            "",
            ",",
            "1-2",
            "\"1-2",
            "1-2\"",
            "\"a\" \"b\"",
            "\"a\"\"b\"",
            "w/\"1-2\"",
            "*, \"1-2\"",
            "**",
            "\"a b\"",
            &many,
        ] {
            for name in ["if-match", "if-none-match"] {
                assert_eq!(read(&[(name, bad)]).map_err(|error| error.status().as_u16()), Err(422), "{name}: {bad}");
            }
        }
        assert!(read(&[("if-match", "*"), ("if-match", "*")]).is_err());
        let Err(ApiError::Invalid(faults)) = read(&[("if-match", "x"), ("if-none-match", "y")]) else { panic!() };
        assert_eq!(faults.len(), 2, "every fault is listed");
    }

    proptest! {
        #[test]
        fn any_header_is_read_or_refused(value in "[ -~]{0,60}") {
            let _ = read(&[("if-match", &value)]);
        }
    }
}
