//! The time by which a driver dates and expires rows, where no server does that for it.

use std::{
    fmt,
    sync::{Arc, OnceLock},
    time::{SystemTime, UNIX_EPOCH},
};

/// Returns the time in milliseconds since the Unix epoch, or `None` while it is not known yet. Until then no row counts
/// as expired, and new rows are dated by the system's clock.
pub type TimeSource = Arc<dyn Fn() -> Option<u64> + Send + Sync>;

/// The system's clock, until it is given another source.
#[derive(Default)]
pub(crate) struct Clock(OnceLock<TimeSource>);

impl Clock {
    pub(crate) fn set(&self, source: TimeSource) {
        self.0.get_or_init(|| source);
    }

    /// Returns the expiry time of a row that is written now. It is never zero, which stands for no expiry.
    pub(crate) fn expiry_ms(&self, ttl_ms: u64) -> u64 {
        self.now_ms().unwrap_or_else(system_ms).saturating_add(ttl_ms).max(1)
    }

    /// Returns the latest expiry time that has certainly passed.
    pub(crate) fn passed_ms(&self) -> u64 {
        self.now_ms().unwrap_or(0)
    }

    fn now_ms(&self) -> Option<u64> {
        self.0.get().map_or_else(|| Some(system_ms()), |source| source())
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

fn system_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}
