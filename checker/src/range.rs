//! The range's record in Raft, and the log of its changes. Entries are committed immediately, and each node applies
//! them later.

use std::fmt;

use crate::{
    ids::{Epoch, Generation, Index, MembershipId, NODES_MAX, NodeId, NodeSet},
    model::Model,
    mutation::Mutation,
};

/// The range's members and primary, and the generation of its space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Range {
    /// The current epoch, which increases with every change of primary.
    pub epoch: Epoch,
    /// The replica that orders the effects, or `None` while no replica is left.
    pub primary: Option<NodeId>,
    /// The replicas that have every acknowledged write.
    pub in_sync: NodeSet,
    /// The replica that is being filled.
    pub pending: Option<NodeId>,
    /// Every node's latest membership.
    pub memberships: [MembershipId; NODES_MAX],
    /// The number of times that the space has been cleared (rule O1).
    pub generation: Generation,
    /// Whether a clear is in progress, during which only the primary serves reads (rule O1).
    pub copies_silent: bool,
}

impl Range {
    /// Returns whether the node is an in-sync or pending member.
    pub fn has_member(&self, node: NodeId) -> bool {
        self.in_sync.has(node) || self.pending == Some(node)
    }

    /// Returns the node's latest membership.
    pub fn membership(&self, node: NodeId) -> MembershipId {
        self.memberships[node.at()]
    }

    /// Starts the next epoch with this primary, and cancels any pending replica (rule C2).
    pub(crate) fn begin_epoch(&mut self, primary: Option<NodeId>) {
        self.epoch = self.epoch.next();
        self.primary = primary;
        self.pending = None;
    }

    /// Returns the range without `node`. If that was the primary, another in-sync replica takes over in a new epoch,
    /// preferably one in `alive`.
    #[must_use]
    pub fn without(mut self, node: NodeId, alive: NodeSet) -> Self {
        self.in_sync.remove(node);
        if self.pending == Some(node) {
            self.pending = None;
        }
        if self.primary == Some(node) {
            self.begin_epoch(self.in_sync.and(alive).lowest().or(self.in_sync.lowest()));
        }
        self
    }

    /// Returns whether the two states of the range are equivalent for `node`, which must not be the primary.
    pub(crate) fn says_the_same_to(&self, other: &Self, node: NodeId) -> bool {
        let cleared = (self.generation, self.copies_silent) != (other.generation, other.copies_silent);
        self.epoch == other.epoch && self.role_of(node) == other.role_of(node) && !cleared
    }

    /// Returns the node's role. A node must apply every log entry that changes its role before it gets a lease (rule
    /// L5).
    fn role_of(&self, node: NodeId) -> Role {
        Role {
            member: self.has_member(node).then(|| self.membership(node)),
            is_in_sync: self.in_sync.has(node),
            leads: (self.primary == Some(node)).then_some(self.epoch),
        }
    }
}

/// A node's role in the range: its membership, and the epoch in which it is the primary.
#[derive(PartialEq, Eq)]
struct Role {
    member: Option<MembershipId>,
    is_in_sync: bool,
    leads: Option<Epoch>,
}

impl Role {
    /// Returns whether the node is a member, whether it is in sync, and whether it is the primary.
    fn without_ids(&self) -> (bool, bool, bool) {
        (self.member.is_some(), self.is_in_sync, self.leads.is_some())
    }
}

/// The Raft log, reduced to the entries that some node has not applied yet and the last entry that all nodes have.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Log {
    first: Index,
    entries: Vec<Range>,
}

impl Log {
    /// Creates a log with one entry, which every node has applied.
    pub(crate) fn starting_with(range: Range) -> Self {
        Self { first: Index(1), entries: vec![range] }
    }

    /// Returns the newest committed state.
    pub fn last(&self) -> &Range {
        self.entries.last().expect("a log is never empty")
    }

    /// Returns the index of the newest entry.
    pub fn last_index(&self) -> Index {
        Index(self.first.0 + u8::try_from(self.entries.len()).expect("a scenario has few entries") - 1)
    }

    /// Returns the state after the entry at `index`, which must still be in the log.
    pub fn at(&self, index: Index) -> &Range {
        &self.entries[usize::from(index.0 - self.first.0)]
    }

    /// Commits an entry.
    pub fn commit(&mut self, range: Range) -> Index {
        self.entries.push(range);
        self.last_index()
    }

    /// Returns the index that the next entry will get.
    pub(crate) fn next_index(&self) -> Index {
        Index(self.last_index().0 + 1)
    }

    /// Drops the entries before `index`. Every node has applied them, so they no longer matter.
    pub(crate) fn forget_before(&mut self, index: Index) {
        self.entries.drain(..usize::from(index.0 - self.first.0));
        self.first = index;
    }

    /// Returns the index of the last retained entry that changes the node's role or is part of a clear. The node must
    /// apply that entry before it gets a lease (rule L5).
    pub(crate) fn last_touching(&self, node: NodeId, model: &Model) -> Index {
        let touches = |before: &Range, after: &Range| {
            let cleared = (before.generation, before.copies_silent) != (after.generation, after.copies_silent);
            let (old, new) = (before.role_of(node), after.role_of(node));
            let changed = match model.breaks(Mutation::TouchedByRoleAlone) {
                false => old != new,
                true => old.without_ids() != new.without_ids(),
            };
            changed || (cleared && !model.breaks(Mutation::LeaseIgnoresBarrier))
        };
        let last = (1..self.entries.len()).rev().find(|&at| touches(&self.entries[at - 1], &self.entries[at]));
        Index(self.first.0 + u8::try_from(last.unwrap_or(0)).expect("a scenario has few entries"))
    }
}

impl fmt::Display for Range {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "epoch {}, primary ", self.epoch)?;
        match self.primary {
            Some(node) => write!(out, "node{node}")?,
            None => out.write_str("none")?,
        }
        out.write_str(", in sync")?;
        for node in self.in_sync.iter() {
            write!(out, " node{node}")?;
        }
        if let Some(node) = self.pending {
            write!(out, ", pending node{node}")?;
        }
        if self.generation != Generation(0) {
            write!(out, ", generation {}", self.generation)?;
        }
        if self.copies_silent {
            out.write_str(", copies silent")?;
        }
        Ok(())
    }
}
