//! Everything that can be wrong with a call, and what it looks like to the client: the one place where errors become HTTP.

mod body;

use http::StatusCode;
use ringhold_model::{
    Version,
    cluster::{AccessRejection, Rejection},
    wire::{Conflict, Fault},
};
use ringhold_router_core::cache::RateLimitStatus;

use super::{coverage::Coverage, field::FieldFault, word};

/// Whether a write that failed left a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Surely not applied; repeating it is safe.
    NotApplied,
    /// It may have been applied.
    Unknown,
}

/// What the failed call was about to do; reads have no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallKind {
    /// It changes nothing.
    Read,
    /// It changes something.
    Write,
}

/// What does not hold for the item that is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unmet {
    /// `if_absent` or `if_version`.
    Body,
    /// `If-Match` or `If-None-Match`.
    Header,
    /// It is no whole number.
    Integer,
    /// The sum would not fit.
    Sum,
}

/// The reason why a structure does not allow a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StructureError {
    /// The key holds another type.
    WrongType,
    /// The value to increment is not a number, or the sum is not finite.
    NotANumber,
    /// The list has no element at the index.
    IndexOutOfRange,
}

/// Why a call failed; one variant per status and code.
#[derive(Clone, Debug, PartialEq)]
pub enum ApiError {
    /// 400: the body is not JSON.
    Malformed(String),
    /// 400: the request is no HTTP/1.1.
    BadRequest(String),
    /// 401: nobody is known by the credential, if there is one; what the caller is told.
    Unauthorized(&'static str),
    /// 403: the caller may not do this.
    Forbidden(String),
    /// 404: no such route.
    UnknownRoute,
    /// 404: no node with this id is a member of the cluster.
    UnknownNode(String),
    /// 404: no API key with this id.
    UnknownKey(String),
    /// 405: the route does not know the method.
    MethodNotAllowed,
    /// 408: the client sent its request too slowly.
    RequestTimeout,
    /// 409: what the call builds on has changed.
    Conflict(String),
    /// 409 or 412: the item that is there does not allow the call.
    Unmet {
        /// What does not hold.
        what: Unmet,
        /// Version of the item; `None`: there is none.
        version: Option<Version>,
    },
    /// 413: body, batch, value or item above its limit.
    TooLarge(String),
    /// 415: the body is declared as something else than JSON.
    NotJson(String),
    /// 422: all faults of the body or the parameters.
    Invalid(Vec<FieldFault>),
    /// 503: owners, majority or backend cannot be reached.
    Unavailable {
        /// What is missing.
        detail: String,
        /// For writes.
        outcome: Option<Outcome>,
        /// When to try again.
        retry_after_s: u32,
    },
    /// 503: a clear or an invalidation that did not reach every range. Repeating it is safe.
    Incomplete {
        /// What is missing.
        detail: String,
        /// Items removed so far.
        deleted_count: u64,
        /// Who contributed.
        coverage: Coverage,
    },
    /// 504: the deadline passed.
    DeadlinePassed {
        /// For writes.
        outcome: Option<Outcome>,
    },
    /// 500: the value is there, but cannot be decrypted, or is damaged.
    Unreadable(String),
    /// 500: a bug of ours.
    Internal(String),
    /// 429: the caller has made all the requests of this minute.
    RateLimited(RateLimitStatus),
    /// 429: the namespace has made all the operations of this second, so many.
    TooManyOperations(u64),
    /// 507: the namespace holds all that it may.
    OverQuota(String),
    /// 409: the item that is there does not allow one operation of a transaction.
    UnmetInTransaction {
        /// The operation's place in the list, from 0.
        index: usize,
        /// The requirement that is not met.
        what: Unmet,
        /// Version of the item; `None`: there is none.
        version: Option<Version>,
    },
    /// 409: the key does not allow a request for its members.
    Structure {
        /// The reason.
        what: StructureError,
        /// The reason, for people.
        detail: String,
        /// The place of the change that failed, from 0.
        index: Option<usize>,
    },
}

impl ApiError {
    /// One fault in one place.
    pub fn invalid(fault: FieldFault) -> Self {
        Self::Invalid(vec![fault])
    }

    /// 503 that may be repeated in a second; a write was not applied.
    pub fn unavailable(detail: impl Into<String>, call: CallKind) -> Self {
        Self::Unavailable { detail: detail.into(), outcome: outcome(call, Outcome::NotApplied), retry_after_s: 1 }
    }

    /// 503 after which nobody knows whether a write was applied.
    pub fn unknown(detail: impl Into<String>, call: CallKind) -> Self {
        Self::Unavailable { detail: detail.into(), outcome: outcome(call, Outcome::Unknown), retry_after_s: 1 }
    }

    /// The same with how many items were stored before it.
    pub fn after(mut self, stored: u64) -> Self {
        if let Self::Malformed(text) | Self::TooLarge(text) = &mut self {
            *text = format!("{text}; {stored} items were stored before");
        }
        self
    }

    /// Names the operation of a transaction that has caused this error.
    pub(crate) fn in_operation(self, index: usize) -> Self {
        match self {
            Self::Unmet { what, version } => Self::UnmetInTransaction { index, what, version },
            Self::TooLarge(text) => Self::TooLarge(format!("Operation {index}: {text}")),
            Self::Forbidden(text) => Self::Forbidden(format!("Operation {index}: {text}")),
            other => other,
        }
    }

    /// Why an item does not allow a write. The first `header_conditions` of the write's conditions came in headers.
    pub fn from_conflict(conflict: Conflict, header_conditions: usize) -> Self {
        let (what, version) = match conflict {
            Conflict::Unmet { at, version } if usize::from(at) < header_conditions => (Unmet::Header, version),
            Conflict::Unmet { version, .. } => (Unmet::Body, version),
            Conflict::NotInteger { version } | Conflict::OtherKind { version } => (Unmet::Integer, Some(version)),
            Conflict::Overflow { version } => (Unmet::Sum, version),
        };
        Self::Unmet { what, version }
    }

    /// What a node's answer means to the client, once the router has given up on retries.
    pub fn from_fault(fault: &Fault, call: CallKind) -> Self {
        match fault {
            Fault::WrongEpoch { .. }
            | Fault::NotPrimary { .. }
            | Fault::Busy
            | Fault::Held
            | Fault::HoldLost
            | Fault::Overloaded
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
            Fault::OverQuota(_) => Self::OverQuota(format!(
                "{}; remove items, let them expire, or have the quota raised (PUT /api/namespaces/{{namespace}}/quota)",
                word::capital(&fault.to_string())
            )),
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
            Rejection::NotFormed | Rejection::UnknownNamespace => {
                return Self::unavailable(rejection.to_string(), call);
            }
            Rejection::UnknownNode(node) => return Self::UnknownNode(node.to_string()),
            Rejection::Access(AccessRejection::Bad(_)) => &["body"],
            _ => return Self::Conflict(rejection.to_string()),
        };
        Self::invalid(FieldFault::new("value_error", at, rejection.to_string()))
    }

    /// The status of the response.
    pub const fn status(&self) -> StatusCode {
        match self {
            Self::Malformed(_) | Self::BadRequest(_) => StatusCode::BAD_REQUEST,
            Self::Unauthorized(_) => StatusCode::UNAUTHORIZED,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::UnknownRoute | Self::UnknownNode(_) | Self::UnknownKey(_) => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::RequestTimeout => StatusCode::REQUEST_TIMEOUT,
            Self::Unmet { what: Unmet::Header, .. } => StatusCode::PRECONDITION_FAILED,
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

    /// The stable word for machines.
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
            Self::Unmet { what, .. } | Self::UnmetInTransaction { what, .. } => match what {
                Unmet::Body => "condition_not_met",
                Unmet::Header => "precondition_failed",
                Unmet::Integer => "not_an_integer",
                Unmet::Sum => "integer_overflow",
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

    /// Value of the header `Retry-After` in seconds, where the response carries one.
    pub const fn retry_after_s(&self) -> Option<u32> {
        match self {
            Self::Unavailable { retry_after_s, .. } => Some(*retry_after_s),
            Self::Incomplete { .. } | Self::TooManyOperations(_) => Some(1),
            Self::RateLimited(standing) => Some(standing.resets_in_s() as u32),
            _ => None,
        }
    }

    /// How the caller's account stands, where that is why the call failed.
    pub const fn standing(&self) -> Option<RateLimitStatus> {
        match self {
            Self::RateLimited(standing) => Some(*standing),
            _ => None,
        }
    }

    /// Whether the failed write left a trace; `None`: no write, or the status says it all.
    pub const fn outcome(&self) -> Option<Outcome> {
        match self {
            Self::Unavailable { outcome, .. } | Self::DeadlinePassed { outcome } => *outcome,
            Self::Incomplete { .. } => Some(Outcome::Unknown),
            _ => None,
        }
    }

    /// Version of the item that does not allow the call; it becomes the header `ETag`.
    pub const fn version(&self) -> Option<Version> {
        match self {
            Self::Unmet { version, .. } => *version,
            _ => None,
        }
    }

    /// The coverage to name in the header `X-Cache-Coverage`, where the response carries one.
    pub const fn coverage(&self) -> Option<&Coverage> {
        match self {
            Self::Incomplete { coverage, .. } => Some(coverage),
            _ => None,
        }
    }
}

fn not_enough_copies(have: u8, need: u8) -> String {
    format!(
        "{have} replicas of the key's range are in sync, but min_in_sync requires {need}; wait until replicas are rebuilt, \
         start the nodes that are down, or lower min_in_sync with PATCH /api/cluster/settings"
    )
}

fn outcome(call: CallKind, outcome: Outcome) -> Option<Outcome> {
    (call == CallKind::Write).then_some(outcome)
}
