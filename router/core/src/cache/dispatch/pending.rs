//! The retry state of one operation, and the choice of the node for its next attempt. This module does no IO.

use ringhold_model::{Epoch, NodeId, config::Backend};
use tokio::time::Instant;

use crate::{cache::Reason, view::Route};

/// Selects the replicas that may serve a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// The primary serves the read, or another in-sync replica if the primary does not respond. In a namespace with
    /// `read_from=nearest`, a replica in the router's zone is tried first.
    Fresh,
    /// Only the primary serves the read.
    Strict,
    /// Like `Fresh`, but the primary is tried first in every namespace.
    PrimaryFirst,
}

impl Reads {
    /// Returns `Strict` if `needs_primary` is set, and otherwise `Fresh`.
    pub(crate) const fn strict_if(needs_primary: bool) -> Self {
        if needs_primary { Self::Strict } else { Self::Fresh }
    }

    /// Returns the same choice without reads from the nearest replica.
    pub(crate) const fn primary_first(self) -> Self {
        if matches!(self, Self::Fresh) { Self::PrimaryFirst } else { self }
    }
}

/// The state of an operation in the retry loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The operation can be sent now.
    Ready,
    /// The operation is in flight to one or more nodes.
    InFlight,
    /// The operation is retried after a backoff, or earlier if the route of its range changes.
    BackingOff,
    /// The operation is retried when the router's view has reached this applied index.
    AwaitingView(u64),
    /// The operation waits behind an earlier operation on its key. It is sent in the same frame as that operation, or
    /// after that operation has its final outcome.
    Blocked,
    /// The operation has its final outcome.
    Settled,
}

/// The retry state of one operation.
#[derive(Debug)]
pub(super) struct Pending {
    /// The hash of the key.
    pub(super) hash: u64,
    /// The backend that stores the item.
    pub(super) backend: Backend,
    /// Whether the operation is a read, which is always safe to retry.
    pub(super) is_read: bool,
    /// Whether the operation is a write that a node may have executed. All further attempts are then marked as retries.
    pub(super) may_be_applied: bool,
    /// Whether a transaction holds the key. The operation is then sent only to the primary, and waits there.
    pub(super) is_held: bool,
    /// Whether the operation is a read that only the primary may serve.
    pub(super) needs_primary: bool,
    /// Whether the operation is a read that went to a replica because the link to its primary was full.
    pub(super) is_diverted: bool,
    /// The operation's current state.
    pub(super) phase: Phase,
    /// The applied index of the view with which the operation was last sent, or 0 if it was never sent.
    pub(super) sent_view: u64,
    /// The epoch of the key's range in the view of the last attempt.
    pub(super) sent_epoch: Epoch,
    /// The number of in-flight calls that carry the operation.
    pub(super) calls: u8,
    /// A bit set of the members that were tried without success since the last backoff. Bit 0 is the primary, and the
    /// other replicas follow.
    tried: u8,
    /// The time since which the operation has been failing with no other replica to fall back on.
    pub(super) no_fallback_since: Option<Instant>,
    /// The reason for which the last attempt failed.
    pub(super) last_error: Option<Reason>,
}

impl Pending {
    /// Creates the state of an operation that has not been sent yet.
    pub(super) fn new(hash: u64, backend: Backend, is_read: bool) -> Self {
        Self {
            hash,
            backend,
            is_read,
            may_be_applied: false,
            is_held: false,
            needs_primary: false,
            is_diverted: false,
            phase: Phase::Ready,
            sent_view: 0,
            sent_epoch: Epoch(0),
            calls: 0,
            tried: 0,
            no_fallback_since: None,
            last_error: None,
        }
    }

    /// Records that a node may have executed the operation. Has no effect on a read.
    pub(super) fn may_have_been_executed(&mut self) {
        self.may_be_applied |= !self.is_read;
    }

    /// Records that the operation was tried at `node` without success.
    pub(super) fn was_tried_at(&mut self, node: NodeId, route: &Route) {
        if let Some((bit, _)) = members(route, self.hash).find(|(_, member)| *member == node) {
            self.tried |= 1 << bit;
        }
    }

    /// Returns whether the primary has not been tried since the last backoff.
    pub(super) fn is_new_to_primary(&self) -> bool {
        self.tried & 1 == 0
    }

    /// Allows all members to be tried again.
    pub(super) fn forget_tries(&mut self) {
        self.tried = 0;
    }

    /// Returns whether a replica may serve the operation instead of the primary.
    pub(super) fn may_use_replica(&self, route: &Route, reads: Reads) -> bool {
        reads != Reads::Strict && self.is_read && !self.is_held && !self.needs_primary && !route.copies().is_empty()
    }

    /// Returns the node for the next attempt, or `None` if every eligible member has been tried or already has the
    /// operation in flight.
    pub(super) fn target(
        &self,
        route: &Route,
        reads: Reads,
        is_in_flight: impl Fn(NodeId) -> bool,
        mut avoids: impl FnMut(NodeId) -> bool,
    ) -> Option<NodeId> {
        if !self.may_use_replica(route, reads) {
            return route.primary.filter(|primary| !is_in_flight(*primary));
        }
        let mut avoided = None;
        for (bit, node) in members(route, self.hash) {
            if self.tried & 1 << bit != 0 || is_in_flight(node) {
                continue;
            }
            if !avoids(node) {
                return Some(node);
            }
            avoided = avoided.or(Some(node));
        }
        avoided
    }
}

/// Returns the members of a range in the order in which a read tries them, each with its bit in `tried`. The primary is
/// first, and the key's hash picks the next replica. This spreads the load, yet all reads of one key use the same
/// replica.
fn members(route: &Route, hash: u64) -> impl Iterator<Item = (usize, NodeId)> {
    let replicas = route.copies();
    let first = (hash as usize).checked_rem(replicas.len()).unwrap_or_default();
    let in_turn = (first..replicas.len()).chain(0..first).map(|at| (at + 1, replicas[at]));
    route.primary.map(|primary| (0, primary)).into_iter().chain(in_turn)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::dispatch::mock_cluster::view;

    fn read(hash: u64) -> Pending {
        Pending::new(hash, Backend::Memory, true)
    }

    #[test]
    fn a_read_asks_the_primary_first_then_the_replicas_and_those_that_are_avoided_last() {
        let view = view();
        let (route, mut read) = (view.route(1), read(1));
        let to =
            |read: &Pending, avoided: u64| read.target(route, Reads::Fresh, |_| false, |node| node == NodeId(avoided));
        assert_eq!(to(&read, 0), Some(NodeId(1)));
        assert_eq!(to(&read, 1), Some(NodeId(4)), "the copies take turns by hash");
        read.was_tried_at(NodeId(1), route);
        assert_eq!(to(&read, 4), Some(NodeId(3)));
        read.was_tried_at(NodeId(3), route);
        assert_eq!(to(&read, 4), Some(NodeId(4)), "rather than none");
        read.was_tried_at(NodeId(4), route);
        assert_eq!(to(&read, 0), None);
        read.forget_tries();
        assert_eq!(read.target(route, Reads::Fresh, |node| node == NodeId(1), |_| false), Some(NodeId(4)));
    }

    #[test]
    fn writes_and_strict_reads_know_the_primary_only() {
        let view = view();
        let (route, lonely) = (view.route(0), view.route(u64::MAX));
        for (op, reads) in [(Pending::new(0, Backend::Memory, false), Reads::Fresh), (read(0), Reads::Strict)] {
            assert_eq!(op.target(route, reads, |_| false, |_| true), Some(NodeId(1)), "however it is avoided");
            assert_eq!(op.target(route, reads, |node| node == NodeId(1), |_| false), None);
        }
        assert_eq!(read(u64::MAX).target(lonely, Reads::Fresh, |_| false, |_| true), Some(NodeId(2)));
    }
}
