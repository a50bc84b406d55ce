//! Validates writes against the protocol's limits and evaluates their conditions. Routers check the same limits first,
//! with better error messages.

use ringhold_model::{
    Version,
    config::{Backend, Strategy},
    key::{KEY_BYTES_LIMIT, METADATA_BYTES_MAX, TAG_BYTES_MAX, TAGS_MAX, TAGS_TOTAL_BYTES_MAX},
    members::{Member, members},
    wire::{Action, CONDITIONS_MAX, Condition, Conflict, Edit, Fault, NewRecord, PointOp},
};

use super::context::RequestContext;
use crate::table::SpaceInfo;

const STRUCTURES: &str = "hashes, lists, sets and sorted sets";

/// Validates a write that stores a whole record or edits a structure.
pub(crate) fn check_write(context: &RequestContext<'_>, op: &PointOp<'_>, record: &NewRecord<'_>) -> Result<(), Fault> {
    if let Action::Edit { edit, .. } = &op.action {
        return check_edit(context, op.key, edit);
    }
    check_new_record(context, op.key, record)
}

/// Checks a record that is to be stored whole.
#[inline]
pub(crate) fn check_new_record(context: &RequestContext<'_>, key: &str, record: &NewRecord<'_>) -> Result<(), Fault> {
    check_record(key, record)?;
    if record.ttl.stale_ms() > 0 {
        check_storable(context.info, record.strategy, "stale items")?;
    }
    if record.data_type.is_structure() {
        check_storable(context.info, record.strategy, STRUCTURES)?;
        return members(record.value).flatten().try_for_each(|member| check_member(context, &member));
    }
    check_value_size(context, record.size())
}

/// Validates a change to a structure's members.
pub(crate) fn check_edit(context: &RequestContext<'_>, key: &str, edit: &Edit<'_>) -> Result<(), Fault> {
    check_storable(context.info, None, STRUCTURES)?;
    let fits = (1..=KEY_BYTES_LIMIT).contains(&key.len())
        && edit.kind.is_structure()
        && edit.put.iter().all(|member| edit.kind.takes(member));
    if !fits {
        return Err(Fault::Malformed);
    }
    edit.put.iter().try_for_each(|member| check_member(context, member))?;
    check_conditions(&edit.when)
}

/// Rejects a feature, named by `what`, for a stored item while nodes of the previous release could not read that item.
#[inline]
fn check_storable(info: &SpaceInfo, strategy: Option<Strategy>, what: &str) -> Result<(), Fault> {
    if can_have_any_form(info, strategy) {
        return Ok(());
    }
    Err(Fault::Unsupported(format!("{what} can be stored in a backend only when all nodes have been upgraded")))
}

/// Whether a record with this per-item strategy may be a structure or have a stale window.
#[inline]
pub(crate) fn can_have_any_form(info: &SpaceInfo, strategy: Option<Strategy>) -> bool {
    info.stores_structures || (info.backend == Backend::Memory && !info.strategy(strategy).is_in_tiers())
}

/// Applies the namespace's limit on value size to a member's name and value.
fn check_member(context: &RequestContext<'_>, member: &Member<'_>) -> Result<(), Fault> {
    check_value_size(context, member.name.len().max(member.value.len()) as u64)
}

#[inline]
fn check_value_size(context: &RequestContext<'_>, size: u64) -> Result<(), Fault> {
    let allowance = context.info.allowance.as_ref().filter(|_| !context.ignores_quota);
    allowance.map_or(Ok(()), |allowance| allowance.check_value(size))
}

/// Checks a record's sizes.
fn check_record(key: &str, record: &NewRecord<'_>) -> Result<(), Fault> {
    let fits = (1..=KEY_BYTES_LIMIT).contains(&key.len())
        && (record.data_type.is_json() || record.size() > 0)
        && record.metadata.is_none_or(|metadata| metadata.len() <= METADATA_BYTES_MAX)
        && record.tags.len() <= TAGS_MAX
        && record.tags.iter().all(|tag| (1..=TAG_BYTES_MAX).contains(&tag.len()))
        && record.tags.iter().map(|tag| tag.len()).sum::<usize>() <= TAGS_TOTAL_BYTES_MAX;
    if fits { check_conditions(&record.when) } else { Err(Fault::Malformed) }
}

/// Checks that a write has at most `CONDITIONS_MAX` conditions.
pub(crate) fn check_conditions(when: &[Condition]) -> Result<(), Fault> {
    if when.len() <= CONDITIONS_MAX { Ok(()) } else { Err(Fault::Malformed) }
}

/// Returns the first write condition that a live record with this `version` does not meet. `token` is the token of the key's claim,
/// if it has one; a condition that names it counts as met.
pub(crate) fn unmet(when: &[Condition], version: Option<Version>, token: Option<Version>) -> Option<Conflict> {
    if when.is_empty() {
        return None;
    }
    let is_claimed = |condition: &Condition| match (condition, token) {
        (Condition::OneOf(versions), Some(token)) => versions.contains(&token),
        _ => false,
    };
    let at = when.iter().position(|condition| !condition.holds(version) && !is_claimed(condition))?;
    Some(Conflict::Unmet { at: at as u8, version })
}
