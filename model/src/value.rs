//! What a value is, and how a node's records hold it.
//!
//! REST stores JSON text, and every part passes it on as it is. Any other bytes are kept as they came. Where only JSON can stand (answers,
//! exports, rows of backends) those are a JSON string: UTF-8 text as it is, all else in base64.

use std::borrow::Cow;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};

use crate::{
    FeatureLevel,
    config::DataType,
    ids::Version,
    members::{Member, Score},
    structure::Position,
};

mod structure;

pub use structure::StructureFault;

/// What a value is. Its number stands in records and messages, its name in rows of backends: new ones go to the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Kind {
    /// JSON text: a string.
    String,
    /// JSON text: anything.
    Json,
    /// JSON text: a string of base64.
    Binary,
    /// JSON text: a number.
    Number,
    /// JSON text: `true` or `false`.
    Boolean,
    /// JSON text: an array.
    List,
    /// JSON text: an object.
    Dictionary,
    /// Bytes that are UTF-8 text.
    Text,
    /// Any other bytes.
    Bytes,
    /// Members with values; see `members`, as for the next two.
    Hash,
    /// Members.
    Set,
    /// Members with scores, in their order.
    SortedSet,
    /// A Redis list: its elements are the values of members that are named by their [`Position`]. Since level 3.
    Sequence,
}

impl Kind {
    /// Each at the place that is its number.
    pub const ALL: [Self; 13] = [
        Self::String,
        Self::Json,
        Self::Binary,
        Self::Number,
        Self::Boolean,
        Self::List,
        Self::Dictionary,
        Self::Text,
        Self::Bytes,
        Self::Hash,
        Self::Set,
        Self::SortedSet,
        Self::Sequence,
    ];

    /// Bytes as they came, as a value. No value is empty: no bytes are an empty JSON string.
    pub fn of(bytes: &[u8]) -> (Self, &[u8]) {
        match std::str::from_utf8(bytes) {
            _ if bytes.is_empty() => (Self::String, b"\"\""),
            Ok(_) => (Self::Text, bytes),
            Err(_) => (Self::Bytes, bytes),
        }
    }

    /// Whether the value is JSON text.
    pub const fn is_json(self) -> bool {
        !matches!(self, Self::Text | Self::Bytes) && !self.is_structure()
    }

    /// Whether the value is members, which can change alone.
    pub const fn is_structure(self) -> bool {
        self.structure().is_some()
    }

    /// The feature level from which nodes and routers can decode this kind. Older programs get its values as JSON.
    pub const fn level(self) -> FeatureLevel {
        match self {
            Self::Sequence => FeatureLevel::V3,
            _ if self.is_json() => FeatureLevel::V0,
            _ => FeatureLevel::V2,
        }
    }

    /// The name of a structure's kind; `None`: it is none.
    pub const fn structure(self) -> Option<&'static str> {
        match self {
            Self::Hash => Some("hash"),
            Self::Set => Some("set"),
            Self::SortedSet => Some("sorted_set"),
            Self::Sequence => Some("list"),
            _ => None,
        }
    }

    /// Whether a structure of this kind can have the member.
    pub fn takes(self, member: &Member<'_>) -> bool {
        match self {
            Self::Hash => true,
            Self::Set => member.value.is_empty(),
            Self::SortedSet => Score::from_bytes(member.value).is_some(),
            Self::Sequence => Position::from_name(member.name).is_some(),
            _ => false,
        }
    }

    /// What it is as JSON.
    pub const fn data_type(self) -> DataType {
        match self {
            Self::String | Self::Text => DataType::String,
            Self::Binary | Self::Bytes => DataType::Binary,
            Self::Json => DataType::Json,
            Self::Number => DataType::Number,
            Self::Boolean => DataType::Boolean,
            Self::List | Self::Set | Self::Sequence => DataType::List,
            Self::Dictionary | Self::Hash | Self::SortedSet => DataType::Dictionary,
        }
    }

    /// A value of this kind as JSON text.
    #[inline]
    pub fn to_json(self, value: &[u8]) -> Cow<'_, [u8]> {
        if self.is_json() { value.into() } else { self.quoted(value) }
    }

    fn quoted(self, value: &[u8]) -> Cow<'_, [u8]> {
        if self.is_structure() {
            return structure::to_json(self, value).into();
        }
        let text = match std::str::from_utf8(value) {
            Ok(text) if self == Self::Text => text.to_owned(),
            _ => STANDARD.encode(value),
        };
        serde_json::Value::String(text).to_string().into_bytes().into()
    }

    /// The value that has this JSON text. `None`: it is none of this kind.
    pub fn from_json(self, json: &[u8]) -> Option<Cow<'_, [u8]>> {
        if self.is_json() {
            return Some(json.into());
        }
        if self.is_structure() {
            return self.members_from_json(json).ok().map(Cow::Owned);
        }
        let text: String = serde_json::from_slice(json).ok()?;
        Some(if self == Self::Text { text.into_bytes() } else { STANDARD.decode(text).ok()? }.into())
    }

    /// The value of the structure of this kind that has this JSON text.
    pub fn members_from_json(self, json: &[u8]) -> Result<Vec<u8>, StructureFault> {
        structure::from_json(self, json)
    }
}

impl From<DataType> for Kind {
    fn from(data_type: DataType) -> Self {
        Self::ALL[data_type as usize]
    }
}

/// How a record holds its value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Form {
    /// The row that a backend has of it.
    pub stub: Option<Stub>,
    /// What memory has of it is compressed or encrypted.
    pub is_sealed: bool,
}

impl From<Stub> for Form {
    fn from(stub: Stub) -> Self {
        Self { stub: Some(stub), is_sealed: false }
    }
}

/// Names the row that a backend has of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stub {
    /// The epoch of its range, and a number that its primary gave out once.
    pub stamp: Version,
    /// Length of the value, in bytes.
    pub size: u64,
    /// Who has the value.
    pub tier: Tier,
}

/// Who has a value that has a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// The backend alone. It counts as if it were in memory.
    Backend,
    /// Memory too, until it needs the room. It counts what it takes there.
    Both,
    /// The same at a copy, which lets go of it when this node's disk has taken it.
    Passing,
    /// Memory; the backend does not have the row yet.
    Dirty,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn bytes_come_back_from_json(bytes in prop::collection::vec(any::<u8>(), 0..20), text in ".{0,9}") {
            for bytes in [&bytes[..], text.as_bytes()] {
                let (kind, value) = Kind::of(bytes);
                let json = kind.to_json(value);
                prop_assert_eq!(kind.from_json(&json), Some(Cow::Borrowed(value)));
                let shown: String = serde_json::from_slice(&json).unwrap();
                match kind.data_type() {
                    DataType::String => prop_assert_eq!(shown.as_bytes(), bytes),
                    _ => prop_assert_eq!(STANDARD.decode(shown).unwrap(), bytes),
                }
            }
        }
    }

    #[test]
    fn kinds_are_numbered_as_1168c6a_numbers_data_types() {
        for (number, kind) in Kind::ALL.into_iter().enumerate() {
            assert_eq!(kind as usize, number);
            assert_eq!(crate::wire::encode(&kind).unwrap(), [number as u8]);
        }
        for data_type in DataType::ALL {
            let kind = Kind::from(*data_type);
            assert_eq!((kind.data_type(), format!("{kind:?}")), (*data_type, format!("{data_type:?}")));
            assert_eq!(kind.to_json(b"{}"), kind.from_json(b"{}").unwrap(), "it stays as it is");
        }
    }
}
