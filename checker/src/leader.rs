//! The Raft leader's state outside the log: its pending proposal, and which leases it may grant (rules L2, L3, L4, L6).

use crate::ids::{Epoch, MembershipId, NODES_MAX, NodeId, NodeSet};

/// The current Raft leader, with the one entry of its log that may be uncommitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Leader {
    /// An entry that revokes roles, and that has been proposed but not committed.
    pub proposed: Option<Entry>,
    /// The nodes whose leases the leader does not renew, because it has proposed to revoke their roles (rule L4).
    pub refuses: NodeSet,
    /// Whether the leader has applied all entries that its log held when it took office. Until then, it grants and
    /// proposes nothing (rule L3).
    pub caught_up: CaughtUp,
    /// Set only by a mutation (a deliberate bug) of rule L6: the leader ignores the leases that earlier leaders
    /// granted.
    pub forgot_leases: bool,
    /// Set only by a mutation (a deliberate bug) of rule L2: the nodes to which a deposed leader keeps granting leases.
    pub deposed_grants: NodeSet,
}

/// A log entry that revokes the roles of nodes whose leases have expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Entry {
    /// Removes a node from the range, provided that another in-sync member is alive (rule L7).
    Down {
        /// The node to remove.
        node: NodeId,
        /// The nodes that held a lease when the entry was proposed.
        alive: NodeSet,
        /// The nodes in `alive` that have restarted since, and therefore no longer count as alive.
        restarted: NodeSet,
        /// Set only by a mutation (a deliberate bug) of rule L7: whether another in-sync member was alive when the
        /// entry was proposed.
        was_allowed: bool,
    },
    /// Resets a range that has no live member to empty (rule C6).
    Reset {
        /// The node on which the range starts again.
        to: NodeId,
        /// The epoch in which the reset was proposed. In any other epoch, the entry is void.
        epoch: Epoch,
        /// The memberships that were in sync, all without a lease, when the reset was proposed. If the in-sync set has
        /// changed since, the entry has no effect.
        members: [MembershipId; NODES_MAX],
    },
    /// Removes an unreachable member that the range is waiting for (rule L9).
    Exclude {
        /// The member to exclude.
        node: NodeId,
        /// The membership to end. A later membership of the same node is not affected.
        membership: MembershipId,
    },
    /// A proposed removal that will have no effect, because the node to remove has restarted since.
    Void,
}

/// Whether a leader has applied its inherited log, and may therefore grant leases and propose entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum CaughtUp {
    /// The leader has applied all inherited entries.
    #[default]
    Yes,
    /// The leader's log holds an inherited entry that it has not applied yet.
    NotYet,
}

impl Leader {
    /// Returns whether the leader would renew the node's lease.
    pub(crate) fn may_grant(&self, node: NodeId) -> bool {
        self.caught_up == CaughtUp::Yes && !self.refuses.has(node)
    }

    /// Returns whether the leader may propose to revoke roles. One pending entry at a time is enough for the model.
    pub fn may_propose(&self) -> bool {
        self.caught_up == CaughtUp::Yes && self.proposed.is_none()
    }

    /// Records that a node has restarted. A pending removal of that node becomes void, and a pending removal of another
    /// node no longer counts it as alive.
    pub(crate) fn node_started(&mut self, started: NodeId) {
        match &mut self.proposed {
            Some(Entry::Down { node, .. }) if *node == started => self.proposed = Some(Entry::Void),
            Some(Entry::Down { alive, restarted, .. }) if alive.has(started) => restarted.insert(started),
            _ => {}
        }
        self.refuses.remove(started);
    }

    /// Clears the pending entry, because it was applied or was lost in a leader change.
    pub fn settle(&mut self) {
        self.proposed = None;
        self.refuses = NodeSet::default();
        self.caught_up = CaughtUp::Yes;
    }
}
