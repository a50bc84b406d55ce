//! The charges of a transaction, which are paid before its first command so that no limit stops it halfway.

use std::collections::HashMap;

use parking_lot::Mutex;
use ringhold_model::NamespaceId;

/// Proof that a transaction was admitted, with the operations that it has paid for and not used yet.
#[derive(Debug)]
pub struct Prepaid(Mutex<HashMap<NamespaceId, usize>>);

impl Prepaid {
    pub(crate) const fn new(operations: HashMap<NamespaceId, usize>) -> Self {
        Self(Mutex::new(operations))
    }

    /// Consumes prepaid operations, and returns how many of `count` they do not cover.
    pub(crate) fn spend(&self, namespace: NamespaceId, count: usize) -> usize {
        let mut operations = self.0.lock();
        let Some(left) = operations.get_mut(&namespace) else { return count };
        let covered = count.min(*left);
        *left -= covered;
        count - covered
    }
}
