//! Decides when a space is sampled for a new dictionary, and when its records are compressed again. `compression` does
//! the work.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

use crate::seal::DictionaryId;

/// A space that has too few values is sampled again at this interval while it is being written to.
const RESAMPLE_MS: u64 = 50;
/// Without writes, the interval is this long. A fill can still bring values.
const RESAMPLE_IDLE_MS: u64 = 5_000;
/// The pause after a training. It doubles with each one that gives no better dictionary.
const PAUSE_MS: u64 = 2_000;
const PAUSE_DOUBLINGS_MAX: u32 = 7;
/// A pass is repeated after this pause until it changes nothing, because writes and fills from nodes that did not have the
/// dictionary yet can land behind it. The pause doubles with each repetition.
const REPEAT_AFTER_MS: u64 = 2_000;
const REPEAT_DOUBLINGS_MAX: u32 = 6;

/// The schedule of one generation of a space. All times are monotonic.
#[derive(Debug)]
pub(crate) struct DictionarySchedule {
    /// The number of suitable values that this node has written as their primary. It is a hint for the training.
    writes: AtomicU64,
    /// Only the thread that trains and compresses changes it.
    progress: Mutex<Progress>,
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    /// The number of writes when the space was last sampled, and the time.
    sampled: Option<(u64, u64)>,
    /// The number of trainings in a row that gave no better dictionary, or `None` before the first training.
    fruitless: Option<u32>,
    pass: PassProgress,
}

/// The progress of the passes over a space's records.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PassProgress {
    /// The hash at which the present pass continues.
    pub from: Option<u64>,
    /// Whether the present pass must be followed by another.
    pub needs_repeat: bool,
    /// The dictionary with which the last pass began.
    dictionary: Option<DictionaryId>,
    /// The number of passes that have been scheduled again with that dictionary.
    repeats: u32,
    /// The time at which the next pass is due, if one is needed.
    next_ms: Option<u64>,
}

impl DictionarySchedule {
    pub(crate) fn new() -> Self {
        // A dictionary from before a clear may have to be released even if no new one is ever trained.
        let pass = PassProgress { next_ms: Some(0), ..PassProgress::default() };
        Self { writes: AtomicU64::new(0), progress: Mutex::new(Progress { sampled: None, fruitless: None, pass }) }
    }

    #[inline]
    pub(crate) fn count_write(&self) {
        self.writes.fetch_add(1, Relaxed);
    }

    /// Returns whether the space should be sampled. After the first training, that takes `writes_min` new values.
    pub(crate) fn is_sample_due(&self, writes_min: impl FnOnce() -> u64, now_ms: u64) -> bool {
        let progress = *self.progress.lock();
        let Some((writes_before, at_ms)) = progress.sampled else { return true };
        let (writes, elapsed_ms) = (self.writes.load(Relaxed) - writes_before, now_ms.saturating_sub(at_ms));
        match progress.fruitless {
            None => elapsed_ms >= if writes > 0 { RESAMPLE_MS } else { RESAMPLE_IDLE_MS },
            Some(count) => elapsed_ms >= PAUSE_MS << count.min(PAUSE_DOUBLINGS_MAX) && writes >= writes_min(),
        }
    }

    pub(crate) fn note_sample(&self, now_ms: u64) {
        self.progress.lock().sampled = Some((self.writes.load(Relaxed), now_ms));
    }

    /// Records whether a training gave a better dictionary.
    pub(crate) fn note_training(&self, is_better: bool) {
        let fruitless = &mut self.progress.lock().fruitless;
        *fruitless = Some(if is_better { 0 } else { fruitless.map_or(0, |count| count.saturating_add(1)) });
    }

    /// Returns a copy of the pass's progress, so that no lock is held while values are compressed.
    pub(crate) fn pass(&self) -> PassProgress {
        self.progress.lock().pass
    }

    pub(crate) fn save_pass(&self, pass: PassProgress) {
        self.progress.lock().pass = pass;
    }
}

impl PassProgress {
    /// Returns whether a pass is running or should start, given the space's current dictionary.
    pub(crate) fn is_due(&self, current: Option<DictionaryId>, now_ms: u64) -> bool {
        self.from.is_some() || self.dictionary != current || self.next_ms.is_some_and(|due_ms| due_ms <= now_ms)
    }

    /// Starts a pass, unless one is running with the current dictionary.
    pub(crate) fn start_or_resume(&mut self, current: Option<DictionaryId>) {
        let is_new = std::mem::replace(&mut self.dictionary, current) != current;
        if is_new || self.from.is_none() {
            (self.from, self.needs_repeat, self.next_ms) = (Some(0), is_new, None);
        }
        if is_new {
            self.repeats = 0;
        }
    }

    pub(crate) fn schedule_repeat(&mut self, now_ms: u64) {
        self.next_ms = Some(now_ms + (REPEAT_AFTER_MS << self.repeats.min(REPEAT_DOUBLINGS_MAX)));
        self.repeats = self.repeats.saturating_add(1);
    }
}
