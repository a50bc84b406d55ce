//! Changes single members of a structure. The result is a new structure that shares its unchanged parts with the old
//! one.

use ringhold_model::{
    structure::DeadlineChange,
    wire::{Conflict, Edit, Fault, PointOp, Ttl},
};

use super::{
    context::RequestContext,
    draft::{Decision, Derived, Draft},
};
use crate::{
    records::{Block, ContentsRef, Edited, STRUCTURE_BYTES_MAX, Slot},
    replica::{Members, OpResult},
    table::Engine,
};

impl Engine {
    /// Evaluates an edit against the live record.
    pub(crate) fn decide_edit(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        edit: &Edit<'_>,
        current: Option<&Slot>,
    ) -> Result<Decision, Fault> {
        if let Some(conflict) = current.and_then(|slot| kind_conflict(edit, slot.block())) {
            return Ok(Decision::Unchanged(OpResult::Conflict(conflict)));
        }
        let (block, edited) = apply_edit(op.key, current.map(Slot::block), (edit, &[]), context.now.wall_ms)?;
        let Edited { added, changed, removed } = edited;
        let length = block.as_ref().and_then(Block::structure).map_or(0, |structure| structure.len() as u32);
        let members = Members { added, changed, removed, length };
        let is_same = edited == Edited::default() && edit.ttl.is_none();
        let block = match (current.map(|slot| slot.block().version()), block) {
            (None, None) => return Ok(Decision::Unchanged(OpResult::Missed)),
            (Some(version), None) => return Ok(Decision::Delete(OpResult::Edited { version, members })),
            (Some(version), _) if is_same => return Ok(Decision::Unchanged(OpResult::Edited { version, members })),
            (_, Some(block)) => block,
        };
        let ttl_ms = match (edit.ttl, current) {
            (None, Some(slot)) => slot.ttl_ms(context.now.mono_ms),
            (ttl, _) => context.info.ttl_ms(ttl.unwrap_or(Ttl::Never), context.now),
        };
        Ok(Decision::Store(Draft {
            charge: self.checked_charge(context, &block)?,
            block,
            ttl_ms,
            accessed_at_ms: context.now.wall_ms,
            access_count: current.map_or(0, |slot| u64::from(slot.access_count)),
            derived: Derived::Members(members),
        }))
    }
}

/// Applies an edit to a copy of the structure `current`, or to an empty structure if the key is missing. If no member
/// is left, the result contains no record to store.
#[inline]
pub(crate) fn apply_edit(
    key: &str,
    current: Option<&Block>,
    (edit, deadlines): (&Edit<'_>, &[DeadlineChange<'_>]),
    wall_ms: u64,
) -> Result<(Option<Block>, Edited), Fault> {
    let (contents, edited) =
        current.and_then(Block::structure).unwrap_or(ContentsRef::EMPTY).edited_with_deadlines(edit, deadlines);
    let structure = contents.as_ref();
    if structure.size() > STRUCTURE_BYTES_MAX {
        return Err(Fault::StructureTooLarge { bytes: structure.size(), max: STRUCTURE_BYTES_MAX });
    }
    let block = match current {
        _ if structure.is_empty() => None,
        Some(block) => Some(block.with_members(contents)),
        None => Some(Block::of_members(key, edit.kind, contents, wall_ms).ok_or(Fault::Malformed)?),
    };
    Ok((block, edited))
}

/// Returns a conflict if the record is not a structure of the kind that the edit expects.
pub(crate) fn kind_conflict(edit: &Edit<'_>, current: &Block) -> Option<Conflict> {
    let is_same_kind = current.data_type() == edit.kind && current.structure().is_some();
    (!is_same_kind).then(|| Conflict::OtherKind { version: current.version() })
}
