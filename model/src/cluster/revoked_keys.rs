//! The API keys that a cluster has revoked, so that restoring a backup does not make them valid again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ids::KeyId;

/// The maximum number of revoked keys that are remembered one by one. Routers receive them with every change of the state.
const REMEMBERED_MAX: usize = 10_000;

/// The revoked API keys, from feature level 8 on.
///
/// When the list is full, the key that was created first is forgotten. From then on, all keys of at least its age count as
/// revoked, so the limit can only keep a key from being restored, and never revives one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokedKeys {
    /// The Unix time in milliseconds at which each key was created, or a later one.
    created_at_ms: BTreeMap<KeyId, u64>,
    /// The latest such time of any key that was forgotten.
    forgotten_until_ms: Option<u64>,
}

impl RevokedKeys {
    /// Returns whether a key that the cluster lacks may have been revoked.
    pub fn covers(&self, id: KeyId, created_at_ms: u64) -> bool {
        self.created_at_ms.contains_key(&id) || Some(created_at_ms) <= self.forgotten_until_ms
    }

    pub(super) fn insert(&mut self, id: KeyId, created_at_ms: u64) {
        self.created_at_ms.insert(id, created_at_ms);
        if self.created_at_ms.len() > REMEMBERED_MAX
            && let Some((at_ms, oldest)) = self.created_at_ms.iter().map(|(id, at_ms)| (*at_ms, *id)).min()
        {
            self.created_at_ms.remove(&oldest);
            self.forgotten_until_ms = self.forgotten_until_ms.max(Some(at_ms));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_key_stays_revoked_and_newer_keys_are_unaffected() {
        let (mut revoked, count) = (RevokedKeys::default(), REMEMBERED_MAX as u64 + 5);
        revoked.insert(KeyId(1), 1);
        assert!(!revoked.covers(KeyId(0), 0));
        (2..=count).for_each(|number| revoked.insert(KeyId(number), number));
        assert_eq!(revoked.created_at_ms.len(), REMEMBERED_MAX);
        assert!((1..=count).all(|number| revoked.covers(KeyId(number), number)));
        assert!(!revoked.covers(KeyId(0), 6));
    }
}
