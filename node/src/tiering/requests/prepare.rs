//! Prepares a transaction's writes to stored items. After the decision no write may be refused, so whatever can be foreseen is
//! checked here.

use ringhold_backends::Error;
use ringhold_engine::{KeyWrite, Outcome};
use ringhold_model::{
    Version,
    wire::{Fault, NewRecord, PointOp},
};

use super::{
    Serving,
    plan::{Intent, WritePath},
};
use crate::tiering::fault_of;

impl Serving<'_> {
    /// Stores the intents of held keys, unless their backend would refuse one of the writes.
    pub(super) async fn prepare(&self, ops: &[PointOp<'_>]) -> Vec<Outcome> {
        match ops.iter().try_for_each(|op| self.check_commit(op)) {
            Ok(()) => self.execute(&self.request_with(ops.to_vec())).await,
            Err(fault) => vec![Outcome::Failed(fault); ops.len()],
        }
    }

    fn check_commit(&self, op: &PointOp<'_>) -> Result<(), Fault> {
        let (frame, now) = (self.request.with_ops(()), self.tiering.base.clock.now());
        let change = self.engine.staged_under_hold(KeyWrite { frame: &frame, op, spent: &self.spent }, now)?;
        let intent = change.plain().map_or(Intent::Remove, |block| Intent::Store(block.strategy()));
        let path = self.write_path(op, intent);
        let stores_row = path != WritePath::Memory && intent != Intent::Remove;
        match path {
            _ if !change.has_effect() => return Ok(()),
            WritePath::Behind => self.check_behind(op)?,
            _ if stores_row => self.check_disk()?,
            // A store that is full still takes removals.
            _ if self.space.is_shared && self.plan(op, intent, path).removes_row => {
                if let Some(outage) = self.store.check_available().err().filter(Error::is_outage) {
                    return Err(fault_of(self.store.backend(), outage, true));
                }
            }
            _ => {}
        }
        let Some(plain) = change.plain().filter(|_| stores_row && self.space.is_shared) else { return Ok(()) };
        let row =
            self.row(op, &NewRecord { ttl: change.ttl(now), ..plain.record() }, Version::default(), None, path)?;
        self.store.check_size(row).map_err(|error| fault_of(self.store.backend(), error, true))
    }
}
