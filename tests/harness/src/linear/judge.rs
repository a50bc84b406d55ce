//! A linearizability checker for single keys. It searches for an order of the operations that respects real time and
//! explains every response.
//!
//! The algorithm is Wing and Gong's, with Lowe's memoisation of configurations. It is implemented here because it is
//! short, and because the available crate depends on a benchmark suite and gives up after a timeout. This checker gives
//! up after a number of steps, so that its verdict does not depend on the machine. Giving up fails the test.

use std::collections::HashMap;

/// The maximum length of one key's history, because the search is exponential in the worst case.
pub const OPERATIONS_MAX: usize = 500;
/// The maximum number of operations with an unknown outcome on one key. With more, the search gives up.
const UNKNOWN_MAX: usize = 64;
/// The number of configurations that the search visits before it gives up.
const STEPS_MAX: usize = 500_000;
const WORDS: usize = OPERATIONS_MAX.div_ceil(64);

/// The operation that a client requested. A key holds either an integer or no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// Reads the value.
    Get,
    /// Stores a value unconditionally.
    Set(i64),
    /// Stores a value only if the key is missing.
    SetIfAbsent(i64),
    /// Deletes the key unconditionally.
    Delete,
    /// Deletes the key only if it holds this value.
    DeleteIf(i64),
    /// Adds one to the value. A missing key counts as zero.
    Increment,
    /// Reads the value, or acquires a claim if the key is missing.
    Claim,
    /// Stores a value if the claim with this token is still valid.
    Load {
        /// The token of the client's claim.
        token: i64,
        /// The value to store.
        value: i64,
    },
}

/// The result that a client received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// The value that a read returned, or `None` for a miss.
    Value(Option<i64>),
    /// An unconditional write succeeded.
    Stored,
    /// Whether a conditional write or a delete changed the key.
    Changed(bool),
    /// The value after an increment.
    Sum(i64),
    /// The key was missing, and the client acquired the claim with this token.
    Claimed(i64),
}

/// One operation of one client.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    /// The operation that the client requested.
    pub input: Input,
    /// The result, or `None` if the outcome is unknown: the operation may have taken effect at any time after it began,
    /// or never.
    pub output: Option<Output>,
    /// The logical time at which the operation began. All clients share one logical clock.
    pub begin: u64,
    /// The logical time at which the operation ended, or `u64::MAX` if its outcome is unknown.
    pub end: u64,
}

/// The result of checking a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Some order of the operations explains every result.
    Linearizable,
    /// No order of the operations explains every result.
    Violated,
    /// The search gave up, which tests treat as a failure.
    Undecided,
}

/// Checks whether the history of one key is linearizable. The key starts without a value.
pub fn check(history: &[Operation]) -> Verdict {
    check_within(history, STEPS_MAX)
}

/// Like [`check`], but gives up after `steps_max` steps.
pub fn check_within(history: &[Operation], steps_max: usize) -> Verdict {
    assert!(history.len() <= OPERATIONS_MAX, "{} operations on one key are too many", history.len());
    let (mut known, mut unknown) = (Vec::new(), Vec::new());
    for op in history {
        match op.output {
            Some(_) => known.push(*op),
            // A read without a response does not constrain the order.
            None if matches!(op.input, Input::Get | Input::Claim) => {}
            None => unknown.push(*op),
        }
    }
    if unknown.len() > UNKNOWN_MAX {
        return Verdict::Undecided;
    }
    known.sort_by_key(|op| op.begin);
    Search { known, unknown, seen: HashMap::new() }.run(steps_max)
}

struct Search {
    /// The operations with a known result, sorted by start time.
    known: Vec<Operation>,
    /// The operations that may or may not have taken effect.
    unknown: Vec<Operation>,
    /// The search states that were already visited. Each [`Reached`] maps to the bit sets of operations with an unknown
    /// outcome that were used to get there. Using a superset of one of them leaves fewer options, so it is not
    /// searched.
    seen: HashMap<Reached, Vec<u64>>,
}

/// A key's value, and the token of its claim if that is still valid.
type State = (Option<i64>, Option<i64>);

/// The set of operations with a known result that have been linearized so far, and the key's state after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Reached {
    done: [u64; WORDS],
    value: State,
}

/// A state of the search.
#[derive(Clone, Copy, Debug)]
struct Configuration {
    reached: Reached,
    /// A bit set of the operations with an unknown outcome that have been linearized so far.
    used: u64,
}

impl Configuration {
    fn has(&self, at: usize) -> bool {
        self.reached.done[at / 64] & (1 << (at % 64)) != 0
    }

    fn with(mut self, at: usize, value: State) -> Self {
        self.reached.done[at / 64] |= 1 << (at % 64);
        self.reached.value = value;
        self
    }

    fn with_unknown(mut self, at: usize, value: State) -> Self {
        self.used |= 1 << at;
        self.reached.value = value;
        self
    }

    fn first_open(&self) -> usize {
        let word = self.reached.done.iter().position(|word| *word != u64::MAX).unwrap_or(WORDS);
        word * 64 + self.reached.done.get(word).map_or(0, |word| word.trailing_ones() as usize)
    }
}

impl Search {
    fn run(mut self, steps_max: usize) -> Verdict {
        let start = Reached { done: [0; WORDS], value: (None, None) };
        let mut open = vec![Configuration { reached: start, used: 0 }];
        let mut steps = 0;
        while let Some(mut configuration) = open.pop() {
            let (mut next, mut horizon) = self.candidates(&configuration);
            // A read that matches the current value can be linearized immediately without losing any solution.
            while let Some(at) = next.iter().find(|at| changes_nothing(&self.known[**at], configuration.reached.value))
            {
                configuration = configuration.with(*at, configuration.reached.value);
                (next, horizon) = self.candidates(&configuration);
            }
            if next.is_empty() {
                return Verdict::Linearizable;
            }
            if !self.is_new(&configuration) {
                continue;
            }
            steps += 1;
            if steps > steps_max {
                return Verdict::Undecided;
            }
            self.push_next(&configuration, &next, horizon, &mut open);
        }
        Verdict::Violated
    }

    /// Returns the indexes of the completed operations that can be linearized next, and the earliest end time of all
    /// that are not linearized yet. An operation can be next only if it began before that time.
    fn candidates(&self, configuration: &Configuration) -> (Vec<usize>, u64) {
        let (mut found, mut first_end) = (Vec::new(), u64::MAX);
        for (at, op) in self.known.iter().enumerate().skip(configuration.first_open()) {
            if op.begin >= first_end {
                break;
            }
            if !configuration.has(at) {
                found.push(at);
                first_end = first_end.min(op.end);
            }
        }
        found.retain(|at| self.known[*at].begin < first_end);
        (found, first_end)
    }

    fn is_new(&mut self, configuration: &Configuration) -> bool {
        let tried = self.seen.entry(configuration.reached).or_default();
        if tried.iter().any(|used| used & !configuration.used == 0) {
            return false;
        }
        tried.retain(|used| configuration.used & !used != 0);
        tried.push(configuration.used);
        true
    }

    /// Pushes the search states that follow from `from` onto the stack. Those that linearize an operation with a known
    /// result are pushed last, so that they are tried first.
    fn push_next(&self, from: &Configuration, known: &[usize], horizon: u64, open: &mut Vec<Configuration>) {
        for (at, op) in self.unknown.iter().enumerate() {
            let is_open = from.used & (1 << at) == 0 && op.begin < horizon;
            if let Some(value) = apply(op, from.reached.value).filter(|value| is_open && *value != from.reached.value) {
                open.push(from.with_unknown(at, value));
            }
        }
        for at in known.iter().rev() {
            if let Some(value) = apply(&self.known[*at], from.reached.value) {
                open.push(from.with(*at, value));
            }
        }
    }
}

/// Returns whether `op` made no change and its result matches the given state.
fn changes_nothing(op: &Operation, value: State) -> bool {
    matches!(op.output, Some(Output::Value(_) | Output::Changed(false))) && apply(op, value) == Some(value)
}

/// Returns the key's state after `op`, or `None` if the result of `op` is impossible in the given state.
fn apply(op: &Operation, (value, claim): State) -> Option<State> {
    let (output, after) = match op.input {
        Input::Claim => match op.output {
            Some(Output::Claimed(token)) => return value.is_none().then_some((None, Some(token))),
            _ => (Output::Value(value), value),
        },
        // A claim can expire or be lost without any operation in the history, so accept a rejected `Load` in any state.
        Input::Load { .. } if op.output == Some(Output::Changed(false)) => return Some((value, claim)),
        Input::Load { token, value } => return (claim == Some(token)).then_some((Some(value), None)),
        Input::Get => (Output::Value(value), value),
        Input::Set(new) => (Output::Stored, Some(new)),
        Input::SetIfAbsent(new) => (Output::Changed(value.is_none()), value.or(Some(new))),
        Input::Delete => (Output::Changed(value.is_some()), None),
        Input::DeleteIf(old) => (Output::Changed(value == Some(old)), value.filter(|value| *value != old)),
        Input::Increment => {
            let sum = value.unwrap_or(0) + 1;
            (Output::Sum(sum), Some(sum))
        }
    };
    let stays = match op.input {
        Input::Get | Input::Claim => true,
        Input::SetIfAbsent(_) => output == Output::Changed(false),
        _ => false,
    };
    let claim = claim.filter(|_| stays);
    op.output.is_none_or(|answered| answered == output).then_some((after, claim))
}
