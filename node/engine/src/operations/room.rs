//! Repeats a write until it has room, and evicts between the attempts.

use std::sync::Arc;

use ringhold_model::{
    config::Backend,
    wire::{Action, Fault, PointOp},
};

use super::context::RequestContext;
use crate::{
    eviction::{Short, headroom},
    policy::Pool,
    records::Margin,
    table::{Engine, Outcome},
};

/// Evictions that one write may cause before it gives up: more than the smallest items that fit into a value of 1 MiB.
const EVICTIONS_MAX: u32 = 16_384;

/// How often a write for which nothing can be evicted is tried again.
const PATIENCE: u32 = 64;

/// The limit that an attempt ran into.
pub(crate) struct Shortfall {
    pub pool: Arc<Pool>,
    pub short: Short,
    /// The bytes that the write needs in addition to the record that it replaces.
    pub charge: u64,
    /// The items and bytes that a write needs which is expensive to repeat. They are all freed before its next attempt.
    pub needs: Option<(u64, u64)>,
}

impl Engine {
    /// Calls `attempt` until it has room. Its argument says how much of the limits it has to leave to replicas.
    #[inline(always)]
    pub(crate) fn with_room(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        mut attempt: impl FnMut(Margin) -> Result<Result<Outcome, Shortfall>, Fault>,
    ) -> Result<Outcome, Fault> {
        let now_ms = context.now.mono_ms;
        // A router repeats a busy write until its deadline, but soon gives up on an overloaded node.
        let room_is_coming = || if is_in_backend(context, op) { Fault::Overloaded } else { Fault::Busy };
        let (mut margin, mut patience, mut is_last, mut left) = (Margin::Copies, PATIENCE, false, EVICTIONS_MAX);
        while left > 0 {
            left -= 1;
            let attempted = attempt(margin);
            if matches!(attempted, Err(Fault::OverQuota(_))) && self.free_for_quota(now_ms, &mut is_last) {
                continue;
            }
            let Shortfall { pool, short, charge, needs } = match attempted? {
                Ok(outcome) => return Ok(outcome),
                Err(shortfall) => shortfall,
            };
            if let Err(fault) = self.check_growth(&pool, charge) {
                return Err(if is_in_backend(context, op) { Fault::Overloaded } else { fault });
            }
            let evict = || self.make_room(&pool, short, Some(op.hash), context.now);
            let is_freed = evict();
            let is_short = |(items, bytes)| self.budget(&pool, short).short(items, bytes) != (0, 0);
            while is_freed && left > 0 && needs.is_some_and(is_short) && evict() {
                left -= 1;
            }
            // One record goes for one that comes. Evicting more would only make room for replicas, which then keep it.
            margin = Margin::None;
            if !is_freed {
                // Nothing can go: the records belong to other primaries, or are on their way into the table just now.
                patience -= if needs.is_some() { PATIENCE / 4 } else { 1 };
                if patience == 0 {
                    // Records that make no room of the kind that is short need not go.
                    let budget = self.budget(&pool, short);
                    let lacking = match budget.short(1, charge) {
                        (0, 0) => (1, charge),
                        (items, 0) => (items, 0),
                        (items, bytes) => (items, bytes + headroom(budget)),
                    };
                    let has_asked = self.ask_for_room(&pool, short, lacking, context.now);
                    return Err(if has_asked { room_is_coming() } else { Fault::Overloaded });
                }
            }
        }
        Err(room_is_coming())
    }
}

/// Whether a backend keeps the write's value. The tiering code then handles a lack of room in memory, which it knows as `Overloaded`. It
/// takes any other fault for a write whose outcome is unknown, because the row has been written already.
fn is_in_backend(context: &RequestContext<'_>, op: &PointOp<'_>) -> bool {
    context.stub_write.is_some()
        || context.info.backend != Backend::Memory
        || matches!(&op.action, Action::Set { record, .. } if record.form.stub.is_some())
}
