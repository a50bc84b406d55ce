//! Collects the signs that a backend was set back: that it has returned to an earlier state, with rows that were deleted
//! or overwritten since. The index hides those rows, but a rebuild of the index would revive them.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use ringhold_backends::{Stamp, row::is_tombstone};
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(super) struct Setbacks {
    state: Mutex<State>,
    noticed: Notify,
    /// Whether the backend was down when this node started, and has not been swept since.
    has_forgotten_rows: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    /// The driver's count of setbacks at the last health check.
    reported: u64,
    is_due: bool,
    is_sweeping: bool,
}

impl Setbacks {
    /// Takes the driver's count of setbacks. If it has risen, a new sweep is due even if one is running.
    pub(super) fn note_count(&self, count: u64) {
        let mut state = self.state.lock();
        if count > state.reported {
            (state.reported, state.is_due) = (count, true);
            self.noticed.notify_one();
        }
    }

    /// Compares a row with the stamp that the index `expected`. Outdated rows are no news while a sweep is running.
    pub(super) fn note_row(&self, body: &[u8], expected: Stamp) {
        // After an outage, the sweep itself replaces outdated rows with tombstones that have their stamps.
        if !is_tombstone(body) && Stamp::of(body).is_some_and(|found| found.is_older_than(expected)) {
            let mut state = self.state.lock();
            state.is_due |= !state.is_sweeping;
            self.noticed.notify_one();
        }
    }

    /// Waits until a sweep is due.
    pub(super) async fn due(&self) {
        while !self.state.lock().is_due {
            self.noticed.notified().await;
        }
    }

    /// Records the start of a sweep, which covers the driver's setbacks up to `count`.
    pub(super) fn begin_sweep(&self, count: u64) {
        *self.state.lock() = State { reported: count, is_due: false, is_sweeping: true };
    }

    /// Returns whether the backend may have rows of evicted items that no node remembers.
    pub(super) fn has_forgotten_rows(&self) -> bool {
        self.has_forgotten_rows.load(Relaxed)
    }

    pub(super) fn set_forgotten_rows(&self, has_any: bool) {
        self.has_forgotten_rows.store(has_any, Relaxed);
    }

    pub(super) fn end_sweep(&self) {
        self.state.lock().is_sweeping = false;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt;
    use ringhold_backends::{Row, RowKey};
    use ringhold_model::{ClusterId, Epoch, Version};

    use super::*;

    #[test]
    fn the_signs_of_one_setback_lead_to_one_sweep() {
        let stamp = |seq| Stamp { cluster: ClusterId(1), number: Version { epoch: Epoch(1), seq } };
        let (setbacks, body) = (Setbacks::default(), format!("{{\"ver\":\"{}\"}}", stamp(2).to_text()));
        let is_due = || setbacks.due().now_or_never().is_some();
        setbacks.note_row(body.as_bytes(), stamp(1));
        assert!(!is_due(), "a newer row comes from a concurrent write");
        let key = RowKey { namespace: "default".into(), key: "k".into() };
        setbacks.note_row(&Row::tombstone(key, stamp(2), Duration::from_secs(6)).body, stamp(3));
        assert!(!is_due(), "a tombstone comes from an earlier sweep");
        setbacks.note_row(body.as_bytes(), stamp(3));
        assert!(is_due());
        setbacks.begin_sweep(1);
        setbacks.note_row(body.as_bytes(), stamp(3));
        setbacks.note_count(1);
        assert!(!is_due());
        setbacks.note_count(2);
        setbacks.end_sweep();
        assert!(is_due(), "the server has restarted again during the sweep");
    }
}
