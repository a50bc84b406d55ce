//! Reads items from an external backend, and reconciles a stub with its row when their stamps differ.

use bytes::Bytes;
use ringhold_backends::{Envelope, Maker, RowKey, Stamp, WriteKind, row::is_tombstone};
use ringhold_engine::{Item, Outcome, StubWrite};
use ringhold_model::{
    RouterId,
    value::Stub,
    wire::{Action, Condition, Fault, NewRecord, PointOp, PointRequest},
};

use super::{
    Serving, WritePath,
    rows::{filled, stubs_of},
};
use crate::tiering::{
    fault_of,
    index_rebuild::{Index, record_of},
    local::fetch_from_replicas,
};

impl Serving<'_> {
    pub(super) async fn read(&self, ops: &[PointOp<'_>]) -> Vec<Outcome> {
        let mut outcomes = self.execute_in_turn(ops).await;
        self.load(ops, &mut outcomes).await;
        let stubs: Vec<(usize, Stub)> = stubs_of(&outcomes);
        let keys: Vec<RowKey> = stubs.iter().map(|(at, _)| self.key(ops[*at].key, false)).collect();
        if keys.is_empty() {
            return outcomes;
        }
        let bodies = self.store.get_each(&keys, self.deadline).await;
        for ((at, stub), body) in stubs.into_iter().zip(bodies) {
            let Outcome::Hit(item) = &outcomes[at] else { continue };
            let item = body.map(|body| body.and_then(|body| filled(self.store, item, &body, self.stamp(stub.stamp))));
            outcomes[at] = match item {
                Ok(Some(item)) => Outcome::Hit(item),
                Ok(None) => self.reread(&ops[at]).await.unwrap_or_else(Outcome::Failed),
                Err(error) => Outcome::Failed(fault_of(self.store.backend(), error, false)),
            };
        }
        outcomes
    }

    async fn reread(&self, op: &PointOp<'_>) -> Result<Outcome, Fault> {
        if !self.store.is_shared() {
            return self.read_again(op).await;
        }
        let _locks = self.lock(std::slice::from_ref(op), WritePath::Tiers).await?;
        self.current(op).await
    }

    /// Returns the current item with its value. The caller must hold the key's lock, so no write is in progress.
    ///
    /// A row that is newer than the stub comes from a write whose primary failed before it committed the stub, so the
    /// stub is updated to that row. Any other mismatch means that the backend has lost the row.
    pub(super) async fn current(&self, op: &PointOp<'_>) -> Result<Outcome, Fault> {
        let peek = PointOp { action: Action::Peek, ..op.clone() };
        let found = self.execute_one(peek.clone()).await;
        let Outcome::Hit(item) = &found else { return Ok(found) };
        let Some(stub) = item.block.absent() else { return self.unsealed(item) };
        let bodies = self.store.get(&[self.key(op.key, item.block.is_in_tiers())], self.deadline).await;
        let mut bodies = bodies.map_err(|error| fault_of(self.store.backend(), error, false))?;
        let body = bodies.pop().flatten();
        if item.block.is_placeholder()
            && let Some(index) = Index::of(self.tiering, self.engine, self.request.backend)
        {
            // The row can be read now. The router's retry finds the real stub.
            let range = [(index.range_of(op.hash), op.epoch)].into();
            index.adopt(self.request.namespace, &[(op.hash, op.key)], &range, self.deadline).await?;
            return Err(Fault::Busy);
        }
        if let Some(item) = body.as_ref().and_then(|body| filled(self.store, item, body, self.stamp(stub.stamp))) {
            return Ok(Outcome::Hit(item));
        }
        let newer = body.as_ref().filter(|body| {
            Stamp::of(body)
                .is_some_and(|there| there.cluster == self.cluster && self.stamp(stub.stamp).is_older_than(there))
                && !is_tombstone(body)
        });
        match newer {
            Some(body) => self.adopt(op, item, body).await?,
            None => {
                // Another replica may still have the value that this node's disk has lost.
                let is_local = !self.store.is_shared();
                let version = item.block.version();
                if is_local && let Some(text) = fetch_from_replicas(&self.local_key(op), version, self.deadline).await?
                {
                    let found = Item { block: item.block.with_value(&text), ..item.clone() };
                    self.cache_value(op, item, &found)?;
                    return Ok(Outcome::Hit(found));
                }
                let operation = self.tiering.stores.operations.begin();
                let when = vec![Condition::OneOf(vec![item.block.version()])];
                let action = Action::Delete { n: operation.n, when };
                self.execute_internal(PointOp { action, ..op.clone() }, operation.lowest_open).await?;
            }
        }
        match (self.execute_one(peek).await, body) {
            (Outcome::Hit(item), Some(body)) => {
                let Some(stub) = item.block.absent() else { return self.unsealed(&item) };
                let item = filled(self.store, &item, &body, self.stamp(stub.stamp));
                Ok(item.map_or(Outcome::Miss, Outcome::Hit))
            }
            (Outcome::Hit(_), None) => Ok(Outcome::Miss),
            (outcome, _) => Ok(outcome),
        }
    }

    /// Unseals an item whose value is in memory, and returns it as a hit.
    fn unsealed(&self, item: &Item) -> Result<Outcome, Fault> {
        let mut item = item.clone();
        self.engine.open((self.request.namespace, self.request.backend), &mut item)?;
        Ok(Outcome::Hit(item))
    }

    /// Replaces `item` with a stub for a newer row, whose write was interrupted between the row and the stub.
    async fn adopt(&self, op: &PointOp<'_>, item: &Item, body: &Bytes) -> Result<(), Fault> {
        let damaged =
            || Fault::BackendDown { backend: self.store.backend(), reason: "the item is damaged there".into() };
        let row: Envelope<'_> = serde_json::from_slice(body).map_err(|_| damaged())?;
        let stamp = Stamp::of(body).ok_or_else(damaged)?;
        let now = self.tiering.base.clock.now();
        let write_path = if item.block.is_in_tiers() { WritePath::Tiers } else { WritePath::Shared };
        let value = row.plain().ok_or_else(damaged)?;
        let kept = write_path.kept(stamp.number, &value);
        let record = record_of(&row, kept, vec![Condition::OneOf(vec![item.block.version()])], now);
        if let Some(maker) = row.maker {
            let former = Item { block: item.block.with_value(&value), ..item.clone() };
            if self.complete_interrupted(op, maker, &former, record.clone()).await {
                return Ok(());
            }
        }
        let operation = self.tiering.stores.operations.begin();
        let action = Action::Set { n: operation.n, record };
        self.execute_internal(PointOp { action, ..op.clone() }, operation.lowest_open).await
    }

    /// Completes a write that stored its row but not its stub. It uses the original operation id, so that a retry gets
    /// the result instead of being applied twice. `former` is the item with the row's value.
    ///
    /// Returns false if that fails, usually because the router no longer waits for the operation.
    async fn complete_interrupted(&self, op: &PointOp<'_>, maker: Maker, former: &Item, record: NewRecord<'_>) -> bool {
        let (n, form, value, ttl) = (maker.n, record.form, record.value, record.ttl);
        let action = match maker.kind {
            WriteKind::Set => Action::Set { n, record },
            // The interrupted increment has already written its result to the row, so replay it with an amount of zero.
            WriteKind::Increment => Action::Increment { n, by: 0, initial: 0, record },
            WriteKind::Touch => Action::Touch { n, ttl, when: Vec::new() },
        };
        let stub_write = StubWrite { former: Some(former), form, value };
        let part = self.request_with(vec![PointOp { action, ..op.clone() }]);
        let request = PointRequest { router: maker.router, lowest_open: 0, retry: false, ..part };
        let executed = self.engine.write_stub(&request, &stub_write, self.tiering.base.clock.now());
        !matches!(self.settled(executed).await.pop(), None | Some(Outcome::Failed(_)))
    }

    /// Executes an internal write of this node. An unmet condition is not an error.
    async fn execute_internal(&self, op: PointOp<'_>, lowest_open: u64) -> Result<(), Fault> {
        let router: RouterId = self.tiering.stores.operations.run();
        let request = PointRequest { router, lowest_open, retry: false, ..self.request_with(vec![op]) };
        match self.settled(self.engine.execute_without_quota(&request, self.tiering.base.clock.now())).await.pop() {
            Some(Outcome::Failed(fault)) => Err(fault),
            _ => Ok(()),
        }
    }
}
