//! The lookup table for the API keys in the cluster state.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use ringhold_model::{
    KeyId,
    cluster::{AccessKey, ClusterState, KeySecret, SecretHash},
    pattern::{Pattern, has_caret_class},
};

use super::{CredentialRefusal, Grant, Identity, secret};

/// The resolution of an API key's last-use time. It is coarse because each update is a Raft log entry.
const USE_STEP_MS: u64 = 60_000;

/// The API keys of one cluster state.
#[derive(Debug, Default)]
pub struct Keys {
    /// The log index of the last change to any API key.
    changed_at: u64,
    by_id: HashMap<KeyId, Entry>,
}

#[derive(Debug)]
struct Entry {
    secrets: Vec<KeySecret>,
    expires_at_ms: Option<u64>,
    grant: Arc<Grant>,
    /// Whether a pattern grants the opposite of what it seems to, so that the key is refused.
    has_caret_class: bool,
    /// The time of the last use on this router, in milliseconds since the Unix epoch. All workers write it, and a lost
    /// update is harmless.
    used_at_ms: AtomicU64,
}

impl Keys {
    /// Builds the table for `state`, or returns `known` if no key has changed.
    pub(crate) fn of(state: &ClusterState, known: &Arc<Self>) -> Arc<Self> {
        if state.keys_changed_at == known.changed_at {
            return known.clone();
        }
        let entry = |(id, key): (&KeyId, &AccessKey)| {
            let used_at_ms = known.by_id.get(id).map_or(0, |entry| entry.used_at_ms.load(Relaxed));
            (*id, Entry::new((*id, key), state.key_limits.get(id).copied(), used_at_ms))
        };
        Arc::new(Self { changed_at: state.keys_changed_at, by_id: state.keys.iter().map(entry).collect() })
    }

    /// Returns the identity of the API key with this id and secret hash, if the key is valid. A timing attack can learn
    /// only whether the id exists, and ids are not secret.
    pub(crate) fn find(&self, id: KeyId, hash: &SecretHash, now_ms: u64) -> Option<Identity> {
        let (entry, ends_at_ms) = self.valid(id, hash, now_ms)?;
        if entry.has_caret_class {
            return Some(Identity::Refused(CredentialRefusal::CaretInApiKey));
        }
        Some(Identity::Holder(entry.grant.clone(), ends_at_ms, Some((id, *hash))))
    }

    /// Returns whether a previously accepted API key is still valid, and updates its last-use time.
    pub(super) fn accepts(&self, id: KeyId, hash: &SecretHash, now_ms: u64) -> bool {
        self.valid(id, hash, now_ms).is_some()
    }

    /// Returns the entry and the expiry time of a valid key, and records the use.
    fn valid(&self, id: KeyId, hash: &SecretHash, now_ms: u64) -> Option<(&Entry, Option<u64>)> {
        let entry = self.by_id.get(&id)?;
        let lives = |end: Option<u64>| end.is_none_or(|end| now_ms < end);
        let mut found = None;
        for known in &entry.secrets {
            if secret::is_same(&known.hash, hash) & lives(known.ends_at_ms) {
                found = Some(known.ends_at_ms);
            }
        }
        let ends = [found.filter(|_| lives(entry.expires_at_ms))?, entry.expires_at_ms];
        if now_ms > entry.used_at_ms.load(Relaxed) + USE_STEP_MS / 4 {
            entry.used_at_ms.store(now_ms, Relaxed);
        }
        Some((entry, ends.into_iter().flatten().min()))
    }

    /// Returns the API keys whose last use on this router is more than a minute later than the last use that is
    /// recorded in the cluster state.
    pub(crate) fn unreported_uses(&self, state: &ClusterState) -> Vec<(KeyId, u64)> {
        let fresh = |(id, entry): (&KeyId, &Entry)| {
            let used = entry.used_at_ms.load(Relaxed);
            let noted = state.keys.get(id)?.last_used_ms.unwrap_or_default();
            (used > noted + USE_STEP_MS).then_some((*id, used))
        };
        self.by_id.iter().filter_map(fresh).collect()
    }
}

impl Entry {
    fn new((id, key): (KeyId, &AccessKey), per_minute: Option<u32>, used_at_ms: u64) -> Self {
        let some = |list: &[String]| (!list.is_empty()).then(|| list.to_vec());
        let grant = Grant {
            holder: format!("key {} ({})", secret::id_text(id), key.name).into(),
            per_minute,
            scopes: key.scopes,
            namespaces: some(&key.namespaces),
            // The state machine rejects invalid patterns. If one were stored anyway, it would match nothing.
            patterns: some(&key.patterns)
                .map(|patterns| patterns.iter().filter_map(|text| Pattern::parse(text).ok()).collect()),
            withdrawn: None,
        };
        Self {
            secrets: key.secrets.clone(),
            expires_at_ms: key.expires_at_ms,
            grant: Arc::new(grant),
            has_caret_class: key.patterns.iter().any(|pattern| has_caret_class(pattern)),
            used_at_ms: AtomicU64::new(used_at_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::cluster::Scopes;

    use super::*;

    const ID: KeyId = KeyId(7);

    fn state(changed_at: u64, secrets: Vec<KeySecret>, expires_at_ms: Option<u64>) -> ClusterState {
        let scopes = Scopes { read: true, ..Scopes::default() };
        let key = AccessKey { name: "k".into(), scopes, secrets, expires_at_ms, ..AccessKey::default() };
        let mut state = ClusterState::default();
        state.keys_changed_at = changed_at;
        state.keys.insert(ID, key);
        state
    }

    fn known_as(byte: u8, ends_at_ms: Option<u64>) -> KeySecret {
        KeySecret { hash: SecretHash([byte; 32]), ends_at_ms }
    }

    #[test]
    fn both_secrets_of_a_rotated_key_are_valid_until_the_old_one_expires() {
        let keys = Keys::of(&state(1, vec![known_as(1, Some(500)), known_as(2, None)], None), &Arc::default());
        let is_valid = |byte: u8, now_ms| keys.find(ID, &SecretHash([byte; 32]), now_ms).is_some();
        assert!(is_valid(1, 499) && !is_valid(1, 500));
        assert!(is_valid(2, 499) && is_valid(2, 500) && !is_valid(3, 1));
        assert!(keys.find(KeyId(8), &SecretHash([2; 32]), 1).is_none());
    }

    #[test]
    fn an_expired_key_is_rejected() {
        let keys = Keys::of(&state(1, vec![known_as(1, None)], Some(500)), &Arc::default());
        assert!(keys.find(ID, &SecretHash([1; 32]), 499).is_some());
        assert!(keys.find(ID, &SecretHash([1; 32]), 500).is_none());
    }

    #[test]
    fn uses_outlive_a_change_of_keys_and_are_noted_once_a_minute() {
        let mut replicated = state(1, vec![known_as(1, None)], None);
        let keys = Keys::of(&replicated, &Arc::default());
        assert_eq!(keys.unreported_uses(&replicated), []);
        keys.find(ID, &SecretHash([1; 32]), 1_000_000);
        replicated.keys_changed_at = 2;
        let keys = Keys::of(&replicated, &keys);
        assert_eq!(keys.unreported_uses(&replicated), [(ID, 1_000_000)]);
        replicated.keys.get_mut(&ID).unwrap().last_used_ms = Some(990_000);
        assert_eq!(keys.unreported_uses(&replicated), []);
    }
}
