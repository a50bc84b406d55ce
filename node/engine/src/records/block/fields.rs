//! The deadlines of a hash's fields, as a block shows them. They are Unix times, unlike the deadline in a slot.

use super::Block;
use crate::records::{ContentsRef, Structure};

impl Block {
    /// Returns the members, if the record is a hash in which some field has a deadline.
    #[inline]
    pub(crate) fn expiring_fields(&self) -> Option<&Structure> {
        self.tree().filter(|hash| hash.has_deadlines())
    }

    /// Whether the record is a hash in which some field has a TTL.
    #[inline]
    pub fn has_field_ttls(&self) -> bool {
        self.expiring_fields().is_some()
    }

    /// Returns the number of fields that have expired but have not been removed yet.
    #[inline]
    pub(crate) fn due_fields(&self, wall_ms: u64) -> u64 {
        self.expiring_fields().map_or(0, |hash| hash.due_count(wall_ms))
    }

    /// Whether the record is a hash whose fields have all expired.
    #[inline]
    pub(crate) fn has_only_due_fields(&self, wall_ms: u64) -> bool {
        self.expiring_fields().is_some_and(|hash| hash.due_count(wall_ms) == hash.len())
    }

    /// Returns the record, with the same version, without its expired fields. Returns `None` if no field is left.
    pub(crate) fn without_due_fields(&self, wall_ms: u64) -> Option<Self> {
        let Some(hash) = self.expiring_fields() else { return Some(self.clone()) };
        match hash.due_count(wall_ms) {
            0 => Some(self.clone()),
            due if due == hash.len() => None,
            _ => Some(self.with_members(ContentsRef::Tree(hash).edited(&hash.removal_of_due(wall_ms, usize::MAX)).0)),
        }
    }
}
