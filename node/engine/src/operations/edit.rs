//! Changes single members of a structure. The result is a new structure that shares its unchanged parts with the old
//! one.

use ringhold_model::wire::{Conflict, Edit, Fault, PointOp, Ttl};

use super::{
    context::RequestContext,
    draft::{Decided, Draft, Made},
};
use crate::{
    records::{Block, ContentsRef, Edited, STRUCTURE_BYTES_MAX, Slot},
    replica::{Members, OpResult},
    table::Engine,
};

impl Engine {
    /// Evaluates an edit against the live record.
    pub(crate) fn edited(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        edit: &Edit<'_>,
        there: Option<&Slot>,
    ) -> Result<Decided, Fault> {
        if let Some(conflict) = there.and_then(|slot| other_kind(edit, slot.bytes())) {
            return Ok(Decided::Same(OpResult::Conflict(conflict)));
        }
        let (block, edited) = apply_edit(op.key, there.map(Slot::bytes), edit, context.now.wall_ms)?;
        let Edited { added, changed, removed } = edited;
        let length = block.as_ref().and_then(Block::structure).map_or(0, |structure| structure.len() as u32);
        let members = Members { added, changed, removed, length };
        let is_same = edited == Edited::default() && edit.ttl.is_none();
        let block = match (there.map(|slot| slot.bytes().version()), block) {
            (None, None) => return Ok(Decided::Same(OpResult::Missed)),
            (Some(version), None) => return Ok(Decided::Gone(OpResult::Edited { version, members })),
            (Some(version), _) if is_same => return Ok(Decided::Same(OpResult::Edited { version, members })),
            (_, Some(block)) => block,
        };
        let ttl_ms = match (edit.ttl, there) {
            (None, Some(slot)) => slot.ttl_ms(context.now.mono_ms),
            (ttl, _) => context.info.ttl_ms(ttl.unwrap_or(Ttl::Never), context.now),
        };
        Ok(Decided::Stored(Draft {
            charge: self.fitting(context, &block)?,
            block,
            ttl_ms,
            accessed_at_ms: context.now.wall_ms,
            access_count: there.map_or(0, |slot| u64::from(slot.access_count)),
            made: Made::Members(members),
        }))
    }
}

/// Applies an edit to a copy of a structure, or to an empty one. The result has no block if no member is left.
#[inline]
pub(crate) fn apply_edit(
    key: &str,
    there: Option<&Block>,
    edit: &Edit<'_>,
    wall_ms: u64,
) -> Result<(Option<Block>, Edited), Fault> {
    let (contents, edited) = there.and_then(Block::structure).unwrap_or(ContentsRef::EMPTY).edited(edit);
    let structure = contents.as_ref();
    if structure.size() > STRUCTURE_BYTES_MAX {
        return Err(Fault::StructureTooLarge { bytes: structure.size(), max: STRUCTURE_BYTES_MAX });
    }
    let block = match there {
        _ if structure.is_empty() => None,
        Some(block) => Some(block.with_members(contents)),
        None => Some(Block::of_members(key, edit.kind, contents, wall_ms).ok_or(Fault::Malformed)?),
    };
    Ok((block, edited))
}

/// Returns a conflict if the record is not a structure of the kind that the edit expects.
pub(crate) fn other_kind(edit: &Edit<'_>, there: &Block) -> Option<Conflict> {
    let is_it = there.data_type() == edit.kind && there.structure().is_some();
    (!is_it).then(|| Conflict::OtherKind { version: there.version() })
}
