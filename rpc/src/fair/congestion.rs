//! Decides when a share's queue sheds work. As in CoDel, a burst is queued however long it is, and only a delay that
//! stays high counts as overload.

use std::{mem, time::Duration};

use tokio::time::Instant;

/// The queueing delay above which an overloaded share sheds work. A request can wait this long both in a router and in
/// a node, and still succeed within a second.
pub(super) const DELAY_MAX: Duration = Duration::from_millis(400);
/// How long the delay must stay high before any work is shed.
pub(super) const PATIENCE: Duration = Duration::from_secs(1);
/// The queueing delay that shedding aims for. It is also the window in which turns are counted.
const DELAY_WANTED: Duration = Duration::from_millis(250);
/// The queueing delay below which an overload is over.
const DELAY_NORMAL: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct Congestion {
    /// The instant at which the delay exceeded [`DELAY_MAX`], unless it has been back to normal since.
    high_since: Option<Instant>,
    is_shedding: bool,
    window_start: Option<Instant>,
    /// The number of turns that were granted in the current window.
    turns: usize,
    /// The number of turns that the share gets in [`DELAY_WANTED`], as measured in the previous window.
    capacity: usize,
}

impl Congestion {
    pub(super) const fn note_turn(&mut self) {
        self.turns += 1;
    }

    /// Records how long the oldest work in the queue has waited.
    pub(super) fn observe(&mut self, delay: Duration, now: Instant) {
        if delay < DELAY_NORMAL {
            *self = Self::default();
            return;
        }
        if delay > DELAY_MAX {
            self.is_shedding = now - *self.high_since.get_or_insert(now) >= PATIENCE;
        }
        let window = now - *self.window_start.get_or_insert(now);
        if window >= DELAY_WANTED {
            self.capacity = (mem::take(&mut self.turns) as f64 * DELAY_WANTED.div_duration_f64(window)) as usize;
            self.window_start = Some(now);
        }
    }

    /// Returns whether new work is shed at once, because this much work is ahead of it.
    pub(super) const fn is_full(&self, waiting: usize) -> bool {
        self.is_shedding && waiting > self.capacity
    }

    /// Returns whether work that has waited this long is shed.
    pub(super) fn is_too_late(&self, delay: Duration) -> bool {
        self.is_shedding && delay > DELAY_MAX
    }
}
