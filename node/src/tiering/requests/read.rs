//! Reads items from an external backend, and reconciles a stub with its row when their stamps differ.

use ringhold_backends::{Error, RowKey};
use ringhold_engine::{Engine, Item, Outcome, reply_bytes};
use ringhold_model::{
    value::Stub,
    wire::{Fault, PointOp},
};

use super::{
    Serving, WritePath,
    rows::{filled, peek, stubs_of},
};
use crate::tiering::{fault_of, index_rebuild::Index, local::fetch_from_replicas};

impl Serving<'_> {
    pub(super) async fn read(&self, ops: &[PointOp<'_>]) -> Vec<Outcome> {
        let mut outcomes = self.execute_in_turn(ops).await;
        self.spent.add_reply_bytes(reply_bytes(&outcomes));
        self.complete_reads(ops, &mut outcomes).await;
        outcomes
    }

    /// Adds the values to the hits that have only a stub, and counts those reads by their final outcomes.
    pub(super) async fn complete_reads(&self, ops: &[PointOp<'_>], outcomes: &mut [Outcome]) {
        let uncounted = Engine::uncounted_reads(ops, outcomes);
        let stubs = stubs_of(outcomes);
        self.load(ops, outcomes).await;
        self.read_rows(ops, outcomes).await;
        for (at, _) in stubs {
            self.engine.finish_read(
                self.request,
                &ops[at],
                &mut outcomes[at],
                &self.spent,
                self.tiering.base.clock.now(),
            );
        }
        for at in uncounted {
            self.engine.count_loaded(self.request, &ops[at], &outcomes[at], self.tiering.base.clock.now());
        }
    }

    async fn read_rows(&self, ops: &[PointOp<'_>], outcomes: &mut [Outcome]) {
        let stubs: Vec<(usize, Stub)> = stubs_of(outcomes);
        let keys: Vec<RowKey> = stubs.iter().map(|(at, _)| self.key(ops[*at].key, false)).collect();
        if keys.is_empty() {
            return;
        }
        let bodies = self.store.get_each(&keys, self.deadline).await;
        for ((at, stub), body) in stubs.into_iter().zip(bodies) {
            let Outcome::Hit(item) = &outcomes[at] else { continue };
            let found = body.map(|body| body.and_then(|body| filled(self.store, item, &body, self.stamp(stub.stamp))));
            outcomes[at] = match found {
                Ok(Some(found)) => Outcome::Hit(found),
                Ok(None) => self.reread(&ops[at]).await.unwrap_or_else(Outcome::Failed),
                Err(error) => self.read_elsewhere(&ops[at], item, error).await,
            };
        }
    }

    /// Handles an `error` in reading an item's row.
    pub(super) async fn read_elsewhere(&self, op: &PointOp<'_>, item: &Item, error: Error) -> Outcome {
        let found = self.local_key(op).read_elsewhere(self.store, item, error, self.deadline).await;
        found.map_or_else(Outcome::Failed, Outcome::Hit)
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
        let peek = peek(op);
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
        let key = self.local_key(op);
        match body.as_ref().filter(|body| key.is_newer(body, stub)) {
            Some(body) => key.adopt(item, body).await?,
            None => {
                // Another replica may still have the value that this node's disk has lost.
                let is_local = !self.store.is_shared();
                let version = item.block.version();
                self.store.disk.note_missing_row();
                if is_local && let Some(text) = fetch_from_replicas(&key, version, self.deadline).await? {
                    let found = Item { block: item.block.with_value(&text), ..item.clone() };
                    self.cache_value(op, item, &found)?;
                    return Ok(Outcome::Hit(found));
                }
                key.delete_if_version(version).await?;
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
}
