//! Assigns operation ids to the writes that a node issues itself, as a router does for its clients' writes.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId, RouterId,
    config::Backend,
    wire::{PointOp, PointRequest},
};

#[derive(Debug)]
pub(crate) struct OwnOperations {
    run: RouterId,
    open: Mutex<Open>,
}

#[derive(Debug, Default)]
struct Open {
    last: u64,
    numbers: BTreeSet<u64>,
}

/// An internal write, which counts as in flight until this value is dropped.
#[derive(Debug)]
pub(crate) struct OwnOperation<'a> {
    operations: &'a OwnOperations,
    pub(crate) n: u64,
    /// The lowest number among this node's own operations that were in flight when this write began. The engine may
    /// forget the results of operations with lower numbers.
    pub(crate) lowest_open: u64,
}

impl OwnOperations {
    /// Creates a generator of operation ids. `run` is used as the router part of each id, and must be random.
    pub(crate) fn new(run: RouterId) -> Self {
        Self { run, open: Mutex::default() }
    }

    /// Builds a request for `ops` that this node executes itself. `view` is the applied index of the cluster state that
    /// it is based on. `lowest_open` is the lowest operation number still in flight, or zero for reads.
    pub(crate) fn request<'a>(
        &self,
        view: u64,
        (namespace, backend): (NamespaceId, Backend),
        lowest_open: u64,
        ops: Vec<PointOp<'a>>,
    ) -> PointRequest<'a> {
        PointRequest { view, namespace, backend, router: self.run, lowest_open, retry: false, any_copy: false, ops }
    }

    pub(crate) fn begin(&self) -> OwnOperation<'_> {
        let mut open = self.open.lock();
        open.last += 1;
        let n = open.last;
        open.numbers.insert(n);
        let lowest_open = open.numbers.first().copied().unwrap_or(n);
        OwnOperation { operations: self, n, lowest_open }
    }
}

impl Drop for OwnOperation<'_> {
    fn drop(&mut self) {
        self.operations.open.lock().numbers.remove(&self.n);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_open_number_waits_for_the_oldest_write() {
        let operations = OwnOperations::new(RouterId(5));
        let first = operations.begin();
        let second = operations.begin();
        assert_eq!((first.n, second.n, second.lowest_open), (1, 2, 1));
        drop(first);
        assert_eq!(operations.begin().lowest_open, 2);
    }
}
