//! When windows of hot keys begin, beside the use of all spaces over time.

use super::{WINDOW_MS, timeline::Timelines};
use crate::table::now::Now;

/// What the engine knows of times. Under a lock of its own.
#[derive(Debug, Default)]
pub(crate) struct Times {
    pub lines: Timelines,
    /// When the present window of hot keys began, and the one before; monotonic milliseconds.
    window: Option<u64>,
    window_before: Option<u64>,
}

impl Times {
    /// Whether a window is over, so that the shards have to begin the next one.
    pub(crate) fn turn(&mut self, now: Now) -> bool {
        let began = *self.window.get_or_insert(now.mono_ms);
        let is_over = now.mono_ms.saturating_sub(began) >= WINDOW_MS;
        if is_over {
            self.window_before = self.window.replace(now.mono_ms);
        }
        is_over
    }

    /// For how long hot keys have been counted.
    pub(crate) fn window_ms(&self, now: Now) -> u64 {
        let began = self.window_before.or(self.window).unwrap_or(now.mono_ms);
        now.mono_ms.saturating_sub(began)
    }
}
