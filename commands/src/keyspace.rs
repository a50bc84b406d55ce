//! The interface between commands and stored data.

use std::borrow::Cow;

use ringhold_model::{
    events::EventNames,
    structure::{DeadlineChange, Edited},
    value::Kind,
    wire::{Edit, ItemRef, Pick, Ttl},
};

use crate::Error;

/// The keys of one database, as a command sees them.
///
/// A command writes each key at most once, and does not read it afterwards. Any method may fail with
/// [`Error::INTERRUPTED`], which the command must propagate. The caller then discards the command's writes and reply,
/// and usually retries it with more data. After any other error the writes are kept, so a command validates everything
/// before its first write.
pub trait Keyspace {
    /// Returns the type, size and expiry of a key without reading its value.
    fn meta(&mut self, key: &[u8]) -> Result<Option<Meta>, Error>;

    /// Returns the value of a key that holds a string, in its stored form. Fails with [`Error::WRONG_TYPE`] on a structure.
    fn get(&mut self, key: &[u8]) -> Result<Option<Value<'_>>, Error>;

    /// Returns all the members that `pick` selects. A missing key has no members, not even `None` entries for the
    /// requested names. Fails with [`Error::WRONG_TYPE`] unless the key holds a structure of this kind.
    fn pick<'a>(&'a mut self, key: &[u8], kind: Kind, pick: &Pick<'a>) -> Result<Members<'a>, Error>;

    /// Stores a value, replacing any existing value of any type.
    fn put(&mut self, key: &[u8], put: Put<'_>) -> Result<(), Error>;

    /// Overwrites the bytes of a string from `offset` on, and keeps the item's expiry and metadata. A string that is
    /// shorter than `offset`, or missing, is padded with zeros. `bytes` is not empty.
    fn patch(&mut self, key: &[u8], offset: usize, bytes: &[u8]) -> Result<(), Error> {
        let value = Value::patched(self.get(key)?, offset, bytes);
        self.put(key, Put::update(&value))
    }

    /// Changes members of a structure. Adding the first member creates the structure, and removing the last one removes
    /// the key. The edit's `ttl` and `when` are ignored, and a hash field that is stored loses its TTL. Fails with
    /// [`Error::WRONG_TYPE`] if the key holds another kind.
    fn edit(&mut self, key: &[u8], edit: &Edit<'_>) -> Result<Edited, Error>;

    /// Returns the Unix time in milliseconds at which each of these fields of a hash expires. It is `None` for a field
    /// that has no TTL or does not exist.
    fn deadlines(&mut self, _key: &[u8], fields: &[&[u8]]) -> Result<Vec<Option<u64>>, Error> {
        Ok(vec![None; fields.len()])
    }

    /// Like [`Keyspace::edit`] on a hash, and then changes the deadlines of fields, in the same write.
    fn edit_with_deadlines(
        &mut self,
        key: &[u8],
        edit: &Edit<'_>,
        deadlines: &[DeadlineChange<'_>],
    ) -> Result<Edited, Error> {
        match deadlines {
            [] => self.edit(key, edit),
            _ => Err(Error::of("ERR this keyspace has no TTLs on hash fields")),
        }
    }

    /// Changes the expiry of a key, if it exists.
    fn touch(&mut self, key: &[u8], expiry: Expiry) -> Result<(), Error>;

    /// Removes a key. Commands call this for a missing key too, because a delete also cancels any claim (a lease, in
    /// the API) on the key.
    fn remove(&mut self, key: &[u8]) -> Result<(), Error>;

    /// Copies a key with its expiry, metadata and tags, into another database if one is named. Returns false, and changes nothing, if the
    /// source is missing, or if the destination exists and `replace` is not set.
    fn copy(&mut self, from: &[u8], to: &[u8], database: Option<i64>, replace: bool) -> Result<bool, Error>;

    /// Announces reads of several keys, so that a router can fetch them in one round trip instead of one after the other.
    fn prefetch(&mut self, _keys: &[&[u8]], _what: Prefetch) -> Result<(), Error> {
        Ok(())
    }

    /// Returns whether commands should call [`Keyspace::name_write`].
    fn wants_names(&self) -> bool {
        false
    }

    /// Sets the keyspace notification names, such as `hset`, that the change feed reports for the preceding write. This
    /// is also called after a delete of a key that did not exist.
    fn name_write(&mut self, _names: EventNames) {}
}

/// The part of each key that a command is about to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prefetch {
    /// Only the [`Meta`] of each key.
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
    /// The remaining TTL in milliseconds, or `None` if the key does not expire.
    pub ttl_ms: Option<u64>,
    /// The primary's Unix time in milliseconds when `ttl_ms` was measured.
    pub now_ms: u64,
    /// The Unix time of the last access in milliseconds, by the primary's clock.
    pub accessed_at_ms: u64,
    /// The number of reads that found the key.
    pub access_count: u64,
}

impl Meta {
    /// Returns the properties of a record that its primary read at the Unix time `now_ms`.
    pub const fn of(item: &ItemRef<'_>, now_ms: u64) -> Self {
        let ItemRef { data_type: kind, size, ttl_ms, accessed_at_ms, access_count, .. } = *item;
        Self { kind, size, ttl_ms, now_ms, accessed_at_ms, access_count }
    }

    /// Returns the Unix time in milliseconds at which the key expires, if it has a TTL.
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
    /// The key's expiry after the write.
    pub expiry: Expiry,
    /// Whether the write changes only the value of an existing string, and keeps the item's metadata, tags and eviction
    /// strategy. Otherwise it replaces the whole item.
    pub is_update: bool,
}

impl<'a> Put<'a> {
    /// Creates a write that replaces the item with a string of these bytes.
    pub fn string(bytes: &'a [u8], expiry: Expiry) -> Self {
        let (kind, stored) = Kind::of(bytes);
        Self { kind, stored, expiry, is_update: false }
    }

    /// Creates a write that changes a string's bytes and keeps everything else, including its expiry.
    pub fn update(bytes: &'a [u8]) -> Self {
        Self { is_update: true, ..Self::string(bytes, Expiry::Keep) }
    }
}

/// The expiry that a write gives a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// An existing key keeps its expiry, and a new key does not expire.
    Keep,
    /// The key does not expire.
    Never,
    /// The key expires after this many milliseconds.
    After(u64),
    /// The key expires at this Unix time in milliseconds, by the primary's clock.
    At(u64),
}

impl Expiry {
    /// Converts this to the TTL that a write sends to a node. Returns `None` for [`Expiry::Keep`].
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
