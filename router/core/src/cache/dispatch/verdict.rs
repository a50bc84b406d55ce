//! Classifies the failure of an operation: whether, when and where it is retried. This module does no IO.

use ringhold_model::wire::Fault;
use ringhold_rpc::CallError;

use crate::cache::{Applied, Failure, Reason};

/// The reaction to a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// The failure is final and is not retried.
    Settle,
    /// The node has a newer view. Retry when the router's view has reached this applied index.
    WithView(u64),
    /// The node is unreachable. Reads fail over to another replica at once, and other operations are retried after a
    /// backoff. These retries put no load on any node.
    Unreachable,
    /// The node is not serving at the moment. Reads fail over to another replica at once, and other operations are
    /// retried after a backoff.
    Elsewhere,
    /// The node is serving but cannot execute this operation yet. Retry after a backoff.
    Soon,
    /// A transaction holds the key.
    Held,
    /// The range has too few replicas to accept writes.
    WithCopies,
    /// The node is overloaded. Retry only if the retry budget allows it.
    Spared,
}

/// The classification of a failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) next: Next,
    /// The error that the client receives if no retry succeeds.
    pub(super) reason: Reason,
    /// Whether a write may have been executed despite the failure.
    pub(super) may_be_done: bool,
}

impl Verdict {
    /// Classifies a fault that a node returned for one operation. `is_retry` is whether the frame was marked as a
    /// retry.
    pub(super) fn of_fault(fault: &Fault, is_retry: bool) -> Self {
        let unavailable = |next| Self { next, reason: Reason::Unavailable, may_be_done: false };
        match fault {
            Fault::WrongEpoch { view, .. } | Fault::NotPrimary { view, .. } => unavailable(Next::WithView(*view)),
            Fault::Busy | Fault::NotCommitted | Fault::ValueLost => unavailable(Next::Soon),
            Fault::Held => Self { next: Next::Held, reason: Reason::Refused(Fault::Held), may_be_done: false },
            Fault::ShuttingDown => unavailable(Next::Elsewhere),
            Fault::NoLease => Self { next: Next::Elsewhere, reason: Reason::NoLease, may_be_done: false },
            Fault::NotEnoughCopies { .. } => {
                Self { next: Next::WithCopies, reason: Reason::Refused(fault.clone()), may_be_done: false }
            }
            Fault::Overloaded => Self { next: Next::Spared, reason: Reason::Overloaded, may_be_done: false },
            // The node lost the range while the operation was in flight. The new primary can report the result if the
            // next attempt is marked as a retry.
            Fault::Unknown if !is_retry => Self { may_be_done: true, ..unavailable(Next::Soon) },
            // This attempt changed nothing, but the previous attempt may have.
            Fault::BackendDown { backend, reason } if is_retry => {
                Self::of_fault(&Fault::BackendSilent { backend: *backend, reason: reason.clone() }, is_retry)
            }
            fault => {
                let Failure { reason, applied } = Failure::from_fault(fault);
                Self { next: Next::Settle, reason, may_be_done: applied == Applied::Unknown }
            }
        }
    }

    /// Returns the verdict for an operation that cannot be sent to any node, as when its range has no primary.
    pub(super) fn of_nobody() -> Self {
        Self { next: Next::Unreachable, reason: Reason::Unavailable, may_be_done: false }
    }

    /// Returns the verdict for a write that a former primary rejected, when the new primary has given no result.
    pub(super) fn of_former() -> Self {
        Self { next: Next::Soon, reason: Reason::Unavailable, may_be_done: true }
    }

    /// Classifies the failure of a whole call. The verdict applies to all its operations.
    pub(super) fn of_error(error: &CallError, is_retry: bool) -> Self {
        let may_be_done = !error.is_surely_not_executed();
        match error {
            CallError::Fault(fault) => Self::of_fault(fault, is_retry),
            CallError::Overloaded => Self { next: Next::Spared, reason: Reason::Overloaded, may_be_done },
            CallError::TimedOut => Self { next: Next::Soon, reason: Reason::DeadlinePassed, may_be_done },
            CallError::Unreachable(_) | CallError::Lost | CallError::Malformed(_) => {
                Self { next: Next::Unreachable, reason: Reason::Unavailable, may_be_done }
            }
        }
    }

    /// Returns whether reads should avoid the node for a while.
    pub(super) fn is_failure(&self) -> bool {
        matches!(self.next, Next::Unreachable | Next::Elsewhere)
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{Epoch, cluster::Rejection, config::Backend};

    use super::*;

    #[test]
    fn every_retryable_fault_is_tried_again_and_no_other_that_says_what_became_of_it() {
        let view = 9;
        for fault in [
            Fault::WrongEpoch { epoch: Epoch(1), view },
            Fault::NotPrimary { primary: None, view },
            Fault::Busy,
            Fault::Held,
            Fault::Overloaded,
            Fault::ShuttingDown,
            Fault::NoLease,
            Fault::NotCommitted,
            Fault::NotEnoughCopies { have: 1, need: 2 },
        ] {
            let verdict = Verdict::of_fault(&fault, false);
            assert!(fault.is_retryable() && verdict.next != Next::Settle && !verdict.may_be_done, "{fault}");
        }
        for fault in [
            Fault::TooLarge { bytes: 1, max: 0 },
            Fault::UnknownNamespace,
            Fault::DeadlinePassed,
            Fault::Malformed,
            Fault::Rejected(Rejection::NotFormed),
        ] {
            assert_eq!(Verdict::of_fault(&fault, false).next, Next::Settle, "{fault}");
        }
    }

    #[test]
    fn who_has_the_range_now_is_asked_once_whether_a_write_was_done() {
        let first = Verdict::of_fault(&Fault::Unknown, false);
        assert!(first.may_be_done && first.next == Next::Soon);
        assert_eq!(Verdict::of_fault(&Fault::Unknown, true).next, Next::Settle);
    }

    #[test]
    fn what_a_backend_refuses_may_be_done_when_it_was_sent_before() {
        let fault = Fault::BackendDown { backend: Backend::File, reason: "it is full".into() };
        for is_retry in [false, true] {
            let verdict = Verdict::of_fault(&fault, is_retry);
            assert_eq!((verdict.next, verdict.may_be_done), (Next::Settle, is_retry));
        }
    }

    #[test]
    fn what_was_lost_may_be_done_and_what_never_left_is_not() {
        for (error, may_be_done) in [
            (CallError::Lost, true),
            (CallError::TimedOut, true),
            (CallError::Unreachable(String::new()), false),
            (CallError::Overloaded, false),
            (CallError::Fault(Fault::Busy), false),
        ] {
            assert_eq!(Verdict::of_error(&error, false).may_be_done, may_be_done, "{error}");
        }
    }
}
