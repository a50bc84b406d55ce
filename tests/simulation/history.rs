//! The history of the clients' calls and their responses.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use ringhold_model::{RangeId, Version};
use ringhold_router::simulated::Answer;

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    Get {
        is_strict: bool,
    },
    /// Stores a value. Each value is used only once in a run.
    Set {
        value: u64,
        if_absent: bool,
    },
    /// Requests the right to load a missing value.
    Claim,
    /// Stores a loaded value with the token of the claim that was granted at `claimed_ms`.
    Load {
        value: u64,
        token: Version,
        claimed_ms: u64,
    },
    Delete,
    Increment,
    RemoveByTag {
        tag: usize,
    },
    Clear,
    Keys,
}

/// One call of one client, with its response.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) client: usize,
    /// The key's number, or `None` for a call on the whole namespace.
    pub(crate) key: Option<usize>,
    pub(crate) call: Call,
    pub(crate) response: Answer,
    pub(crate) began_ms: u64,
    pub(crate) ended_ms: u64,
}

/// All calls, in the order in which they ended.
#[derive(Clone, Default)]
pub(crate) struct History(Arc<Mutex<Vec<Event>>>);

impl History {
    pub(crate) fn add(&self, event: Event) {
        self.0.lock().push(event);
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().len()
    }

    pub(crate) fn events(&self) -> Vec<Event> {
        self.0.lock().clone()
    }
}

/// The times at which each range legitimately lost its data, because none of its replicas survived.
#[derive(Clone, Debug, Default)]
pub(crate) struct Losses(BTreeMap<RangeId, Vec<u64>>);

impl Losses {
    pub(crate) fn add(&mut self, range: RangeId, at_ms: u64) {
        self.0.entry(range).or_default().push(at_ms);
    }

    /// Returns whether the range lost its data between `since_ms` and `until_ms`.
    pub(crate) fn any_between(&self, range: RangeId, since_ms: u64, until_ms: u64) -> bool {
        self.0.get(&range).is_some_and(|all| all.iter().any(|at| (since_ms..=until_ms).contains(at)))
    }

    /// Returns the time of the range's first loss.
    pub(crate) fn first(&self, range: RangeId) -> Option<u64> {
        self.0.get(&range)?.first().copied()
    }

    pub(crate) fn count(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }
}

/// Returns the integer value and the version of a hit.
pub(crate) fn value_of(response: &Answer) -> Option<(u64, Version)> {
    match response {
        Answer::Hit(bytes, version) => Some((std::str::from_utf8(bytes).ok()?.parse().ok()?, *version)),
        _ => None,
    }
}
