//! The history of one key, and a linearizability checker for it (Wing and Gong, 1993, with memoisation).

use std::{collections::HashSet, fmt};

/// An operation that a client has requested on a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Get,
    Set(i64),
    SetAbsent(i64),
    Delete,
    Increment(i64),
    Swap(i64),
    Touch,
    /// The key was removed by a clear, an invalidation or a reset of its range.
    Wipe,
}

/// The response that a client has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Response {
    Value(Option<i64>),
    Done,
    Refused,
    Found(bool),
    Sum(i64),
}

/// One operation in a key's history. Times are simulation steps.
#[derive(Clone, Debug)]
pub(super) struct Event {
    pub(super) operation: Operation,
    pub(super) invoked_at: u64,
    /// The response and its time, or `None` if it is unknown whether or when the operation was applied.
    pub(super) response: Option<(Response, u64)>,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:4}", self.invoked_at)?;
        match &self.response {
            Some((response, at)) => write!(f, "..{at:<4} {:?} -> {response:?}", self.operation),
            None => write!(f, "..?    {:?}", self.operation),
        }
    }
}

/// The ways in which records may disappear without an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// Records never disappear.
    Stays,
    /// Records may be evicted.
    Evicted,
    /// Records may be evicted or expire. An expired record may be seen once more after it was missed (rule E1).
    ///
    /// That has two causes. A replica's deadline is later than the primary's by the effect's transit time. And a write
    /// reads the old record when it starts but becomes visible only at its commit, so the old record may expire in
    /// between.
    Expires,
}

/// A state of the search: the set of linearized operations, the current value, and an expired value that may still
/// reappear.
type SearchState = (u128, Option<i64>, Option<i64>);

/// Returns whether the history is linearizable, that is, whether some order of its operations explains every response.
pub(super) fn is_linearizable(events: &[Event], fate: Fate) -> bool {
    assert!(events.len() <= 128, "{} events of one key", events.len());
    let mut open: Vec<SearchState> = vec![(0, None, None)];
    let mut seen: HashSet<SearchState> = HashSet::from([(0, None, None)]);
    while let Some(state) = open.pop() {
        let (done, value, ghost) = state;
        let left = || events.iter().enumerate().filter(move |(at, _)| done & (1 << at) == 0);
        let Some(first_response) = left().filter_map(|(_, event)| event.response.as_ref().map(|(_, at)| *at)).min()
        else {
            return true;
        };
        let candidates: Vec<_> = left().filter(|(_, event)| event.invoked_at <= first_response).collect();
        let next = |(at, event): &(usize, &Event), value| event.follow(value).map(|value| (done | (1 << at), value));
        // To prune the search, linearize a completed operation at once if its response fits the current value and it
        // leaves that value unchanged. Do not do so for a wipe, which may have to remove a later value instead, or
        // while the value may expire and reappear.
        let idle = |candidate: &(usize, &Event)| {
            let may_wait = candidate.1.operation == Operation::Wipe || (fate == Fate::Expires && value.is_some());
            let is_pinned = candidate.1.response.is_some() && !may_wait;
            next(candidate, value).filter(|(_, after)| is_pinned && *after == value)
        };
        let mut nexts: Vec<SearchState> = match candidates.iter().find_map(idle) {
            Some((done, value)) => vec![(done, value, ghost)],
            None => {
                let after = candidates.iter().filter_map(|candidate| next(candidate, value));
                after.map(|(done, value)| (done, value, None)).collect()
            }
        };
        if fate != Fate::Stays && value.is_some() {
            nexts.push((done, None, value.filter(|_| fate == Fate::Expires)));
        }
        if ghost.is_some() {
            let again = candidates.iter().filter_map(|candidate| next(candidate, ghost));
            nexts.extend(again.map(|(done, value)| (done, value, None)));
        }
        open.extend(nexts.into_iter().filter(|next| seen.insert(*next)));
    }
    false
}

impl Event {
    /// Applies the operation to `value` and returns the new value, or `None` if that contradicts the recorded response.
    fn follow(&self, value: Option<i64>) -> Option<Option<i64>> {
        let (response, after) = self.operation.apply_to(value);
        self.response.as_ref().is_none_or(|(recorded, _)| *recorded == response).then_some(after)
    }
}

impl Operation {
    fn apply_to(&self, value: Option<i64>) -> (Response, Option<i64>) {
        match (self, value) {
            (Self::Get, value) => (Response::Value(value), value),
            (Self::SetAbsent(_), Some(_)) => (Response::Refused, value),
            (Self::Set(new) | Self::SetAbsent(new), _) => (Response::Done, Some(*new)),
            (Self::Delete, value) => (Response::Found(value.is_some()), None),
            (Self::Increment(by), value) => {
                let sum = value.unwrap_or(0) + by;
                (Response::Sum(sum), Some(sum))
            }
            (Self::Swap(new), value) => (Response::Value(value), Some(*new)),
            (Self::Touch, value) => (Response::Found(value.is_some()), value),
            (Self::Wipe, _) => (Response::Done, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(operation: Operation, invoked_at: u64, response: Option<(Response, u64)>) -> Event {
        Event { operation, invoked_at, response }
    }

    fn get(invoked_at: u64, value: Option<i64>, responded_at: u64) -> Event {
        event(Operation::Get, invoked_at, Some((Response::Value(value), responded_at)))
    }

    #[test]
    fn a_lost_write_a_read_that_goes_back_and_a_write_done_twice_are_found() {
        let set = event(Operation::Set(1), 1, Some((Response::Done, 2)));
        assert!(is_linearizable(&[set.clone(), get(3, Some(1), 4)], Fate::Stays));
        assert!(!is_linearizable(&[set.clone(), get(3, None, 4)], Fate::Stays));
        assert!(is_linearizable(&[set.clone(), get(3, None, 4)], Fate::Evicted));
        assert!(!is_linearizable(&[set.clone(), get(3, None, 4), get(5, Some(1), 6)], Fate::Evicted));
        let unknown = event(Operation::Set(2), 3, None);
        assert!(is_linearizable(&[set.clone(), unknown.clone(), get(5, Some(1), 6), get(7, Some(2), 8)], Fate::Stays));
        assert!(!is_linearizable(&[set, unknown, get(5, Some(2), 6), get(7, Some(1), 8)], Fate::Stays));
        let swap = event(Operation::Swap(2), 3, Some((Response::Value(Some(1)), 9)));
        let expired =
            [event(Operation::Set(1), 1, Some((Response::Done, 2))), swap, get(4, None, 5), get(10, Some(2), 11)];
        assert!(is_linearizable(&expired, Fate::Expires) && !is_linearizable(&expired, Fate::Evicted));
        let increment = event(Operation::Increment(1), 1, Some((Response::Sum(1), 9)));
        assert!(!is_linearizable(&[increment, get(10, Some(2), 11)], Fate::Stays));
    }
}
