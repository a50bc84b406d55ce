//! The other backends that hold the keys of a request. A delete reaches only one backend, and names these to its caller.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use ringhold_model::config::Backend;

/// Collects the backends that the nodes report with their responses. A key's backends are known before its outcome is
/// delivered. None are reported below feature level 6.
#[derive(Debug, Default)]
pub struct OtherBackends(Mutex<BTreeMap<String, BTreeSet<Backend>>>);

impl OtherBackends {
    /// Returns the backends that hold `key`, apart from that of its operation.
    pub fn of(&self, key: &str) -> Vec<Backend> {
        self.0.lock().get(key).into_iter().flatten().copied().collect()
    }

    pub(super) fn note(&self, key: &str, backend: Backend) {
        self.0.lock().entry(key.to_owned()).or_default().insert(backend);
    }
}
