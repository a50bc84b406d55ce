//! The trace of a run: a hash of all events, which shows whether two runs were identical, and printed lines for the
//! important events.

use std::{fmt, fmt::Write as _, sync::Arc};

use parking_lot::Mutex;
use xxhash_rust::xxh3::Xxh3;

/// A shared handle to a run's trace.
#[derive(Clone, Default)]
pub(crate) struct Trace(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    hash: Xxh3,
    line: String,
    /// Whether important events are printed.
    is_shown: bool,
}

impl Trace {
    /// Creates a trace. With `is_shown`, important events are printed as they happen.
    pub(crate) fn new(is_shown: bool) -> Self {
        Self(Arc::new(Mutex::new(State { is_shown, ..State::default() })))
    }

    /// Adds a frequent event to the hash, without printing it.
    pub(crate) fn record(&self, now_ms: u64, what: &str, details: &impl fmt::Debug) {
        self.0.lock().take(now_ms, what, details);
    }

    /// Adds an important event to the hash, and prints it if the trace is shown.
    pub(crate) fn log(&self, now_ms: u64, what: &str, details: &impl fmt::Debug) {
        let mut state = self.0.lock();
        state.take(now_ms, what, details);
        if state.is_shown {
            println!("{}", state.line);
        }
    }

    /// Returns the hash of all events so far.
    pub(crate) fn hash(&self) -> u64 {
        self.0.lock().hash.digest()
    }
}

impl State {
    fn take(&mut self, now_ms: u64, what: &str, details: &impl fmt::Debug) {
        self.line.clear();
        // Writing to a `String` cannot fail.
        let _ = write!(self.line, "{now_ms:>6} {what} {details:?}");
        self.hash.update(self.line.as_bytes());
    }
}
