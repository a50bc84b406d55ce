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
}

impl Job {
    /// Describes a point request that arrived at `start`.
    pub(crate) fn of(request: &PointRequest<'_>, level: FeatureLevel, start: Instant) -> Self {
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
        Self { start, key: (request.namespace, request.backend), operation, level, is_older_fetch }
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
