//! The election messages that voters exchange in addition to openraft's.

use serde::{Deserialize, Serialize};

/// The response to a pre-vote, which a voter requests from the others before it becomes a candidate. The response is
/// not binding.
///
/// The request is the id of the sender's last log entry, if any, in openraft's encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreVoteReply {
    /// Whether the receiver would grant its vote: it hears no leader either, and its log is not ahead of the sender's.
    pub is_welcome: bool,
}

/// A leader's notice that another voter should take over. The response is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepDownRequest {
    /// The term in which the sender leads.
    pub term: u64,
    /// The leader's round-trip time to a majority, in milliseconds, if it keeps leading until a much faster voter takes
    /// over. `None` means that it has already stepped down.
    pub unless_within_ms: Option<u64>,
}
