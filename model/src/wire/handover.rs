//! Preparing a planned handover, so that it interrupts no transaction.

use serde::{Deserialize, Serialize};

use crate::ids::{Epoch, RangeId};

/// The leader's request that a primary grant no new holds in the ranges that the leader is about to hand over. The
/// request is idempotent. Its effect lasts for one second, so the leader must repeat it to block holds for longer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrepareHandoverRequest {
    /// The ranges, each with its current epoch. The primary ignores a range that is already in a later epoch.
    pub ranges: Vec<(RangeId, Epoch)>,
}

/// The response to a [`PrepareHandoverRequest`]. The primary sends it without waiting for holds to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrepareHandoverReply {
    /// Whether the ranges are ready for the handover: they grant no new holds, and their existing holds have ended.
    pub is_ready: bool,
}
