//! Builds the record that a write will store, and computes its memory charge.

use std::borrow::Cow;

use ringhold_model::wire::{Fault, NewRecord, PointOp};

use super::context::RequestContext;
use crate::{
    records::Block,
    replica::{Members, OpResult},
    table::Engine,
};

/// The record that a write will store.
pub(crate) struct Draft {
    pub(crate) block: Block,
    pub(crate) charge: u64,
    pub(crate) ttl_ms: Option<u64>,
    pub(crate) accessed_at_ms: u64,
    pub(crate) access_count: u64,
    /// The part of the write's result that was computed from the existing record, such as an increment's sum.
    pub(crate) derived: Derived,
}

/// The part of a write's result that depends on the existing record, such as the sum of an increment.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Derived {
    None,
    Sum(i64),
    Members(Members),
}

/// The result of evaluating a write against the existing record.
pub(crate) enum Decision {
    /// The write stores this record.
    Store(Draft),
    /// The write has no effect.
    Unchanged(OpResult),
    /// The write removes a structure's last member, which deletes the key.
    Delete(OpResult),
}

impl Engine {
    /// Builds a new record, compressed and encrypted as its space requires.
    #[inline(always)]
    pub(crate) fn draft(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        record: &NewRecord<'_>,
        derived: Derived,
    ) -> Result<Draft, Fault> {
        let (history, now) = (record.history, context.now);
        let created_at_ms = history.map_or(now.wall_ms, |history| history.created_at_ms);
        let held = match record.data_type {
            kind if kind.is_structure() => {
                (record.form, self.seal_structure(context.info, op.key, (kind, record.value))?)
            }
            _ => self.sealed(context.info, op.key, (record.form, record.value))?,
        };
        let block = match held {
            (_, Cow::Borrowed(_)) => Block::build(op.key, record, created_at_ms),
            (form, Cow::Owned(value)) => {
                Block::build(op.key, &NewRecord { value: &value, form, ..record.clone() }, created_at_ms)
            }
        };
        let block = block.ok_or(Fault::Malformed)?;
        Ok(Draft {
            charge: self.checked_charge(context, &block)?,
            block,
            ttl_ms: context.info.ttl_ms(record.ttl, context.now),
            accessed_at_ms: history.map_or(now.wall_ms, |history| history.accessed_at_ms),
            access_count: history.map_or(0, |history| history.access_count),
            derived,
        })
    }

    /// Returns a block's memory charge, or an error if it would not fit even on an empty node.
    pub(crate) fn checked_charge(&self, context: &RequestContext<'_>, block: &Block) -> Result<u64, Fault> {
        let charge = (self.shared.charge)(block);
        self.check_fits(&context.info.pool, charge).map(|()| charge)
    }
}
