//! The other backends that may hold the keys of a request, from which a delete that names no backend removes them too.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use ringhold_model::config::Backend;

/// Collects the backends that the nodes report with their responses. A key's backends are known before its outcome is
/// delivered.
#[derive(Debug, Default)]
pub struct OtherBackends(Mutex<BTreeMap<String, BTreeSet<Backend>>>);

impl OtherBackends {
    /// Returns the backends that may hold `key`, apart from that of its operation.
    pub(super) fn of(&self, key: &str) -> Vec<Backend> {
        self.0.lock().get(key).into_iter().flatten().copied().collect()
    }

    pub(super) fn note(&self, key: &str, backend: Backend) {
        self.0.lock().entry(key.to_owned()).or_default().insert(backend);
    }
}
