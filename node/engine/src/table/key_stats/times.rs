//! The node-wide timing state of the usage statistics: the hot-key windows and the usage history.

use super::{WINDOW_MS, timeline::Timelines};
use crate::table::now::Now;

/// The usage history and the start times of the hot-key windows. It has its own lock.
#[derive(Debug, Default)]
pub(crate) struct Times {
    pub lines: Timelines,
    /// The monotonic start time of the current hot-key window. `window_before` is that of the previous one.
    window: Option<u64>,
    window_before: Option<u64>,
}

impl Times {
    /// Starts a new hot-key window if the current one has ended. Returns `true` if so, and the caller must then start a
    /// new window in every shard.
    pub(crate) fn start_window(&mut self, now: Now) -> bool {
        let began = *self.window.get_or_insert(now.mono_ms);
        let is_over = now.mono_ms.saturating_sub(began) >= WINDOW_MS;
        if is_over {
            self.window_before = self.window.replace(now.mono_ms);
        }
        is_over
    }

    /// Returns the length of the period that the hot-key counts cover.
    pub(crate) fn window_ms(&self, now: Now) -> u64 {
        let began = self.window_before.or(self.window).unwrap_or(now.mono_ms);
        now.mono_ms.saturating_sub(began)
    }
}
