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

/// The maximum number of evictions for one write. It exceeds the number of minimum-size items in 1 MiB.
const EVICTIONS_MAX: u32 = 16_384;

/// The number of attempts that a write makes while nothing can be evicted.
const PATIENCE: u32 = 64;

/// The limit that an attempt ran into.
pub(crate) struct Shortfall {
    pub pool: Arc<Pool>,
    pub short: Short,
    /// The bytes that the write needs in addition to the record that it replaces.
    pub charge: u64,
    /// Set for a write that is expensive to repeat: the items and bytes that it needs, which are all freed before its
    /// next attempt.
    pub needs: Option<(u64, u64)>,
}

impl Engine {
    /// Calls `attempt` until it finds room, evicting in between. The argument of `attempt` is the margin that it must
    /// leave free for replicas.
    #[inline(always)]
    pub(crate) fn with_room(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        mut attempt: impl FnMut(Margin) -> Result<Result<Outcome, Shortfall>, Fault>,
    ) -> Result<Outcome, Fault> {
        let now_ms = context.now.mono_ms;
        // A router retries a `Busy` write until its deadline, but soon gives up on an `Overloaded` node.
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
            // After one eviction the write may use the margin. Evicting more would only make room for replicas, which
            // would then keep it.
            margin = Margin::None;
            if !is_freed {
                // Nothing is evictable: the records are led by other nodes, or their writes have reserved room but are
                // not in the table yet.
                patience -= if needs.is_some() { PATIENCE / 4 } else { 1 };
                if patience == 0 {
                    // Ask only for the resource that is short, so that other nodes evict nothing that would not help.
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

/// Whether a backend stores the write's value. The tiering code handles a lack of memory for such a write only if the
/// fault is `Overloaded`. It treats any other fault as an unknown outcome, because the row has been written already.
fn is_in_backend(context: &RequestContext<'_>, op: &PointOp<'_>) -> bool {
    context.stub_write.is_some()
        || context.info.backend != Backend::Memory
        || matches!(&op.action, Action::Set { record, .. } if record.form.stub.is_some())
}
