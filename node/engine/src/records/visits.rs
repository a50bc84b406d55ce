//! Counts how often the current thread looks at a record, so that tests can bound the work of a call without a clock.

use std::cell::Cell;

thread_local! {
    static VISITS: Cell<u64> = const { Cell::new(0) };
}

pub(crate) fn note() {
    VISITS.set(VISITS.get() + 1);
}

/// Runs `work` and returns the number of its visits. A record counts each time that it is looked at.
pub(crate) fn count(work: impl FnOnce()) -> u64 {
    let before = VISITS.get();
    work();
    VISITS.get() - before
}
