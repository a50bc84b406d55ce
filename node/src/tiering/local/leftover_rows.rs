//! Restores the rows that the previous incarnation left on this node's disks.
//!
//! They are read before the node joins the cluster, and restored only in ranges of which this node was the last member.
//! That member had every acknowledged write, and so did its disk (see `replicas`).

use std::{borrow::Cow, collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use ringhold_backends::{Envelope, Error, Home, RowKey, Stamp, row::is_tombstone};
use ringhold_engine::{Engine, Outcome, RecordLocation, STUB_BYTES};
use ringhold_model::{
    Epoch, RangeId,
    cluster::ClusterState,
    config::Backend,
    key::key_hash,
    value::{Form, Stub, Tier},
    wire::{Action, PointOp},
};
use ringhold_rpc::Deadline;
use serde_json::value::RawValue;

use super::ledger::{Ledger, had_tiers};
use crate::tiering::{Store, Stores, Tiering, index_rebuild::record_of};

/// Number of rows that are read or restored in one batch.
const ROWS_MAX: usize = 64;
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long an unreadable disk is retried at startup, and the pause between attempts.
const READ_RETRY_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);

/// The ledger and rows found on one disk.
#[derive(Debug)]
pub(crate) struct LeftoverRows {
    pub(super) ledger: Ledger,
    rows: Vec<LeftoverRow>,
}

/// A row found on disk. Its value is omitted if the engine will keep only a stub for it.
#[derive(Debug)]
struct LeftoverRow {
    /// The namespace's name, and the backend that the item belongs to.
    space: (Arc<str>, Backend),
    /// Where the value was stored: on disk only, in memory and on disk, or in the write-behind journal.
    tier: Tier,
    stamp: Stamp,
    size: usize,
    body: Bytes,
}

impl LeftoverRows {
    /// Reads the rows on all of this node's disks.
    ///
    /// # Errors
    /// A disk cannot be read; the message tells the operator what to do. Treating the disk as empty would make the
    /// sweep delete all its rows.
    pub(crate) async fn read(stores: &Stores) -> Result<Vec<Self>, String> {
        if let Some(journal) = &stores.journal {
            stores.set_had_tiers(had_tiers(journal).await);
        }
        let mut all = Vec::new();
        for store in stores.disks() {
            let read = Self::read_with_retries(stores, store).await;
            all.extend(read.map_err(|error| {
                let what = if stores.is_journal(store) { "journal".into() } else { format!("backend `{}`", store.backend()) };
                format!(
                    "the {what} on this node's disk cannot be read: {error}; repair it, or move its files away to start without \
                     what they hold"
                )
            })?);
        }
        Ok(all)
    }

    async fn read_with_retries(stores: &Stores, store: &Store) -> Result<Option<Self>, Error> {
        let deadline = Deadline::after(READ_RETRY_MAX);
        loop {
            match Self::read_one(stores, store).await {
                Err(error) if !deadline.has_passed() => {
                    tracing::warn!(backend = %store.backend(), %error, "this node's disk cannot be read yet");
                    tokio::time::sleep(PAUSE).await;
                }
                read => return read,
            }
        }
    }

    async fn read_one(stores: &Stores, store: &Store) -> Result<Option<Self>, Error> {
        let Some(ledger) = Ledger::read(store, Deadline::after(CALL_TIMEOUT)).await? else { return Ok(None) };
        let mut rows = Vec::new();
        for name in &ledger.namespaces {
            let namespace = Arc::<str>::from(name.as_str());
            for (backend, folder) in stores.folders(store, name) {
                let tier = match folder != namespace {
                    _ if stores.is_journal(store) => Tier::Dirty,
                    true => Tier::Both,
                    false => Tier::Backend,
                };
                let space = (namespace.clone(), backend);
                let bodies = read_folder(store, &folder).await?;
                rows.extend(bodies.into_iter().filter_map(|body| LeftoverRow::of(&space, tier, body)));
            }
        }
        if !rows.is_empty() {
            store.begin_use(Deadline::after(CALL_TIMEOUT)).await?;
        }
        Ok(Some(Self { ledger, rows }))
    }

    /// Restores the valid rows of `ranges`, in which this node is the only member. Returns the number of restored
    /// items.
    pub(super) fn restore(
        self,
        (tiering, engine): (&Tiering, &Engine),
        state: &ClusterState,
        ranges: &BTreeMap<RangeId, Epoch>,
    ) -> u64 {
        let mut count = 0;
        for rows in self.rows.chunk_by(|one, other| one.space == other.space) {
            let Some((name, backend)) = rows.first().map(|row| &row.space) else { continue };
            let (Some(namespace), backend) = (state.namespace_id(name), *backend) else { continue };
            for rows in rows.chunks(ROWS_MAX) {
                let current = |row: &'_ LeftoverRow| {
                    let envelope: Envelope<'_> = serde_json::from_slice(&row.body).ok()?;
                    let hash = key_hash(state.hash_seed, namespace, &envelope.key);
                    let (range, home) = (state.range_of(hash), envelope.home?);
                    let generation = engine.generation(RecordLocation { namespace, backend, hash })?;
                    let is_current = row.stamp.cluster == state.cluster
                        && home == Home { namespace, generation, since: home.since }
                        && home.since.0 >= self.ledger.floor(range)
                        && envelope.expires_at_ms.is_none_or(|at| at > tiering.base.clock.now().wall_ms);
                    let epoch = ranges.get(&range).filter(|_| is_current)?;
                    Some((hash, *epoch))
                };
                let locations: Vec<_> = rows.iter().filter_map(|row| Some((row, current(row)?))).collect();
                let envelopes: Vec<Envelope<'_>> =
                    locations.iter().filter_map(|(row, _)| serde_json::from_slice(&row.body).ok()).collect();
                let values: Vec<(Form, Cow<'_, [u8]>)> =
                    locations.iter().zip(&envelopes).map(|((row, _), it)| row.value(it)).collect();
                let operations: Vec<_> = locations.iter().map(|_| tiering.stores.operations.begin()).collect();
                let Some(first) = operations.first() else { continue };
                let now = tiering.base.clock.now();
                let op = |at: usize| {
                    let (_, (hash, epoch)) = locations[at];
                    let (form, value) = &values[at];
                    let record = record_of(&envelopes[at], (*form, value), Vec::new(), now);
                    let action = Action::Set { n: operations[at].n, record };
                    PointOp { hash, epoch, key: &envelopes[at].key, action }
                };
                let ops = (0..locations.len()).map(op).collect();
                let own = &tiering.stores.operations;
                let request = own.request(state.applied, (namespace, backend), first.lowest_open, ops);
                let outcomes = engine.restore(&request, now);
                let stored = outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Stored { .. })).count();
                count += stored as u64;
                if stored < outcomes.len() {
                    let items = outcomes.len() - stored;
                    tracing::error!(items, %backend, "there is no room for what a former run left on this node's disk");
                }
            }
        }
        count
    }
}

async fn read_folder(store: &Store, folder: &Arc<str>) -> Result<Vec<Bytes>, Error> {
    let (mut found, mut after) = (Vec::new(), None::<String>);
    loop {
        let page = store.scan(folder, after.as_deref(), ROWS_MAX, Deadline::after(CALL_TIMEOUT)).await?;
        let key = |(key, _): (Box<str>, Stamp)| RowKey { namespace: folder.clone(), key };
        let keys: Vec<RowKey> = page.rows.into_iter().map(key).collect();
        for keys in keys.chunks(ROWS_MAX) {
            for body in store.get_each(keys, Deadline::after(CALL_TIMEOUT)).await {
                match body {
                    Ok(body) => found.extend(body),
                    Err(Error::Unreadable(why)) => {
                        tracing::error!(backend = %store.backend(), why, "an item that cannot be read is left out");
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        match page.next {
            Some(next) => after = Some(next),
            None => return Ok(found),
        }
    }
}

impl LeftoverRow {
    /// Parses a row. Returns `None` if it is a tombstone or invalid.
    fn of(space: &(Arc<str>, Backend), tier: Tier, body: Bytes) -> Option<Self> {
        let stamp = Stamp::of(&body).filter(|_| !is_tombstone(&body))?;
        let row: Envelope<'_> = serde_json::from_slice(&body).ok()?;
        let size = row.plain()?.len();
        let null = RawValue::from_string("null".into()).ok()?;
        let mut read = Self { space: space.clone(), tier, stamp, size, body: body.clone() };
        if read.is_stub() {
            read.body = Envelope { value: &null, ..row }.to_body().ok()?;
        }
        Some(read)
    }

    /// Returns whether the row is restored as a stub, without its value. That includes write-through items, whose value
    /// is loaded into memory on the first read.
    fn is_stub(&self) -> bool {
        self.tier == Tier::Both || (self.tier == Tier::Backend && self.size > STUB_BYTES)
    }

    /// Returns the record's form (plain or stub) and the bytes of the value that the engine keeps in memory.
    fn value<'a>(&self, row: &Envelope<'a>) -> (Form, Cow<'a, [u8]>) {
        let stub = Stub { stamp: self.stamp.number, size: self.size as u64, tier: self.tier };
        if self.is_stub() {
            return (stub.into(), Cow::default());
        }
        let form = if self.tier == Tier::Backend { Form::default() } else { stub.into() };
        (form, row.plain().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::tiering::RowCodec;
    use ringhold_backends::Settings;

    #[tokio::test(start_paused = true)]
    async fn a_disk_that_cannot_be_read_is_waited_for_and_never_taken_to_be_empty() {
        let folder = tempfile::tempdir().unwrap();
        let settings = Settings { file: Some(folder.path().into()), ..Settings::default() };
        let stores = Stores::open(&settings, RowCodec::default()).unwrap();
        // Make the disk unreadable by putting a plain file in the place of each of the file backend's 256 subfolders.
        let paths: Vec<_> = (0..256).map(|number| folder.path().join(format!("{number:02x}"))).collect();
        paths.iter().for_each(|path| fs::write(path, "in the way").unwrap());
        let why = LeftoverRows::read(&stores).await.unwrap_err();
        assert!(why.contains("`file`") && why.contains("repair"), "{why}");
        let repair = async {
            tokio::time::sleep(READ_RETRY_MAX / 2).await;
            paths.iter().for_each(|path| fs::remove_file(path).unwrap());
        };
        let (read, ()) = tokio::join!(LeftoverRows::read(&stores), repair);
        assert!(read.unwrap().is_empty());
    }
}
