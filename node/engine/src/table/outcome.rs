//! The outcomes of operations, before they are encoded into a response.

use ringhold_model::{
    config::Strategy,
    value::Kind,
    wire::{self, Fault, ItemRef},
};

use super::{
    now::Now,
    range::{
        commit::{Commit, CommitOutcome},
        record::Record,
    },
    space::SpaceInfo,
};
use crate::{
    records::{Block, ContentsRef, Slot},
    seal::plain_bytes,
};

/// The result of executing a request's operations.
#[derive(Debug)]
pub struct Executed {
    /// One outcome for each operation.
    pub outcomes: Vec<Outcome>,
    /// The commit to await before responding (rule S5). Its result must be [applied](crate::CommitOutcome::settle) to
    /// the outcomes. If it is `None`, the response may be sent at once.
    pub commit: Option<Commit>,
}

/// The outcome of one operation. It shares the record's bytes with the table.
pub type Outcome = wire::Outcome<Item>;

/// Returns the total size of the programs' replies.
#[inline]
pub fn reply_bytes(outcomes: &[Outcome]) -> usize {
    outcomes.iter().map(|outcome| if let Outcome::Ran { replies, .. } = outcome { replies.len() } else { 0 }).sum()
}

/// A snapshot of a record. It is cheap to create, because it shares its block with the table.
#[derive(Clone, Debug)]
pub struct Item {
    /// The record's block.
    pub block: Block,
    /// The hash of the namespace and key.
    pub hash: u64,
    /// The record's cache strategy.
    pub strategy: Strategy,
    /// The remaining TTL in milliseconds, or `None` if the record does not expire.
    pub ttl_ms: Option<u64>,
    /// The Unix time of the last access, in milliseconds.
    pub accessed_at_ms: u64,
    /// The number of read hits.
    pub access_count: u64,
}

impl Item {
    #[inline]
    pub(crate) fn of(slot: &Slot, info: &SpaceInfo, now: Now) -> Self {
        let block = slot.block().clone();
        Self {
            hash: slot.hash,
            strategy: info.strategy_of(&block),
            ttl_ms: slot.ttl_ms(now.mono_ms),
            accessed_at_ms: slot.accessed_at_ms(),
            access_count: u64::from(slot.access_count),
            block,
        }
    }

    /// Creates an item from a record that is not in the table, such as a replaced or staged one.
    #[inline]
    pub(crate) fn from_record(record: &Record, hash: u64, info: &SpaceInfo, now: Now) -> Self {
        let block = record.block.clone();
        Self {
            hash,
            strategy: info.strategy_of(&block),
            ttl_ms: (record.deadline_ms != 0).then(|| record.deadline_ms.saturating_sub(now.mono_ms)),
            accessed_at_ms: record.accessed_at_ms,
            access_count: u64::from(record.access_count),
            block,
        }
    }

    /// Leaves out the expired fields of a hash. Returns `None` if no field is left.
    #[inline]
    pub(crate) fn without_due_fields(self, now: Now) -> Option<Self> {
        if !self.block.has_field_ttls() {
            return Some(self);
        }
        Some(Self { block: self.block.without_due_fields(now.wall_ms)?, ..self })
    }

    /// Returns the item's wire form, including its value and metadata.
    #[inline]
    pub fn full(&self) -> ItemRef<'_> {
        // Stubs never leave the node. A caller that needs the value has already loaded it into the block.
        ItemRef { value: self.block.value(), metadata: self.block.metadata(), ..self.info() }
    }

    /// Returns the item's wire form with its metadata, but without its value.
    #[inline]
    pub fn described(&self) -> ItemRef<'_> {
        ItemRef { metadata: self.block.metadata(), ..self.info() }
    }

    /// Returns the item's wire form without its value and metadata.
    #[inline]
    pub fn info(&self) -> ItemRef<'_> {
        ItemRef {
            value: &[],
            size: self.size(),
            metadata: None,
            data_type: self.block.data_type(),
            strategy: self.strategy,
            ttl_ms: self.ttl_ms,
            created_at_ms: self.block.created_at_ms(),
            accessed_at_ms: self.accessed_at_ms,
            access_count: self.access_count,
            version: self.block.version(),
        }
    }

    /// Returns the value's original length in bytes, even if it is compressed or stored in a backend.
    #[inline]
    fn size(&self) -> u64 {
        let value = self.block.value();
        let plain = if self.block.is_sealed() { plain_bytes(value) } else { None };
        let members = self.block.structure().map(ContentsRef::size);
        let kept = || plain.or(members).unwrap_or(value.len() as u64);
        self.block.stub().map_or_else(kept, |stub| stub.size)
    }

    /// Returns how many bytes longer the original value is than what the block holds.
    #[inline]
    pub(crate) fn hidden_bytes(&self) -> u64 {
        self.size().saturating_sub(self.block.value().len() as u64)
    }

    /// Replaces the members of a structure with an empty value, for a reader that only needs to see its type.
    #[inline]
    pub fn omit_members(&mut self) {
        if self.block.structure().is_some() || self.block.is_flat() {
            self.block = self.block.with_value(&[]);
        }
    }

    /// Estimates the cost of opening and encoding the value, as the number of bytes that could be copied in that time.
    #[inline]
    pub fn encoding_cost(&self) -> u64 {
        /// Decompressing a value, or collecting the members of a structure, is about this much slower than copying.
        const OPENING_FACTOR: u64 = 16;
        if self.block.is_apart() { self.size() * OPENING_FACTOR } else { self.block.value().len() as u64 }
    }

    /// Returns the value's data type.
    #[inline]
    pub fn data_type(&self) -> Kind {
        self.block.data_type()
    }
}

impl CommitOutcome {
    /// Updates a request's outcomes with this result: sets the replica count of committed writes, and turns lost ones
    /// into `Unknown` errors.
    #[inline]
    pub fn settle(&self, outcomes: &mut [Outcome]) {
        for (at, copies) in &self.held {
            if let Some(outcome) = outcomes.get_mut(*at as usize) {
                outcome.set_copies(*copies);
            }
        }
        for at in &self.lost {
            if let Some(outcome) = outcomes.get_mut(*at as usize) {
                *outcome = Outcome::Failed(Fault::Unknown);
            }
        }
    }
}
