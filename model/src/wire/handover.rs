//! Preparing a planned handover, so that it interrupts no transaction. Sent only from feature level 3 on.

use serde::{Deserialize, Serialize};

use crate::ids::{Epoch, RangeId};

/// The leader asks a primary to grant no new holds in ranges that it is about to hand over. The request may be repeated, and must be
/// repeated to keep the ranges closed for more than a second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrepareHandoverRequest {
    /// The ranges, each with the epoch that the handover will end. A range that is in a later epoch is not closed.
    pub ranges: Vec<(RangeId, Epoch)>,
}

/// The primary's immediate response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrepareHandoverReply {
    /// Whether the ranges are closed and have no open holds.
    pub is_ready: bool,
}
