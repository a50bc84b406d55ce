//! Records on their way into the table: their bytes, their charge, and what the answer tells besides.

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
    /// What the answer tells besides.
    pub(crate) made: Made,
}

/// What came of a write that depends on the record that was there.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Made {
    Nothing,
    Sum(i64),
    Members(Members),
}

/// What a write makes of the record that is there.
pub(crate) enum Decided {
    /// This takes its place.
    Stored(Draft),
    /// The same.
    Same(OpResult),
    /// Nothing: its last member went.
    Gone(OpResult),
}

impl Engine {
    /// The bytes of a new record.
    #[inline(always)]
    pub(crate) fn draft(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        record: &NewRecord<'_>,
        made: Made,
    ) -> Result<Draft, Fault> {
        let (history, now) = (record.history, context.now);
        let created_at_ms = history.map_or(now.wall_ms, |history| history.created_at_ms);
        let held = match record.data_type {
            kind if kind.is_structure() => (record.form, self.kept_whole(context.info, op.key, (kind, record.value))?),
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
            charge: self.fitting(context, &block)?,
            block,
            ttl_ms: context.info.ttl_ms(record.ttl, context.now),
            accessed_at_ms: history.map_or(now.wall_ms, |history| history.accessed_at_ms),
            access_count: history.map_or(0, |history| history.access_count),
            made,
        })
    }

    /// What a block is charged, if it fits at all.
    pub(crate) fn fitting(&self, context: &RequestContext<'_>, block: &Block) -> Result<u64, Fault> {
        let charge = (self.shared.charge)(block);
        self.check_fits(&context.info.pool, charge).map(|()| charge)
    }
}
