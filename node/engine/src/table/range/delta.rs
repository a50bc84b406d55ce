//! Edits of a structure's members, which are replicated instead of the whole record (rule S2).
//!
//! Effects are applied in order, so a replica has the version that an edit builds on. A pending member may not have
//! that version yet, and gets the resulting record in a later chunk instead. It still keeps the unapplied edit in its
//! tail, because other members may need the edit later.

use ringhold_model::{
    Version,
    fail_point::FailPoint,
    wire::{Edit, decode, encode},
};

use super::record::Record;
use crate::{records::Block, replica::message::DeltaRef};

/// The estimated bytes that one edit adds to memory. An edited structure shares its tree with the previous version,
/// except for the copied nodes on the path to the changed member.
const PATH_BYTES: usize = 4 * 1_024;

/// An encoded edit, with the version to which it applies.
#[derive(Clone, Debug)]
pub(crate) struct Delta {
    /// The version to which the edit applies.
    pub base: Version,
    /// An encoded [`Edit`].
    edit: Box<[u8]>,
}

/// A received edit that has not been applied to its base record.
#[derive(Clone, Debug)]
pub(crate) struct Unapplied {
    pub key: Box<str>,
    pub delta: Box<Delta>,
    /// The resulting record's deadline, as in [`Record`].
    deadline_ms: u64,
    accessed_at_ms: u64,
    access_count: u32,
}

impl Delta {
    /// Encodes an edit of the record `current`. Returns `None` if the edit is not smaller than the record, which is
    /// then sent whole.
    pub(crate) fn new(current: &Block, edit: &Edit<'_>) -> Option<Box<Self>> {
        let replicated = Edit { ttl: None, when: Vec::new(), ..edit.clone() };
        let edit = encode(&replicated).ok().filter(|bytes| bytes.len() < current.payload_bytes())?;
        Some(Box::new(Self { base: current.version(), edit: edit.into() }))
    }

    /// Returns the approximate memory that an effect with this delta retains, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        PATH_BYTES + self.edit.len()
    }

    /// Returns the delta's wire form at `now_ms`. `record` is the result of the edit.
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

    /// Applies the edit to the record `current`. Returns `None` if that record is not the edit's base, or the edit is
    /// invalid.
    pub(crate) fn apply(&self, current: &Block, version: Version) -> Option<Record> {
        let edit = decode::<Edit<'_>>(&self.delta.edit).ok()?;
        let fits = current.version() == self.delta.base
            && current.data_type() == edit.kind
            && edit.put.iter().all(|member| edit.kind.takes(member));
        let structure = current.structure().filter(|_| fits)?;
        let mut block = match FailPoint::KeepEditsLocal.is_set() {
            true => current.copied(),
            false => current.with_members(structure.edited(&edit).0),
        };
        block.set_version(version);
        let Self { deadline_ms, accessed_at_ms, access_count, .. } = *self;
        Some(Record { block, deadline_ms, accessed_at_ms, access_count })
    }
}
