//! Decides when a peer is told which writes are committed.
//!
//! A replica does not serve reads of a written key until that notice arrives. A request of its own would cost as much as
//! replicating the write, so on a busy link the notices travel with later writes. The next tick of the replication timer
//! sends those that remain.

use std::time::Duration;

/// The shortest interval at which notices are added to other messages. Meanwhile, a range's next effect may carry its own.
const INTERVAL: Duration = Duration::from_millis(10);
/// A link without notices for this long is unlikely to have another write before the next tick, so waiting saves nothing.
const QUIET_AFTER: Duration = Duration::from_millis(50);

/// Returns whether to send the waiting notices, given the time since the last ones.
pub(super) fn are_due(elapsed: Duration, has_other_messages: impl FnOnce() -> bool) -> bool {
    elapsed >= QUIET_AFTER || (elapsed >= INTERVAL && has_other_messages())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notices_get_a_request_of_their_own_only_on_a_quiet_link() {
        let due = |has_others| [9, 10, 49, 50].map(|ms| are_due(Duration::from_millis(ms), || has_others));
        assert_eq!(due(true), [false, true, true, true]);
        assert_eq!(due(false), [false, false, false, true]);
    }
}
