//! The clients' history, and the search for a serial order that explains it.

use std::{array, fmt};

use super::{
    scenario::Scenario,
    state::{ABSENT, CLIENTS, Client, FIRST_READ, INVALIDATOR, KEYS, Key, Value, Values, WRITER, digit, initial_value},
};

/// A broken guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Violation {
    /// No serial order of whole transactions explains the replies and the final values. Without intents, a failure excuses that.
    NotSerializable,
    /// No order of the operations on one key explains their replies and its final value. This includes a transaction
    /// that is only partly committed but is not reported as unknown.
    NotLinearizable,
    /// A transaction made two effects on one key.
    AppliedTwice,
    /// The source of a move was removed before its destination was committed.
    MovedDataLost,
    /// A client was told that its outcome is unknown, although no failure was injected.
    UnknownWithoutFault,
    /// A transaction that writes only one key has written it, but its router has reported an unknown outcome.
    SingleWriteUnknown,
    /// A router has begun to write although it knew that it could not write all keys.
    DoomedCommit,
    /// A read waits although no transaction writes its key.
    IdleKeyBlocked,
    /// A value from before an acknowledged invalidation is left under one of its keys.
    OutlivedInvalidation,
    /// After the loss of a range, the keys that are left do not all show the same outcome of a transaction.
    NoCommonOutcome,
    /// A client or a handover is blocked, or a key stays held, and only an injected failure could resolve it.
    Stuck,
}

impl fmt::Display for Violation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::NotSerializable => "not serializable",
            Self::NotLinearizable => "a key is not linearizable",
            Self::AppliedTwice => "applied twice",
            Self::MovedDataLost => "moved data lost",
            Self::UnknownWithoutFault => "unknown without a fault",
            Self::SingleWriteUnknown => "a single write is unknown",
            Self::DoomedCommit => "a commit is bound to be partial",
            Self::IdleKeyBlocked => "an idle key is blocked",
            Self::OutlivedInvalidation => "a value outlives an invalidation",
            Self::NoCommonOutcome => "the remaining keys disagree",
            Self::Stuck => "blocked forever",
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Response {
    Done,
    WatchLost,
    Unknown,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Status {
    #[default]
    NotStarted,
    Running,
    /// A single write whose effect was lost in a failover.
    Retrying,
    Ended(Response),
}

#[derive(Clone, Copy, Debug, Default, Hash)]
struct Operation {
    status: Status,
    /// The bit set of the operations that had ended with a known outcome when this one began. A valid order must place
    /// them before this one.
    after: u8,
    /// The values that the operation read.
    seen: Values,
}

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct History([Operation; CLIENTS]);

impl History {
    pub(super) fn begin(&mut self, client: Client) {
        if self.0[client].status == Status::NotStarted {
            self.0[client].after = self.known();
        }
        self.0[client].status = Status::Running;
    }

    pub(super) fn retry(&mut self, client: Client) {
        self.0[client].status = Status::Retrying;
    }

    pub(super) fn observe(&mut self, client: Client, seen: Values) {
        self.0[client].seen = seen;
    }

    pub(super) fn end(&mut self, client: Client, response: Response) {
        self.0[client].status = Status::Ended(response);
    }

    pub(super) fn seen(&self, client: Client) -> &Values {
        &self.0[client].seen
    }

    pub(super) fn may_begin(&self, client: Client) -> bool {
        matches!(self.0[client].status, Status::NotStarted | Status::Retrying)
    }

    pub(super) fn has_ended(&self, client: Client, response: Response) -> bool {
        self.0[client].status == Status::Ended(response)
    }

    pub(super) fn is_running(&self) -> bool {
        self.0.iter().any(|operation| matches!(operation.status, Status::Running | Status::Retrying))
    }

    /// Returns one bit for each operation that has ended with a known outcome.
    fn known(&self) -> u8 {
        let is_known =
            |client: &Client| matches!(self.0[*client].status, Status::Ended(Response::Done | Response::WatchLost));
        (0..CLIENTS).filter(is_known).map(|client| 1 << client).sum()
    }

    /// Checks that some order of the operations explains their replies and the keys' final values, `last`. No operation
    /// may still be running.
    pub(super) fn check(&self, scenario: &Scenario, last: Values, had_fault: bool) -> Result<(), Violation> {
        if !(0..KEYS).all(|key| self.is_explained(scenario, last, Some(key))) {
            return Err(Violation::NotLinearizable);
        }
        if had_fault {
            return Ok(());
        }
        if !self.may_begin(INVALIDATOR) && scenario.invalidation.iter().any(|key| is_from_the_start(last[*key])) {
            return Err(Violation::OutlivedInvalidation);
        }
        if self.0.iter().any(|operation| operation.status == Status::Ended(Response::Unknown)) {
            return Err(Violation::UnknownWithoutFault);
        }
        // Check serializability only if no invalidation has run, because invalidations are not isolated from
        // transactions.
        if self.may_begin(INVALIDATOR) && !self.is_serializable(scenario, last) {
            Err(Violation::NotSerializable)
        } else {
            Ok(())
        }
    }

    /// Returns whether one order of whole operations explains their replies and the keys' final values, `last`.
    pub(super) fn is_serializable(&self, scenario: &Scenario, last: Values) -> bool {
        self.is_explained(scenario, last, None)
    }

    fn is_explained(&self, scenario: &Scenario, last: Values, only: Option<Key>) -> bool {
        Explanation { history: self, scenario, last, only }.exists(0, array::from_fn(initial_value))
    }
}

/// Returns whether a value is the initial value of some key, with any digits appended.
pub(super) fn is_from_the_start(value: Value) -> bool {
    if value >= 10 { is_from_the_start(value / 10) } else { (0..KEYS).any(|key| value == initial_value(key)) }
}

/// The search for an order of the operations that respects real time and gives the results that the clients got.
struct Explanation<'a> {
    history: &'a History,
    scenario: &'a Scenario,
    last: Values,
    /// If set, all other keys are ignored.
    only: Option<Key>,
}

impl Explanation<'_> {
    /// Returns whether the remaining operations can be ordered so that they explain the history. `placed` is the bit
    /// set of those already ordered, which have produced `values`. An operation with an unknown outcome may be placed
    /// at any time after its start, or not at all.
    fn exists(&self, placed: u8, values: Values) -> bool {
        if self.history.known() & !placed == 0 && self.keys().all(|key| values[key] == self.last[key]) {
            return true;
        }
        self.history.0.iter().enumerate().any(|(client, operation)| {
            let Status::Ended(response) = operation.status else { return false };
            placed & 1 << client == 0
                && operation.after & !placed == 0
                && self.run(client, response, values).is_some_and(|next| self.exists(placed | 1 << client, next))
        })
    }

    fn keys(&self) -> impl Iterator<Item = Key> {
        (0..KEYS).filter(|key| self.only.is_none_or(|only| only == *key))
    }

    /// Runs one operation in isolation on `values`, and returns the new values. Returns `None` if the result differs
    /// from what its client actually got.
    fn run(&self, client: Client, response: Response, mut values: Values) -> Option<Values> {
        let seen = self.history.seen(client);
        for key in self.keys() {
            match client {
                WRITER if self.scenario.write == Some(key) => values[key] = values[key] * 10 + digit(WRITER),
                INVALIDATOR if self.scenario.invalidation.contains(&key) => values[key] = ABSENT,
                FIRST_READ.. if self.scenario.reads[client - FIRST_READ] == key && values[key] != seen[key] => {
                    return None;
                }
                WRITER.. => {}
                _ => {
                    let program = self.scenario.transactions[client];
                    if program.watches(key) && program.has_lost_watch(&values) != (response == Response::WatchLost) {
                        return None;
                    }
                    if program.uses(key) && response != Response::WatchLost {
                        if values[key] != seen[key] {
                            return None;
                        }
                        values[key] = program.write(key, seen, digit(client)).unwrap_or(values[key]);
                    }
                }
            }
        }
        Some(values)
    }
}
