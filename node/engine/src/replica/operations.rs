//! The results of recent writes, so that a write that is sent again is applied once.

use std::collections::VecDeque;

use ringhold_model::{
    OpId, RouterId, Version,
    config::Strategy,
    fail_point::FailPoint,
    wire::{Conflict, Fault},
};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::message::OpRecord;

/// Most results that one range remembers. A result stays until its router says that it has the answer, and those to all writes before
/// it, wherever they went: while another node is taken over, a busy range gathers some seconds. When all places are taken, new writes
/// are refused, because to forget an open one could apply it twice.
pub(super) const RESULTS_MAX: usize = 16_384;

/// What became of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpResult {
    /// The record was stored.
    Stored {
        /// Its version.
        version: Version,
        /// Milliseconds it was given; `None`: it does not expire.
        ttl_ms: Option<u64>,
        /// The strategy that governs it.
        strategy: Strategy,
    },
    /// The record that was there did not allow it.
    Conflict(Conflict),
    /// The record is gone.
    Deleted {
        /// True when there was one.
        found: bool,
    },
    /// A whole number was incremented, or made.
    Counted {
        /// The sum.
        value: i64,
        /// Version of the record that holds it.
        version: Version,
        /// Milliseconds that remained; `None`: it does not expire.
        ttl_ms: Option<u64>,
    },
    /// The record was stored. What it replaced is kept apart, and not for longer than its answer is on its way.
    Swapped {
        /// Its version.
        version: Version,
        /// Milliseconds it was given; `None`: it does not expire.
        ttl_ms: Option<u64>,
        /// The strategy that governs it.
        strategy: Strategy,
        /// True when it replaced one.
        found: bool,
    },
    /// The record was given a new time to live.
    Touched {
        /// Its version since then.
        version: Version,
        /// Milliseconds it was given; `None`: it does not expire.
        ttl_ms: Option<u64>,
    },
    /// There was no record to work on.
    Missed,
    /// A structure got other members, or keeps those that it has. Since level 2.
    Edited {
        /// Version of the record; of its last one, if it went with its last member.
        version: Version,
        /// What became of the members.
        members: Members,
    },
    /// A program has run. Since level 3, like what follows.
    Ran {
        /// Its replies.
        reply: KeptReply,
        /// Whether it changed the record.
        has_written: bool,
    },
    /// A program was left to the router.
    Declined,
    /// A transaction was committed on the key.
    Committed {
        /// The version of the record after the transaction; `None` if there is none.
        version: Option<Version>,
        /// Whether it changed the record.
        has_written: bool,
    },
}

/// The most bytes of a reply that a result holds itself, which is enough for any integer.
const INLINE_BYTES: usize = 32;

/// Where the reply of a program is kept for a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeptReply {
    /// In the first bytes of the array; the number says how many.
    Inline(u8, [u8; INLINE_BYTES]),
    /// In the node's table of stored replies, unless it was too large.
    Apart,
}

impl KeptReply {
    /// `None` if the reply is too long to be kept inline.
    pub(crate) fn inline(reply: &[u8]) -> Option<Self> {
        let mut bytes = [0; INLINE_BYTES];
        bytes.get_mut(..reply.len())?.copy_from_slice(reply);
        Some(Self::Inline(reply.len() as u8, bytes))
    }

    /// The reply, if it is kept inline.
    pub(crate) fn bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Inline(length, bytes) => bytes.get(..usize::from(*length)),
            Self::Apart => None,
        }
    }
}

/// What an edit did, in members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// That came.
    pub added: u32,
    /// With another value than before.
    pub changed: u32,
    /// That went.
    pub removed: u32,
    /// That there are now.
    pub length: u32,
}

/// Whether a write may be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// Apply it, then [`Operations::remember`] its result.
    New,
    /// It was applied before, with this result.
    Known(OpResult),
    /// Refuse it.
    Refused(Fault),
}

/// Results by router and number.
#[derive(Debug, Default)]
pub struct Operations {
    routers: SmallVec<[Router; 1]>,
    results: usize,
}

#[derive(Debug)]
struct Router {
    id: RouterId,
    /// Numbers below have their answer; they are forgotten and refused.
    lowest_open: u64,
    heard_at_ms: u64,
    /// Ascending by number.
    results: VecDeque<(u64, OpResult)>,
}

impl Router {
    /// Numbers below `lowest_open` have their answers; says how many results were forgotten.
    fn close_below(&mut self, lowest_open: u64) -> usize {
        self.lowest_open = self.lowest_open.max(lowest_open);
        let before = self.results.len();
        while self.results.front().is_some_and(|(n, _)| *n < self.lowest_open) {
            self.results.pop_front();
        }
        if self.results.is_empty() {
            // The next one comes to the first place again, so that fewer cache lines are in use.
            self.results.clear();
        }
        before - self.results.len()
    }

    /// Keeps a result; false: in the place of another one.
    fn remember(&mut self, n: u64, result: OpResult) -> bool {
        if self.results.back().is_none_or(|(last, _)| *last < n) {
            self.results.push_back((n, result));
            return true;
        }
        let place = self.results.binary_search_by_key(&n, |(known, _)| *known);
        match place {
            Ok(at) => self.results[at].1 = result,
            Err(at) => self.results.insert(at, (n, result)),
        }
        place.is_err()
    }

    /// The remembered result of a number; mostly it is above all of them.
    fn result(&self, n: u64) -> Option<OpResult> {
        self.results.back().filter(|(last, _)| *last >= n)?;
        let at = self.results.binary_search_by_key(&n, |(known, _)| *known).ok()?;
        Some(self.results[at].1)
    }
}

impl Operations {
    /// Decides on a write.
    ///
    /// A retry that is not known here has had no effect and never will have: the table goes with the effects through every change
    /// of primary, and an attempt that is still under way to a former one is refused there.
    #[inline]
    pub fn admit(&mut self, op: OpId, lowest_open: u64, now_ms: u64) -> Admission {
        let router = self.router(op.router);
        router.heard_at_ms = router.heard_at_ms.max(now_ms);
        let forgotten = router.close_below(lowest_open);
        let (is_answered, known) = (op.n < router.lowest_open, router.result(op.n));
        self.results -= forgotten;
        if is_answered {
            return Admission::Refused(Fault::Unknown);
        }
        // A first attempt may be known as well: it can arrive on its old connection after its retry did on a new one.
        if let Some(known) = known.filter(|_| !FailPoint::RepeatOperations.is_set()) {
            return Admission::Known(known);
        }
        if self.results >= RESULTS_MAX { Admission::Refused(Fault::Overloaded) } else { Admission::New }
    }

    /// Whether the result of a write is remembered.
    pub fn knows(&self, op: OpId) -> bool {
        self.routers.iter().any(|router| router.id == op.router && router.result(op.n).is_some())
    }

    /// Keeps the result of an admitted write.
    pub fn remember(&mut self, op: OpId, result: OpResult) {
        let Some(router) = self.routers.iter_mut().find(|router| router.id == op.router) else { return };
        self.results += usize::from(router.remember(op.n, result));
    }

    /// Takes the result of an operation that another node did.
    pub fn absorb(&mut self, record: OpRecord, now_ms: u64) {
        let router = self.router(record.id.router);
        router.heard_at_ms = router.heard_at_ms.max(now_ms);
        let forgotten = router.close_below(record.lowest_open);
        let is_new = router.remember(record.id.n, record.result);
        self.results = self.results + usize::from(is_new) - forgotten;
    }

    /// All results, for another copy.
    pub fn records(&self) -> impl Iterator<Item = OpRecord> + '_ {
        self.routers.iter().flat_map(|router| {
            let record = |&(n, result): &(u64, OpResult)| OpRecord {
                id: OpId { router: router.id, n },
                lowest_open: router.lowest_open,
                result,
            };
            router.results.iter().map(record)
        })
    }

    /// For who looks ahead: the results of the first router.
    pub(crate) fn first_results(&self) -> Option<&VecDeque<impl Sized>> {
        self.routers.first().map(|router| &router.results)
    }

    #[inline(always)]
    fn router(&mut self, id: RouterId) -> &mut Router {
        let at = self.routers.iter().position(|router| router.id == id).unwrap_or_else(|| self.meet(id));
        &mut self.routers[at]
    }

    /// The place of a router that is new.
    #[cold]
    fn meet(&mut self, id: RouterId) -> usize {
        self.routers.push(Router { id, lowest_open: 0, heard_at_ms: 0, results: VecDeque::new() });
        self.routers.len() - 1
    }

    /// Forgets routers that were silent since before `since_ms`: longer than any deadline, so that none of their writes can
    /// still arrive.
    pub fn forget_silent(&mut self, since_ms: u64) {
        self.routers.retain(|router| {
            let stays = router.heard_at_ms >= since_ms;
            if !stays {
                self.results -= router.results.len();
            }
            stays
        });
    }

    /// Results remembered.
    pub fn len(&self) -> usize {
        self.results
    }

    /// True when nothing is remembered.
    pub fn is_empty(&self) -> bool {
        self.results == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOUND: OpResult = OpResult::Deleted { found: true };

    fn op(n: u64) -> OpId {
        OpId { router: RouterId(1), n }
    }

    #[test]
    fn a_retry_gets_the_remembered_result_and_anything_else_is_new() {
        let mut table = Operations::default();
        assert_eq!(table.admit(op(5), 3, 0), Admission::New);
        table.remember(op(5), FOUND);
        assert_eq!(table.admit(op(5), 3, 0), Admission::Known(FOUND));
        assert_eq!(table.admit(op(4), 3, 0), Admission::New, "it surely never came");
        assert_eq!(table.admit(OpId { router: RouterId(2), n: 5 }, 0, 0), Admission::New);
    }

    #[test]
    fn a_first_attempt_that_comes_after_its_retry_is_not_applied_again() {
        let mut table = Operations::default();
        for n in [4, 5, 9] {
            assert_eq!(table.admit(op(n), 3, 0), Admission::New);
            table.remember(op(n), FOUND);
        }
        assert_eq!(table.admit(op(5), 3, 0), Admission::Known(FOUND));
        assert_eq!(table.admit(op(6), 3, 0), Admission::New);
    }

    #[test]
    fn numbers_below_the_lowest_open_are_forgotten_and_refused() {
        let mut table = Operations::default();
        for n in [1, 3, 2, 9] {
            assert_eq!(table.admit(op(n), 1, 0), Admission::New);
            table.remember(op(n), FOUND);
        }
        assert_eq!(table.len(), 4);
        assert_eq!(table.admit(op(10), 3, 0), Admission::New);
        assert_eq!(table.len(), 2);
        assert_eq!(table.admit(op(2), 1, 0), Admission::Refused(Fault::Unknown));
        assert_eq!(table.admit(op(3), 1, 0), Admission::Known(FOUND));
    }

    #[test]
    fn a_full_table_refuses_rather_than_forgets() {
        let mut table = Operations::default();
        for n in 1..=RESULTS_MAX as u64 {
            assert_eq!(table.admit(op(n), 1, n), Admission::New);
            table.remember(op(n), FOUND);
        }
        let next = RESULTS_MAX as u64 + 1;
        assert_eq!(table.admit(op(next), 1, 0), Admission::Refused(Fault::Overloaded));
        assert_eq!(table.admit(op(1), 1, 0), Admission::Known(FOUND));
        assert_eq!(table.admit(op(next), 2, 0), Admission::New, "an answer made room");
        table.forget_silent(next);
        assert!(table.is_empty());
    }
}
