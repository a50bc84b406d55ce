//! Identifies a step of a transaction, and the hold that it belongs to.

use ringhold_model::{
    OpId,
    wire::{PointOp, Step},
};

use crate::table::{Hold, HoldPurpose};

/// A step with the transaction that it belongs to.
#[derive(Clone, Copy)]
pub(crate) struct TransactionStep<'a> {
    pub id: OpId,
    pub transaction: u64,
    pub acquires: bool,
    pub step: &'a Step<'a>,
}

impl TransactionStep<'_> {
    /// Whether this is the next step of the transaction that has this hold.
    pub(super) fn continues(&self, hold: &Hold, op: &PointOp<'_>) -> bool {
        hold.owner == (self.id.router, self.transaction) && *hold.key == *op.key && self.id.n > hold.last_n
    }

    /// Returns the purpose of the hold that this step acquires.
    pub(super) fn purpose(&self, op: &PointOp<'_>) -> HoldPurpose {
        match self.step {
            Step::HoldToReread => HoldPurpose::Reread,
            Step::Set(record) if record.ttl.is_kept() => HoldPurpose::Any,
            _ if op.action.is_blind_step() => HoldPurpose::Replace,
            _ => HoldPurpose::Any,
        }
    }

    /// Whether the transaction has been decided, so that nothing may refuse this write for good.
    pub(super) const fn is_decided(&self) -> bool {
        matches!(self.step, Step::Apply)
    }

    /// Whether this commit ends that hold. A node applies an intent under another router id than the hold's.
    pub(super) fn ends(&self, hold: &Hold, op: &PointOp<'_>) -> bool {
        if self.is_decided() { hold.owner.1 == self.transaction } else { self.continues(hold, op) }
    }
}
