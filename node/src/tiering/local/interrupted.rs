//! Completes a write that has stored its row, but not its stub. That row has overwritten the item's own.

use bytes::Bytes;
use ringhold_backends::{Envelope, Maker, Stamp, WriteKind, row::is_tombstone};
use ringhold_engine::{Item, Outcome, StubWrite};
use ringhold_model::{
    value::{Stub, Tier},
    wire::{Action, Condition, Fault, NewRecord, PointRequest},
};

use super::{LocalKey, key::committed};
use crate::tiering::row_record::record_of;

impl LocalKey<'_> {
    /// Returns whether a row holds a later write than `stub`.
    pub(crate) fn is_newer(&self, body: &Bytes, stub: Stub) -> bool {
        let own = self.stamp(stub.stamp);
        Stamp::of(body).is_some_and(|there| there.cluster == own.cluster && own.is_older_than(there))
            && !is_tombstone(body)
    }

    /// Replaces `item` with a stub for a newer row. The caller must hold the key's lock.
    pub(crate) async fn adopt(&self, item: &Item, body: &Bytes) -> Result<(), Fault> {
        let backend = self.tiering.stores.require(self.location.backend)?.backend();
        let damaged = || Fault::BackendDown { backend, reason: "the item is damaged there".into() };
        let row: Envelope<'_> = serde_json::from_slice(body).map_err(|_| damaged())?;
        let (stamp, value) = Stamp::of(body).zip(row.plain()).ok_or_else(damaged)?;
        let (tier, kept): (_, &[u8]) =
            if item.block.is_in_tiers() { (Tier::Both, &value) } else { (Tier::Backend, &[]) };
        let form = Stub { stamp: stamp.number, size: value.len() as u64, tier }.into();
        let when = vec![Condition::OneOf(vec![item.block.version()])];
        let record = record_of(&row, (form, kept), when, self.tiering.base.clock.now());
        if let Some(maker) = row.maker {
            let former = Item { block: item.block.with_value(&value), ..item.clone() };
            match self.complete(maker, &former, record.clone()).await {
                Ok(_) | Err(Fault::NotCommitted) => return Ok(()),
                // Under another id, the router's retry would be applied a second time.
                Err(fault) if fault.is_retryable() => return Err(fault),
                Err(_) => {}
            }
        }
        let operation = self.tiering.stores.operations.begin();
        committed(self.execute(Action::Set { n: operation.n, record }, operation.lowest_open)?).await.map(drop)
    }

    /// Completes the write under its original operation id, so that a retry gets the result instead of being applied twice.
    /// `former` is the item with the row's value.
    ///
    /// # Errors
    /// Usually, the router no longer waits for the operation.
    async fn complete(&self, maker: Maker, former: &Item, record: NewRecord<'_>) -> Result<Outcome, Fault> {
        let (n, form, value, ttl) = (maker.n, record.form, record.value, record.ttl);
        let action = match maker.kind {
            WriteKind::Set => Action::Set { n, record },
            // The interrupted increment has already written its result to the row, so replay it with an amount of zero.
            WriteKind::Increment => Action::Increment { n, by: 0, initial: 0, record },
            WriteKind::Touch => Action::Touch { n, ttl, when: Vec::new() },
        };
        let request = PointRequest { router: maker.router, ..self.request(action, 0)? };
        let stub_write = StubWrite { former: Some(former), form, value };
        committed(self.engine.complete_stub(&request, &stub_write, self.tiering.base.clock.now())).await
    }
}
