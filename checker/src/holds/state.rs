//! The state of the model: owners, routers, the network and the clients' history.

use std::{array, fmt};

use super::{
    history::{History, Violation},
    mutation::Mutation,
    scenario::Scenario,
};

pub(super) const KEYS: usize = 3;
pub(super) const TRANSACTIONS: usize = 2;

/// A key, as a number. Routers wait for keys only in ascending order, which avoids deadlocks.
pub(super) type Key = usize;

/// A value. Every update appends a decimal digit, so a value also serves as its own version.
pub(super) type Value = u16;
pub(super) type Values = [Value; KEYS];
pub(super) const ABSENT: Value = 0;

/// A client operation's index in the history. The transactions come first.
pub(super) type Client = usize;
pub(super) const WRITER: Client = TRANSACTIONS;
pub(super) const INVALIDATOR: Client = WRITER + 1;
pub(super) const FIRST_READ: Client = INVALIDATOR + 1;
pub(super) const CLIENTS: usize = FIRST_READ + 2;

pub(super) fn initial_value(key: Key) -> Value {
    [4, 5, 6][key]
}

/// Returns the digit that a transaction or the single writer appends.
pub(super) fn digit(client: Client) -> Value {
    [1, 2, 3][client]
}

pub(super) fn key_name(key: Key) -> char {
    ['a', 'b', 'c'][key]
}

/// A scenario with at most one rule removed.
pub(super) struct Model {
    pub(super) scenario: &'static Scenario,
    pub(super) mutation: Option<Mutation>,
}

impl Model {
    pub(super) fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }
}

#[derive(Clone, Debug, Hash)]
pub(super) struct State {
    pub(super) owners: [Owner; KEYS],
    pub(super) routers: [Router; TRANSACTIONS],
    /// The requests in flight. Their order has no meaning, so they are kept sorted to make equivalent states equal.
    pub(super) network: Vec<Request>,
    pub(super) handover: Handover,
    pub(super) history: History,
    pub(super) duplicates: u8,
    pub(super) faults: u8,
    /// A guarantee that a router has just broken.
    pub(super) violation: Option<Violation>,
}

impl State {
    pub(super) fn initial() -> Self {
        Self {
            owners: array::from_fn(|key| Owner { committed: initial_value(key), ..Owner::default() }),
            routers: Default::default(),
            network: Vec::new(),
            handover: Handover::Preparing,
            history: History::default(),
            duplicates: 0,
            faults: 0,
            violation: None,
        }
    }

    pub(super) fn send(&mut self, request: Request) {
        if let Err(at) = self.network.binary_search(&request) {
            self.network.insert(at, request);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Handover {
    Preparing,
    /// The former primaries have stopped, and reads may go to replicas until the new ones serve.
    Proposed,
    Done,
}

/// One key at its current primary.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Owner {
    /// The value that all replicas have.
    pub(super) committed: Value,
    /// The effects that are not acknowledged yet, oldest first.
    pub(super) tail: Vec<Effect>,
    /// For each transaction, the attempt whose effect on this key is committed. A primary uses it to recognise a
    /// retried commit, as a real one does with the replicated results of operations.
    pub(super) results: [Option<u8>; TRANSACTIONS],
    pub(super) hold: Option<Hold>,
    pub(super) queue: Vec<AcquireId>,
    /// The number of tickets (ids of holds) that all primaries have issued. It stands in for the epoch and counter of a
    /// real ticket.
    pub(super) tickets: u8,
    /// The last ticket (id of a hold) that a failed primary issued. Routers in the model learn of a failover at once,
    /// and so know that the holds up to this one are lost.
    pub(super) failed_tickets: u8,
    pub(super) is_closed: bool,
    pub(super) removal: Removal,
}

/// The progress of the invalidation on one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Removal {
    #[default]
    NotBegun,
    /// The invalidation has raised its fence, so no hold is granted while the key has a value.
    Fenced,
    Done,
}

#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct Effect {
    pub(super) value: Value,
    /// The client and its attempt form the operation id.
    pub(super) client: Client,
    pub(super) attempt: u8,
    /// Whether the response that is sent once this effect commits will reach the router. If false, it is lost.
    pub(super) is_awaited: bool,
}

impl Effect {
    pub(super) fn is_commit(&self) -> bool {
        self.client < TRANSACTIONS
    }
}

#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct Hold {
    pub(super) id: AcquireId,
    pub(super) ticket: Ticket,
    /// The key's value when the hold was granted, from which the transaction computes its write.
    pub(super) base: Value,
    /// Whether the invalidation removed the key during this hold.
    pub(super) is_invalidated: bool,
    /// Whether a router is still waiting to be told that it has this hold.
    pub(super) is_awaited: bool,
}

/// Identifies a request for a hold. Its duplicates have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct AcquireId {
    pub(super) client: Client,
    pub(super) round: u8,
}

/// The id by which commits and releases refer to a hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Ticket {
    Issued(u8),
    /// An id that the router chose instead of the primary. Only mutations (deliberate bugs) use it.
    Chosen(AcquireId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Request {
    pub(super) key: Key,
    pub(super) body: Body,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Body {
    Acquire { id: AcquireId, waits: bool },
    Release { ticket: Ticket },
    Commit(Commit),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Commit {
    pub(super) client: Client,
    pub(super) attempt: u8,
    pub(super) ticket: Ticket,
    /// The value to write, or `None` for a key that the transaction only reads.
    pub(super) value: Option<Value>,
}

impl fmt::Display for Request {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = key_name(self.key);
        match self.body {
            Body::Acquire { id, waits } => {
                let kind = if waits { "waiting request" } else { "request" };
                write!(out, "transaction {}'s {kind} for {key} (round {})", digit(id.client), id.round)
            }
            Body::Release { .. } => write!(out, "a release of {key}"),
            Body::Commit(Commit { client, attempt, .. }) => {
                write!(out, "transaction {}'s commit of {key} (attempt {attempt})", digit(client))
            }
        }
    }
}

/// The router of one transaction.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Router {
    pub(super) phase: Phase,
    pub(super) attempt: u8,
    pub(super) round: u8,
    pub(super) slots: [Slot; KEYS],
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    /// Before the first attempt, or between two attempts.
    #[default]
    Idle,
    Acquiring,
    Committing,
    Ended,
}

/// A router's knowledge of one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Slot {
    #[default]
    Empty,
    /// This request is in flight.
    Sent(Body),
    /// Another transaction holds the key.
    Refused,
    Held {
        ticket: Ticket,
        value: Value,
    },
    /// The owner responded with "hold lost".
    Lost,
    Committed {
        has_written: bool,
    },
}
