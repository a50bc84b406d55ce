//! The state of the model: ranges, routers, the network and the clients' history.

use std::{array, fmt};

use crate::holds::{
    history::History,
    state::{Client, KEYS, Key, Model, TRANSACTIONS, Value, Values, digit, initial_value, key_name},
};

/// A scenario whose transactions commit with intents.
pub(in crate::holds) struct Intents(pub(in crate::holds) Model);

#[derive(Clone, Debug, Hash)]
pub(in crate::holds) struct State {
    pub(super) ranges: [Range; KEYS],
    pub(super) routers: [Router; TRANSACTIONS],
    /// The messages in flight, sorted so that equivalent states are equal.
    pub(super) network: Vec<Message>,
    pub(super) history: History,
    pub(super) duplicates: u8,
    pub(super) faults: u8,
}

impl State {
    pub(in crate::holds) fn initial() -> Self {
        let range =
            |key| Range { replicated: Stored { value: initial_value(key), ..Stored::default() }, ..Range::default() };
        let (routers, network, history, duplicates, faults) = Default::default();
        Self { ranges: array::from_fn(range), routers, network, history, duplicates, faults }
    }

    pub(super) fn send(&mut self, key: Key, id: Attempt, body: Body) {
        let message = Message { key, id, body };
        if let Err(at) = self.network.binary_search(&message) {
            self.network.insert(at, message);
        }
    }
}

/// One attempt of a transaction, which names its holds, its intents and its decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Attempt {
    pub(super) client: Client,
    pub(super) number: u8,
}

/// A range with one key.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Range {
    /// The state that all replicas have.
    pub(super) replicated: Stored,
    /// The state after each effect that is not acknowledged yet, oldest first.
    pub(super) tail: Vec<Stored>,
    /// Only the primary knows the hold.
    pub(super) hold: Option<Attempt>,
    /// The number of times that the range has lost all its replicas.
    pub(super) resets: u8,
    /// The state of a former primary that has only paused. It is kept only for the mutation that lets it answer.
    pub(super) former: Option<Stored>,
    pub(super) is_invalidated: bool,
}

impl Range {
    pub(super) fn newest(&self) -> Stored {
        *self.tail.last().unwrap_or(&self.replicated)
    }

    /// Appends an effect.
    pub(super) fn change(&mut self, change: impl FnOnce(&mut Stored)) {
        let mut stored = self.newest();
        change(&mut stored);
        self.tail.push(stored);
    }
}

/// The replicated state of a range.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub(super) struct Stored {
    pub(super) value: Value,
    pub(super) intent: Option<Intent>,
    /// For each transaction that is anchored here, the attempt whose decision is stored.
    pub(super) decisions: [Option<Attempt>; TRANSACTIONS],
    /// The results of the `Decide` operations, which outlive their decisions for as long as a router may retry.
    pub(super) results: [Option<Attempt>; TRANSACTIONS],
}

impl Stored {
    pub(super) fn has_intent_of(&self, id: Attempt) -> bool {
        self.intent.is_some_and(|intent| intent.id == id)
    }
}

/// A staged write that all replicas of its key get before the decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Intent {
    pub(super) id: Attempt,
    /// The `resets` of the anchor's range when its hold was granted.
    pub(super) resets: u8,
    pub(super) write: Write,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Write {
    /// Replaces the whole record.
    Record(Value),
    /// Appends the transaction's digit to the version `base`.
    Edit { base: Value },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::holds) struct Message {
    pub(super) key: Key,
    pub(super) id: Attempt,
    pub(super) body: Body,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Body {
    Prepare(Intent),
    /// Checks and ends the hold on a key that was only read.
    Confirm,
    Decide {
        resets: u8,
    },
    /// A router's commit or release, or an anchor's answer.
    Resolve(Fate),
}

/// The fate of an intent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::holds) enum Fate {
    Committed,
    Aborted,
    /// The decision may have been lost with the anchor's range.
    Lost,
}

impl fmt::Display for Message {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.body {
            Body::Prepare(_) => "intent",
            Body::Confirm => "confirmation",
            Body::Decide { .. } => "decision",
            Body::Resolve(Fate::Committed) => "commit",
            Body::Resolve(Fate::Aborted) => "abort",
            Body::Resolve(Fate::Lost) => "eviction",
        };
        let (Attempt { client, number }, key) = (self.id, key_name(self.key));
        write!(out, "the {what} of transaction {} (attempt {number}) for {key}", digit(client))
    }
}

/// The router of one transaction.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub(super) struct Router {
    pub(super) phase: Phase,
    /// The number of attempts that have failed.
    pub(super) attempt: u8,
    /// The keys whose holds were granted, and their values at that time.
    pub(super) held: [bool; KEYS],
    pub(super) seen: Values,
    pub(super) resets: u8,
    pub(super) requests: [Request; KEYS],
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    #[default]
    Acquiring,
    Preparing,
    Confirming,
    Deciding,
    Ended,
}

/// The progress of a router's request for one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Request {
    #[default]
    None,
    Sent(Body),
    /// The primary has made the effect, and responds when it is replicated.
    Accepted(Body),
    Refused,
}
