//! Allocates the operation ids of one router worker and tracks which are still open.

use std::collections::VecDeque;

use parking_lot::Mutex;

use super::own_writes::OwnWrites;

/// Allocates operation ids upwards from 1, and tracks the lowest *open* id, whose operation has no final outcome yet.
/// Nodes reject lower ids and discard their results, so an id must stay open while its operation may be retried.
#[derive(Debug)]
pub(crate) struct OpWindow {
    inner: Mutex<Window>,
}

#[derive(Debug)]
struct Window {
    /// The id of the first entry of `closed`.
    base: u64,
    /// One flag per id from `base` upwards: whether the operation has its final outcome.
    closed: VecDeque<bool>,
}

impl OpWindow {
    /// Creates a window in which no id is open.
    pub(crate) fn new() -> Self {
        Self { inner: Mutex::new(Window { base: 1, closed: VecDeque::new() }) }
    }

    /// Allocates `count` consecutive operation ids, which stay open until the guard is dropped. Reads pass 0, so that
    /// they never keep the lowest open id from advancing.
    pub(crate) fn open(&self, count: usize) -> OpenIds<'_> {
        if count == 0 {
            return OpenIds { window: self, first: 0, count };
        }
        let mut window = self.inner.lock();
        let first = window.base + window.closed.len() as u64;
        let len = window.closed.len() + count;
        window.closed.resize(len, false);
        OwnWrites::note(first..first + count as u64);
        OpenIds { window: self, first, count }
    }

    /// Returns the lowest open id, or the next id to be allocated if none is open.
    pub(crate) fn lowest_open(&self) -> u64 {
        self.inner.lock().base
    }
}

/// A guard for the consecutive operation ids of one request. Dropping it marks their operations as finished, even if
/// the request failed or was cancelled.
#[derive(Debug)]
pub(crate) struct OpenIds<'a> {
    window: &'a OpWindow,
    /// The first id.
    pub first: u64,
    count: usize,
}

impl Drop for OpenIds<'_> {
    fn drop(&mut self) {
        if self.count == 0 {
            return;
        }
        let mut window = self.window.inner.lock();
        let start = (self.first - window.base) as usize;
        for closed in window.closed.range_mut(start..start + self.count) {
            *closed = true;
        }
        while window.closed.front() == Some(&true) {
            window.closed.pop_front();
            window.base += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_open_id_waits_for_the_slowest_operation() {
        let window = OpWindow::new();
        let slow = window.open(1);
        let batch = window.open(3);
        assert_eq!((slow.first, batch.first), (1, 2));
        drop(batch);
        assert_eq!(window.lowest_open(), 1);
        drop(slow);
        assert_eq!(window.lowest_open(), 5);
        assert_eq!(window.open(1).first, 5);
        let read = window.open(0);
        drop(window.open(1));
        assert_eq!(window.lowest_open(), 7, "reads hold up nobody");
        drop(read);
        assert_eq!(window.lowest_open(), 7);
    }
}
