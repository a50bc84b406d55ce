//! Creates stubs for rows that exist in a backend but are missing from the index.

use bytes::Bytes;
use ringhold_backends::{
    error::Error,
    row::{Envelope, Home, RowKey, Stamp, is_tombstone},
};
use ringhold_engine::{Executed, Now, Outcome, PLACEHOLDER_TAG, Presence, RecordLocation};
use ringhold_model::{
    MembershipId, NamespaceId, Version,
    config::{Backend, Strategy},
    value::{Kind, Stub, Tier},
    wire::{Action, Condition, Fault, NewRecord, PointOp, Ttl},
};
use ringhold_rpc::Deadline;

use super::{IncompleteRanges, Index};
use crate::tiering::{form::is_corrupt, row_record::record_of, stores::fault_of};

/// A key with its hash.
pub(crate) type Key<'a> = (u64, &'a str);

/// A key that has no real stub.
struct Lacking<'a> {
    op: PointOp<'a>,
    row: RowKey,
    /// The version of the key's placeholder, if it has one.
    placeholder: Option<Version>,
}

/// The result of looking up a key's row.
enum Found<'a> {
    Item(Box<Envelope<'a>>, Stub),
    /// A row whose encryption key is missing.
    Sealed(Stub),
    Nothing,
}

impl Index<'_> {
    /// Creates the missing stubs of `keys` from their rows in the backend. Only keys in the `incomplete` ranges, whose
    /// stubs are still being rebuilt, are looked up. Placeholders count as missing. Returns the number of new stubs.
    ///
    /// The keys must be distinct, and the caller must hold their locks.
    ///
    /// # Errors
    /// At least one key could not be looked up or indexed.
    pub(crate) async fn adopt(
        &self,
        namespace: NamespaceId,
        keys: &[Key<'_>],
        incomplete: &IncompleteRanges,
        deadline: Deadline,
    ) -> Result<u64, Fault> {
        let lacking = self.lacking(namespace, keys, incomplete)?;
        if lacking.is_empty() {
            return Ok(0);
        }
        let names: Vec<RowKey> = lacking.iter().map(|lacking| lacking.row.clone()).collect();
        let stored =
            self.store.get_encoded(&names, deadline).await.map_err(|error| fault_of(self.backend, error, false))?;
        let decode =
            |(name, body): (&RowKey, &Option<Bytes>)| Some(self.tiering.stores.codec.decode(name, body.clone()?));
        let decoded: Vec<_> = names.iter().zip(&stored).map(decode).collect();
        let mut changes = Vec::new();
        for ((lacking, stored), decoded) in lacking.into_iter().zip(&stored).zip(&decoded) {
            let row = stored.as_ref().zip(decoded.as_ref());
            match (
                row.and_then(|row| self.examine(namespace, lacking.op.hash, row)).unwrap_or(Found::Nothing),
                lacking.placeholder,
            ) {
                (Found::Sealed(_), Some(_)) | (Found::Nothing, None) => {}
                (found, _) => changes.push((lacking, found)),
            }
        }
        self.apply(namespace, &changes, deadline).await
    }

    /// Returns those of `keys` whose rows must be looked up.
    fn lacking<'k>(
        &self,
        namespace: NamespaceId,
        keys: &[Key<'k>],
        incomplete: &IncompleteRanges,
    ) -> Result<Vec<Lacking<'k>>, Fault> {
        let folder = self.folder(&self.tiering.stores.name_of(namespace, &self.state).ok_or(Fault::UnknownNamespace)?);
        let peek = |&(hash, key)| {
            let epoch = incomplete.get(&self.state.range_of(hash)).copied()?;
            Some(PointOp { hash, epoch, key, action: Action::PeekLatest })
        };
        let (ops, mut lacking): (Vec<_>, _) = (keys.iter().filter_map(peek).collect(), Vec::new());
        let outcomes = self.execute((namespace, self.backend), 0, ops.clone()).outcomes;
        let now = self.tiering.base.clock.now();
        for (op, outcome) in ops.into_iter().zip(outcomes) {
            let location = RecordLocation { namespace, backend: self.backend, hash: op.hash };
            let placeholder = match outcome {
                Outcome::Miss if !self.engine.has_outdated_row(location) => None,
                Outcome::Hit(item) if item.block.is_placeholder() => Some(item.block.version()),
                // A key that transactions keep writing must not keep the scan from finishing.
                Outcome::Failed(Fault::Held) if self.engine.presence(location, op.key, now) != Presence::Missing => {
                    continue;
                }
                Outcome::Failed(fault) => return Err(fault),
                _ => continue,
            };
            lacking.push(Lacking { row: RowKey { namespace: folder.clone(), key: op.key.into() }, op, placeholder });
        }
        Ok(lacking)
    }

    /// Classifies a row, given as it is stored and as it was decoded. Returns `None` if it belongs to no item.
    fn examine<'b>(
        &self,
        namespace: NamespaceId,
        hash: u64,
        (stored, decoded): (&Bytes, &'b Result<Bytes, Error>),
    ) -> Option<Found<'b>> {
        // A write-through or write-behind item also starts as a stub. Its value is loaded into memory on its first read.
        let stub = |stamp: Stamp, kind: Kind, value: &[u8], strategy: Option<Strategy>| {
            let in_tiers = self.backend == Backend::Memory || strategy.is_some_and(|strategy| strategy.is_in_tiers());
            Stub::new(stamp.number, if in_tiers { Tier::Both } else { Tier::Backend }, kind, value)
        };
        match decoded {
            Ok(body) => {
                let (row, stamp) = self.current(namespace, hash, body, self.tiering.base.clock.now())?;
                let stub = stub(stamp, row.data_type, &row.plain()?, row.strategy);
                Some(Found::Item(Box::new(row), stub))
            }
            Err(Error::Unreadable(why)) if !is_corrupt(why) => {
                let stamp = Stamp::of(stored).filter(|stamp| stamp.cluster == self.state.cluster)?;
                // A write-through stub takes the least room, because only cached values count towards the limits.
                Some(Found::Sealed(stub(stamp, Kind::Json, stored, Some(Strategy::WriteThrough))))
            }
            Err(why) => {
                tracing::error!(backend = %self.backend, %why, "skipped an unreadable item while rebuilding the index from the backend");
                None
            }
        }
    }

    /// Stores stubs and placeholders, and removes the placeholders that stand for no item. Returns the number of stored records.
    async fn apply(
        &self,
        namespace: NamespaceId,
        changes: &[(Lacking<'_>, Found<'_>)],
        deadline: Deadline,
    ) -> Result<u64, Fault> {
        let now = self.tiering.base.clock.now();
        let operations: Vec<_> = changes.iter().map(|_| self.tiering.stores.operations.begin()).collect();
        let Some(first) = operations.first() else { return Ok(0) };
        let mut ops = Vec::new();
        for ((lacking, found), n) in changes.iter().zip(operations.iter().map(|operation| operation.n)) {
            let when = vec![lacking.placeholder.map_or(Condition::Absent, |version| Condition::OneOf(vec![version]))];
            let action = match found {
                Found::Item(row, stub) => Action::Set { n, record: record_of(row, ((*stub).into(), &[]), when, now) },
                Found::Sealed(stub) => Action::Set { n, record: placeholder(*stub, when) },
                Found::Nothing => Action::Delete { n, when },
            };
            ops.push(PointOp { action, ..lacking.op.clone() });
        }
        let Executed { mut outcomes, commit } = self.execute((namespace, self.backend), first.lowest_open, ops);
        if let Some(commit) = commit {
            commit.await.settle(&mut outcomes);
        }
        let (mut count, mut refused) = (0, Vec::new());
        for (outcome, (lacking, found)) in outcomes.into_iter().zip(changes) {
            match (outcome, found) {
                (Outcome::Failed(fault), _) if fault.is_retryable() || matches!(fault, Fault::Unknown) => {
                    return Err(fault);
                }
                (Outcome::Stored { .. }, _) => count += 1,
                // The item does not fit, and counts as evicted. Its row must go, because no removal would find it.
                (Outcome::Failed(Fault::TooLarge { .. }), Found::Item(_, stub) | Found::Sealed(stub)) => {
                    refused.push((lacking.row.clone(), Stamp { cluster: self.state.cluster, number: stub.stamp }));
                }
                _ => {}
            }
        }
        if self.store.remove(&refused, deadline).await.map_err(|error| fault_of(self.backend, error, false))? > 0 {
            tracing::error!(backend = %self.backend, items = refused.len(), "removed stored items that exceed this node's limits");
        }
        Ok(count)
    }

    /// Parses a row and returns it if it is still valid: it is an item of this cluster and namespace, and has been
    /// neither cleared nor expired.
    fn current<'b>(
        &self,
        namespace: NamespaceId,
        hash: u64,
        body: &'b Bytes,
        now: Now,
    ) -> Option<(Envelope<'b>, Stamp)> {
        let stamp = Stamp::of(body).filter(|stamp| stamp.cluster == self.state.cluster && !is_tombstone(body))?;
        let location = RecordLocation { namespace, backend: self.backend, hash };
        let home = Home { namespace, generation: self.engine.generation(location)?, since: MembershipId(0) };
        let row: Envelope<'_> = serde_json::from_slice(body).ok()?;
        let is_current = row.home == Some(home) && row.expires_at_ms.is_none_or(|at| at > now.wall_ms);
        is_current.then_some((row, stamp))
    }
}

fn placeholder(stub: Stub, when: Vec<Condition>) -> NewRecord<'static> {
    NewRecord {
        tags: vec![PLACEHOLDER_TAG],
        form: stub.into(),
        strategy: Some(Strategy::WriteThrough),
        ttl: Ttl::Never,
        when,
        ..NewRecord::new(&[], Kind::Json)
    }
}
