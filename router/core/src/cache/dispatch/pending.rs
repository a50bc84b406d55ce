//! An operation between its request and its outcome, and whom it is sent to next. Pure.

use ringhold_model::{Epoch, NodeId, config::Backend};
use tokio::time::Instant;

use crate::cache::{Reason, view::Route};

/// Who may answer reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// The primary, or another in-sync copy when it does not answer.
    Fresh,
    /// The primary only.
    Strict,
}

impl Reads {
    /// `Strict` if only the primary may answer, and otherwise `Fresh`.
    pub const fn strict_if(needs_primary: bool) -> Self {
        if needs_primary { Self::Strict } else { Self::Fresh }
    }
}

/// Where an operation that has no outcome yet is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// To be sent now.
    Ready,
    /// With a node; it may be with more than one.
    Away,
    /// To be sent after a pause, or when its range has changed hands.
    Resting,
    /// To be sent when the view is at this index.
    Behind(u64),
    /// To be sent with the earlier operations on its key, or once they are settled.
    Blocked,
    /// It has its outcome.
    Settled,
}

/// An operation on its way.
#[derive(Debug)]
pub(super) struct Pending {
    /// Of its key.
    pub(super) hash: u64,
    /// Where its item is.
    pub(super) backend: Backend,
    /// True for operations that may be sent again whatever became of the first attempt.
    pub(super) is_read: bool,
    /// True when it is a write that a node may have executed: from then on it is sent as a retry.
    pub(super) may_be_done: bool,
    /// Whether a transaction holds its key. It then goes to the primary alone, and waits there.
    pub(super) is_held: bool,
    /// Whether it is a read that only the primary may answer.
    pub(super) needs_primary: bool,
    /// Where it is.
    pub(super) phase: Phase,
    /// Index of the view with which it was last sent; zero: never yet.
    pub(super) sent_view: u64,
    /// Epoch of its range in that view.
    pub(super) sent_epoch: Epoch,
    /// Calls under way that carry it.
    pub(super) calls: u8,
    /// Members of its range that did not do it since it last rested: bit 0 is the primary, the next ones the copies.
    tried: u8,
    /// Since when its range has had no other member than one that does not serve.
    pub(super) lonely_since: Option<Instant>,
    /// Why the last node that was asked did not do it.
    pub(super) why: Option<Reason>,
}

impl Pending {
    /// An operation that was never sent.
    pub(super) fn new(hash: u64, backend: Backend, is_read: bool) -> Self {
        Self {
            hash,
            backend,
            is_read,
            may_be_done: false,
            is_held: false,
            needs_primary: false,
            phase: Phase::Ready,
            sent_view: 0,
            sent_epoch: Epoch(0),
            calls: 0,
            tried: 0,
            lonely_since: None,
            why: None,
        }
    }

    /// Notes that a node may have executed it.
    pub(super) fn may_have_been_executed(&mut self) {
        self.may_be_done |= !self.is_read;
    }

    /// Notes that `node` did not do it.
    pub(super) fn was_tried_at(&mut self, node: NodeId, route: &Route) {
        if let Some((bit, _)) = members(route, self.hash).find(|(_, member)| *member == node) {
            self.tried |= 1 << bit;
        }
    }

    /// Whether the primary was not asked since it last rested.
    pub(super) fn is_new_to_primary(&self) -> bool {
        self.tried & 1 == 0
    }

    /// All members may be tried again.
    pub(super) fn forget_tries(&mut self) {
        self.tried = 0;
    }

    /// Whether a copy may answer it instead of the primary.
    pub(super) fn may_go_elsewhere(&self, route: &Route, reads: Reads) -> bool {
        reads == Reads::Fresh && self.is_read && !self.is_held && !self.needs_primary && !route.copies().is_empty()
    }

    /// Where it goes next; `None`: every member that could do it was tried or has it already.
    pub(super) fn target(
        &self,
        route: &Route,
        reads: Reads,
        has_it: impl Fn(NodeId) -> bool,
        mut avoids: impl FnMut(NodeId) -> bool,
    ) -> Option<NodeId> {
        if !self.may_go_elsewhere(route, reads) {
            return route.primary.filter(|primary| !has_it(*primary));
        }
        let mut avoided = None;
        for (bit, node) in members(route, self.hash) {
            if self.tried & 1 << bit != 0 || has_it(node) {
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

/// The members of a range in the order in which a read asks them, each with its bit. The copies take turns by key, so that
/// a key's reads meet the same one.
fn members(route: &Route, hash: u64) -> impl Iterator<Item = (usize, NodeId)> {
    let copies = route.copies();
    let first = (hash as usize).checked_rem(copies.len()).unwrap_or_default();
    let in_turn = (first..copies.len()).chain(0..first).map(|at| (at + 1, copies[at]));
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
    fn a_read_asks_the_primary_first_then_the_copies_and_those_that_are_avoided_last() {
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
