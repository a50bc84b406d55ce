//! Creates stubs for rows that exist in a backend but are missing from the index.

use bytes::Bytes;
use ringhold_backends::{
    error::Error,
    row::{Envelope, Home, RowKey, Stamp, is_tombstone},
};
use ringhold_engine::{Executed, Now, Outcome, RecordLocation};
use ringhold_model::{
    MembershipId, NamespaceId,
    config::Backend,
    value::{Form, Stub, Tier},
    wire::{Action, Condition, Fault, History, NewRecord, PointOp, Ttl},
};
use ringhold_rpc::Deadline;

use super::{IncompleteRanges, Index};
use crate::tiering::stores::fault_of;

/// A key with its hash.
pub(crate) type Key<'a> = (u64, &'a str);

impl Index<'_> {
    /// Creates the missing stubs of `keys` from their rows in the backend. Only keys in the `incomplete` ranges, whose
    /// stubs are still being rebuilt, are looked up. Returns the number of new stubs.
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
        let space = (namespace, self.backend);
        let peek = |&(hash, key)| {
            let epoch = incomplete.get(&self.state.range_of(hash)).copied()?;
            Some(PointOp { hash, epoch, key, action: Action::Peek })
        };
        let keys: Vec<PointOp<'_>> = keys.iter().filter_map(peek).collect();
        let mut lacking = Vec::new();
        for (op, outcome) in keys.iter().zip(self.execute(space, 0, keys.clone()).outcomes) {
            match outcome {
                Outcome::Miss => lacking.push(op),
                Outcome::Failed(fault) => return Err(fault),
                _ => {}
            }
        }
        let name = self.tiering.stores.name_of(namespace, &self.state).ok_or(Fault::UnknownNamespace)?;
        let name = self.folder(&name);
        let names: Vec<RowKey> =
            lacking.iter().map(|op| RowKey { namespace: name.clone(), key: op.key.into() }).collect();
        if names.is_empty() {
            return Ok(0);
        }
        let mut found: Vec<(&PointOp<'_>, Bytes)> = Vec::new();
        for (op, body) in lacking.into_iter().zip(self.store.get_each(&names, deadline).await) {
            match body {
                Ok(body) => found.extend(body.map(|body| (op, body))),
                Err(Error::Unreadable(why)) => {
                    tracing::error!(backend = %space.1, why, "an item that cannot be read is left out after a restart of all nodes");
                }
                Err(error) => return Err(fault_of(space.1, error, false)),
            }
        }
        self.insert_stubs(space.0, &found).await
    }

    async fn insert_stubs(&self, namespace: NamespaceId, found: &[(&PointOp<'_>, Bytes)]) -> Result<u64, Fault> {
        let now = self.tiering.base.clock.now();
        let stub = |row: &Envelope<'_>, stamp: Stamp| {
            // A write-through or write-behind item also starts as a stub. Its value is loaded into memory on its first
            // read.
            let in_tiers =
                self.backend == Backend::Memory || row.strategy.is_some_and(|strategy| strategy.is_in_tiers());
            let tier = if in_tiers { Tier::Both } else { Tier::Backend };
            Some(Stub { stamp: stamp.number, size: row.plain()?.len() as u64, tier })
        };
        let rows = found.iter().filter_map(|(op, body)| Some((*op, self.current(namespace, op.hash, body, now)?)));
        let rows: Vec<_> = rows.filter_map(|(op, (row, stamp))| Some((op, stub(&row, stamp)?, row))).collect();
        let operations: Vec<_> = rows.iter().map(|_| self.tiering.stores.operations.begin()).collect();
        let Some(first) = operations.first() else { return Ok(0) };
        let ops = rows
            .iter()
            .zip(&operations)
            .map(|((op, stub, row), operation)| {
                let record = record_of(row, ((*stub).into(), &[]), vec![Condition::Absent], now);
                PointOp { action: Action::Set { n: operation.n, record }, ..(*op).clone() }
            })
            .collect();
        let Executed { mut outcomes, commit } = self.execute((namespace, self.backend), first.lowest_open, ops);
        if let Some(commit) = commit {
            commit.await.settle(&mut outcomes);
        }
        let mut count = 0;
        for outcome in outcomes {
            match outcome {
                Outcome::Failed(fault) if fault.is_retryable() || matches!(fault, Fault::Unknown) => return Err(fault),
                Outcome::Stored { .. } => count += 1,
                // No stub was stored, for example because there is no room for it. That is not an error: the item
                // counts as evicted.
                _ => {}
            }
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

/// Builds the record for a row. `value` is the part of the value that is kept in memory, which is empty for a plain
/// stub.
pub(crate) fn record_of<'a>(
    row: &'a Envelope<'_>,
    (form, value): (Form, &'a [u8]),
    when: Vec<Condition>,
    now: Now,
) -> NewRecord<'a> {
    NewRecord {
        metadata: row.metadata.map(|text| text.get().as_bytes()),
        tags: row.tags.iter().map(AsRef::as_ref).collect(),
        form,
        strategy: row.strategy,
        ttl: row.expires_at_ms.map_or(Ttl::Never, |at| Ttl::Millis(at.saturating_sub(now.wall_ms).max(1))),
        history: Some(History { created_at_ms: row.created_at_ms, accessed_at_ms: now.wall_ms, access_count: 0 }),
        when,
        ..NewRecord::new(value, row.data_type)
    }
}
