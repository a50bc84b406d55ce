//! On every node, each limit and quota counts exactly the charges of its records and reservations.

use super::{CHECK_INTERVAL_MS, Running};
use crate::determinism::now_ms;

/// The interval between recounts. A mismatch lasts until its node restarts.
const INTERVAL_MS: u64 = 30 * CHECK_INTERVAL_MS;

pub(super) fn check(running: &[Running<'_>]) -> Vec<String> {
    let mut found = Vec::new();
    for Running { machine, node, .. } in running.iter().filter(|_| now_ms().is_multiple_of(INTERVAL_MS)) {
        let mismatches = node.engine().into_iter().flat_map(|engine| engine.accounting_mismatches());
        found.extend(mismatches.map(|mismatch| format!("{} {:?}: {mismatch}", now_ms(), machine.id)));
    }
    found
}
