//! Enforces reservations on one node: decides which namespaces are exempt from eviction for the node's limits.
//!
//! A namespace with a reservation has its own pool, so eviction can skip it without examining its records. Only a
//! range's primary evicts, even when the room is needed at a replica. Each node therefore compares only the records
//! that it *leads* with its share of the reservation. Protecting those records also protects their replicas, so the
//! nodes need no coordination.
//!
//! All protected namespaces together, replicas included, get at most half of each of the node's limits, plus some
//! slack. That half is divided in proportion to their reservations. While they use more, the namespace that is furthest
//! over its portion loses its protection.

use ringhold_model::cluster::Reservation;

use crate::{
    policy::{Pool, Pools},
    records::Budget,
    table::{RangeState, Reserved, Shared, View},
};

/// A namespace stays protected while it exceeds this node's share of its reservation by at most one part in this many.
const SLACK_PARTS: u128 = 10;
/// Keys spread over the nodes at random, so a node's part of a namespace varies. The namespace stays protected while it
/// exceeds this node's share of its reservation by at most this many standard deviations. This matters when items are
/// few or large.
const SLACK_DEVIATIONS: u128 = 4;

/// The namespaces that are currently protected. It allocates nothing if there are no reservations.
#[derive(Debug, Default)]
pub(crate) struct Protection<'a> {
    /// The protected namespaces, sorted by pool number for a binary search.
    protected: Vec<&'a Reserved>,
    /// A namespace that is within its reservation but not protected, because the reservations fill half of this node.
    pub crowded_out: Option<&'a Reserved>,
}

/// Accessors for one of the node's two limits, items or bytes.
struct Limit {
    max: fn(&Budget) -> u64,
    used: fn(&Budget) -> u64,
    reserved: fn(&Reservation) -> u64,
}

const LIMITS: [Limit; 2] = [
    Limit { max: Budget::max_items, used: Budget::items, reserved: |reservation| reservation.items },
    Limit { max: Budget::max_bytes, used: Budget::bytes, reserved: |reservation| reservation.memory },
];

impl View {
    /// Decides which namespaces are protected now.
    pub(crate) fn protection(&self, shared: &Shared) -> Protection<'_> {
        // An empty namespace has nothing to protect, and would only slow down the sums over all protected ones.
        let is_used = |reserved: &&Reserved| reserved.info.pool.budget.as_ref().is_some_and(|own| own.bytes() > 0);
        let protected =
            self.reserved.iter().filter(is_used).filter(|reserved| is_within_share(reserved, shared)).collect();
        let mut protection = Protection { protected, crowded_out: None };
        if !protection.protected.is_empty() {
            LIMITS.iter().for_each(|limit| protection.fit_into_half(limit, self, shared));
        }
        protection
    }

    /// The pools whose records may be evicted for the node's limits, the default pool first. Other pools are left out
    /// while they are empty.
    #[inline]
    pub(crate) fn evictable(&self, shared: &Shared) -> Pools<'_> {
        if self.pools.len() == 1 {
            return Pools::Borrowed(&self.pools);
        }
        let pools = self.occupied.among(&self.pools);
        if !pools.iter().any(|pool| self.reservation_of(pool).is_some()) {
            return pools;
        }
        let protection = self.protection(shared);
        Pools::Owned(pools.iter().filter(|pool| !protection.covers(pool)).cloned().collect())
    }

    /// Returns the position of a pool's reservation in `reserved`.
    pub(super) fn reservation_of(&self, pool: &Pool) -> Option<usize> {
        self.reserved.binary_search_by_key(&pool.number, |reserved| reserved.info.pool.number).ok()
    }

    /// Whether the space with this number is protected now.
    pub(crate) fn protects(&self, shared: &Shared, space: u16) -> bool {
        let is_that_space = |reserved: &Reserved| reserved.info.number == space;
        self.reserved.iter().any(is_that_space) && self.protection(shared).protected.into_iter().any(is_that_space)
    }
}

impl Protection<'_> {
    /// Whether a pool is protected.
    pub(crate) fn covers(&self, pool: &Pool) -> bool {
        self.protected.binary_search_by_key(&pool.number, |reserved| reserved.info.pool.number).is_ok()
    }

    /// Counts a range's items that may be evicted for the limit of the space `only`, or for the node's limit if that is
    /// `None`.
    pub(crate) fn evictable_items(&self, part: &RangeState, only: Option<u16>) -> u64 {
        let protected = self.protected.iter().filter(|_| only.is_none());
        part.items(only) - protected.map(|reserved| part.items(Some(reserved.info.number))).sum::<u64>()
    }

    /// The bytes of the items that [`Protection::evictable_items`] counts.
    pub(crate) fn evictable_bytes(&self, part: &RangeState, only: Option<u16>) -> u64 {
        let protected = self.protected.iter().filter(|_| only.is_none());
        part.bytes(only) - protected.map(|reserved| part.bytes(Some(reserved.info.number))).sum::<u64>()
    }

    /// Bytes that protected namespaces other than that of `pool` hold on this node.
    pub(crate) fn bytes_beside(&self, pool: &Pool) -> u64 {
        let others =
            self.protected.iter().map(|reserved| &reserved.info.pool).filter(|other| other.number != pool.number);
        others.filter_map(|other| other.budget.as_ref()).map(Budget::bytes).sum()
    }

    /// Bytes that all protected namespaces hold on this node.
    pub(crate) fn bytes(&self) -> u64 {
        self.protected.iter().filter_map(|reserved| reserved.info.pool.budget.as_ref()).map(Budget::bytes).sum()
    }

    fn fit_into_half(&mut self, limit: &Limit, view: &View, shared: &Shared) {
        let max = u128::from((limit.max)(&shared.total));
        let held = |reserved: &Reserved| u128::from(reserved.info.pool.budget.as_ref().map_or(0, limit.used));
        let mut sum: u128 = self.protected.iter().map(|reserved| held(reserved)).sum();
        if max == 0 || sum <= max / 2 {
            return;
        }
        let share = |reserved: &Reserved| {
            (u128::from((limit.reserved)(&reserved.reservation)) * u128::from(view.hosted_ranges)) >> shared.range_bits
        };
        let shares: u128 = view.reserved.iter().map(share).sum();
        let granted = shares.min(max / 2);
        // Protected namespaces normally get at most half of the limit. If their reservations take all or nearly all of
        // that half, raise the ceiling so that they can still exceed the reservations by the usual tenth.
        let ceiling = (max / 2).max(granted + granted / SLACK_PARTS);
        let excess = |reserved: &Reserved| held(reserved) as i128 - (share(reserved) * granted / shares.max(1)) as i128;
        while sum > ceiling
            && let Some(at) = (0..self.protected.len()).max_by_key(|at| excess(self.protected[*at]))
        {
            let reserved = self.protected.remove(at);
            sum = sum.saturating_sub(held(reserved));
            self.crowded_out.get_or_insert(reserved);
        }
    }
}

/// Whether a namespace's records in the ranges that this node leads fit into the node's share of its reservation,
/// allowing for some slack.
pub(super) fn is_within_share(reserved: &Reserved, shared: &Shared) -> bool {
    let ranges = u128::from(shared.relisting.listed_ranges());
    // `whole` is the cluster-wide reservation, and `led` is the amount that this node leads. `led` varies because keys
    // spread over the nodes at random. The sum of the records' squared sizes is an upper bound on that variance; for
    // the item limit, each size is 1.
    let is_within = |whole: u64, led: u64, variance: u64| {
        let share = (u128::from(whole) * ranges).div_ceil(1 << shared.range_bits);
        let over = u128::from(led).saturating_sub(share);
        let is_slack = over <= share / SLACK_PARTS || over * over <= SLACK_DEVIATIONS.pow(2) * u128::from(variance);
        whole == 0 || (led <= whole && is_slack)
    };
    let (listed, Reservation { memory, items }) = (reserved.info.pool.listed(), reserved.reservation);
    is_within(items, listed.items, listed.items) && is_within(memory, listed.bytes, listed.squared_bytes)
}
