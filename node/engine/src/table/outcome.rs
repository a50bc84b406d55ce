//! What an operation comes to, before it is written into a reply.

use ringhold_model::{
    config::Strategy,
    value::Kind,
    wire::{self, Fault, ItemRef, NewRecord},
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

/// What became of a frame of operations.
#[derive(Debug)]
pub struct Executed {
    /// One an operation.
    pub outcomes: Vec<Outcome>,
    /// To be waited for before any of them is told, and to be [settled](crate::CommitOutcome::settle) with them; `None`: they
    /// may be told at once.
    pub commit: Option<Commit>,
}

/// What became of one operation, with the record's bytes held by reference.
pub type Outcome = wire::Outcome<Item>;

/// A record as it was at one moment; cheap to make, its bytes are shared with the engine.
#[derive(Clone, Debug)]
pub struct Item {
    /// Its bytes.
    pub block: Block,
    /// Hash of (namespace, key).
    pub hash: u64,
    /// The strategy that governs it.
    pub strategy: Strategy,
    /// Milliseconds that remain; `None`: it does not expire.
    pub ttl_ms: Option<u64>,
    /// Wall clock of the last access.
    pub accessed_at_ms: u64,
    /// Reads that hit.
    pub access_count: u64,
}

impl Item {
    #[inline]
    pub(crate) fn of(slot: &Slot, info: &SpaceInfo, now: Now) -> Self {
        let block = slot.bytes().clone();
        Self {
            hash: slot.hash,
            strategy: info.strategy(block.strategy()),
            ttl_ms: slot.ttl_ms(now.mono_ms),
            accessed_at_ms: slot.accessed_at_ms(),
            access_count: u64::from(slot.access_count),
            block,
        }
    }

    /// The same of a record that is in the table no more, or not yet.
    #[inline]
    pub(crate) fn from_record(record: &Record, hash: u64, info: &SpaceInfo, now: Now) -> Self {
        let block = record.block.clone();
        Self {
            hash,
            strategy: info.strategy(block.strategy()),
            ttl_ms: (record.deadline_ms != 0).then(|| record.deadline_ms.saturating_sub(now.mono_ms)),
            accessed_at_ms: record.accessed_at_ms,
            access_count: u64::from(record.access_count),
            block,
        }
    }

    /// The record as it goes over the wire, borrowing its bytes.
    #[inline]
    pub fn full(&self) -> ItemRef<'_> {
        // A stub is for the node alone; who needs the value has put it in its place.
        ItemRef { value: self.block.value(), metadata: self.block.metadata(), ..self.info() }
    }

    /// The same without the value.
    #[inline]
    pub fn described(&self) -> ItemRef<'_> {
        ItemRef { metadata: self.block.metadata(), ..self.info() }
    }

    /// The same without value and metadata.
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

    /// Length of the value, wherever and however it is kept.
    #[inline]
    fn size(&self) -> u64 {
        let value = self.block.value();
        let plain = if self.block.is_sealed() { plain_bytes(value) } else { None };
        let members = self.block.structure().map(ContentsRef::size);
        let kept = || plain.or(members).unwrap_or(value.len() as u64);
        self.block.stub().map_or_else(kept, |stub| stub.size)
    }

    /// How much longer that is than what the record holds.
    #[inline]
    pub(crate) fn hidden_bytes(&self) -> u64 {
        self.size().saturating_sub(self.block.value().len() as u64)
    }

    /// Puts JSON text in the place of other bytes, for programs that know nothing else.
    #[inline]
    pub fn make_json(&mut self) {
        let kind = self.block.data_type();
        if !kind.is_json() {
            self.block = self.with_json_kind(&kind.to_json(self.block.value()));
        }
    }

    /// Labels the result of a pick with the JSON kind that stands for the record's, for programs that cannot decode the real one. They then
    /// refuse structure commands on it, and still find the owner's clock in the value.
    pub fn make_kind_json(&mut self) {
        self.block = self.with_json_kind(self.block.value());
    }

    fn with_json_kind(&self, value: &[u8]) -> Block {
        let block = &self.block;
        let record = NewRecord { value, data_type: block.data_type().data_type().into(), ..block.record() };
        let mut told =
            Block::build(block.key(), &record, block.created_at_ms()).expect("its other parts are as they were");
        told.stamp(block.version());
        told
    }

    /// What the value is.
    #[inline]
    pub fn data_type(&self) -> Kind {
        self.block.data_type()
    }
}

impl CommitOutcome {
    /// Corrects the outcomes of a frame: how many copies hold what was stored, and that what was lost is unknown.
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
