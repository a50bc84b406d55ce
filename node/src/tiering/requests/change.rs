//! Read-modify-write operations: increments, swaps and TTL changes.
//!
//! Under the key's lock, the old row is read and the new row is written. The stub is then updated in the engine, which
//! rejects the write if the record was removed in between.

use ringhold_backends::Row;
use ringhold_engine::{Item, Outcome, Prepared, StubWrite, incremented_value};
use ringhold_model::{
    Version,
    value::{Form, Kind},
    wire::{Action, Fault, History, NewRecord, PointOp},
};

use super::{Serving, WritePath, fate::after_removal};

impl Serving<'_> {
    pub(super) async fn change(&self, op: &PointOp<'_>, write_path: WritePath) -> Outcome {
        if write_path == WritePath::Memory && self.is_in_tiers(op) != Some(true) {
            let done = if self.leaves_row(op) {
                self.write_some(std::slice::from_ref(op), write_path).await.pop()
            } else {
                None
            };
            return match done {
                Some(outcome) => outcome,
                None => self
                    .execute_in_turn(std::slice::from_ref(op))
                    .await
                    .pop()
                    .unwrap_or(Outcome::Failed(Fault::Malformed)),
            };
        }
        self.try_change(op, write_path).await.unwrap_or_else(|outcome| outcome)
    }

    /// Performs the change. `Err` is an early outcome that needed no backend write, and is not necessarily a failure.
    async fn try_change(&self, op: &PointOp<'_>, write_path: WritePath) -> Result<Outcome, Outcome> {
        self.note_tiers(write_path).await.map_err(Outcome::Failed)?;
        let _locks = self.lock(std::slice::from_ref(op), write_path).await.map_err(Outcome::Failed)?;
        self.admit(op).await?;
        if write_path.is_behind() {
            self.check_behind(op).map_err(Outcome::Failed)?;
        }
        let former = match self.current(op).await.map_err(Outcome::Failed)? {
            Outcome::Hit(item) => Some(item),
            Outcome::Miss => None,
            outcome => return Err(outcome),
        };
        // Check again whether this write was already applied. An earlier attempt may have stored its row just before
        // its primary failed, and the read above then completed that attempt.
        let ttl_ms = self.admit(op).await?;
        let stamp = self.tiering.stores.next_stamp(op.epoch);
        let mut outcomes = [None];
        let (mut rows, mut value) = (Vec::new(), Vec::new());
        if let Some((row, new)) =
            self.changed(op, former.as_ref(), stamp, (ttl_ms, write_path)).map_err(Outcome::Failed)?
        {
            rows.extend(write_path.has_row().then_some((0, row)));
            value = new;
        }
        let kept = self.put_rows(rows, &mut outcomes).await;
        let (removed, _reserved) = if write_path == WritePath::Memory && self.leaves_row(op) {
            (vec![0], self.reserve_overwrite(op, former.as_ref()).map_err(Outcome::Failed)?)
        } else {
            (Vec::new(), None)
        };
        let removed = self.remove_first((std::slice::from_ref(op), write_path), &[stamp], removed, &mut outcomes).await;
        if outcomes[0].is_none() {
            let (form, value) = write_path.kept(stamp, &value);
            outcomes[0] = self.write_one_stub(op, former.as_ref(), (form, value)).await;
            if write_path == WritePath::Tiers && matches!(outcomes[0], Some(Outcome::Failed(Fault::Overloaded))) {
                // There is no room to cache the value, because memory is full of replicas that only other primaries can
                // evict. Retry with only the stub; the value is already in the backend.
                outcomes[0] = self.write_one_stub(op, former.as_ref(), (form, &[])).await;
            }
        }
        removed.into_iter().for_each(|at| after_removal(&mut outcomes[at]));
        self.clean_up((std::slice::from_ref(op), write_path), &[stamp], &kept, &mut outcomes).await;
        let [outcome] = outcomes;
        Ok(outcome.unwrap_or(Outcome::Failed(Fault::Unknown)))
    }

    async fn write_one_stub(
        &self,
        op: &PointOp<'_>,
        former: Option<&Item>,
        (form, value): (Form, &[u8]),
    ) -> Option<Outcome> {
        let stub_write = StubWrite { former, form, value };
        let executed =
            self.engine.write_stub(&self.request_with(vec![op.clone()]), &stub_write, self.tiering.base.clock.now());
        self.settled(executed).await.pop()
    }

    /// Checks whether the write may proceed, and returns the TTL that its record would get. `Err` is the write's final
    /// outcome.
    async fn admit(&self, op: &PointOp<'_>) -> Result<Option<u64>, Outcome> {
        match self.engine.prepare(&self.request_with(vec![op.clone()]), self.tiering.base.clock.now()).pop() {
            Some(Prepared::Go(ttl_ms)) => Ok(ttl_ms),
            Some(Prepared::Told(outcome)) => Err(outcome),
            Some(Prepared::Known) => Err(match (self.execute_one(op.clone()).await, &op.action) {
                // This is a retry of a swap that a failed primary had already applied. The response must contain the
                // replaced value, which was lost with that primary, so report `Unknown`.
                (Outcome::Stored { .. }, Action::Swap { .. }) => Outcome::Failed(Fault::Unknown),
                (outcome, _) => outcome,
            }),
            None => Err(Outcome::Failed(Fault::Malformed)),
        }
    }

    /// Returns the row and the value that a write produces. Returns `None` if the write changes nothing, in which case
    /// the engine reports why when it executes the write.
    fn changed(
        &self,
        op: &PointOp<'_>,
        former: Option<&Item>,
        stamp: Version,
        (ttl_ms, write_path): (Option<u64>, WritePath),
    ) -> Result<Option<(Row, Vec<u8>)>, Fault> {
        let row = |record: &NewRecord<'_>, ttl_ms| {
            let row = self.row(op, record, stamp, (ttl_ms, write_path)).ok_or(Fault::Malformed)?;
            Ok(Some((row, record.value.to_vec())))
        };
        match (&op.action, former) {
            (Action::Swap { record, .. }, _) => row(record, ttl_ms),
            (Action::Touch { .. }, Some(item)) => row(&with_value(item, item.block.value()), ttl_ms),
            (Action::Increment { by, initial, record, .. }, _) => {
                let (there, data_type) = (former.map(|item| &item.block), Kind::Number);
                let Ok((_, digits)) = incremented_value(there, *by, *initial, record.data_type) else {
                    return Ok(None);
                };
                match former {
                    Some(item) => row(&with_value(item, digits.as_bytes()), item.ttl_ms),
                    None => row(&NewRecord { value: digits.as_bytes(), data_type, ..record.clone() }, ttl_ms),
                }
            }
            _ => Ok(None),
        }
    }
}

/// Returns a record with the attributes, timestamps and access count of `item`, but with another value.
fn with_value<'a>(item: &'a Item, value: &'a [u8]) -> NewRecord<'a> {
    let Item { block, accessed_at_ms, access_count, .. } = item;
    let (created_at_ms, accessed_at_ms, access_count) = (block.created_at_ms(), *accessed_at_ms, *access_count);
    NewRecord { value, history: Some(History { created_at_ms, accessed_at_ms, access_count }), ..block.record() }
}
