//! The types of values, and the forms in which records store them.
//!
//! The REST API stores JSON text, which every layer passes on unchanged. Other values are kept as raw bytes. Where only
//! JSON is allowed (REST responses, exports and backend rows), raw bytes become a JSON string: UTF-8 as it is, and
//! anything else in base64.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use self::position::Position;
use crate::{
    base64,
    config::DataType,
    ids::Version,
    members::{Member, Score, first_deadline},
};

pub(crate) mod position;
pub(crate) mod structure;

pub use structure::{StructureFault, append_field_ttls, as_in_row, field_ttls_to_json};

/// The type of a stored value. New variants must be appended, because records and messages store a variant's position.
/// Backend rows store its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Kind {
    /// A JSON string.
    String,
    /// Any JSON value.
    Json,
    /// A JSON string that contains base64.
    Binary,
    /// A JSON number.
    Number,
    /// A JSON boolean.
    Boolean,
    /// A JSON array.
    List,
    /// A JSON object.
    Dictionary,
    /// Raw bytes that are valid UTF-8.
    Text,
    /// Raw bytes that are not valid UTF-8.
    Bytes,
    /// A Redis hash. The `members` module defines the encoding of all structures.
    Hash,
    /// A Redis set.
    Set,
    /// A Redis sorted set.
    SortedSet,
    /// A Redis list. Each element is the value of a member whose name is its [`Position`].
    Sequence,
}

impl Kind {
    /// All kinds, indexed by their discriminant.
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

    /// Returns the kind and the stored form of raw bytes. Stored values are never empty, so empty input becomes the
    /// empty JSON string.
    pub fn of(bytes: &[u8]) -> (Self, &[u8]) {
        match std::str::from_utf8(bytes) {
            _ if bytes.is_empty() => (Self::String, b"\"\""),
            Ok(_) => (Self::Text, bytes),
            Err(_) => (Self::Bytes, bytes),
        }
    }

    /// Returns whether values of this kind are JSON text.
    pub const fn is_json(self) -> bool {
        !matches!(self, Self::Text | Self::Bytes) && !self.is_structure()
    }

    /// Returns whether this is a hash, set, sorted set or list, whose members can be changed individually.
    pub const fn is_structure(self) -> bool {
        self.structure().is_some()
    }

    /// Returns the name of this kind of structure, or `None` if it is not a structure.
    pub const fn structure(self) -> Option<&'static str> {
        match self {
            Self::Hash => Some("hash"),
            Self::Set => Some("set"),
            Self::SortedSet => Some("sorted_set"),
            Self::Sequence => Some("list"),
            _ => None,
        }
    }

    /// Returns whether `member` is valid in a structure of this kind.
    pub fn takes(self, member: &Member<'_>) -> bool {
        match self {
            Self::Hash => true,
            Self::Set => member.value.is_empty(),
            Self::SortedSet => Score::from_bytes(member.value).is_some(),
            Self::Sequence => Position::from_name(member.name).is_some(),
            _ => false,
        }
    }

    /// Returns the REST API's data type for the JSON form of this kind.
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

    /// Converts a value of this kind to JSON text.
    #[inline]
    pub fn to_json(self, value: &[u8]) -> Cow<'_, [u8]> {
        if self.is_json() { value.into() } else { self.quoted(value) }
    }

    fn quoted(self, value: &[u8]) -> Cow<'_, [u8]> {
        if self.is_structure() {
            return structure::to_json(self, value).into();
        }
        match std::str::from_utf8(value) {
            Ok(text) if self == Self::Text => serde_json::Value::from(text).to_string().into_bytes().into(),
            _ => [b"\"", base64::encode(value).as_bytes(), b"\""].concat().into(),
        }
    }

    /// Converts JSON text to a value of this kind. Returns `None` if the JSON does not have the required form.
    pub fn from_json(self, json: &[u8]) -> Option<Cow<'_, [u8]>> {
        if self.is_json() {
            return Some(json.into());
        }
        if self.is_structure() {
            return self.members_from_json(json).ok().map(Cow::Owned);
        }
        let text: String = serde_json::from_slice(json).ok()?;
        Some(if self == Self::Text { text.into_bytes() } else { base64::decode(text.as_bytes())? }.into())
    }

    /// Converts JSON text to the encoded members of a structure of this kind.
    pub fn members_from_json(self, json: &[u8]) -> Result<Vec<u8>, StructureFault> {
        structure::from_json(self, json)
    }
}

impl From<DataType> for Kind {
    fn from(data_type: DataType) -> Self {
        Self::ALL[data_type as usize]
    }
}

/// The form in which a record stores its value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Form {
    /// The reference to the value's row in an external backend, if it has one.
    pub stub: Option<Stub>,
    /// Whether the value in memory is compressed or encrypted.
    pub is_sealed: bool,
}

impl From<Stub> for Form {
    fn from(stub: Stub) -> Self {
        Self { stub: Some(stub), is_sealed: false }
    }
}

/// A record's reference to the backend row that holds its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stub {
    /// The row's stamp, which consists of the range's epoch and a number that the primary never assigns twice.
    pub stamp: Version,
    /// The length of the value, in bytes.
    pub size: u64,
    /// Whether the value is in memory, in the backend, or in both.
    pub tier: Tier,
    /// The Unix time in milliseconds at which the first field of a hash expires, or zero. The fields must expire on time
    /// even if only the row has them.
    pub field_deadline_ms: u64,
}

impl Stub {
    /// Creates the stub of a row with this value.
    pub fn new(stamp: Version, tier: Tier, kind: Kind, value: &[u8]) -> Self {
        let field_deadline_ms = first_deadline(kind, value).unwrap_or(0);
        Self { stamp, size: value.len() as u64, tier, field_deadline_ms }
    }
}

/// The location of a value that has a backend row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// Only the backend has the value. The record is still charged as if the value were in memory.
    Backend,
    /// The backend has the value, and memory caches it until the capacity is needed. The record is charged for the
    /// memory that it uses.
    Both,
    /// The value is on a non-primary replica, which keeps it in memory only until it has written the row to its own
    /// disk. In all other respects this is like `Both`.
    Passing,
    /// Only memory has the value, because write-behind has not written the row yet.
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
                    _ => prop_assert_eq!(base64::decode(shown.as_bytes()).unwrap(), bytes),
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
