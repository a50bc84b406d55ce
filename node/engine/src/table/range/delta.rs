//! A change of members, as copies are told of it in place of the whole record.
//!
//! Effects are taken in order, so a copy has the record that a change builds on. One that is being filled may lack it yet: then a chunk
//! brings the outcome, and the change stays what it is, for members that lack it.

use ringhold_model::{
    Version,
    fail_point::FailPoint,
    wire::{Edit, decode, encode},
};

use super::record::Record;
use crate::{records::Block, replica::message::DeltaRef};

/// About what a changed structure takes that its former one does not: the way to one member.
const WAY_BYTES: usize = 4 * 1_024;

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Delta {
    /// The version that it builds on.
    pub base: Version,
    /// An encoded [`Edit`].
    edit: Box<[u8]>,
}

/// One whose record is not known here.
#[derive(Clone, Debug)]
pub(crate) struct Unapplied {
    pub key: Box<str>,
    pub delta: Box<Delta>,
    /// As [`Record`] has them.
    deadline_ms: u64,
    accessed_at_ms: u64,
    access_count: u32,
}

impl Delta {
    /// `None`: to tell the record is no longer.
    pub(crate) fn new(there: &Block, edit: &Edit<'_>) -> Option<Box<Self>> {
        let told = Edit { ttl: None, when: Vec::new(), ..edit.clone() };
        let edit = encode(&told).ok().filter(|bytes| bytes.len() < there.payload_bytes())?;
        Some(Box::new(Self { base: there.version(), edit: edit.into() }))
    }

    /// What an effect with it keeps in memory, about.
    pub(crate) fn bytes(&self) -> usize {
        WAY_BYTES + self.edit.len()
    }

    /// The delta as it is sent at `now_ms`, of a record that it made.
    pub(crate) fn to_ref<'a>(&'a self, record: &'a Record, now_ms: u64) -> DeltaRef<'a> {
        let ttl_ms = (record.deadline_ms != 0).then(|| record.deadline_ms.saturating_sub(now_ms));
        let Record { accessed_at_ms, access_count, .. } = *record;
        DeltaRef { key: record.block.key(), base: self.base, edit: &self.edit, ttl_ms, accessed_at_ms, access_count }
    }
}

impl Unapplied {
    pub(crate) fn from_ref(delta: &DeltaRef<'_>, now_ms: u64) -> Self {
        Self {
            key: delta.key.into(),
            delta: Box::new(Delta { base: delta.base, edit: delta.edit.into() }),
            deadline_ms: delta.ttl_ms.map_or(0, |ttl| now_ms.saturating_add(ttl).max(1)),
            accessed_at_ms: delta.accessed_at_ms,
            access_count: delta.access_count,
        }
    }

    pub(crate) fn to_ref(&self, now_ms: u64) -> DeltaRef<'_> {
        let ttl_ms = (self.deadline_ms != 0).then(|| self.deadline_ms.saturating_sub(now_ms));
        let Self { accessed_at_ms, access_count, .. } = *self;
        DeltaRef { key: &self.key, base: self.delta.base, edit: &self.delta.edit, ttl_ms, accessed_at_ms, access_count }
    }

    /// The record that it makes of the one that is there. `None`: it does not build on that.
    pub(crate) fn apply(&self, there: &Block, version: Version) -> Option<Record> {
        let edit = decode::<Edit<'_>>(&self.delta.edit).ok()?;
        let fits = there.version() == self.delta.base
            && there.data_type() == edit.kind
            && edit.put.iter().all(|member| edit.kind.takes(member));
        let structure = there.structure().filter(|_| fits)?;
        let mut block = match FailPoint::KeepEditsLocal.is_set() {
            true => there.copied(),
            false => there.with_members(structure.edited(&edit).0),
        };
        block.stamp(version);
        let Self { deadline_ms, accessed_at_ms, access_count, .. } = *self;
        Some(Record { block, deadline_ms, accessed_at_ms, access_count })
    }
}
