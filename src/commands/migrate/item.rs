//! Converts a source key into an import line, or reports why it cannot be copied.

use std::time::{Duration, Instant};

use ringhold_model::{
    key::{KEY_BYTES_LIMIT, key_text},
    members::{Deadline, Member, Score, append, members},
    structure::{Position, STRUCTURE_BYTES_MAX},
    value::{Kind, field_ttls_to_json},
};
use serde_json::json;

use super::source::Refusal;
use crate::units;

/// The longest TTL that a node keeps: 34 years. The Redis port caps longer ones too.
const TTL_MAX: Duration = Duration::from_millis((1 << 40) - 1);

/// The reason why a key is not copied.
#[derive(Clone, Debug)]
pub(super) enum Problem {
    /// The key has expired or was deleted since it was listed, which is not an error.
    Gone,
    Database(u32),
    Type(String),
    /// The list changed between its pages in every attempt to read it.
    ListChanged,
    KeyTooLong,
    /// A value or member exceeds this limit, in bytes.
    ValueTooLarge(u64),
    StructureTooLarge,
    Refused(Refusal),
    UnexpectedReply,
    /// Ringhold has rejected the item, with this error message if there was one.
    Rejected(Option<String>),
}

impl Problem {
    /// Returns a description that is the same for all keys with this problem, so that they can be grouped by it.
    pub(super) fn reason(&self) -> String {
        match self {
            Self::Gone => "it no longer exists".into(),
            Self::Database(number) => format!(
                "Ringhold has no database {number}; copy it on its own, with /{number} at the end of the URL and --namespace NAME"
            ),
            Self::Type(name) => format!("Ringhold does not have the type {name}"),
            Self::ListChanged => "the list kept changing while it was read; stop its writers and run again".into(),
            Self::KeyTooLong => format!("the key is longer than {KEY_BYTES_LIMIT} bytes"),
            Self::ValueTooLarge(max) => {
                format!("a value or member is larger than the router's CACHE_MAX_VALUE_SIZE of {}", units::bytes(*max))
            }
            Self::StructureTooLarge => {
                format!("the hash, list, set or sorted set is larger than {}", units::bytes(STRUCTURE_BYTES_MAX))
            }
            Self::Refused(refusal) => match refusal.code.as_str() {
                "MOVED" | "ASK" | "WRONGTYPE" => {
                    "the key moved or changed its type while it was read; run again".into()
                }
                _ => "the source refused to read it".into(),
            },
            Self::UnexpectedReply => "the source sent a reply that Redis would not send".into(),
            Self::Rejected(_) => "Ringhold rejected it".into(),
        }
    }

    /// Returns whether the key was replaced by one of another type after its type was looked up.
    pub(super) fn is_type_change(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.code == "WRONGTYPE")
    }

    /// Returns the details that are specific to this key, if there are any.
    pub(super) fn detail(&self) -> Option<String> {
        match self {
            Self::Refused(refusal) => Some(refusal.to_string()),
            Self::Rejected(detail) => detail.clone(),
            _ => None,
        }
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

/// The fields of a hash that have a TTL, each with its expiry time on the local monotonic clock.
pub(super) type FieldExpiries = Vec<(Vec<u8>, Instant)>;

/// Returns the expiry time of a field whose `HPTTL` was `ttl_ms` at the time `read_at`. A field that no longer exists
/// counts as expired.
pub(super) fn field_expiry(ttl_ms: i64, read_at: Instant) -> Option<Instant> {
    (ttl_ms != -1).then(|| read_at + Duration::from_millis(ttl_ms.try_into().unwrap_or(0)).min(TTL_MAX))
}

/// The value of a key, collected from one reply or from many pages.
#[derive(Debug)]
pub(super) struct Content {
    /// The data type. All strings have [`Kind::Bytes`].
    kind: Kind,
    /// The string's bytes, or the encoded members of a structure.
    bytes: Vec<u8>,
    /// The position of a list's next element.
    position: Position,
    field_expiries: FieldExpiries,
    value_bytes_max: u64,
}

impl Content {
    pub(super) const fn new(kind: Kind, value_bytes_max: u64) -> Self {
        Self { kind, bytes: Vec::new(), position: Position::START, field_expiries: Vec::new(), value_bytes_max }
    }

    /// Adds the strings of a reply: the value itself, members, or names that alternate with values or scores.
    pub(super) fn extend(&mut self, strings: &[Vec<u8>]) -> Result<(), Problem> {
        let width = if matches!(self.kind, Kind::Hash | Kind::SortedSet) { 2 } else { 1 };
        for entry in strings.chunks_exact(width) {
            if entry.iter().any(|part| part.len() as u64 > self.value_bytes_max) {
                return Err(Problem::ValueTooLarge(self.value_bytes_max));
            }
            match self.kind {
                Kind::Hash => self.add(&entry[0], &entry[1])?,
                Kind::Set => self.add(&entry[0], &[])?,
                Kind::SortedSet => self.add(&entry[0], &score(&entry[1])?.to_bytes())?,
                Kind::Sequence => {
                    self.add(&self.position.name(), &entry[0])?;
                    self.position = self.position.next().ok_or(Problem::StructureTooLarge)?;
                }
                _ => self.bytes.clone_from(&entry[0]),
            }
        }
        Ok(())
    }

    fn add(&mut self, name: &[u8], value: &[u8]) -> Result<(), Problem> {
        append(&mut self.bytes, Member { name, value });
        if self.bytes.len() as u64 > STRUCTURE_BYTES_MAX { Err(Problem::StructureTooLarge) } else { Ok(()) }
    }

    /// Adds the expiry times of some of a hash's fields.
    pub(super) fn expire_fields(&mut self, expiries: FieldExpiries) {
        self.field_expiries.extend(expiries);
    }

    /// Removes duplicate members, because a scan may return a member several times.
    pub(super) fn deduplicate(&mut self) {
        let mut all: Vec<_> = members(&self.bytes).flatten().collect();
        all.sort_unstable_by_key(|member| member.name);
        all.dedup_by_key(|member| member.name);
        let mut bytes = Vec::with_capacity(self.bytes.len());
        all.into_iter().for_each(|member| append(&mut bytes, member));
        self.bytes = bytes;
    }

    /// Builds the item for a key whose `PTTL` was `ttl_ms` at the time `read_at`.
    pub(super) fn into_item(self, key: &[u8], ttl_ms: i64, read_at: Instant) -> Result<Item, Problem> {
        let expires_at = match u64::try_from(ttl_ms) {
            _ if self.kind.is_structure() && self.bytes.is_empty() => return Err(Problem::Gone),
            Ok(ms) => Some(read_at + Duration::from_millis(ms).min(TTL_MAX)),
            Err(_) if ttl_ms == -1 => None,
            Err(_) => return Err(Problem::Gone),
        };
        let (kind, value) = if self.kind.is_structure() { (self.kind, &self.bytes[..]) } else { Kind::of(&self.bytes) };
        let form = kind.structure().map_or_else(|| "\"raw\":true".into(), |name| format!("\"structure\":\"{name}\""));
        let (name, data_type) = (json!(key_text(key)), kind.data_type().as_str());
        let mut fields = format!("{{\"key\":{name},\"data_type\":\"{data_type}\",{form},\"value\":").into_bytes();
        fields.extend_from_slice(&kind.to_json(value));
        Ok(Item { fields, expires_at, field_expiries: self.field_expiries })
    }
}

fn score(text: &[u8]) -> Result<Score, Problem> {
    let score = str::from_utf8(text).ok().and_then(|text| text.parse().ok()).and_then(Score::new);
    score.ok_or(Problem::UnexpectedReply)
}

/// A key that is ready to be imported.
#[derive(Debug)]
pub(super) struct Item {
    /// The item's JSON, without the TTL field and the closing brace.
    fields: Vec<u8>,
    /// The expiry time on the local monotonic clock, so that neither a delay nor clock skew extends the TTL.
    expires_at: Option<Instant>,
    pub(super) field_expiries: FieldExpiries,
}

impl Item {
    pub(super) fn bytes(&self) -> usize {
        self.fields.len() + self.field_expiries.iter().map(|(name, _)| name.len() + size_of::<Instant>()).sum::<usize>()
    }

    /// Appends the item's NDJSON line, with the TTL that is left at `now`. Returns false, and appends nothing, if it
    /// has expired.
    pub(super) fn write(&self, out: &mut Vec<u8>, now: Instant) -> bool {
        let end = match self.expires_at.map(|at| at.saturating_duration_since(now).as_millis()) {
            Some(0) => return false,
            Some(ms) => format!(",\"ttl_ms\":{ms}}}\n"),
            None => ",\"ttl\":null}\n".into(),
        };
        out.extend_from_slice(&self.fields);
        if !self.field_expiries.is_empty() {
            let left_ms = |at: &Instant| at.saturating_duration_since(now).as_millis() as u64;
            let deadlines = self.field_expiries.iter().map(|(name, at)| Deadline { name, at_ms: left_ms(at) });
            out.extend_from_slice(format!(",\"field_ttls_ms\":{}", field_ttls_to_json(deadlines, 0)).as_bytes());
        }
        out.extend_from_slice(end.as_bytes());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(kind: Kind, strings: &[&str]) -> Content {
        let mut content = Content::new(kind, 100);
        content.extend(&strings.iter().map(|text| text.as_bytes().to_vec()).collect::<Vec<_>>()).unwrap();
        content
    }

    fn line(item: &Item, now: Instant) -> Option<serde_json::Value> {
        let mut line = Vec::new();
        item.write(&mut line, now).then(|| serde_json::from_slice(&line).unwrap())
    }

    #[test]
    fn a_ttl_runs_on_while_the_item_waits() {
        let start = Instant::now();
        let item = |ttl_ms| content(Kind::Bytes, &["v"]).into_item(b"k", ttl_ms, start);
        let later = start + Duration::from_secs(2);
        assert_eq!(line(&item(5_000).unwrap(), later).unwrap()["ttl_ms"], 3_000);
        assert_eq!(line(&item(2_000).unwrap(), later), None);
        assert_eq!(line(&item(-1).unwrap(), later).unwrap().get("ttl"), Some(&json!(null)));
        assert!(matches!(item(-2), Err(Problem::Gone)));
    }

    #[test]
    fn a_member_that_a_scan_repeats_is_imported_once() {
        let mut set = content(Kind::Set, &["b", "a", "b"]);
        set.deduplicate();
        let now = Instant::now();
        assert_eq!(line(&set.into_item(b"k", -1, now).unwrap(), now).unwrap()["value"], json!(["a", "b"]));
    }
}
