//! The interface between commands and stored data.

use std::borrow::Cow;

use ringhold_model::{
    events::EventNames,
    structure::Edited,
    value::Kind,
    wire::{Edit, ItemRef, Pick, Ttl},
};

use crate::Error;

/// The keys of one database, as a command sees them.
///
/// A command writes each key at most once, and does not read it afterwards. Any method may fail with [`Error::INTERRUPTED`], which the command must pass on: the runner then
/// discards what the command has written and replied, and usually runs it again with more data. After any other error the writes stay, so a
/// command validates everything before its first write.
pub trait Keyspace {
    /// Returns the type, size and expiry of a key without reading its value.
    fn meta(&mut self, key: &[u8]) -> Result<Option<Meta>, Error>;

    /// Returns the value of a key that holds a string, in its stored form. Fails with [`Error::WRONG_TYPE`] on a structure.
    fn get(&mut self, key: &[u8]) -> Result<Option<Value<'_>>, Error>;

    /// Returns all the members that `pick` selects. A missing key has no members, not even placeholders for the names asked for. Fails with
    /// [`Error::WRONG_TYPE`] unless the key holds a structure of this kind.
    fn pick<'a>(&'a mut self, key: &[u8], kind: Kind, pick: &Pick<'a>) -> Result<Members<'a>, Error>;

    /// Stores a value, whatever the key holds.
    fn put(&mut self, key: &[u8], put: Put<'_>) -> Result<(), Error>;

    /// Changes members. The first member creates the structure, and removing the last one removes the key. The edit's `ttl` and `when` are
    /// ignored. Fails with [`Error::WRONG_TYPE`] if the key holds another kind.
    fn edit(&mut self, key: &[u8], edit: &Edit<'_>) -> Result<Edited, Error>;

    /// Changes the expiry of a key, if it exists.
    fn touch(&mut self, key: &[u8], expiry: Expiry) -> Result<(), Error>;

    /// Removes a key. Commands call this for a missing key too, because every removal ends a lease on the key.
    fn remove(&mut self, key: &[u8]) -> Result<(), Error>;

    /// Copies a key with its expiry, metadata and tags, into another database if one is named. Returns false, and changes nothing, if the
    /// source is missing, or if the destination exists and `replace` is not set.
    fn copy(&mut self, from: &[u8], to: &[u8], database: Option<i64>, replace: bool) -> Result<bool, Error>;

    /// Announces reads of several keys, so that a router can fetch them in one round trip instead of one after the other.
    fn prefetch(&mut self, _keys: &[&[u8]], _what: Prefetch) -> Result<(), Error> {
        Ok(())
    }

    /// Whether [`Keyspace::name_write`] should be called.
    fn wants_names(&self) -> bool {
        false
    }

    /// Gives the write just made its names for the change feed. The removal of a missing key is named too.
    fn name_write(&mut self, _names: EventNames) {}
}

/// The part of each key that a command is about to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prefetch {
    /// Only [`Keyspace::meta`].
    Meta,
    /// The value of each string, and the [`Meta`] of other keys.
    Strings,
    /// All members of each structure.
    Members,
}

/// The properties of a key, apart from its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    /// The type of the value.
    pub kind: Kind,
    /// The size of the stored value in bytes.
    pub size: u64,
    /// The remaining time to live in milliseconds; `None` if the key does not expire.
    pub ttl_ms: Option<u64>,
    /// The owner's wall clock when `ttl_ms` was measured, in milliseconds since 1970.
    pub now_ms: u64,
    /// The time of the last access by the same clock.
    pub accessed_at_ms: u64,
    /// The number of reads that found the key.
    pub access_count: u64,
}

impl Meta {
    /// The properties of a record that was read when its owner's wall clock showed `now_ms`.
    pub const fn of(item: &ItemRef<'_>, now_ms: u64) -> Self {
        let ItemRef { data_type: kind, size, ttl_ms, accessed_at_ms, access_count, .. } = *item;
        Self { kind, size, ttl_ms, now_ms, accessed_at_ms, access_count }
    }

    /// The moment at which the key expires, in milliseconds since 1970.
    pub fn expires_at_ms(&self) -> Option<u64> {
        self.ttl_ms.map(|ttl_ms| self.now_ms.saturating_add(ttl_ms))
    }
}

/// A string as it is stored: JSON text if it came over REST, raw bytes otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Value<'a> {
    /// The encoding of `stored`.
    pub kind: Kind,
    /// The stored bytes, which are never empty.
    pub stored: &'a [u8],
}

/// A value to store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Put<'a> {
    /// The type of the value.
    pub kind: Kind,
    /// The bytes to store, which are never empty. For a structure these are its [packed members](ringhold_model::members::append).
    pub stored: &'a [u8],
    /// When the key expires.
    pub expiry: Expiry,
    /// Whether this updates a string in place, keeping its metadata, tags and eviction strategy, instead of replacing the item.
    pub is_update: bool,
}

impl<'a> Put<'a> {
    /// A new item that holds these bytes.
    pub fn string(bytes: &'a [u8], expiry: Expiry) -> Self {
        let (kind, stored) = Kind::of(bytes);
        Self { kind, stored, expiry, is_update: false }
    }

    /// New bytes for a string that keeps everything else, its expiry included.
    pub fn update(bytes: &'a [u8]) -> Self {
        Self { is_update: true, ..Self::string(bytes, Expiry::Keep) }
    }
}

/// When a key expires after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// At the same moment as before. A new key does not expire.
    Keep,
    /// Never.
    Never,
    /// After this many milliseconds.
    After(u64),
    /// At this time on the owner's wall clock, in milliseconds since 1970.
    At(u64),
}

impl Expiry {
    /// The TTL that a write sends to a node. `None` for [`Expiry::Keep`].
    pub const fn ttl(self) -> Option<Ttl> {
        match self {
            Self::Keep => None,
            Self::Never => Some(Ttl::Never),
            Self::After(ttl_ms) => Some(Ttl::Millis(ttl_ms)),
            Self::At(end_ms) => Some(Ttl::Until(end_ms)),
        }
    }
}

/// A member of a structure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member<'a> {
    /// The field of a hash, or the member of a set or sorted set.
    pub name: &'a [u8],
    /// The value of a field, or an encoded score. It is owned if it had to be decrypted or decompressed.
    pub value: Cow<'a, [u8]>,
}

/// The result of [`Keyspace::pick`]. The fields are those of [`Found`](ringhold_model::wire::Found).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members<'a> {
    /// The number of members in the whole structure.
    pub length: u64,
    /// The number of members in the selected span.
    pub matches: u64,
    /// The number of members before the selected span.
    pub before: u64,
    /// The cursor of the next page; `None` after the last.
    pub next: Option<u64>,
    /// The selected members; `None` for a name that the structure does not have.
    pub members: Vec<Option<Member<'a>>>,
}

impl<'a> From<ringhold_model::wire::Found<'a>> for Members<'a> {
    fn from(found: ringhold_model::wire::Found<'a>) -> Self {
        let borrowed =
            |member: ringhold_model::members::Member<'a>| Member { name: member.name, value: member.value.into() };
        Self {
            length: found.length,
            matches: found.matches,
            before: found.before,
            next: found.next,
            members: found.members.into_iter().map(|member| member.map(borrowed)).collect(),
        }
    }
}
