//! Evicts down to limits that have been lowered, in bounded steps.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use crate::{
    eviction::FullLimit,
    policy::Pool,
    table::{Engine, Now},
};

/// The most slices in which one step frees retained records for one limit.
const SLICES_PER_STEP: usize = 16;
/// The most evictions per pool in one step.
const TRIMS_PER_STEP: usize = 1_024;
/// Evictions for a lowered limit slow down while this many effects are uncommitted, because clients' writes queue behind
/// them.
const BACKLOG_MAX: u64 = 1_024;
/// The most evictions per pool in such a slower step. It is not zero, because the backlog may be that of other work.
const TRIMS_PER_SLOW_STEP: usize = 32;
/// The most records of average size that another primary is asked to evict at once.
const ASKED_MAX: u64 = 4_096;

/// Brings the node and its pools back within their limits.
pub(crate) struct Trimmer<'a> {
    engine: &'a Engine,
}

impl<'a> Trimmer<'a> {
    pub(crate) const fn new(engine: &'a Engine) -> Self {
        Self { engine }
    }

    /// Evicts a part of this node's share of the excess over each limit that has been lowered. The other primaries evict
    /// their own shares. Returns whether more can be evicted at once.
    pub(crate) fn step(&self, now: Now) -> bool {
        let (mut has_more, mut is_waiting) = (false, false);
        let over = self.engine.over();
        if over.is_empty() {
            self.engine.shared.dirty.is_overdrawn.store(false, Relaxed);
        }
        for (pool, short) in over {
            let is_freed =
                |_| self.engine.budget(&pool, short).is_over() && self.engine.free_retained(short.own_pool(&pool));
            if (0..SLICES_PER_STEP).all(is_freed) {
                has_more = true;
                continue;
            }
            let totals = self.range_totals();
            let is_cut_short = |max| self.trim_one(&pool, short, totals, max, now) == max;
            if totals.backlog < BACKLOG_MAX {
                has_more |= is_cut_short(TRIMS_PER_STEP);
            } else {
                is_waiting |= is_cut_short(TRIMS_PER_SLOW_STEP);
            }
        }
        self.engine.jobs.pacing.set_waiting_to_evict(is_waiting);
        has_more
    }

    /// Evicts at most `max` records for one limit, and returns their number.
    fn trim_one(&self, pool: &Arc<Pool>, short: FullLimit, totals: RangeTotals, max: usize, now: Now) -> usize {
        let (budget, RangeTotals { led, held, .. }) = (self.engine.budget(pool, short), totals);
        // The other primaries' share is rounded down, so that a node that leads any record evicts at least one.
        let of_others = |excess: u64| (u128::from(excess) * u128::from(held - led) / u128::from(held.max(1))) as u64;
        let (items, bytes) = budget.short(0, 0);
        let goal = (of_others(items), of_others(bytes));
        let is_too_much = || {
            let (items, bytes) = budget.short(0, 0);
            items > goal.0 || bytes > goal.1
        };
        let trimmed = (0..max).take_while(|_| is_too_much() && self.engine.make_room(pool, short, None, now)).count();
        budget.lower_ceilings();
        let (items, bytes) = budget.short(0, 0);
        if trimmed == 0 && (items, bytes) != (0, 0) {
            // Only replicated records are left, and their primaries may be within their own limits. Half of the excess
            // is requested at a time, because other primaries may be evicting already.
            let bytes_max = ASKED_MAX * (budget.bytes() / budget.items().max(1));
            self.engine.ask_for_room(
                pool,
                short,
                (items.div_ceil(2).min(ASKED_MAX), bytes.div_ceil(2).min(bytes_max)),
                now,
            );
        }
        trimmed
    }

    fn range_totals(&self) -> RangeTotals {
        let mut totals = RangeTotals::default();
        for shard in &self.engine.shards {
            for range in shard.lock().parts.iter().map(|part| &part.range) {
                totals.held += range.records();
                if range.is_primary() {
                    totals.led += range.records();
                    totals.backlog += range.applied().saturating_sub(range.committed());
                }
            }
        }
        totals
    }
}

/// Sums over a node's ranges.
#[derive(Clone, Copy, Debug, Default)]
struct RangeTotals {
    /// The records in the ranges that the node leads.
    led: u64,
    /// The records in all its ranges.
    held: u64,
    /// The uncommitted effects in the ranges that it leads.
    backlog: u64,
}
