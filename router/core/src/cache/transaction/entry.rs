//! The buffered state of one key in a transaction: the parts that the router has fetched, and the transaction's changes
//! on top of them.

use std::collections::HashMap;

use bytes::Bytes;
use ringhold_commands::{Expiry, Meta};
use ringhold_model::{
    Version,
    config::Strategy,
    events::EventNames,
    structure::Structure,
    wire::{Fault, Found, History, Pick, Ttl, decode},
};

use super::write::{MemberChanges, Write, edit_of};
use crate::cache::{Failure, OwnedOutcome, wall_ms};

/// The part of a key that a command needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Meta,
    /// The whole value, or all members.
    Value,
    /// The members that an encoded [`Pick`] selects.
    Members(Bytes),
}

/// The response to a fetch.
#[derive(Clone, Debug)]
pub(super) struct Fetched {
    need: Need,
    /// The record's metadata, its version, and the value or members that were fetched. `None` if the key is missing.
    found: Option<(Record, Version, Bytes)>,
}

impl Fetched {
    /// Returns the response for a key that is missing.
    pub(super) const fn missing() -> Self {
        Self { need: Need::Value, found: None }
    }

    /// Combines the outcomes of a fetch's reads. The first outcome contains the owner's clock and the record's size,
    /// and the last contains the content.
    pub(super) fn of(need: Need, mut outcomes: Vec<OwnedOutcome>) -> Result<Self, Failure> {
        let words = match outcomes.first() {
            Some(OwnedOutcome::Hit(item)) => item.value.clone(),
            Some(OwnedOutcome::Failed(failure)) => return Err(failure.clone()),
            _ => Bytes::new(),
        };
        let mut words = words.as_chunks().0.iter().copied().map(u64::from_le_bytes);
        let item = match outcomes.pop() {
            Some(OwnedOutcome::Hit(item)) => item,
            Some(OwnedOutcome::Miss) => return Ok(Self { need, found: None }),
            Some(OwnedOutcome::Failed(failure)) => return Err(failure),
            _ => return Err(Failure::refused(Fault::Malformed)),
        };
        let meta = Meta::of(&item.borrow(), words.next().unwrap_or_else(wall_ms));
        let record = Record {
            meta: Meta { size: words.next().unwrap_or(meta.size), ..meta },
            ttl: meta.expires_at_ms().map_or(Ttl::Never, Ttl::Until),
            metadata: item.metadata,
            strategy: Some(item.strategy),
            content: Content::default(),
            has_field_ttls: words.next().is_some(),
            created_at_ms: Some(item.created_at_ms),
        };
        Ok(Self { need, found: Some((record, item.version, item.value)) })
    }

    /// Clears the record's strategy if it equals the namespace's default, so that a rewritten record still follows the
    /// configuration.
    pub(super) fn without_strategy(mut self, default: Strategy) -> Self {
        if let Some((record, ..)) = &mut self.found {
            record.strategy.take_if(|strategy| *strategy == default);
        }
        self
    }

    pub(super) fn bytes(&self) -> usize {
        self.found.as_ref().map_or(0, |(.., bytes)| bytes.len())
    }
}

#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) meta: Meta,
    /// The TTL to send if the record is written whole.
    pub(super) ttl: Ttl,
    pub(super) metadata: Option<Bytes>,
    pub(super) strategy: Option<Strategy>,
    pub(super) content: Content,
    /// Whether the record is a hash whose fields may have TTLs. Such a hash is fetched and written whole, because an
    /// edit cannot carry deadlines.
    pub(super) has_field_ttls: bool,
    /// The creation time of the stored item, as long as commands have only updated that item and not replaced it.
    pub(super) created_at_ms: Option<u64>,
}

#[derive(Clone, Debug)]
pub(super) enum Content {
    /// The value has not been fetched, apart from some members.
    Partial(Box<Partial>),
    /// A string, or the packed members of a structure.
    Stored(Bytes),
    Structure(Structure),
}

impl Default for Content {
    fn default() -> Self {
        Self::Partial(Box::default())
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Partial {
    /// The number of members, with this transaction's changes.
    pub(super) length: Option<u64>,
    /// The members whose values, or absence, are known, with this transaction's changes.
    pub(super) members: HashMap<Bytes, Option<Bytes>>,
    /// The member selections ([`Pick`]s) that have been fetched, each with its result, both encoded. They are valid
    /// until the transaction first changes a member.
    pub(super) picks: Vec<(Bytes, Bytes)>,
}

impl Record {
    /// Parses a structure that was fetched or stored whole.
    pub(super) fn parse(&mut self) {
        if let Content::Stored(bytes) = &self.content
            && self.meta.kind.is_structure()
        {
            self.content = Content::Structure(Structure::read(self.meta.kind, bytes).unwrap_or_default());
        }
    }

    pub(super) fn set_expiry(&mut self, expiry: Expiry) {
        let Some(ttl) = expiry.ttl() else { return };
        self.ttl = ttl;
        self.meta.ttl_ms = match expiry {
            Expiry::After(ttl_ms) => Some(ttl_ms),
            Expiry::At(end_ms) => Some(end_ms.saturating_sub(self.meta.now_ms)),
            Expiry::Keep | Expiry::Never => None,
        };
    }
}

/// A change that a command makes to a key.
#[derive(Debug)]
pub(super) enum Change {
    /// Stores this record whole, or removes the key.
    Replace(Option<Record>),
    /// Changes members of an existing structure. The number is the structure's resulting length.
    Members(MemberChanges, u64),
    /// Replaces the fields of an existing hash, some of which have or had TTLs.
    Fields(Structure),
    Touch(Expiry),
    /// Attaches the event names for the change feed to the preceding change.
    Name(EventNames),
}

#[derive(Debug, Default)]
pub(super) struct Entry {
    /// The key's version when it was read from its primary, or `Some(None)` if the key was missing. `None` if it has
    /// not been read.
    pub(super) base: Option<Option<Version>>,
    /// The record with this transaction's changes, or `Some(None)` if the key is missing. `None` if that is not known.
    pub(super) record: Option<Option<Record>>,
    /// The data that has been fetched for this key so far. It is kept so that the transaction's changes can be undone.
    pub(super) fetched: Vec<Fetched>,
    /// Whether a fetch of selected members returned only some of them, so that the structure has to be fetched whole.
    pub(super) needs_whole: bool,
    /// The event names of the changes, for the change feed.
    pub(super) names: EventNames,
    is_replaced: bool,
    is_touched: bool,
    members: MemberChanges,
}

impl Entry {
    pub(super) fn has_member_changes(&self) -> bool {
        !self.members.is_empty()
    }

    /// Adds a fetch response. Returns `false` if the key's version differs from that in earlier responses.
    pub(super) fn absorb(&mut self, fetched: Fetched) -> bool {
        let version = fetched.found.as_ref().map(|(_, version, _)| *version);
        if *self.base.get_or_insert(version) != version {
            return false;
        }
        let record = self.record.get_or_insert_with(|| fetched.found.as_ref().map(|(record, ..)| record.clone()));
        if let (Some(record), Some((.., bytes))) = (record, &fetched.found) {
            match (&fetched.need, &mut record.content) {
                (Need::Value, Content::Partial(_)) => {
                    record.content = Content::Stored(bytes.clone());
                    if !self.members.is_empty() {
                        edit(record, &self.members);
                    }
                }
                (Need::Members(pick), Content::Partial(partial)) if record.meta.kind.is_structure() => {
                    self.needs_whole |= partial.absorb(pick, bytes).is_none();
                }
                _ => {}
            }
        }
        self.fetched.push(fetched);
        true
    }

    pub(super) fn apply(&mut self, change: Change) {
        match (change, self.record.as_mut().and_then(Option::as_mut)) {
            (Change::Replace(record), _) => {
                self.record = Some(record.filter(|record| record.meta.ttl_ms != Some(0) || record.ttl == Ttl::Never));
                (self.is_replaced, self.members) = (true, MemberChanges::new());
            }
            (Change::Name(names), _) => self.names = self.names.then(names),
            (Change::Members(_, 0), _) => self.apply(Change::Replace(None)),
            (Change::Members(members, length), Some(record)) => {
                edit(record, &members);
                if let Content::Partial(partial) = &mut record.content {
                    partial.length = Some(length);
                    partial.members.extend(members.clone());
                    partial.picks.clear();
                }
                if !self.is_replaced {
                    self.members.extend(members);
                }
            }
            (Change::Fields(fields), Some(record)) => {
                (record.meta.size, record.has_field_ttls) = (fields.size(), true);
                record.content = Content::Structure(fields);
                (self.is_replaced, self.members) = (true, MemberChanges::new());
            }
            (Change::Touch(expiry), Some(record)) => {
                record.set_expiry(expiry);
                self.is_touched = true;
            }
            (_, None) => {}
        }
    }

    /// Like [`Entry::write`], for a held key. An updated item keeps its history and its stale window, as it would if the
    /// commands had run at its owner.
    pub(super) fn write_under_hold(&self) -> Option<Write> {
        let mut write = self.write()?;
        if let (Write::Put { ttl, history, .. }, Some(Some(record))) = (&mut write, &self.record)
            && let Some(created_at_ms) = record.created_at_ms
        {
            let Meta { now_ms: accessed_at_ms, access_count, .. } = record.meta;
            *history = Some(History { created_at_ms, accessed_at_ms, access_count });
            if !self.is_touched {
                *ttl = Ttl::Never.or_keep();
            }
        }
        Some(write)
    }

    /// Returns the single write that applies all changes.
    pub(super) fn write(&self) -> Option<Write> {
        let Some(record) = self.record.as_ref()? else { return self.is_replaced.then_some(Write::Remove) };
        let (kind, ttl) = (record.meta.kind, record.ttl);
        let put = |value| {
            Some(Write::Put {
                kind,
                value,
                metadata: record.metadata.clone(),
                strategy: record.strategy,
                ttl,
                history: None,
            })
        };
        match &record.content {
            Content::Stored(bytes) if self.is_replaced => put(bytes.clone()),
            Content::Structure(structure) if self.is_replaced => put(structure.value().into()),
            _ if self.members.is_empty() => self.is_touched.then_some(Write::Touch(ttl)),
            _ => Some(Write::Edit { kind, members: self.members.clone(), ttl: self.is_touched.then_some(ttl) }),
        }
    }
}

/// Applies member changes to a record, if its whole structure is buffered.
fn edit(record: &mut Record, members: &MemberChanges) {
    record.parse();
    if let Content::Structure(structure) = &mut record.content {
        structure.edit(&edit_of(record.meta.kind, members));
    }
}

impl Partial {
    /// Adds the members that the owner returned for an encoded [`Pick`]. Returns `None` if the response was cut short.
    fn absorb(&mut self, encoded: &Bytes, result: &Bytes) -> Option<()> {
        let (pick, found) = (decode::<Pick<'_>>(encoded).ok()?, Found::read(result).ok()?);
        found.is_complete(&pick).then_some(())?;
        self.length.get_or_insert(found.length);
        for member in found.members.iter().flatten() {
            self.members.entry(result.slice_ref(member.name)).or_insert(Some(result.slice_ref(member.value)));
        }
        match pick {
            Pick::Named(names) => {
                names.into_iter().for_each(|name| _ = self.members.entry(encoded.slice_ref(name)).or_insert(None))
            }
            _ => self.picks.push((encoded.clone(), result.clone())),
        }
        Some(())
    }
}
