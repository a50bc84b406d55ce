//! The scenarios: which clients run, and which faults may happen.

use super::state::{ABSENT, KEYS, Key, Value, Values, initial_value};

/// The clients and the faults of one exploration.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// The name in tables.
    pub name: &'static str,
    /// Whether the transactions commit with intents and a decision.
    pub(super) has_intents: bool,
    pub(super) transactions: &'static [Program],
    /// The keys that the single reader reads, in this order.
    pub(super) reads: &'static [Key],
    /// The key that the single writer appends to.
    pub(super) write: Option<Key>,
    /// The keys that one invalidation removes, whether they are held or not.
    pub(super) invalidation: &'static [Key],
    /// Whether the invalidation raises a fence first. Without one, the holds alone must keep removed data from returning.
    pub(super) has_fence: bool,
    /// The keys whose ranges one planned handover moves.
    pub(super) handover: &'static [Key],
    /// The number of requests that are delivered twice.
    pub(super) duplicates: u8,
    /// The kinds of faults, and how many of them happen in one run.
    pub(super) faults: &'static [Fault],
    pub(super) faults_max: u8,
}

/// A failure that the model can inject. After one, transactions without intents need not be isolated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Failover,
    /// A hold expires although its router still needs it.
    Expiry,
    /// A router dies, or times out and reports "unknown".
    RouterDeath,
    ReplicaRead,
    /// A range loses all its replicas. Only a scenario with intents and one transaction, which appends, may have this.
    Reset,
}

/// The commands of a transaction.
#[derive(Clone, Copy, Debug)]
pub(super) enum Program {
    /// Reads each key and appends a decimal digit that identifies the client to its value.
    Append(&'static [Key]),
    /// Reads the keys and writes nothing.
    Read(&'static [Key]),
    /// Appends to `target` if `watched` still has its initial value.
    Watch { watched: Key, target: Key },
    /// Renames `source` to `destination`.
    Move { source: Key, destination: Key },
    /// Copies `source` to `destination`.
    Copy { source: Key, destination: Key },
    /// Copies `source` to both other keys.
    Spread { source: Key },
}

impl Program {
    pub(super) fn uses(self, key: Key) -> bool {
        match self {
            Self::Append(keys) | Self::Read(keys) => keys.contains(&key),
            Self::Watch { watched, target } => key == watched || key == target,
            Self::Move { source, destination } | Self::Copy { source, destination } => {
                key == source || key == destination
            }
            Self::Spread { .. } => true,
        }
    }

    /// Returns the value that the transaction writes to `key` after it has read `seen`.
    pub(super) fn write(self, key: Key, seen: &Values, digit: Value) -> Option<Value> {
        match self {
            Self::Append(keys) if keys.contains(&key) => Some(seen[key] * 10 + digit),
            Self::Watch { target, .. } if key == target => Some(seen[key] * 10 + digit),
            Self::Move { source, .. } if key == source => Some(ABSENT),
            Self::Move { source, destination } | Self::Copy { source, destination } if key == destination => {
                Some(seen[source])
            }
            Self::Spread { source } if key != source => Some(seen[source]),
            _ => None,
        }
    }

    pub(super) fn writes(self, key: Key) -> bool {
        self.write(key, &Values::default(), 0).is_some()
    }

    /// Returns the first written key, whose range stores the decision.
    pub(super) fn anchor(self) -> Key {
        (0..KEYS).find(|key| self.writes(*key)).expect("a transaction with intents writes")
    }

    pub(super) fn watches(self, key: Key) -> bool {
        matches!(self, Self::Watch { watched, .. } if watched == key)
    }

    /// Returns whether the transaction watches a key that has changed in `values`.
    pub(super) fn has_lost_watch(self, values: &Values) -> bool {
        matches!(self, Self::Watch { watched, .. } if values[watched] != initial_value(watched))
    }

    pub(super) fn moves_from(self, key: Key) -> bool {
        matches!(self, Self::Move { source, .. } if source == key)
    }
}

const A: Key = 0;
const B: Key = 1;
const C: Key = 2;

const BOTH: Program = Program::Append(&[A, B]);
const ALL: Program = Program::Append(&[A, B, C]);
const SPREAD: Program = Program::Spread { source: C };
const MOVE: Program = Program::Move { source: A, destination: B };
const COPY: Program = Program::Copy { source: B, destination: A };
const WATCH: Program = Program::Watch { watched: A, target: B };
const ANY_FAULT: &[Fault] = &[Fault::Failover, Fault::Expiry, Fault::RouterDeath, Fault::ReplicaRead];
const RESET: &[Fault] = &[Fault::Reset, Fault::Expiry];

const fn plain(name: &'static str, transactions: &'static [Program]) -> Scenario {
    Scenario {
        name,
        has_intents: false,
        transactions,
        reads: &[],
        write: None,
        invalidation: &[],
        has_fence: true,
        handover: &[],
        duplicates: 0,
        faults: &[],
        faults_max: 0,
    }
}

const fn faulty(name: &'static str, transactions: &'static [Program], faults_max: u8) -> Scenario {
    Scenario { faults: ANY_FAULT, faults_max, ..plain(name, transactions) }
}

const fn with_intents(name: &'static str, transactions: &'static [Program], faults_max: u8) -> Scenario {
    Scenario { has_intents: true, ..faulty(name, transactions, faults_max) }
}

/// Every scenario. The tests explore all of them exhaustively.
pub const SCENARIOS: &[Scenario] = &[
    Scenario { reads: &[A, B], write: Some(B), ..plain("two updates", &[BOTH, BOTH]) },
    Scenario { duplicates: 1, ..plain("two updates, duplicate", &[BOTH, BOTH]) },
    Scenario { write: Some(B), ..plain("three keys", &[ALL, Program::Append(&[B, C])]) },
    Scenario { reads: &[A, B], duplicates: 1, ..plain("move and snapshot", &[MOVE, Program::Read(&[A, B])]) },
    Scenario { reads: &[B, A], write: Some(A), ..plain("watch", &[WATCH, Program::Watch { watched: B, target: A }]) },
    Scenario { write: Some(A), duplicates: 1, ..plain("watch, duplicate", &[WATCH, BOTH]) },
    Scenario { reads: &[A, B], handover: &[B], ..plain("handover of one range", &[BOTH, BOTH]) },
    Scenario { write: Some(A), handover: &[A, B], ..plain("handover of both ranges", &[MOVE, BOTH]) },
    Scenario { reads: &[A, B], handover: &[A, B], duplicates: 1, ..plain("handover, duplicate", &[BOTH]) },
    Scenario { reads: &[A], invalidation: &[A], has_fence: false, ..plain("invalidation", &[BOTH, BOTH]) },
    Scenario { invalidation: &[A, B], ..plain("move and invalidation", &[MOVE, BOTH]) },
    Scenario { invalidation: &[A, B], ..plain("copy and invalidation", &[COPY, MOVE]) },
    Scenario { reads: &[A, B], ..faulty("snapshot, fault", &[Program::Read(&[A, B])], 1) },
    Scenario { reads: &[A, B], ..faulty("two updates, fault", &[BOTH, BOTH], 1) },
    Scenario { reads: &[A], write: Some(A), duplicates: 1, ..faulty("update, duplicate, faults", &[BOTH], 2) },
    Scenario { write: Some(A), duplicates: 1, ..faulty("move, duplicate, faults", &[MOVE], 2) },
    Scenario { write: Some(A), ..faulty("watch and move, fault", &[WATCH, MOVE], 1) },
    Scenario { write: Some(B), handover: &[B], ..faulty("handover, faults", &[BOTH], 2) },
    Scenario { reads: &[A, B], duplicates: 1, ..with_intents("intents, faults", &[BOTH], 2) },
    Scenario { reads: &[B, A], write: Some(B), ..with_intents("intents, move, faults", &[MOVE], 2) },
    with_intents("intents, two updates, fault", &[BOTH, BOTH], 1),
    with_intents("intents, two anchors, fault", &[MOVE, Program::Append(&[B, C])], 1),
    Scenario { reads: &[C, A], write: Some(C), ..with_intents("intents, read key, fault", &[SPREAD], 1) },
    Scenario { invalidation: &[A, B], ..with_intents("intents, invalidation, fault", &[MOVE], 1) },
    Scenario { faults: RESET, duplicates: 1, ..with_intents("intents, reset, faults", &[BOTH], 2) },
    Scenario { faults: RESET, ..with_intents("intents, three keys, reset", &[ALL], 1) },
];
