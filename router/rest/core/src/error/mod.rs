//! The errors of the REST API. This is the only place that maps an error to its HTTP status and error code.

mod body;
pub(crate) mod field;

use http::StatusCode;
use ringhold_model::{
    Version,
    cluster::{AccessRejection, Rejection},
    wire::{Allotted, Conflict, Fault},
};
use ringhold_router_core::cache::RateLimitStatus;

use crate::coverage::Coverage;

pub use self::field::{FieldFault, Location, Step, capital};

/// The maximum number of validation errors in one response. Parsers stop collecting them there.
pub(crate) const FAULTS_MAX: usize = 100;

/// Whether a failed write may have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The write was certainly not applied, so it is safe to retry.
    NotApplied,
    /// The write may have been applied.
    Unknown,
}

/// Whether a request reads or writes. Only the errors of writes report an [`Outcome`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallKind {
    /// The request changes nothing.
    Read,
    /// The request changes items or the cluster's state.
    Write,
}

/// The requirement of a request that the existing item does not meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unmet {
    /// The condition `if_absent` or `if_version` in the body.
    Body,
    /// The condition `If-Match` or `If-None-Match` in the headers.
    Header,
    /// The value to increment must be an integer.
    Integer,
    /// The result of an increment must fit an `i64`.
    Sum,
    /// The result of an increment must be within its `min` and `max`.
    Bounds,
}

/// The reason why a request for the members of a structure failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StructureError {
    /// The key holds another type.
    WrongType,
    /// The value to increment is not a number, or the sum is not finite.
    NotANumber,
    /// The list has no element at the index.
    IndexOutOfRange,
}

/// The reason why a request failed. The variant determines the HTTP status and the error code.
#[derive(Clone, Debug, PartialEq)]
pub enum ApiError {
    /// 400: the body is not valid JSON.
    Malformed(String),
    /// 400: the request violates HTTP/1.1, for example with an invalid `Host`.
    BadRequest(String),
    /// 401: the credential is missing or invalid. The string is the message for the client.
    Unauthorized(&'static str),
    /// 403: the caller lacks the permission for this request.
    Forbidden(String),
    /// 404: no route matches the path.
    UnknownRoute,
    /// 404: no node with this id is a member of the cluster.
    UnknownNode(String),
    /// 404: no API key has this id.
    UnknownKey(String),
    /// 405: the route does not support the method.
    MethodNotAllowed,
    /// 408: the client sent its request too slowly.
    RequestTimeout,
    /// 409: the request conflicts with the current state of the cache or the cluster.
    Conflict(String),
    /// 409 or 412: the existing item does not meet a requirement of the request.
    Unmet {
        /// The requirement that is not met.
        what: Unmet,
        /// The item's version, or `None` if the item does not exist.
        version: Option<Version>,
    },
    /// 413: the body, the batch, a value or an item exceeds its size limit.
    TooLarge(String),
    /// 415: the body's content type or encoding is not supported.
    NotJson(String),
    /// 422: the body or the parameters have these validation errors.
    Invalid(Vec<FieldFault>),
    /// 503: the key's nodes, a Raft majority or a backend cannot be reached.
    Unavailable {
        /// The message for the client.
        detail: String,
        /// Whether the write may have been applied. It is `None` for reads.
        outcome: Option<Outcome>,
        /// The seconds after which the client may retry.
        retry_after_s: u32,
    },
    /// 503: a bulk deletion did not reach every range. It is safe to retry.
    Incomplete {
        /// The message for the client.
        detail: String,
        /// The number of items deleted so far.
        deleted_count: u64,
        /// The part of the cluster that was reached.
        coverage: Coverage,
    },
    /// 504: the request timed out.
    DeadlinePassed {
        /// Whether the write may have been applied. It is `None` for reads.
        outcome: Option<Outcome>,
    },
    /// 500: the value exists, but is corrupt or cannot be decrypted.
    Unreadable(String),
    /// 500: a bug in Ringhold.
    Internal(String),
    /// 429: the caller has reached its limit of requests per minute.
    RateLimited(RateLimitStatus),
    /// 429: the namespace has reached its quota of this many operations per second.
    TooManyOperations(u64),
    /// 507: the namespace has reached its quota of items or memory.
    OverQuota(String),
    /// 409: the existing item does not meet a requirement of one operation of a transaction.
    UnmetInTransaction {
        /// The operation's index in the request, counted from 0.
        index: usize,
        /// The requirement that is not met.
        what: Unmet,
        /// The item's version, or `None` if the item does not exist.
        version: Option<Version>,
    },
    /// 409: a request for the members of a structure cannot be applied to the key's value.
    Structure {
        /// The reason, which determines the error code.
        what: StructureError,
        /// The message for the client.
        detail: String,
        /// The index of the change that failed, counted from 0.
        index: Option<usize>,
    },
    /// 412: the configuration has changed since the caller read it.
    Outdated(String),
}

impl ApiError {
    /// Returns a 422 error with one validation error.
    pub fn invalid(fault: FieldFault) -> Self {
        Self::Invalid(vec![fault])
    }

    /// Returns a 503 error that the client may retry after one second. A write is reported as not applied.
    pub fn unavailable(detail: impl Into<String>, call: CallKind) -> Self {
        Self::Unavailable { detail: detail.into(), outcome: outcome(call, Outcome::NotApplied), retry_after_s: 1 }
    }

    /// Returns a 503 error that reports a write as possibly applied.
    pub fn unknown(detail: impl Into<String>, call: CallKind) -> Self {
        Self::Unavailable { detail: detail.into(), outcome: outcome(call, Outcome::Unknown), retry_after_s: 1 }
    }

    /// Appends the number of items that an import has already `stored` to the message of a 400 or 413 error.
    pub fn after(mut self, stored: u64) -> Self {
        if let Self::Malformed(text) | Self::TooLarge(text) = &mut self {
            *text = format!("{text}; {stored} items were stored before");
        }
        self
    }

    /// Attributes the error to the operation at `index` in a transaction.
    pub fn in_operation(self, index: usize) -> Self {
        match self {
            Self::Unmet { what, version } => Self::UnmetInTransaction { index, what, version },
            Self::TooLarge(text) => Self::TooLarge(format!("Operation {index}: {text}")),
            Self::Forbidden(text) => Self::Forbidden(format!("Operation {index}: {text}")),
            other => other,
        }
    }

    /// Converts a write's conflict with the existing item. The write's first `header_conditions` conditions came from
    /// headers, and fail with 412.
    pub(crate) fn from_conflict(conflict: Conflict, header_conditions: usize) -> Self {
        let (what, version) = match conflict {
            Conflict::Unmet { at, version } if usize::from(at) < header_conditions => (Unmet::Header, version),
            Conflict::Unmet { version, .. } => (Unmet::Body, version),
            Conflict::NotInteger { version } | Conflict::OtherKind { version } => (Unmet::Integer, Some(version)),
            Conflict::Overflow { version } => (Unmet::Sum, version),
            Conflict::OutOfBounds { version } => (Unmet::Bounds, version),
        };
        Self::Unmet { what, version }
    }

    /// Converts a node's fault into the error for the client, once the router has stopped retrying.
    pub fn from_fault(fault: &Fault, call: CallKind) -> Self {
        match fault {
            Fault::WrongEpoch { .. }
            | Fault::NotPrimary { .. }
            | Fault::Busy
            | Fault::Held
            | Fault::HoldLost
            | Fault::Overloaded
            | Fault::NoRoom
            | Fault::MakingRoom
            | Fault::BacklogFull
            | Fault::BehindSlowBackend
            | Fault::OutOfTime
            | Fault::NoLease
            | Fault::NotCommitted
            | Fault::ValueLost
            | Fault::ShuttingDown => Self::unavailable(fault.to_string(), call),
            Fault::UnknownNamespace | Fault::NotFormed | Fault::WrongPeer => Self::unavailable(fault.to_string(), call),
            Fault::NotEnoughCopies { have, need } => Self::unavailable(not_enough_copies(*have, *need), call),
            Fault::BackendDown { .. } | Fault::TooManyLeases => Self::unavailable(fault.to_string(), call),
            Fault::Unknown | Fault::ReplyLost | Fault::NoLeader | Fault::BackendSilent { .. } => {
                Self::unknown(fault.to_string(), call)
            }
            Fault::DeadlinePassed => Self::DeadlinePassed { outcome: outcome(call, Outcome::Unknown) },
            Fault::TooLarge { .. }
            | Fault::ReplyFull { .. }
            | Fault::ValueTooLarge { .. }
            | Fault::TransactionTooLarge { .. }
            | Fault::StructureTooLarge { .. } => Self::TooLarge(fault.to_string()),
            Fault::OverQuota(what) => Self::OverQuota(over_quota(*what)),
            Fault::Unsupported(text) => Self::invalid(FieldFault::new("not_available", &["body"], text.clone())),
            Fault::Rejected(rejection) => Self::from_rejection(rejection, call),
            Fault::Unreadable(_) => Self::Unreadable(fault.to_string()),
            Fault::Malformed | Fault::RunInRouter | Fault::NotInMemory => {
                Self::Internal("a node did not understand the router".into())
            }
        }
    }

    fn from_rejection(rejection: &Rejection, call: CallKind) -> Self {
        let at: &[&'static str] = match rejection {
            Rejection::TooManyNamespaces(_) | Rejection::BadNamespaceName => &["header", "X-Cache-Namespace"],
            Rejection::DefaultNamespace => &["path", "namespace"],
            Rejection::BadConfig(_) => &["body"],
            Rejection::NotFormed | Rejection::UnknownNamespace | Rejection::DisksFull => {
                return Self::unavailable(rejection.to_string(), call);
            }
            Rejection::Outdated => return Self::Outdated(format!("Nothing was changed, because {rejection}")),
            Rejection::UnknownNode(node) => return Self::UnknownNode(node.to_string()),
            Rejection::Access(AccessRejection::Bad(_)) => &["body"],
            _ => return Self::Conflict(rejection.to_string()),
        };
        Self::invalid(FieldFault::new("value_error", at, rejection.to_string()))
    }

    /// Returns the HTTP status.
    pub const fn status(&self) -> StatusCode {
        match self {
            Self::Malformed(_) | Self::BadRequest(_) => StatusCode::BAD_REQUEST,
            Self::Unauthorized(_) => StatusCode::UNAUTHORIZED,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::UnknownRoute | Self::UnknownNode(_) | Self::UnknownKey(_) => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::RequestTimeout => StatusCode::REQUEST_TIMEOUT,
            Self::Unmet { what: Unmet::Header, .. } | Self::Outdated(_) => StatusCode::PRECONDITION_FAILED,
            Self::Conflict(_) | Self::Unmet { .. } | Self::UnmetInTransaction { .. } | Self::Structure { .. } => {
                StatusCode::CONFLICT
            }
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::NotJson(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::Invalid(_) => StatusCode::UNPROCESSABLE_ENTITY,
            Self::Unavailable { .. } | Self::Incomplete { .. } => StatusCode::SERVICE_UNAVAILABLE,
            Self::DeadlinePassed { .. } => StatusCode::GATEWAY_TIMEOUT,
            Self::Unreadable(_) | Self::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Self::RateLimited(_) | Self::TooManyOperations(_) => StatusCode::TOO_MANY_REQUESTS,
            Self::OverQuota(_) => StatusCode::INSUFFICIENT_STORAGE,
        }
    }

    /// Returns the stable, machine-readable error code.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Malformed(_) => "malformed_json",
            Self::BadRequest(_) => "bad_request",
            Self::Unauthorized(_) => "unauthorized",
            Self::Forbidden(_) => "forbidden",
            Self::UnknownRoute => "not_found",
            Self::UnknownNode(_) => "unknown_node",
            Self::UnknownKey(_) => "unknown_key",
            Self::MethodNotAllowed => "method_not_allowed",
            Self::RequestTimeout => "request_timeout",
            Self::Conflict(_) => "conflict",
            Self::Outdated(_) => "precondition_failed",
            Self::Unmet { what, .. } | Self::UnmetInTransaction { what, .. } => match what {
                Unmet::Body => "condition_not_met",
                Unmet::Header => "precondition_failed",
                Unmet::Integer => "not_an_integer",
                Unmet::Sum => "integer_overflow",
                Unmet::Bounds => "out_of_bounds",
            },
            Self::Structure { what, .. } => match what {
                StructureError::WrongType => "wrong_type",
                StructureError::NotANumber => "not_a_number",
                StructureError::IndexOutOfRange => "index_out_of_range",
            },
            Self::TooLarge(_) => "too_large",
            Self::NotJson(_) => "unsupported_media_type",
            Self::Invalid(_) => "validation_error",
            Self::Unavailable { outcome: Some(Outcome::Unknown), .. } => "outcome_unknown",
            Self::Unavailable { .. } => "unavailable",
            Self::Incomplete { .. } => "incomplete",
            Self::DeadlinePassed { .. } => "deadline_passed",
            Self::Unreadable(_) => "unreadable_value",
            Self::Internal(_) => "internal_error",
            Self::RateLimited(_) => "rate_limited",
            Self::TooManyOperations(_) | Self::OverQuota(_) => "quota_exceeded",
        }
    }

    /// Returns the seconds for the header `Retry-After`, if the response has one.
    pub const fn retry_after_s(&self) -> Option<u32> {
        match self {
            Self::Unavailable { retry_after_s, .. } => Some(*retry_after_s),
            Self::Incomplete { .. } | Self::TooManyOperations(_) => Some(1),
            Self::RateLimited(limit_status) => Some(limit_status.resets_in_s() as u32),
            _ => None,
        }
    }

    /// Returns the caller's rate limit status, if the rate limit caused this error.
    pub const fn standing(&self) -> Option<RateLimitStatus> {
        match self {
            Self::RateLimited(limit_status) => Some(*limit_status),
            _ => None,
        }
    }

    /// Returns whether the failed write may have been applied. Returns `None` for reads, and for errors whose status
    /// already implies the outcome.
    pub const fn outcome(&self) -> Option<Outcome> {
        match self {
            Self::Unavailable { outcome, .. } | Self::DeadlinePassed { outcome } => *outcome,
            Self::Incomplete { .. } => Some(Outcome::Unknown),
            _ => None,
        }
    }

    /// Returns the version of the conflicting item, for the header `ETag`.
    pub const fn version(&self) -> Option<Version> {
        match self {
            Self::Unmet { version, .. } => *version,
            _ => None,
        }
    }

    /// Returns the coverage for the header `X-Cache-Coverage`, if the response has one.
    pub const fn coverage(&self) -> Option<&Coverage> {
        match self {
            Self::Incomplete { coverage, .. } => Some(coverage),
            _ => None,
        }
    }
}

fn over_quota(what: Allotted) -> String {
    let field = match what {
        Allotted::Items => "max_items=N",
        Allotted::Memory => "max_memory=SIZE",
    };
    format!(
        "{}; remove items, let them expire, or have the quota raised with `ringhold -n NAMESPACE config set quota.{field}`",
        capital(&Fault::OverQuota(what).to_string())
    )
}

fn not_enough_copies(have: u8, need: u8) -> String {
    format!(
        "{have} replicas of the key's range are in sync, but min_in_sync requires {need}; wait until replicas are rebuilt, \
         start the nodes that are down, or lower min_in_sync with `ringhold config set cluster.min_in_sync=N`"
    )
}

fn outcome(call: CallKind, outcome: Outcome) -> Option<Outcome> {
    (call == CallKind::Write).then_some(outcome)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The quota's own route would be a harmful remedy, because it removes the limits that a request omits.
    #[test]
    fn a_configured_limit_names_the_command_that_changes_it() {
        for (fault, command) in [
            (Fault::OverQuota(Allotted::Items), "`ringhold -n NAMESPACE config set quota.max_items=N`"),
            (Fault::OverQuota(Allotted::Memory), "`ringhold -n NAMESPACE config set quota.max_memory=SIZE`"),
            (Fault::NotEnoughCopies { have: 1, need: 2 }, "`ringhold config set cluster.min_in_sync=N`"),
        ] {
            let error = format!("{:?}", ApiError::from_fault(&fault, CallKind::Write));
            assert!(error.contains(command), "{error}");
        }
    }
}
