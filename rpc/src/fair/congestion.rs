//! Decides when a share's queue sheds work. As in CoDel, only a delay that stays high counts as overload. A queue that
//! is draining sheds nothing, however large its burst was.

use std::{mem, time::Duration};

use tokio::time::Instant;

/// The queueing delay above which an overloaded share sheds work. A request can wait this long both in a router and in
/// a node, and still succeed within a second.
pub(super) const DELAY_MAX: Duration = Duration::from_millis(400);
/// How long a queue's delay must stay high before any of its work is shed, by default.
pub const SHED_AFTER: Duration = Duration::from_secs(1);
/// How long an overload lasts after the last refusal.
const OVERLOAD_LINGER: Duration = Duration::from_secs(1);
/// The queueing delay that shedding aims for. It is also the window in which turns are counted.
const DELAY_WANTED: Duration = Duration::from_millis(250);
/// The queueing delay below which earlier high delays are forgotten.
const DELAY_NORMAL: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct Congestion {
    /// The instant at which the delay exceeded [`DELAY_MAX`] and the queue's length at that time, unless the delay has
    /// been back to normal since.
    high_since: Option<(Instant, usize)>,
    /// The end of the overload, which each refusal postpones. The delay cannot show that end, because shedding itself
    /// keeps the delay low.
    sheds_until: Option<Instant>,
    /// The start of the current window, in which the queue has never been empty.
    window_start: Option<Instant>,
    /// The number of turns that were granted in the current window.
    turns: usize,
    /// The number of turns that the share gets in [`DELAY_WANTED`], as measured in the last complete window.
    capacity: usize,
}

impl Congestion {
    pub(super) const fn note_turn(&mut self) {
        self.turns += 1;
    }

    pub(super) fn note_shed(&mut self, now: Instant) {
        self.sheds_until = Some(now + OVERLOAD_LINGER);
    }

    /// Records how long the oldest work in the queue has waited, and how long the queue is.
    pub(super) fn observe(&mut self, delay: Duration, waiting: usize, now: Instant, shed_after: Duration) {
        self.sheds_until.take_if(|until| *until <= now);
        if delay < DELAY_NORMAL {
            self.high_since = None;
        } else if delay > DELAY_MAX {
            let (since, before) = *self.high_since.get_or_insert((now, waiting));
            if now - since >= shed_after {
                self.high_since = Some((now, waiting));
                let is_draining = waiting < before - before / 16;
                if !is_draining {
                    self.note_shed(now);
                }
            }
        }
        let window = now - *self.window_start.get_or_insert(now);
        if waiting == 0 {
            (self.window_start, self.turns) = (None, 0);
        } else if window >= DELAY_WANTED {
            self.capacity = (mem::take(&mut self.turns) as f64 * DELAY_WANTED.div_duration_f64(window)) as usize;
            self.window_start = Some(now);
        }
    }

    /// Returns whether new work is shed at once, because this much work is ahead of it.
    pub(super) const fn is_full(&self, waiting: usize) -> bool {
        self.sheds_until.is_some() && waiting > self.capacity
    }

    /// Returns whether work that has waited this long is shed.
    pub(super) fn is_too_late(&self, delay: Duration) -> bool {
        self.sheds_until.is_some() && delay > DELAY_MAX
    }
}
