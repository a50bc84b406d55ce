//! The results of a range's recent writes, kept so that a retried write is applied only once (rule S4).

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

/// The number of results at which a range's table is full.
///
/// A result is kept until its router has responses to that write and to all its earlier writes, in any range. So while
/// another range fails over, a busy range accumulates several seconds of results. At this limit, new writes are
/// refused, because dropping a result could let a retried write be applied twice.
pub(super) const RESULTS_MAX: usize = 16_384;

/// The result of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpResult {
    /// The record was stored.
    Stored {
        /// The new record's version.
        version: Version,
        /// The record's TTL in milliseconds, or `None` if it does not expire.
        ttl_ms: Option<u64>,
        /// The record's cache strategy.
        strategy: Strategy,
    },
    /// The write was rejected because of the existing record.
    Conflict(Conflict),
    /// The key was deleted.
    Deleted {
        /// Whether the key existed.
        found: bool,
    },
    /// An integer was incremented or created.
    Counted {
        /// The value after the increment.
        value: i64,
        /// The new record's version.
        version: Version,
        /// The record's remaining TTL in milliseconds, or `None` if it does not expire.
        ttl_ms: Option<u64>,
    },
    /// A swap stored the record. The replaced record is kept in the node's table of stored replies until the router has
    /// the response.
    Swapped {
        /// The new record's version.
        version: Version,
        /// The record's TTL in milliseconds, or `None` if it does not expire.
        ttl_ms: Option<u64>,
        /// The record's cache strategy.
        strategy: Strategy,
        /// Whether an existing record was replaced.
        found: bool,
    },
    /// The record's TTL was changed.
    Touched {
        /// The record's new version.
        version: Version,
        /// The new TTL in milliseconds, or `None` if the record does not expire.
        ttl_ms: Option<u64>,
    },
    /// The key does not exist, so nothing was changed.
    Missed,
    /// An edit was applied to a structure, possibly without changing it.
    Edited {
        /// The record's version. If the edit removed the last member and so the record, this is its last version.
        version: Version,
        /// The numbers of members that the edit affected.
        members: Members,
    },
    /// A program has run.
    Ran {
        /// The program's replies.
        reply: KeptReply,
        /// Whether it changed the record.
        has_written: bool,
    },
    /// The node declined to run a program, so the router must run it.
    Declined,
    /// A transaction was committed on the key.
    Committed {
        /// The version of the record after the transaction; `None` if there is none.
        version: Option<Version>,
        /// Whether it changed the record.
        has_written: bool,
    },
}

/// The largest reply that is stored inside its result, in bytes. It is enough for any integer.
const INLINE_BYTES: usize = 32;

/// Where the reply of a program is kept for a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeptReply {
    /// The reply is stored inline, as its length and a buffer.
    Inline(u8, [u8; INLINE_BYTES]),
    /// The reply is in the node's table of stored replies, unless it did not fit.
    Apart,
}

impl KeptReply {
    /// Stores a reply inline. Returns `None` if it is too long.
    pub(crate) fn inline(reply: &[u8]) -> Option<Self> {
        let mut bytes = [0; INLINE_BYTES];
        bytes.get_mut(..reply.len())?.copy_from_slice(reply);
        Some(Self::Inline(reply.len() as u8, bytes))
    }

    /// Returns the reply if it is stored inline.
    pub(crate) fn bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Inline(length, bytes) => bytes.get(..usize::from(*length)),
            Self::Apart => None,
        }
    }
}

/// The numbers of structure members that an edit affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The number of members that were added.
    pub added: u32,
    /// The number of existing members whose value changed.
    pub changed: u32,
    /// The number of members that were removed.
    pub removed: u32,
    /// The number of members after the edit.
    pub length: u32,
}

/// The outcome of checking a write's operation id for duplicates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The write is new. The caller applies it and passes its result to [`Operations::remember`].
    New,
    /// The write has been applied before, with this result.
    Known(OpResult),
    /// The write must be rejected with this error.
    Refused(Fault),
}

/// The results of a range's recent writes, by router and operation number.
#[derive(Debug, Default)]
pub struct Operations {
    routers: SmallVec<Router, 1>,
    results: usize,
}

#[derive(Debug)]
struct Router {
    id: RouterId,
    /// The router has responses to all operations below this number. Their results are dropped, and late duplicates are
    /// refused.
    lowest_open: u64,
    seen_at_ms: u64,
    /// The results, sorted by operation number.
    results: VecDeque<(u64, OpResult)>,
}

impl Router {
    /// Drops the results below `lowest_open`, for which the router has responses. Returns how many were dropped.
    fn close_below(&mut self, lowest_open: u64) -> usize {
        self.lowest_open = self.lowest_open.max(lowest_open);
        let before = self.results.len();
        while self.results.front().is_some_and(|(n, _)| *n < self.lowest_open) {
            self.results.pop_front();
        }
        if self.results.is_empty() {
            // The queue is empty already, but `clear` also moves its head back to the start of the buffer. The next
            // results then reuse the same few cache lines.
            self.results.clear();
        }
        before - self.results.len()
    }

    /// Stores a result. Returns `false` if it replaced one with the same number.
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

    /// Returns the stored result of operation `n`. The common case, a number above all stored ones, needs no search.
    fn result(&self, n: u64) -> Option<OpResult> {
        self.results.back().filter(|(last, _)| *last >= n)?;
        let at = self.results.binary_search_by_key(&n, |(known, _)| *known).ok()?;
        Some(self.results[at].1)
    }
}

impl Operations {
    /// Checks whether a write is new, is a duplicate, or must be refused.
    ///
    /// If a retry has no stored result here, its earlier attempts have had no effect and never will (rule S4). Results
    /// are replicated with their effects, so they survive every change of primary. An attempt that is still in flight
    /// to a former primary is rejected there.
    #[inline]
    pub fn admit(&mut self, op: OpId, lowest_open: u64, now_ms: u64) -> Admission {
        let router = self.router(op.router);
        router.seen_at_ms = router.seen_at_ms.max(now_ms);
        let forgotten = router.close_below(lowest_open);
        let (has_response, known) = (op.n < router.lowest_open, router.result(op.n));
        self.results -= forgotten;
        if has_response {
            return Admission::Refused(Fault::Unknown);
        }
        // Look for a stored result even if the request is not marked as a retry. A first attempt can be delayed on an
        // old connection, and arrive after its retry has been applied.
        if let Some(known) = known.filter(|_| !FailPoint::RepeatOperations.is_set()) {
            return Admission::Known(known);
        }
        if self.results < RESULTS_MAX || self.may_exceed_limit(op) {
            Admission::New
        } else {
            Admission::Refused(Fault::Overloaded)
        }
    }

    /// Returns whether a write is admitted to a full table, which may then grow to twice its limit. That holds if later
    /// writes of its router have overtaken it: their results stay until it is done, so it would wait for room in vain.
    #[cold]
    fn may_exceed_limit(&mut self, op: OpId) -> bool {
        self.results < 2 * RESULTS_MAX && self.router(op.router).results.back().is_some_and(|(last, _)| *last > op.n)
    }

    /// Returns whether the result of this operation is stored.
    pub fn knows(&self, op: OpId) -> bool {
        self.routers.iter().any(|router| router.id == op.router && router.result(op.n).is_some())
    }

    /// Stores the result of a write that [`Operations::admit`] has accepted.
    pub fn remember(&mut self, op: OpId, result: OpResult) {
        let Some(router) = self.routers.iter_mut().find(|router| router.id == op.router) else { return };
        self.results += usize::from(router.remember(op.n, result));
    }

    /// Stores a result that was replicated from another node.
    pub fn absorb(&mut self, record: OpRecord, now_ms: u64) {
        let router = self.router(record.id.router);
        router.seen_at_ms = router.seen_at_ms.max(now_ms);
        let forgotten = router.close_below(record.lowest_open);
        let is_new = router.remember(record.id.n, record.result);
        self.results = self.results + usize::from(is_new) - forgotten;
    }

    /// Returns all stored results, for the first chunk of a fill.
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

    /// Returns the first router's results, for prefetching.
    pub(crate) fn first_results(&self) -> Option<&VecDeque<impl Sized>> {
        self.routers.first().map(|router| &router.results)
    }

    #[inline(always)]
    fn router(&mut self, id: RouterId) -> &mut Router {
        let at = self.routers.iter().position(|router| router.id == id).unwrap_or_else(|| self.add_router(id));
        &mut self.routers[at]
    }

    /// Adds an entry for a new router and returns its index.
    #[cold]
    fn add_router(&mut self, id: RouterId) -> usize {
        self.routers.push(Router { id, lowest_open: 0, seen_at_ms: 0, results: VecDeque::new() });
        self.routers.len() - 1
    }

    /// Drops the stored results of routers that have sent no write since `since_ms`. `since_ms` must be longer ago than
    /// any request timeout, so that no retry of those writes can still arrive.
    pub(crate) fn forget_silent(&mut self, since_ms: u64) {
        self.routers.retain(|router| {
            let stays = router.seen_at_ms >= since_ms;
            if !stays {
                self.results -= router.results.len();
            }
            stays
        });
    }

    /// Returns the number of stored results.
    pub fn len(&self) -> usize {
        self.results
    }

    /// Returns whether no result is stored.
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

    #[test]
    fn a_full_table_admits_the_overtaken_writes_that_keep_it_full() {
        let (mut table, max) = (Operations::default(), RESULTS_MAX as u64);
        for n in (2 * max..3 * max).chain(1..=max) {
            assert_eq!(table.admit(op(n), 1, 0), Admission::New, "{n}");
            table.remember(op(n), FOUND);
        }
        assert_eq!(table.admit(op(max + 1), 1, 0), Admission::Refused(Fault::Overloaded), "it is still bounded");
    }
}
