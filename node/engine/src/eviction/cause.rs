//! Classifies evictions by their cause, for the statistics.

use ringhold_model::wire::EvictionCauses;

use crate::records::{Budget, Margin};

/// The reason that an eviction was needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A write reached `max_items`.
    Items,
    /// A write reached `max_memory`.
    Memory,
    /// A limit was lowered below the current usage.
    Lowered,
    /// A replica of the range ran out of room.
    Replicas,
}

impl Cause {
    /// Returns the cause of an eviction for this budget. A limit counts as reached once only the margin for replicas is
    /// left. If both limits are reached, the cause is the item limit. If neither is, because another thread has just
    /// made room, the cause is the limit that is closer to being reached.
    pub(crate) fn in_budget(budget: &Budget) -> Self {
        let max_items = budget.max_items();
        if budget.is_over() {
            Self::Lowered
        } else if max_items != 0 && (budget.items() >= Margin::Replicas.of(max_items) || budget.is_bound_by_items()) {
            Self::Items
        } else {
            Self::Memory
        }
    }

    /// Returns the number under which the table of removals stores this cause.
    pub(crate) fn as_detail(self) -> u32 {
        self as u32 + 1
    }

    /// Returns the API's name of the cause that is stored under `detail`.
    pub(crate) fn name_of_detail(detail: u32) -> Option<&'static str> {
        let cause = [Self::Items, Self::Memory, Self::Lowered, Self::Replicas].get(detail.checked_sub(1)? as usize)?;
        let mut causes = EvictionCauses::default();
        *cause.of(&mut causes) = 1;
        causes.by_cause().into_iter().find_map(|(name, count)| (count > 0).then_some(name))
    }

    /// Returns the counter for this cause.
    pub(crate) fn of(self, causes: &mut EvictionCauses) -> &mut u64 {
        match self {
            Self::Items => &mut causes.max_items,
            Self::Memory => &mut causes.max_memory,
            Self::Lowered => &mut causes.lowered_limit,
            Self::Replicas => &mut causes.room_for_copies,
        }
    }
}
