//! The context of a call, apart from its operations.

use ringhold_model::{
    FeatureLevel, NamespaceId,
    config::Backend,
    wire::{Action, Operation, Pick, PointOp, PointOptions, PointRequest},
};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

/// A call that is being executed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Job {
    pub(crate) start: Instant,
    pub(crate) key: (NamespaceId, Backend),
    pub(crate) operation: Operation,
    /// The feature level of the caller's release.
    pub(crate) level: FeatureLevel,
    /// Whether a router below feature level 4 fetches records for a transaction.
    pub(crate) is_older_fetch: bool,
    /// See [`PointOptions::omits_large_values`].
    pub(crate) omits_large_values: bool,
}

impl Job {
    /// Describes a point request that arrived at `start`.
    pub(crate) fn of(request: &PointRequest<'_>, Terms { level, options, .. }: Terms, start: Instant) -> Self {
        let operation = match &*request.ops {
            [op] => match op.action {
                Action::Get
                | Action::Peek
                | Action::Pick(_)
                | Action::Latest
                | Action::PeekLatest
                | Action::Claim { .. }
                | Action::Query(_) => Operation::Get,
                Action::Set { .. } | Action::Edit { .. } | Action::Run { .. } => Operation::Set,
                Action::Transact { .. } => Operation::Batch,
                Action::Swap { .. } => Operation::Swap,
                Action::Increment { .. } => Operation::Increment,
                Action::Delete { .. } => Operation::Delete,
                Action::Touch { .. } => Operation::Touch,
            },
            _ => Operation::Batch,
        };
        let is_older_fetch = level < FeatureLevel::FIELD_TTLS && is_fetch(&request.ops);
        let (key, omits_large_values) = ((request.namespace, request.backend), options.omits_large_values);
        Self { start, key, operation, level, is_older_fetch, omits_large_values }
    }
}

/// The per-request settings that come from the router: its deadline and what its release supports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Terms {
    pub(crate) deadline: Deadline,
    /// The feature level of the sender's release.
    pub(crate) level: FeatureLevel,
    /// Whether operations on held keys wait for the hold to end. Always true for older routers, which do not know about
    /// holds.
    pub(crate) waits: bool,
    pub(crate) options: PointOptions,
}

impl Terms {
    /// Returns the instant from which a pipeline's operations that have not begun are declined, so that the router sends
    /// them again with a new deadline. A retry is never declined, because an earlier attempt may have executed them.
    pub(crate) fn decline_at(&self, request: &PointRequest<'_>, start: Instant) -> Option<Instant> {
        let may_decline = self.options.is_pipeline && !request.retry;
        may_decline.then(|| start + self.deadline.instant().saturating_duration_since(start) / 2)
    }
}

/// Returns whether these operations fetch whole records for a router's transaction. Without holds, such a fetch is a read
/// that follows a read of the primary's clock.
fn is_fetch(ops: &[PointOp<'_>]) -> bool {
    let follows_clock = |[clock, read]: &[PointOp<'_>; 2]| {
        clock.hash == read.hash
            && matches!((&clock.action, &read.action), (Action::Pick(Pick::Nothing), Action::Get | Action::Peek))
    };
    ops.iter().any(|op| matches!(op.action, Action::Transact { .. }))
        || ops.windows(2).filter_map(<[_]>::first_chunk).any(follows_clock)
}
