//! Edits of a structure's members, a string's bytes or only a TTL, which are replicated instead of the whole record (rule S2).
//!
//! Effects are applied in order, so a replica has the version that an edit builds on. A pending member may not have
//! that version yet, and gets the resulting record in a later chunk instead. It still keeps the unapplied edit in its
//! tail, because other members may need the edit later.

use ringhold_model::{
    Version,
    fail_point::FailPoint,
    members::{Deadline, Member},
    wire::{Edit, decode, decode_next, encode, encode_onto},
};

use super::record::Record;
use crate::{records::Block, replica::message::DeltaRef};

/// The estimated bytes that one edit adds to memory. An edited structure shares its tree with the previous version,
/// except for the copied nodes on the path to the changed member.
const PATH_BYTES: usize = 4 * 1_024;
/// The highest offset at which a replica accepts an edit of a string. No value can be this large.
const OFFSET_MAX: usize = 1 << 30;

/// An encoded edit, with the version to which it applies.
#[derive(Clone, Debug)]
pub(crate) struct Delta {
    /// The version to which the edit applies.
    pub base: Version,
    /// An encoded [`Edit`]. If any fields that it stores have deadlines, a list of those follows it.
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
    /// then sent whole. `edited` is the result of the edit.
    pub(crate) fn new(current: &Block, edit: &Edit<'_>, edited: &Block) -> Option<Box<Self>> {
        if changes_only_ttl(edit) && !edited.is_renewal_of(current) {
            return None;
        }
        let replicated = Edit { ttl: None, when: Vec::new(), ..edit.clone() };
        let mut bytes = encode(&replicated).ok()?;
        if let Some(hash) = edited.expiring_fields() {
            let deadline = |name| Some(Deadline { name, at_ms: hash.deadline(name)? });
            let deadlines: Vec<_> = edit.put.iter().filter_map(|member| deadline(member.name)).collect();
            if !deadlines.is_empty() {
                encode_onto(&deadlines, &mut bytes).ok()?;
            }
        }
        (bytes.len() < current.payload_bytes()).then(|| Box::new(Self { base: current.version(), edit: bytes.into() }))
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

    pub(crate) fn shorten_ttl(&mut self, by_ms: u64) {
        if self.deadline_ms != 0 {
            self.deadline_ms = self.deadline_ms.saturating_sub(by_ms).max(1);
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
        let (edit, deadlines) = decode_next::<Edit<'_>>(&self.delta.edit).ok()?;
        let mut block = match current.version() == self.delta.base {
            false => return None,
            true if FailPoint::KeepEditsLocal.is_set() => current.copied(),
            true if edit.kind.is_structure() => edited(current, &edit, deadlines)?,
            true if changes_only_ttl(&edit) => current.renewed(),
            // This node may have compressed a value that is still plain at the primary.
            true => patched(current.without_dictionary().as_ref().unwrap_or(current), &edit)?,
        };
        block.set_version(version);
        let Self { deadline_ms, accessed_at_ms, access_count, .. } = *self;
        Some(Record { block, deadline_ms, accessed_at_ms, access_count })
    }
}

/// Returns whether this is the edit of a value that stays as it is.
fn changes_only_ttl(edit: &Edit<'_>) -> bool {
    !edit.kind.is_structure() && edit.put.is_empty()
}

fn edited(current: &Block, edit: &Edit<'_>, deadlines: &[u8]) -> Option<Block> {
    let deadlines: Vec<Deadline<'_>> = if deadlines.is_empty() { Vec::new() } else { decode(deadlines).ok()? };
    let deadlines: Vec<_> = deadlines.iter().map(|deadline| (deadline.name, Some(deadline.at_ms))).collect();
    let fits = current.data_type() == edit.kind && edit.put.iter().all(|member| edit.kind.takes(member));
    Some(current.with_members(current.structure().filter(|_| fits)?.edited_with_deadlines(edit, &deadlines).0))
}

fn patched(current: &Block, edit: &Edit<'_>) -> Option<Block> {
    let [Member { name, value }] = edit.put[..] else { return None };
    let offset = usize::try_from(u64::from_le_bytes(name.try_into().ok()?)).ok()?;
    (current.is_patchable() && offset <= OFFSET_MAX).then(|| current.patched(offset, value))?
}
