//! Applies changes to API keys. The state machine has no clock, so all timestamps come from the proposing router.

use crate::{
    cluster::{
        access::{ACCESS_KEYS_MAX, AccessCommand, AccessKey, AccessRejection, KeySecret, SecretHash},
        command::{Outcome, Rejection, Reply},
        state::ClusterState,
    },
    ids::{FeatureLevel, KeyId},
};

impl ClusterState {
    pub(super) fn change_keys(&mut self, index: u64, command: &AccessCommand) -> Outcome {
        match command {
            AccessCommand::Put { id, key } => self.put_key(index, *id, key),
            AccessCommand::Rotate { id, hash, old_ends_at_ms } => self.rotate_key(index, *id, *hash, *old_ends_at_ms),
            AccessCommand::Revoke { id } => self.revoke_key(index, *id),
            AccessCommand::NoteUses { uses } => Ok(self.note_key_uses(uses)),
            AccessCommand::PutLimited { id, key, per_minute } => {
                let reply = self.put_key(index, *id, key)?;
                self.key_limits.insert(*id, *per_minute);
                Ok(reply)
            }
            AccessCommand::Restore { id, key, per_minute } => self.restore_key(index, *id, key, *per_minute),
        }
    }

    fn put_key(&mut self, index: u64, id: KeyId, key: &AccessKey) -> Outcome {
        key.check().map_err(|fault| rejected(AccessRejection::Bad(fault)))?;
        let is_new = matches!(key.secrets[..], [KeySecret { ends_at_ms: None, .. }]);
        if !is_new || self.keys.contains_key(&id) {
            return Err(rejected(AccessRejection::Bad("a new key has an id and a text of its own".into())));
        }
        self.insert_key(index, id, key)
    }

    fn restore_key(&mut self, index: u64, id: KeyId, key: &AccessKey, per_minute: Option<u32>) -> Outcome {
        key.check().map_err(|fault| rejected(AccessRejection::Bad(fault)))?;
        let ends: Vec<bool> = key.secrets.iter().map(|secret| secret.ends_at_ms.is_some()).collect();
        if !matches!(ends[..], [false] | [true, false]) {
            return Err(rejected(AccessRejection::Bad(
                "a key has one secret, and at most one that it replaced".into(),
            )));
        }
        if !self.keys.contains_key(&id) {
            if self.revoked_keys.covers(id, key.created_at_ms) {
                // Routers of release 0.6.0 could not decode a new variant.
                return Err(rejected(AccessRejection::Bad("the key was revoked, and cannot be restored".into())));
            }
            self.insert_key(index, id, key)?;
            self.key_limits.extend(per_minute.map(|limit| (id, limit)));
        }
        Ok(Reply::Done)
    }

    fn insert_key(&mut self, index: u64, id: KeyId, key: &AccessKey) -> Outcome {
        if self.keys.len() >= ACCESS_KEYS_MAX {
            return Err(rejected(AccessRejection::TooMany(ACCESS_KEYS_MAX)));
        }
        self.keys.insert(id, key.clone());
        self.keys_changed_at = index;
        Ok(Reply::Done)
    }

    /// Replaces the key's current secret. A secret left from an earlier rotation is dropped immediately, so a key never
    /// has more than two.
    fn rotate_key(&mut self, index: u64, id: KeyId, hash: SecretHash, old_ends_at_ms: u64) -> Outcome {
        let key = self.keys.get_mut(&id).ok_or_else(|| rejected(AccessRejection::Unknown))?;
        key.secrets.retain(|secret| secret.ends_at_ms.is_none());
        for secret in &mut key.secrets {
            secret.ends_at_ms = Some(old_ends_at_ms);
        }
        key.secrets.push(KeySecret { hash, ends_at_ms: None });
        self.keys_changed_at = index;
        Ok(Reply::Done)
    }

    fn revoke_key(&mut self, index: u64, id: KeyId) -> Outcome {
        let key = self.keys.remove(&id).ok_or_else(|| rejected(AccessRejection::Unknown))?;
        if self.level >= FeatureLevel::REVOKED_KEYS {
            self.revoked_keys.insert(id, key.created_at_ms);
        }
        self.key_limits.remove(&id);
        self.keys_changed_at = index;
        Ok(Reply::Done)
    }

    /// Remembers the keys that were revoked before an upgrade, as far as the audit log has them.
    pub(super) fn note_audited_revocations(&mut self) {
        let entries = self.audit.page(u64::MAX, usize::MAX);
        for entry in entries.iter().filter(|entry| entry.action == "key.revoke" && entry.refusal.is_none()) {
            let id = u64::from_str_radix(&entry.subject, 16).ok().map(KeyId);
            if let Some(id) = id.filter(|id| !self.keys.contains_key(id)) {
                self.revoked_keys.insert(id, entry.caller.at_ms);
            }
        }
    }

    /// Updates the keys' last-use times, skipping keys that have been revoked. No permission changes, so
    /// `keys_changed_at` stays the same.
    fn note_key_uses(&mut self, uses: &[(KeyId, u64)]) -> Reply {
        for (id, at_ms) in uses {
            if let Some(key) = self.keys.get_mut(id) {
                key.last_used_ms = key.last_used_ms.max(Some(*at_ms));
            }
        }
        Reply::Done
    }
}

fn rejected(rejection: AccessRejection) -> Rejection {
    Rejection::Access(rejection)
}
