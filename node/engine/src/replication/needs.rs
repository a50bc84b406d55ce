//! Sums up the room that a group of changes needs or frees, for each pool, and reserves it atomically.

use std::sync::Arc;

use crate::{
    policy::Pool,
    records::{Budget, Margin},
};

/// A change in items and bytes. Negative numbers free room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Need {
    pub items: i64,
    pub bytes: i64,
}

/// The room that a group of changes needs or frees, per pool.
#[derive(Default)]
pub(crate) struct Needs(Vec<(Arc<Pool>, Need)>);

/// A failure to reserve room: the pool whose limit is reached, or `None` for the node's limit, and the missing items
/// and bytes.
pub(crate) type FailedReservation = (Option<Arc<Pool>>, (u64, u64));

impl Needs {
    pub(crate) fn add(&mut self, pool: &Arc<Pool>, more: Need) {
        let known = self.0.iter_mut().find(|(known, _)| Arc::ptr_eq(known, pool));
        match known {
            Some((_, need)) => *need = need.plus(more),
            None => self.0.push((pool.clone(), more)),
        }
    }

    pub(crate) fn has_new_items(&self) -> bool {
        self.0.iter().any(|(_, need)| need.items > 0)
    }

    /// Reserves the room in all pools and in the node's budget, or in none of them.
    pub(crate) fn reserve(&self, node: &Budget) -> Result<(), FailedReservation> {
        let give_back = |count: usize| {
            self.budgets().take(count).for_each(|(_, own, need)| own.release(need.taken().0, need.taken().1));
        };
        for (at, (pool, own, need)) in self.budgets().enumerate() {
            let (items, bytes) = need.taken();
            if !own.reserve(items, bytes, Margin::None) {
                give_back(at);
                return Err((Some(pool.clone()), own.lacking(items, bytes)));
            }
        }
        let (items, bytes) = self.total().taken();
        if node.reserve(items, bytes, Margin::None) {
            return Ok(());
        }
        give_back(usize::MAX);
        Err((None, node.lacking(items, bytes)))
    }

    /// Takes the room even if that exceeds the limits. Returns the items and bytes that were added to the node's
    /// budget.
    pub(crate) fn overdraw(&self, node: &Budget) -> (u64, u64) {
        self.budgets().for_each(|(_, own, need)| own.admit(need.taken().0, need.taken().1));
        let (items, bytes) = self.total().taken();
        node.admit(items, bytes);
        (items, bytes)
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Releases the room that the changes have freed. The records must have been unlinked already.
    pub(crate) fn release(&self, node: &Budget) {
        self.budgets().for_each(|(_, own, need)| own.release(need.freed().0, need.freed().1));
        let (items, bytes) = self.total().freed();
        node.release(items, bytes);
    }

    /// Returns the pools that have their own limits, each with its budget and its need.
    fn budgets(&self) -> impl Iterator<Item = (&Arc<Pool>, &Budget, Need)> {
        self.0.iter().filter_map(|(pool, need)| Some((pool, pool.budget.as_ref()?, *need)))
    }

    /// Returns the sum over the pools that count towards the node's budget.
    fn total(&self) -> Need {
        let counted = self.0.iter().filter(|(pool, _)| pool.is_in_total);
        counted.fold(Need::default(), |all, (_, need)| all.plus(*need))
    }
}

impl Need {
    pub(crate) const fn plus(self, other: Self) -> Self {
        Self { items: self.items + other.items, bytes: self.bytes + other.bytes }
    }

    pub(crate) const fn minus(self, other: Self) -> Self {
        Self { items: self.items - other.items, bytes: self.bytes - other.bytes }
    }

    /// Returns the items and bytes to reserve.
    fn taken(self) -> (u64, u64) {
        (self.items.max(0).unsigned_abs(), self.bytes.max(0).unsigned_abs())
    }

    /// Returns the items and bytes to release.
    fn freed(self) -> (u64, u64) {
        Self::default().minus(self).taken()
    }
}
