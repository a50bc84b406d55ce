//! The input of an exploration: a scenario, and optionally a mutation that breaks one rule.

use crate::{
    ids::{Key, KeySet, NodeId, NodeSet, OpId},
    message::WriteKind,
    mutation::Mutation,
};

/// How many times each kind of event may happen in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Budget {
    /// Client writes.
    pub operations: u8,
    /// Invalidations of all keys.
    pub invalidations: u8,
    /// Clears of the space.
    pub clears: u8,
    /// Crashes with loss of memory.
    pub crashes: u8,
    /// Clean stops that save the node's replica to a file.
    pub stops: u8,
    /// Lease expiries. Renewals are not limited.
    pub lease_ends: u8,
    /// Proposals by the leader to remove a node whose lease has expired.
    pub removals: u8,
    /// Messages that are delivered twice.
    pub duplicates: u8,
    /// Requests that reach their primary late.
    pub late: u8,
    /// Retries of an operation by its router.
    pub retries: u8,
    /// Restarts of a fill within the same membership.
    pub refills: u8,
    /// Additions of a replica.
    pub joins: u8,
    /// Retirements of a replica, at the primary's request or because its node stops.
    pub retirements: u8,
    /// Handovers of the primary role.
    pub handovers: u8,
    /// Changes of the Raft leader, and restarts of the leader within its term.
    pub leader_changes: u8,
    /// Evictions of a record by the primary.
    pub evictions: u8,
    /// Resets of the range after it has lost all live replicas.
    pub resets: u8,
    /// Cancellations of a pending replica.
    pub cancels: u8,
}

/// An initial state, and the events that may happen from there in any order.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// A short description, which also identifies the scenario.
    pub name: &'static str,
    /// The number of nodes.
    pub nodes: u8,
    /// The number of nodes that are in-sync replicas at the start.
    pub copies: u8,
    /// The number of keys.
    pub keys: u8,
    /// The events that may happen.
    pub budget: Budget,
    /// The kinds of writes that clients request.
    pub wishes: [WriteKind; 2],
    /// The consequence of an expired lease.
    pub lease_end: LeaseEnd,
    /// Whether nodes retain their records when a membership ends (rule C9).
    pub retains: bool,
    /// Whether the scenario is too large for the tests.
    pub size: Size,
}

/// The role that a node loses when its lease has expired and another in-sync member is alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseEnd {
    /// The node loses its membership, and is filled again when it returns (rule L7).
    TakesMembership,
    /// The node loses only the primary role. It stays a member until the primary is blocked waiting for its
    /// acknowledgement or promise (rule L9).
    TakesLead,
}

/// The size class of a scenario's state space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Size {
    /// Small enough to be explored by the tests.
    Moderate,
    /// Too large for the tests; the exploration takes minutes.
    Large,
}

impl Scenario {
    /// Returns whether the scenario is too large for the tests.
    pub fn is_large(&self) -> bool {
        self.size == Size::Large
    }
}

/// The parameters of the protocol under exploration, and the search mode.
#[derive(Clone, Copy, Debug)]
pub struct Model {
    nodes: NodeSet,
    keys: KeySet,
    operations: u8,
    wishes: [WriteKind; 2],
    lease_end: LeaseEnd,
    retains: bool,
    sends_again: bool,
    broken: Option<Mutation>,
    search: Search,
}

/// Whether the search merges equivalent states.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Search {
    /// Merges equivalent states by dropping the messages and log entries that can no longer matter. Reads are not
    /// separate steps; every node is read in every state.
    #[default]
    Reduced,
    /// Merges no states. This only serves to check that `Reduced` finds the same violations.
    Plain,
}

impl Model {
    /// Creates the model of a scenario, with at most one rule broken.
    pub fn new(scenario: &Scenario, broken: Option<Mutation>, search: Search) -> Self {
        Self {
            nodes: NodeSet::first(scenario.nodes),
            keys: KeySet::first(scenario.keys),
            operations: scenario.budget.operations,
            wishes: scenario.wishes,
            lease_end: scenario.lease_end,
            retains: scenario.retains,
            sends_again: scenario.budget.retries > 0,
            broken,
            search,
        }
    }

    /// Returns whether `mutation` is active.
    pub fn breaks(&self, mutation: Mutation) -> bool {
        self.broken == Some(mutation)
    }

    /// Returns whether any mutation is active.
    pub fn is_broken(&self) -> bool {
        self.broken.is_some()
    }

    /// Returns the id of the next operation, given that `left` operations remain in the budget.
    pub fn operation(&self, left: u8) -> OpId {
        OpId(self.operations - left + 1)
    }

    /// Returns the kinds of writes that clients request.
    pub fn wishes(&self) -> [WriteKind; 2] {
        self.wishes
    }

    /// Returns whether members stay in the range after their lease has expired (rule L9).
    pub(crate) fn follows_l9(&self) -> bool {
        self.lease_end == LeaseEnd::TakesLead
    }

    /// Returns whether nodes retain their records when a membership ends (rule C9).
    pub fn retains(&self) -> bool {
        self.retains
    }

    /// Returns whether routers retry operations.
    pub(crate) fn sends_again(&self) -> bool {
        self.sends_again
    }

    /// Returns whether the search merges equivalent states.
    pub(crate) fn reduces(&self) -> bool {
        self.search == Search::Reduced
    }

    /// Iterates over the scenario's nodes.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.nodes.iter()
    }

    /// Iterates over the scenario's keys.
    pub fn keys(&self) -> impl Iterator<Item = Key> + use<> {
        self.keys.iter()
    }

    /// Returns the scenario's keys as a set.
    pub fn key_set(&self) -> KeySet {
        self.keys
    }
}
