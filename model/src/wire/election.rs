//! The election messages that voters exchange in addition to openraft's.

use serde::{Deserialize, Serialize};

/// The response to a pre-vote, which a voter requests from the others before it becomes a candidate. The response is
/// not binding.
///
/// The request is the id of the sender's last log entry, if any, in openraft's encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreVoteReply {
    /// Whether the responding voter would grant its vote. It would if it has not heard from a leader recently either,
    /// and its log is not ahead of the requester's.
    pub is_welcome: bool,
}

/// A leader's notice that another voter should take over. The response is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepDownRequest {
    /// The term in which the sender leads.
    pub term: u64,
    /// `None` if the leader has already stepped down. Otherwise the request is conditional, and this is the leader's
    /// round-trip time to a majority in milliseconds: the receiver should take over only if its own is much shorter.
    pub unless_within_ms: Option<u64>,
}
