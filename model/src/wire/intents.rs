//! The messages with which nodes finish the transactions that their routers have not (decision 63).

use serde::{Deserialize, Serialize};

use crate::ids::RangeId;

/// The key in whose range a transaction's decision is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anchor {
    /// The hash of the namespace and the key.
    pub hash: u64,
    /// The number of resets of the key's range. A further one may have lost the decision.
    pub resets: u32,
}

/// Asks the primary of an anchor what has become of a transaction. The response is a [`Decision`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecisionRequest {
    /// The transaction's id.
    pub transaction: u64,
    /// The transaction's anchor.
    pub anchor: Anchor,
}

/// The outcome of a transaction, as the primary of its anchor knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    /// The transaction may still go either way, or the node cannot tell. The caller asks again.
    Open,
    /// Every intent must be applied.
    Committed,
    /// No intent may be applied.
    Aborted,
    /// The anchor's range has lost all its replicas, so nobody will ever know.
    Lost,
}

/// The transactions that still have an intent in the ranges that a node serves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntentsReply {
    /// The ranges that the response covers.
    pub ranges: Vec<RangeId>,
    /// The ids of the transactions.
    pub transactions: Vec<u64>,
}
