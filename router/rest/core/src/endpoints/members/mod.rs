//! `GET` and `POST /api/cache/members/{key}`: the members of hashes, sets, sorted sets and lists.
//!
//! Each request is translated into the Redis commands that the Redis port also runs, and their replies are translated
//! back into JSON.
//!
//! Reading order: `route` → `page` (reads) → `change`, `request` (writes) → `run` → `replies`.

mod change;
mod page;
mod replies;
mod request;
pub(super) mod route;
mod run;
pub(super) mod schemas;

use std::borrow::Cow;

use ringhold_model::key::{is_escaped, key_text};

use crate::{
    error::{ApiError, StructureError},
    json::write_string,
};

/// The type of a structure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Structure {
    Hash,
    Set,
    SortedSet,
    List,
}

impl Structure {
    const ALL: [Self; 4] = [Self::Hash, Self::Set, Self::SortedSet, Self::List];

    /// Returns the type's name in requests and responses.
    const fn as_str(self) -> &'static str {
        match self {
            Self::Hash => "hash",
            Self::Set => "set",
            Self::SortedSet => "sorted_set",
            Self::List => "list",
        }
    }

    /// Returns the name that Redis' `TYPE` reports for this type.
    const fn redis_type(self) -> &'static str {
        if matches!(self, Self::SortedSet) { "zset" } else { self.as_str() }
    }

    /// Returns the Redis command that counts the members of this type.
    const fn size_command(self) -> &'static str {
        match self {
            Self::Hash => "hlen",
            Self::Set => "scard",
            Self::SortedSet => "zcard",
            Self::List => "llen",
        }
    }
}

impl std::str::FromStr for Structure {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        Self::ALL.into_iter().find(|structure| structure.as_str() == text).ok_or(())
    }
}

/// Returns the error for a key whose `TYPE` is `found` instead of `wanted`.
fn wrong_type(found: &[u8], wanted: &str) -> ApiError {
    let found = match found {
        b"string" => "a plain value".into(),
        b"zset" => "a sorted_set".into(),
        other => format!("a {}", String::from_utf8_lossy(other)),
    };
    let detail = format!("The key holds {found}, not {wanted}; nothing was changed");
    ApiError::Structure { what: StructureError::WrongType, detail, index: None }
}

/// Appends a field, member or value as a JSON string. Bytes that are not UTF-8 are escaped like a binary key.
fn write_member(out: &mut Vec<u8>, bytes: &[u8]) {
    let text = std::str::from_utf8(bytes).ok().filter(|text| !is_escaped(text));
    write_string(out, &text.map_or_else(|| key_text(bytes), Cow::Borrowed));
}

/// Appends a number from a Redis reply. Infinite values are written as strings, because JSON cannot represent them.
fn write_score(out: &mut Vec<u8>, text: &[u8]) {
    if text.ends_with(b"inf") { write_member(out, text) } else { out.extend_from_slice(text) }
}
