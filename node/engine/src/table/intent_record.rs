//! The records in which transactions keep their intents and decisions (rules S8 and S9).
//!
//! Both are ordinary records of an internal space, stored under the hash of the key that they belong to. Tails, fills, digests and
//! saved ranges therefore carry them like any other. They are never evicted, and do not expire. A hash has at most one intent, but
//! it can be the anchor of several decisions.

use ringhold_model::{
    Generation, NamespaceId, Version,
    config::Backend,
    events::EventNames,
    value::Kind,
    wire::{Anchor, NewRecord, decode_next, encode},
};
use serde::{Deserialize, Serialize};

use crate::{
    records::Block,
    replica::message::{DeltaRef, RecordRef},
};

/// The key of every intent. That of a decision is its transaction's id, in decimal digits.
pub(super) const INTENT_KEY: &str = "i";

/// A write that is applied if its transaction commits.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Intent<'a> {
    pub head: IntentHead,
    pub anchor: Anchor,
    pub namespace: NamespaceId,
    pub backend: Backend,
    /// The generation of the key's space. After a clear, the intent stores nothing.
    pub generation: Generation,
    pub key: &'a str,
    /// The tags of the record that it stores.
    #[serde(borrow)]
    pub tags: Vec<&'a str>,
    /// The version of the record that the write was staged from, or `None` if the key was missing.
    pub base: Option<Version>,
    /// See [`Staged::is_in_tiers`](super::Staged::is_in_tiers).
    pub is_in_tiers: bool,
    pub names: EventNames,
    /// The Unix time in milliseconds from which the TTL in `write` counts.
    pub prepared_at_ms: u64,
    #[serde(borrow)]
    pub write: IntendedWrite<'a>,
}

/// The start of an intent, which every replica also keeps with the key's [hold](super::holds).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct IntentHead {
    pub transaction: u64,
    /// The operation number of the step that has prepared it. A release with a lower one is a late duplicate.
    pub n: u64,
    /// See [`Staged::names_tiers`](super::Staged::names_tiers).
    pub names_tiers: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum IntendedWrite<'a> {
    Nothing,
    Remove,
    /// Stores a new item.
    Replace(#[serde(borrow)] RecordRef<'a>),
    /// Stores another state of the same item.
    Update(#[serde(borrow)] RecordRef<'a>),
    Edit(#[serde(borrow)] DeltaRef<'a>),
}

impl<'a> Intent<'a> {
    /// Returns the intent that a record holds.
    pub(crate) fn read(block: &'a Block) -> Option<Self> {
        decode_next(block.value()).ok().map(|(intent, _)| intent)
    }

    pub(crate) fn to_block(&self) -> Option<Block> {
        Block::build(INTENT_KEY, &NewRecord::new(&encode(self).ok()?, Kind::Bytes), self.prepared_at_ms)
    }
}

impl IntentHead {
    /// Returns the head of a record of the internal space, unless that is a decision.
    pub(crate) fn read(block: &Block) -> Option<Self> {
        decode_next(block.value()).ok().filter(|_| block.key() == INTENT_KEY).map(|(head, _)| head)
    }
}
