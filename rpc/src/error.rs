//! The errors of a call, and whether the call may have been executed despite each error.

use ringhold_model::wire::{Fault, WireError};
use thiserror::Error;

/// The reason why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CallError {
    /// The request was never sent: connecting or the handshake failed, or the deadline passed while it was queued.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// The request was never sent, because too many calls are already waiting for this peer.
    #[error("too many calls wait for this peer")]
    Overloaded,
    /// The connection broke after the request may have been sent.
    #[error("the connection was lost; it is unknown whether the call was executed")]
    Lost,
    /// The request may have been sent, but no response arrived before the deadline.
    #[error("no answer within the deadline; it is unknown whether the call was executed")]
    TimedOut,
    /// The peer responded with an error. Some `Fault`s do not rule out that the call was executed; see
    /// [`Self::is_surely_not_executed`].
    #[error(transparent)]
    Fault(#[from] Fault),
    /// The request could not be encoded, or the response could not be decoded.
    #[error(transparent)]
    Malformed(#[from] WireError),
}

impl CallError {
    /// Returns whether the call was certainly not executed, so that a retry cannot execute it twice.
    pub const fn is_surely_not_executed(&self) -> bool {
        match self {
            Self::Unreachable(_) | Self::Overloaded => true,
            Self::Fault(fault) => !matches!(fault, Fault::Unknown | Fault::DeadlinePassed | Fault::NoLeader),
            Self::Lost | Self::TimedOut | Self::Malformed(_) => false,
        }
    }

    /// Returns whether a retry may succeed *and* this attempt was certainly not executed.
    pub const fn is_retryable(&self) -> bool {
        match self {
            Self::Unreachable(_) | Self::Overloaded => true,
            Self::Fault(fault) => fault.is_retryable(),
            Self::Lost | Self::TimedOut | Self::Malformed(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_can_be_retried_was_surely_not_executed() {
        let errors = [
            CallError::Unreachable("x".into()),
            CallError::Overloaded,
            CallError::Lost,
            CallError::TimedOut,
            CallError::Fault(Fault::Busy),
            CallError::Fault(Fault::Unknown),
            CallError::Fault(Fault::DeadlinePassed),
            CallError::Fault(Fault::ShuttingDown),
        ];
        for error in errors {
            assert!(!error.is_retryable() || error.is_surely_not_executed(), "{error}");
        }
        assert!(!CallError::Lost.is_surely_not_executed());
        assert!(!CallError::Fault(Fault::DeadlinePassed).is_surely_not_executed());
    }
}
