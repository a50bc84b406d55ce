//! What a failure of the cache means to a client.

use ringhold_model::wire::Fault;
use ringhold_router_core::cache::{Applied, Failure, Reason};

use super::state::ApiState;
use crate::rest::{self, ApiError, CallKind};

/// What a caller is told whom nobody knows, whatever is wrong with the credential.
pub(crate) const UNKNOWN: &str = "A valid API key or token is needed (X-API-Key, or Authorization: Bearer)";
/// What a caller is told whose token is for somebody else. Only who was given the token hears it.
const MISDIRECTED: &str =
    "The token is for another audience: its claim `aud` must name one of CACHE_JWT_AUDIENCE, or be left out";
/// Why keys are not changed on an open router.
pub(crate) const OFF: &str = "Authentication is off on this router (CACHE_AUTH_ENABLED), so anybody could create and revoke API keys; turn it on first";
/// Of whom a fan-out could tell nothing.
pub(super) const NOBODY: &str =
    "No node responded in time: the nodes are unreachable, or busy with other scans; try again shortly";

impl ApiState {
    /// What it means to the client that a change of all ranges failed before any range answered for it: 503 with an account of what
    /// was removed before, if repeating it helps.
    pub(crate) fn undone(&self, failure: &Failure, deleted_count: u64) -> ApiError {
        match self.error(failure, CallKind::Write) {
            ApiError::Unavailable { detail, .. } => {
                let view = self.shared.view.load();
                let (nodes_total, ranges_total) = (view.holders() as u32, view.ranges() as u32);
                let coverage = rest::Coverage { nodes: 0, nodes_total, ranges: 0, ranges_total };
                ApiError::Incomplete { detail, deleted_count, coverage }
            }
            other => other,
        }
    }

    /// What a failed operation means to the client.
    pub(crate) fn error(&self, failure: &Failure, kind: CallKind) -> ApiError {
        let detail = match &failure.reason {
            Reason::Refused(fault) => return refusal(fault, failure.applied, kind),
            Reason::UnknownCaller => return ApiError::Unauthorized(UNKNOWN),
            Reason::MisdirectedToken => return ApiError::Unauthorized(MISDIRECTED),
            Reason::Forbidden(detail) => return ApiError::Forbidden(detail.clone()),
            Reason::RateLimited(standing) => return ApiError::RateLimited(*standing),
            Reason::TooManyOperations(limit) => return ApiError::TooManyOperations(*limit),
            Reason::DeadlinePassed => {
                let outcome = match failure.applied {
                    Applied::Unknown => rest::Outcome::Unknown,
                    Applied::No => rest::Outcome::NotApplied,
                };
                return ApiError::DeadlinePassed { outcome: (kind == CallKind::Write).then_some(outcome) };
            }
            Reason::NoLease => {
                "The node that owns the key has lost contact with the cluster's majority and does not serve; try again shortly"
            }
            Reason::Unavailable => "The node that owns the key cannot be reached; try again shortly",
            Reason::Overloaded => "The node that owns the key is overloaded; try again shortly",
            Reason::NotEverywhere => {
                "The change is committed, but not every serving node has applied it yet; it is safe to repeat the call"
            }
            Reason::Contended => "Other clients keep changing the key; try again shortly",
            Reason::NoAnswer => NOBODY,
            Reason::NoLeader => "The cluster has no leader with a majority at the moment; try again shortly",
            Reason::NoView => "The router has not reached the cluster yet; are its nodes running?",
        };
        match failure.applied {
            Applied::No => ApiError::unavailable(detail, kind),
            Applied::Unknown => ApiError::unknown(detail, kind),
        }
    }
}

/// What the last attempt was refused for says nothing of those before it.
fn refusal(fault: &Fault, applied: Applied, kind: CallKind) -> ApiError {
    match ApiError::from_fault(fault, kind) {
        ApiError::Unavailable { detail, .. } if applied == Applied::Unknown => ApiError::unknown(detail, kind),
        error => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_may_be_done_is_never_told_as_not_applied() {
        let fault = Fault::NotEnoughCopies { have: 1, need: 2 };
        for (applied, outcome) in [(Applied::No, rest::Outcome::NotApplied), (Applied::Unknown, rest::Outcome::Unknown)]
        {
            assert_eq!(refusal(&fault, applied, CallKind::Write).outcome(), Some(outcome));
        }
    }
}
