//! The keyspace of commands that run in a router.
//!
//! Command functions are synchronous. When a command reads data that the buffer lacks, it is interrupted, the router
//! fetches the data, and the command runs again. Its changes are applied to the buffer only after it has run to
//! completion.

use std::collections::BTreeMap;

use bytes::Bytes;
use ringhold_commands::{Environment, Error, Expiry, Keyspace, Member, Members, Meta, Prefetch, Put, Reply, Value};
use ringhold_model::{
    Version,
    events::EventNames,
    key::key_text,
    structure::{DeadlineChange, Edited, Structure},
    value::Kind,
    wire::{Action, Edit, Fault, Found, Pick, Step, Ttl, decode, encode},
};

use super::{
    Abort, Command, KeyIndex,
    conditional::contention,
    entry::{Change, Content, Entry, Fetched, Need, Record},
    keys::Keys,
    write::{MemberChanges, Write},
};
use crate::cache::Failure;

/// The number of partial fetches of a structure after which the whole structure is fetched.
const PARTIAL_FETCHES_MAX: usize = 6;
/// The maximum number of bytes that a buffer fetches. A transaction under holds also stages its buffered writes when
/// they reach this size.
pub(super) const BYTES_MAX: usize = 256 << 20;

/// A request for a key's data that the buffer lacks. The command that needs it runs again once it has arrived.
#[derive(Clone, Debug)]
pub(super) struct Fetch {
    pub(super) key: KeyIndex,
    pub(super) need: Need,
    is_access: bool,
}

impl Fetch {
    /// Creates a fetch that does not count as an access.
    pub(super) const fn quiet(key: KeyIndex, need: Need) -> Self {
        Self { key, need, is_access: false }
    }

    /// Returns the read steps that perform this fetch on a held key. The first step returns the owner's clock, from
    /// which the router computes the record's exact expiry time.
    pub(super) fn steps(&self, counts_access: bool) -> impl Iterator<Item = Step<'_>> {
        let content = match &self.need {
            Need::Meta => self.is_access.then_some(Some(Pick::Count)),
            Need::Value => Some(None),
            Need::Members(pick) => Some(decode(pick).ok()),
        };
        let clock = Step::Read { pick: Some(Pick::Nothing), is_access: false };
        std::iter::once(clock)
            .chain(content.map(|pick| Step::Read { pick, is_access: self.is_access && counts_access }))
    }

    /// Returns the fetch as ordinary operations, for a transaction without holds.
    pub(super) fn actions(&self) -> impl Iterator<Item = Action<'_>> {
        self.steps(true).map(|step| match step {
            Step::Read { pick: Some(pick), .. } => Action::Pick(pick),
            _ if self.is_access => Action::Get,
            _ => Action::Peek,
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Buffer {
    entries: BTreeMap<KeyIndex, Entry>,
    /// The size of the fetched data.
    bytes: usize,
    /// The size of each record that a command has replaced, and their total.
    built: (BTreeMap<KeyIndex, usize>, usize),
}

impl Buffer {
    /// Runs a command and returns its changes, or the reads that it needs first.
    pub(super) fn try_run(
        &mut self,
        keys: &Keys,
        command: &Command<'_>,
        environment: Environment,
        reply: &mut Reply,
    ) -> Result<Vec<(KeyIndex, Change)>, Vec<Fetch>> {
        let now_ms = environment.now_ms;
        let mut view =
            View { entries: &mut self.entries, keys, command, now_ms, fetches: Vec::new(), changes: Vec::new() };
        match command.spec.run(&mut view, environment, &command.args, reply) {
            Ok(()) => Ok(view.changes),
            Err(_) => Err(view.fetches),
        }
    }

    pub(super) fn apply(&mut self, changes: Vec<(KeyIndex, Change)>) {
        for (key, change) in changes {
            let built = match &change {
                Change::Replace(record) => Some(record.as_ref().map_or(0, |record| record.meta.size as usize)),
                Change::Fields(fields) => Some(fields.size() as usize),
                _ => None,
            };
            if let Some(bytes) = built {
                self.built.1 = self.built.1 + bytes - self.built.0.insert(key, bytes).unwrap_or(0);
            }
            self.entries.entry(key).or_default().apply(change);
        }
    }

    /// Returns the keys whose records commands have replaced, each with the size of its new record.
    pub(super) fn built(&self) -> impl Iterator<Item = (KeyIndex, usize)> {
        self.built.0.iter().map(|(key, bytes)| (*key, *bytes))
    }

    /// Returns the total size of the records that commands have built.
    pub(super) const fn built_bytes(&self) -> usize {
        self.built.1
    }

    pub(super) fn absorb(&mut self, key: KeyIndex, fetched: Fetched) -> Result<(), Abort> {
        self.bytes += fetched.bytes();
        if self.bytes > BYTES_MAX {
            return Err(Abort::Failed(Failure::refused(Fault::ReplyFull { max: BYTES_MAX as u64 })));
        }
        if self.entries.entry(key).or_default().absorb(fetched) { Ok(()) } else { Err(Abort::Retry(contention())) }
    }

    /// Returns the version that a key had when it was read: `Some(None)` if it was missing, and `None` if it has not
    /// been read.
    pub(super) fn base(&self, key: KeyIndex) -> Option<Option<Version>> {
        self.entries.get(&key)?.base
    }

    /// Returns a key's record with the transaction's changes, if the key exists and has been read or written.
    pub(super) fn record(&self, key: KeyIndex) -> Option<&Record> {
        self.entries.get(&key)?.record.as_ref()?.as_ref()
    }

    /// Returns whether the buffer knows if a key exists.
    pub(super) fn knows(&self, key: KeyIndex) -> bool {
        self.entries.get(&key).is_some_and(|entry| entry.record.is_some())
    }

    /// Removes a key from the buffer. Returns its write and the event names of its changes, if it has changed.
    pub(super) fn take(&mut self, key: KeyIndex) -> Option<(Write, EventNames)> {
        let entry = self.entries.remove(&key)?;
        self.bytes -= entry.fetched.iter().map(Fetched::bytes).sum::<usize>();
        self.built.1 -= self.built.0.remove(&key).unwrap_or(0);
        Some((entry.write_under_hold()?, entry.names))
    }

    /// Returns the first keys in the buffer, in the order of their declaration.
    pub(super) fn first_keys(&self, count: usize) -> Vec<KeyIndex> {
        self.entries.keys().copied().take(count).collect()
    }

    /// Returns one write for each key that has changed.
    pub(super) fn writes(&self) -> Vec<(KeyIndex, Write)> {
        self.entries.iter().filter_map(|(key, entry)| Some((*key, entry.write()?))).collect()
    }

    /// Discards all changes. Fetched data is kept only for the keys for which `keeps` returns `true`.
    pub(super) fn reset(&mut self, keeps: impl Fn(KeyIndex) -> bool) {
        let Self { entries, .. } = std::mem::take(self);
        for (key, entry) in entries.into_iter().filter(|(key, _)| keeps(*key)) {
            entry.fetched.into_iter().for_each(|fetched| _ = self.absorb(key, fetched));
        }
    }
}

/// The buffer as one command sees it.
struct View<'a> {
    entries: &'a mut BTreeMap<KeyIndex, Entry>,
    keys: &'a Keys,
    command: &'a Command<'a>,
    now_ms: u64,
    fetches: Vec<Fetch>,
    changes: Vec<(KeyIndex, Change)>,
}

impl View<'_> {
    fn index(&self, key: &[u8]) -> Result<KeyIndex, Error> {
        self.index_in(self.command.namespace, key)
    }

    fn index_in(&self, namespace: &str, key: &[u8]) -> Result<KeyIndex, Error> {
        self.keys
            .find(namespace, &key_text(key))
            .ok_or(Error::of("ERR the command uses a key that it does not declare"))
    }

    fn interrupt(&mut self, key: KeyIndex, need: Need) -> Error {
        let entry = self.entries.entry(key).or_default();
        let is_whole = entry.needs_whole || entry.fetched.len() >= PARTIAL_FETCHES_MAX;
        let (spec, args) = (self.command.spec, &self.command.args[..]);
        // The sources of `COPY` or `SUNIONSTORE` are read, and nothing else would mark them as used.
        let is_source = || {
            let takes_data = spec.moves_data || spec.blocking.is_some() || spec.name.ends_with("pop");
            spec.is_access && !takes_data && !matches!(need, Need::Meta) && spec.keys.of(args).nth(1).is_some()
        };
        let is_access = entry.fetched.is_empty() && (spec.is_lookup(args) || is_source());
        self.fetches.push(Fetch { key, need: if is_whole { Need::Value } else { need }, is_access });
        Error::INTERRUPTED
    }

    /// Interrupts the command so that the router fetches `need`. Does nothing if the key is known to be missing, or if
    /// `has` returns `true` for its buffered record.
    fn require(
        &mut self,
        key: KeyIndex,
        need: impl FnOnce() -> Need,
        has: impl FnOnce(&Record) -> bool,
    ) -> Result<(), Error> {
        match self.entries.get(&key).and_then(|entry| entry.record.as_ref()) {
            Some(record) if record.as_ref().is_none_or(has) => Ok(()),
            _ => Err(self.interrupt(key, need())),
        }
    }

    /// Returns the record of a key for which [`View::require`] has succeeded.
    fn record(&mut self, key: KeyIndex) -> Option<&mut Record> {
        self.entries.get_mut(&key)?.record.as_mut()?.as_mut()
    }

    fn new_record(&self, kind: Kind, content: Content, size: u64) -> Record {
        let meta = Meta { kind, size, ttl_ms: None, now_ms: self.now_ms, accessed_at_ms: self.now_ms, access_count: 0 };
        Record {
            meta,
            ttl: Ttl::Never,
            metadata: None,
            strategy: None,
            content,
            has_field_ttls: false,
            created_at_ms: None,
        }
    }

    /// Returns whether a key is known to hold a hash whose fields may have TTLs.
    fn has_field_ttls(&mut self, key: KeyIndex) -> bool {
        self.record(key).is_some_and(|record| record.has_field_ttls)
    }

    /// Returns all fields of a hash, which are none if the key is missing.
    fn whole_hash(&mut self, key: KeyIndex) -> Result<Structure, Error> {
        self.require(key, || Need::Value, |record| is_whole(record) || record.meta.kind != Kind::Hash)?;
        let Some(record) = self.record(key) else { return Ok(Structure::default()) };
        record.parse();
        match &record.content {
            Content::Structure(hash) if record.meta.kind == Kind::Hash => Ok(hash.clone()),
            _ => Err(Error::WRONG_TYPE),
        }
    }

    /// Edits a hash whose fields have or get TTLs.
    fn edit_whole(
        &mut self,
        key: KeyIndex,
        edit: &Edit<'_>,
        deadlines: &[DeadlineChange<'_>],
    ) -> Result<Edited, Error> {
        let mut hash = self.whole_hash(key)?;
        let (is_new, edited) = (hash.is_empty(), hash.edit_with_deadlines(edit, deadlines));
        let change = match hash.size() {
            0 => Change::Replace(None),
            _ if edited == Edited::default() => return Ok(edited),
            size if is_new => {
                let record = self.new_record(Kind::Hash, Content::Structure(hash), size);
                Change::Replace(Some(Record { has_field_ttls: true, ..record }))
            }
            _ => Change::Fields(hash),
        };
        self.changes.push((key, change));
        Ok(edited)
    }
}

pub(super) const fn is_whole(record: &Record) -> bool {
    !matches!(record.content, Content::Partial(_))
}

impl Keyspace for View<'_> {
    fn meta(&mut self, key: &[u8]) -> Result<Option<Meta>, Error> {
        let key = self.index(key)?;
        self.require(key, || Need::Meta, |_| true)?;
        Ok(self.record(key).map(|record| record.meta))
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Value<'_>>, Error> {
        let key = self.index(key)?;
        self.require(key, || Need::Value, |record| is_whole(record) || record.meta.kind.is_structure())?;
        match self.record(key) {
            Some(Record { meta, content: Content::Stored(stored), .. }) if !meta.kind.is_structure() => {
                Ok(Some(Value { kind: meta.kind, stored }))
            }
            Some(_) => Err(Error::WRONG_TYPE),
            None => Ok(None),
        }
    }

    fn pick<'a>(&'a mut self, key: &[u8], kind: Kind, pick: &Pick<'a>) -> Result<Members<'a>, Error> {
        let key = self.index(key)?;
        let encoded = || Bytes::from(encode(pick).unwrap_or_default());
        let is_by_name = matches!(pick, Pick::Named(_) | Pick::Count | Pick::Nothing);
        // The owner does not know about the member changes in this buffer, which shift the members' positions. So
        // selecting members by position requires fetching the whole structure.
        let is_shifted = !is_by_name && self.entries.get(&key).is_some_and(Entry::has_member_changes);
        // Fields may expire between two partial fetches, which would then contradict each other.
        let needs_whole = is_shifted || self.has_field_ttls(key);
        let has = |record: &Record| match (&record.content, pick) {
            _ if record.meta.kind != kind => true,
            (Content::Partial(_), _) if record.has_field_ttls => false,
            (Content::Partial(partial), Pick::Named(names)) => {
                partial.length.is_some() && names.iter().all(|name| partial.members.contains_key(*name))
            }
            (Content::Partial(partial), _) if is_by_name => partial.length.is_some(),
            (Content::Partial(partial), _) => partial.picks.iter().any(|(known, _)| *known == encoded()),
            _ => true,
        };
        self.require(key, || if needs_whole { Need::Value } else { Need::Members(encoded()) }, has)?;
        let Some(record) = self.record(key) else { return Ok(Members::default()) };
        if record.meta.kind != kind {
            return Err(Error::WRONG_TYPE);
        }
        record.parse();
        let partial = match &record.content {
            Content::Structure(structure) => return Ok(structure.pick(pick, usize::MAX).into()),
            Content::Partial(partial) => partial,
            Content::Stored(_) => return Err(Error::WRONG_TYPE),
        };
        let mut members = Members { length: partial.length.unwrap_or(0), ..Members::default() };
        if let Pick::Named(names) = pick {
            let named = |name: &&'a [u8]| Some(Member { name, value: partial.members.get(*name)?.as_deref()?.into() });
            members.members = names.iter().map(named).collect();
        } else if let Some((_, result)) = partial.picks.iter().find(|(known, _)| !is_by_name && *known == encoded()) {
            members = Found::read(result).map_err(|_| Error::new(Fault::Malformed))?.into();
        }
        Ok(members)
    }

    fn put(&mut self, key: &[u8], put: Put<'_>) -> Result<(), Error> {
        let key = self.index(key)?;
        let mut new =
            self.new_record(put.kind, Content::Stored(Bytes::copy_from_slice(put.stored)), put.stored.len() as u64);
        if put.is_update || put.expiry == Expiry::Keep {
            self.require(key, || Need::Meta, |_| true)?;
            if let Some(old) = self.record(key) {
                (new.ttl, new.meta.ttl_ms, new.meta.now_ms) = (old.ttl, old.meta.ttl_ms, old.meta.now_ms);
                if put.is_update {
                    (new.metadata, new.strategy) = (old.metadata.clone(), old.strategy);
                    new.meta.access_count = old.meta.access_count;
                    new.created_at_ms = old.created_at_ms.filter(|_| put.expiry == Expiry::Keep);
                }
            }
        }
        new.set_expiry(put.expiry);
        self.changes.push((key, Change::Replace(Some(new))));
        Ok(())
    }

    fn edit(&mut self, key: &[u8], edit: &Edit<'_>) -> Result<Edited, Error> {
        let names: Vec<&[u8]> = edit.remove.iter().copied().chain(edit.put.iter().map(|member| member.name)).collect();
        let found = self.pick(key, edit.kind, &Pick::Named(names))?;
        let (length, mut before) =
            (found.length, found.members.iter().map(|member| member.as_ref().map(|member| &*member.value)));
        let (mut members, mut edited) = (MemberChanges::new(), Edited::default());
        let removals = edit.remove.iter().map(|name| (*name, None));
        for (name, value) in removals.chain(edit.put.iter().map(|member| (member.name, Some(member.value)))) {
            let stored = before.next().flatten();
            match (members.get(name).map_or(stored, Option::as_deref), value) {
                (old, new) if old == new => continue,
                (None, _) => edited.added += 1,
                (_, None) => edited.removed += 1,
                _ => edited.changed += 1,
            }
            members.insert(Bytes::copy_from_slice(name), value.map(Bytes::copy_from_slice));
        }
        let key = self.index(key)?;
        if self.has_field_ttls(key) {
            return self.edit_whole(key, edit, &[]);
        }
        if length == 0 {
            let mut structure = Structure::default();
            structure.edit(edit);
            let (size, is_empty) = (structure.size(), structure.is_empty());
            let record = self.new_record(edit.kind, Content::Structure(structure), size);
            self.changes.push((key, Change::Replace((!is_empty).then_some(record))));
        } else if !members.is_empty() {
            self.changes
                .push((key, Change::Members(members, length + u64::from(edited.added) - u64::from(edited.removed))));
        }
        Ok(edited)
    }

    fn deadlines(&mut self, key: &[u8], fields: &[&[u8]]) -> Result<Vec<Option<u64>>, Error> {
        let key = self.index(key)?;
        self.require(key, || Need::Meta, |_| true)?;
        let hash = if self.has_field_ttls(key) { self.whole_hash(key)? } else { Structure::default() };
        Ok(fields.iter().map(|field| hash.deadline(field)).collect())
    }

    fn edit_with_deadlines(
        &mut self,
        key: &[u8],
        edit: &Edit<'_>,
        deadlines: &[DeadlineChange<'_>],
    ) -> Result<Edited, Error> {
        if deadlines.is_empty() { self.edit(key, edit) } else { self.edit_whole(self.index(key)?, edit, deadlines) }
    }

    fn touch(&mut self, key: &[u8], expiry: Expiry) -> Result<(), Error> {
        let key = self.index(key)?;
        self.require(key, || Need::Meta, |_| true)?;
        self.changes.push((key, Change::Touch(expiry)));
        Ok(())
    }

    fn remove(&mut self, key: &[u8]) -> Result<(), Error> {
        self.changes.push((self.index(key)?, Change::Replace(None)));
        Ok(())
    }

    fn copy(&mut self, from: &[u8], to: &[u8], database: Option<i64>, replace: bool) -> Result<bool, Error> {
        let namespace = match database {
            Some(_) => self.command.copy_namespace.ok_or(Error::of("ERR DB index is out of range"))?,
            None => self.command.namespace,
        };
        let (from, to) = (self.index(from)?, self.index_in(namespace, to)?);
        if from == to {
            return Err(Error::of("ERR source and destination objects are the same"));
        }
        let has_destination = if replace { Ok(()) } else { self.require(to, || Need::Meta, |_| true) };
        self.require(from, || Need::Value, is_whole).and(has_destination)?;
        let is_taken = !replace && self.record(to).is_some();
        let Some(mut record) = self.record(from).filter(|_| !is_taken).cloned() else { return Ok(false) };
        record.created_at_ms = None;
        if let (Ttl::Until(until_ms), Some(ttl_ms)) = (record.ttl, record.meta.ttl_ms) {
            record.ttl = Ttl::Copied { until_ms, ttl_ms };
        }
        self.changes.push((to, Change::Replace(Some(record))));
        Ok(true)
    }

    fn prefetch(&mut self, keys: &[&[u8]], what: Prefetch) -> Result<(), Error> {
        let mut keys = keys.iter().map(|key| self.index(key)).collect::<Result<Vec<_>, _>>()?;
        keys.sort_unstable();
        keys.dedup();
        let has = |record: &Record| match what {
            Prefetch::Meta => true,
            Prefetch::Strings => is_whole(record) || record.meta.kind.is_structure(),
            Prefetch::Members => is_whole(record) || !record.meta.kind.is_structure(),
        };
        let need = || if what == Prefetch::Meta { Need::Meta } else { Need::Value };
        keys.into_iter().map(|key| self.require(key, need, has)).fold(Ok(()), Result::and)
    }

    /// Always asks commands to name their writes for the change feed, because a router does not know whether the feed
    /// has listeners.
    fn wants_names(&self) -> bool {
        true
    }

    fn name_write(&mut self, names: EventNames) {
        if let Some((key, _)) = self.changes.last() {
            self.changes.push((*key, Change::Name(names)));
        }
    }
}
