//! Whole texts as what they are asked to be: an object with its fields, a list with its items. What is none of that is read again by
//! serde_json, which knows best how to say what is wrong.

use std::fmt;

use ringhold_model::text::Encoding;
use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::{
    kind::{JsonKind, kind},
    reader::{Fields, Member, Reader, Value},
};

/// Most items for which room is made by the length of the first.
const RESERVE_MAX: usize = 1_000;

/// Why a body is not what is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// Not JSON; says what and where.
    Malformed(String),
    /// JSON of another kind.
    Kind(JsonKind),
}

/// The body as text, without the byte order mark that Windows' programs put before it (RFC 8259, 8.1).
pub fn utf8(body: &[u8]) -> Result<&str, Error> {
    let (encoding, mark) = Encoding::of(body);
    if encoding != Encoding::Utf8 {
        return Err(Error::Malformed("it is UTF-16; send it as UTF-8".to_owned()));
    }
    std::str::from_utf8(&body[mark..])
        .map_err(|fault| Error::Malformed(format!("not UTF-8 at byte {}", fault.valid_up_to())))
}

/// Reads an object: its fields called `names`, and so many others.
pub fn object<'a, const N: usize>(
    text: &'a str,
    names: &[&'static str; N],
    others_max: usize,
) -> Result<Fields<'a, N>, Error> {
    let mut fields = Fields::default();
    whole(text, JsonKind::Object, |reader| reader.object(names, others_max, &mut fields))?;
    Ok(fields)
}

/// Reads a list: its first `items_max` items, and how many there are in all.
pub fn list(text: &str, items_max: usize) -> Result<(Vec<Value<'_>>, usize), Error> {
    items(text, items_max, |reader, _| reader.value())
}

/// The same with items that `read` reads, each by its place.
pub fn items<'a, T>(
    text: &'a str,
    items_max: usize,
    mut read: impl FnMut(&mut Reader<'a>, usize) -> Option<T>,
) -> Result<(Vec<T>, usize), Error> {
    whole(text, JsonKind::Array, |reader| {
        let (mut items, mut total) = (Vec::new(), 0);
        reader.list(|reader| {
            if total < items_max {
                items.push(read(reader, total)?);
                if total == 0 {
                    // The others will be about as long.
                    items.reserve(reader.repeats().min(items_max).min(RESERVE_MAX));
                }
            } else {
                reader.value()?;
            }
            total += 1;
            Some(())
        })?;
        Some((items, total))
    })
}

/// Reads an object as it stands: its first `members_max` (name, value) pairs in order, and how many there are in all.
/// Repeated names are kept.
pub fn members(text: &str, members_max: usize) -> Result<(Vec<Member<'_>>, usize), Error> {
    whole(text, JsonKind::Object, |reader| {
        let (mut members, mut total) = (Vec::new(), 0);
        reader.members(|name, value| {
            if total < members_max {
                members.push((name, value));
            }
            total += 1;
        })?;
        Some((members, total))
    })
}

fn whole<'a, T>(text: &'a str, wanted: JsonKind, read: impl FnOnce(&mut Reader<'a>) -> Option<T>) -> Result<T, Error> {
    let mut reader = Reader::new(text);
    let found = if reader.kind() == wanted { read(&mut reader) } else { None };
    found.filter(|_| reader.is_over()).ok_or_else(|| error(text, wanted))
}

/// What is wrong with a text that is not what is wanted.
#[cold]
fn error(text: &str, wanted: JsonKind) -> Error {
    let kind = kind(text.trim_start_matches([' ', '\n', '\r', '\t']));
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let read = match kind {
        JsonKind::Object if wanted == kind => deserializer.deserialize_map(Parts),
        JsonKind::Array if wanted == kind => deserializer.deserialize_seq(Parts),
        _ => IgnoredAny::deserialize(&mut deserializer).map(drop),
    };
    match read.and_then(|()| deserializer.end()) {
        Err(fault) => Error::Malformed(fault.to_string()),
        Ok(()) => Error::Kind(kind),
    }
}

/// Steps over the parts of an object or a list.
struct Parts;

impl<'a> Visitor<'a> for Parts {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or a list")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<(), A::Error> {
        while map.next_key::<&RawValue>()?.is_some() {
            map.next_value::<IgnoredAny>()?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut seq: A) -> Result<(), A::Error> {
        while seq.next_element::<IgnoredAny>()?.is_some() {}
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found_under_any_spelling_and_repeats_are_seen() {
        let text = r#" {"x": [1], "\u006bey": "a", "n": 1, "n": 2.50} "#;
        let fields = object(text, &["key", "n", "absent"], 1).unwrap();
        assert_eq!(fields.values.map(|value| value.map(|value| value.raw)), [Some("\"a\""), Some("2.50"), None]);
        assert_eq!((fields.repeated, fields.whole), ([false, true, false], text.trim()));
        assert_eq!(
            fields.others.iter().map(|(name, value)| (*name, value.raw)).collect::<Vec<_>>(),
            [("\"x\"", "[1]")]
        );
    }

    #[test]
    fn malformed_is_told_from_another_kind() {
        let object = |text| object(text, &["a"], 0).err();
        for (text, expected) in [("[1]", JsonKind::Array), ("null", JsonKind::Null), (" 1e5 ", JsonKind::Number)] {
            assert_eq!(object(text), Some(Error::Kind(expected)));
        }
        let deep = "[".repeat(100_000);
        for text in ["", " ", "{", "{}x", "[1]x", "nul", "{\"a\":01}", "NaN", "{\"a\":NaN}", "\u{feff}{}", &deep] {
            assert!(matches!(object(text), Some(Error::Malformed(_))), "{text:.20}");
        }
        assert_eq!(object(&format!("{deep}{}", "]".repeat(100_000))), Some(Error::Kind(JsonKind::Array)));
    }

    #[test]
    fn a_body_may_begin_with_a_byte_order_mark_and_utf_16_is_named() {
        assert_eq!(utf8(b"\xef\xbb\xbf{}"), Ok("{}"));
        for body in [&b"\xff\xfe{\0}\0"[..], b"\xfe\xff\0{\0}", b"{\0}\0"] {
            assert!(matches!(utf8(body), Err(Error::Malformed(what)) if what.contains("UTF-16")));
        }
        assert!(matches!(utf8(b"{\"\xfc\"}"), Err(Error::Malformed(what)) if what.contains("at byte 2")));
    }

    #[test]
    fn lists_are_counted_beyond_what_is_kept() {
        let (items, total) = list("[1, \"\\ud800\", [], {}]", 2).unwrap();
        assert_eq!((items.len(), total), (2, 4));
        let (pairs, total) = members(r#"{"a":1,"\ud800":2,"a":3}"#, 9).unwrap();
        assert_eq!((pairs.len(), total), (3, 3));
        assert_eq!(pairs[1].0, r#""\ud800""#);
    }
}
