//! The MessagePack encoding of rows: a map with the same fields as the JSON form, and with the stamp at the same
//! offset.
//!
//! The metadata and the value stay JSON text, stored as strings, so that numbers keep their exact notation.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, value::RawValue};

/// The seven bytes that follow the map header of a row: the field name `ver`, and the header of a 48-byte string.
pub(super) const HEAD_END: &[u8; 7] = b"\xa3ver\xda\x00\x30";
/// The MessagePack `fixmap` marker, whose low four bits hold the number of fields.
const MAP: u8 = 0x80;
/// Maximum number of fields in a `fixmap`.
const MEMBERS_MAX: usize = 15;
/// The fields that are stored as JSON text.
const TEXTS: [&str; 2] = ["metadata", "value"];

#[derive(Serialize)]
#[serde(untagged)]
enum Member<'a> {
    Text(&'a str),
    Plain(Value),
}

/// Returns whether these eight bytes are the start of a MessagePack row.
pub fn is_head(head: &[u8; 8]) -> bool {
    head[0] & 0xf0 == MAP && head[1..] == HEAD_END[..]
}

/// Converts a JSON row to MessagePack. Returns `None` if the input is not a row.
pub fn packed(json: &[u8]) -> Option<Vec<u8>> {
    let mut members: BTreeMap<&str, &RawValue> = serde_json::from_slice(json).ok()?;
    let stamp: &str = serde_json::from_str(members.remove("ver")?.get()).ok()?;
    let members: BTreeMap<&str, Member<'_>> =
        members.into_iter().map(|(name, raw)| Some((name, member(name, raw)?))).collect::<Option<_>>()?;
    let count = u8::try_from(members.len() + 1).ok().filter(|count| usize::from(*count) <= MEMBERS_MAX)?;
    // `rest` is a map of all fields but the stamp. Its first byte, the map header, is replaced below by one that counts
    // the stamp too.
    let rest = rmp_serde::to_vec(&members).ok()?;
    Some([&[MAP | count][..], &HEAD_END[..], stamp.as_bytes(), &rest[1..]].concat())
}

fn member<'a>(name: &str, raw: &'a RawValue) -> Option<Member<'a>> {
    let is_text = TEXTS.contains(&name) && raw.get() != "null";
    Some(if is_text { Member::Text(raw.get()) } else { Member::Plain(serde_json::from_str(raw.get()).ok()?) })
}

/// Converts a MessagePack row back to JSON. Returns `None` if the input is not a row.
pub fn unpacked(row: &[u8]) -> Option<Vec<u8>> {
    let mut members: BTreeMap<String, Value> = rmp_serde::from_slice(row).ok()?;
    let mut json = b"{\"ver\":".to_vec();
    serde_json::to_writer(&mut json, &members.remove("ver")?).ok()?;
    for (name, member) in &members {
        json.push(b',');
        serde_json::to_writer(&mut json, name).ok()?;
        json.push(b':');
        match member {
            Value::String(text) if TEXTS.contains(&name.as_str()) => json.extend_from_slice(text.as_bytes()),
            member => serde_json::to_writer(&mut json, member).ok()?,
        }
    }
    json.push(b'}');
    Some(json)
}
