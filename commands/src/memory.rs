//! A keyspace in plain memory, for testing commands and scripts without a cluster.

use std::collections::BTreeMap;

use ringhold_model::{
    structure::{DeadlineChange, Edited, Structure},
    value::Kind,
    wire::{Edit, Pick},
};

use crate::{Environment, Error, Expiry, Keyspace, Members, Meta, Put, Value};

/// The number of databases, as in Redis.
const DATABASES: i64 = 16;

/// An in-memory [`Keyspace`] with a manually set clock. It has no limits, claims or access statistics.
#[derive(Clone, Debug, Default)]
pub struct MemoryKeyspace {
    /// The current Unix time in milliseconds.
    pub now_ms: u64,
    /// The selected database.
    pub database: i64,
    records: BTreeMap<(i64, Vec<u8>), Record>,
}

#[derive(Clone, Debug)]
struct Record {
    kind: Kind,
    content: Content,
    expires_at_ms: Option<u64>,
}

#[derive(Clone, Debug)]
enum Content {
    String(Vec<u8>),
    Structure(Structure),
}

impl MemoryKeyspace {
    /// Creates an empty keyspace whose clock is set to `now_ms`.
    pub fn new(now_ms: u64) -> Self {
        Self { now_ms, ..Self::default() }
    }

    /// Returns an environment with this keyspace's time, a fixed seed and the default size limit of 1 MiB.
    pub const fn environment(&self) -> Environment {
        Environment { now_ms: self.now_ms, seed: 0, value_bytes_max: 1 << 20 }
    }

    /// Returns the live keys of the selected database, in byte order.
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        let records =
            self.records.iter().filter(|((database, _), record)| *database == self.database && self.is_live(record));
        records.map(|((_, key), _)| key.as_slice())
    }

    fn is_live(&self, record: &Record) -> bool {
        let is_emptied =
            matches!(&record.content, Content::Structure(hash) if hash.due_count(self.now_ms) == hash.len());
        record.expires_at_ms.is_none_or(|at_ms| at_ms > self.now_ms) && !is_emptied
    }

    /// Removes the expired fields of a hash, unless they are all that it has.
    fn expire_fields(&mut self, key: &[u8]) {
        let now_ms = self.now_ms;
        if let Some(Record { content: Content::Structure(hash), .. }) =
            self.records.get_mut(&(self.database, key.to_vec()))
            && (1..hash.len()).contains(&hash.due_count(now_ms))
        {
            let former = hash.clone();
            hash.edit(&former.removal_of_due(now_ms, usize::MAX));
        }
    }

    fn record_in(&self, database: i64, key: &[u8]) -> Option<&Record> {
        self.records.get(&(database, key.to_vec())).filter(|record| self.is_live(record))
    }

    fn record(&self, key: &[u8]) -> Option<&Record> {
        self.record_in(self.database, key)
    }

    fn structure(&mut self, key: &[u8], kind: Kind) -> Result<Option<&Structure>, Error> {
        self.expire_fields(key);
        let Some(record) = self.record(key) else { return Ok(None) };
        match &record.content {
            Content::Structure(structure) if record.kind == kind => Ok(Some(structure)),
            _ => Err(Error::WRONG_TYPE),
        }
    }

    fn store(&mut self, key: &[u8], kind: Kind, content: Content, expiry: Expiry) {
        let expires_at_ms = match expiry {
            Expiry::Keep => self.record(key).and_then(|record| record.expires_at_ms),
            Expiry::Never => None,
            Expiry::After(ttl_ms) => Some(self.now_ms.saturating_add(ttl_ms)),
            Expiry::At(at_ms) => Some(at_ms),
        };
        self.records.insert((self.database, key.to_vec()), Record { kind, content, expires_at_ms });
    }
}

impl Keyspace for MemoryKeyspace {
    fn meta(&mut self, key: &[u8]) -> Result<Option<Meta>, Error> {
        Ok(self.record(key).map(|record| Meta {
            kind: record.kind,
            size: match &record.content {
                Content::String(stored) => stored.len() as u64,
                Content::Structure(structure) => structure.size(),
            },
            ttl_ms: record.expires_at_ms.map(|at_ms| at_ms - self.now_ms),
            now_ms: self.now_ms,
            accessed_at_ms: self.now_ms,
            access_count: 0,
        }))
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Value<'_>>, Error> {
        let Some(record) = self.record(key) else { return Ok(None) };
        match &record.content {
            Content::String(stored) => Ok(Some(Value { kind: record.kind, stored })),
            Content::Structure(_) => Err(Error::WRONG_TYPE),
        }
    }

    fn pick<'a>(&'a mut self, key: &[u8], kind: Kind, pick: &Pick<'a>) -> Result<Members<'a>, Error> {
        Ok(self.structure(key, kind)?.map(|structure| structure.pick(pick, usize::MAX).into()).unwrap_or_default())
    }

    fn put(&mut self, key: &[u8], put: Put<'_>) -> Result<(), Error> {
        let content = match put.kind.is_structure() {
            true => Content::Structure(Structure::read(put.kind, put.stored).ok_or(Error::of("ERR invalid members"))?),
            false => Content::String(put.stored.to_vec()),
        };
        self.store(key, put.kind, content, put.expiry);
        Ok(())
    }

    fn edit(&mut self, key: &[u8], edit: &Edit<'_>) -> Result<Edited, Error> {
        self.edit_with_deadlines(key, edit, &[])
    }

    fn deadlines(&mut self, key: &[u8], fields: &[&[u8]]) -> Result<Vec<Option<u64>>, Error> {
        let hash = self.structure(key, Kind::Hash)?;
        Ok(fields.iter().map(|field| hash?.deadline(field)).collect())
    }

    fn edit_with_deadlines(
        &mut self,
        key: &[u8],
        edit: &Edit<'_>,
        deadlines: &[DeadlineChange<'_>],
    ) -> Result<Edited, Error> {
        let mut structure = self.structure(key, edit.kind)?.cloned().unwrap_or_default();
        let edited = structure.edit_with_deadlines(edit, deadlines);
        match structure.is_empty() {
            true => self.remove(key)?,
            false => self.store(key, edit.kind, Content::Structure(structure), Expiry::Keep),
        }
        Ok(edited)
    }

    fn touch(&mut self, key: &[u8], expiry: Expiry) -> Result<(), Error> {
        if let Some(record) = self.record(key).cloned() {
            self.store(key, record.kind, record.content, expiry);
        }
        Ok(())
    }

    fn remove(&mut self, key: &[u8]) -> Result<(), Error> {
        self.records.remove(&(self.database, key.to_vec()));
        Ok(())
    }

    fn copy(&mut self, from: &[u8], to: &[u8], database: Option<i64>, replace: bool) -> Result<bool, Error> {
        let database = database.unwrap_or(self.database);
        if !(0..DATABASES).contains(&database) {
            return Err(Error::new("DB index is out of range"));
        }
        if from == to && database == self.database {
            return Err(Error::new("source and destination objects are the same"));
        }
        let source = self.record(from).filter(|_| replace || self.record_in(database, to).is_none());
        let Some(record) = source.cloned() else { return Ok(false) };
        self.records.insert((database, to.to_vec()), record);
        Ok(true)
    }
}
