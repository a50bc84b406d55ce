//! Rows as MessagePack instead of JSON: the same members in a map, the stamp first and at the same place.
//!
//! Metadata and value stay JSON text in it, as strings: no number, however it was written, comes back as another.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, value::RawValue};

/// What such a row begins with after its first byte, which tells how many members it has: the name of the first one, and that a
/// text of 48 bytes follows.
pub(super) const HEAD_END: &[u8; 7] = b"\xa3ver\xda\x00\x30";
/// First byte of a map, without its length.
const MAP: u8 = 0x80;
/// Most members of a map whose length is in its first byte.
const MEMBERS_MAX: usize = 15;
/// Members that stay text.
const TEXTS: [&str; 2] = ["metadata", "value"];

#[derive(Serialize)]
#[serde(untagged)]
enum Member<'a> {
    Text(&'a str),
    Plain(Value),
}

/// True when these eight bytes begin such a row.
pub fn is_head(head: &[u8; 8]) -> bool {
    head[0] & 0xf0 == MAP && head[1..] == HEAD_END[..]
}

/// The row that this JSON text is. `None`: it is none.
pub fn packed(json: &[u8]) -> Option<Vec<u8>> {
    let mut members: BTreeMap<&str, &RawValue> = serde_json::from_slice(json).ok()?;
    let stamp: &str = serde_json::from_str(members.remove("ver")?.get()).ok()?;
    let members: BTreeMap<&str, Member<'_>> =
        members.into_iter().map(|(name, raw)| Some((name, member(name, raw)?))).collect::<Option<_>>()?;
    let count = u8::try_from(members.len() + 1).ok().filter(|count| usize::from(*count) <= MEMBERS_MAX)?;
    // All but the first byte, in which the map without the stamp says its length.
    let rest = rmp_serde::to_vec(&members).ok()?;
    Some([&[MAP | count][..], &HEAD_END[..], stamp.as_bytes(), &rest[1..]].concat())
}

fn member<'a>(name: &str, raw: &'a RawValue) -> Option<Member<'a>> {
    let is_text = TEXTS.contains(&name) && raw.get() != "null";
    Some(if is_text { Member::Text(raw.get()) } else { Member::Plain(serde_json::from_str(raw.get()).ok()?) })
}

/// The JSON text that was packed. `None`: the bytes are no such row.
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
