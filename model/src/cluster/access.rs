//! API keys in the replicated state: their names, their permissions and the hashes of their secrets.
//!
//! The state never contains a secret. The hash is enough to verify one, and secrets are too long to be found by brute
//! force.

use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{ids::KeyId, key::is_namespace, pattern::PATTERN_BYTES_MAX};

/// The maximum number of API keys in a cluster. Routers hold all keys, and receive them with every change of the state.
pub const ACCESS_KEYS_MAX: usize = 1_000;
/// The maximum length of an API key's name, in bytes.
pub const ACCESS_NAME_BYTES_MAX: usize = 256;
/// The maximum number of entries in an API key's list of allowed namespaces, and also in its list of allowed key
/// patterns.
pub const ACCESS_BOUNDS_MAX: usize = 100;

/// The permissions of an API key. `admin` includes `read` and `write`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scopes {
    /// Allows reading items and statistics.
    pub read: bool,
    /// Allows changing items.
    pub write: bool,
    /// Allows managing the configuration, the cluster, namespaces and API keys.
    pub admin: bool,
}

/// The SHA-256 hash of an API key's secret.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretHash(pub [u8; 32]);

impl fmt::Debug for SecretHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretHash")
    }
}

/// One secret that is accepted for an API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySecret {
    /// The hash of the secret.
    pub hash: SecretHash,
    /// The Unix time in milliseconds at which a replaced secret expires. `None` for the current secret.
    pub ends_at_ms: Option<u64>,
}

/// An API key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessKey {
    /// A human-readable name.
    pub name: String,
    /// The key's permissions.
    pub scopes: Scopes,
    /// The names of the namespaces that the key may access, which need not exist yet. An empty list allows all
    /// namespaces.
    pub namespaces: Vec<String>,
    /// Glob patterns of the cache keys that the API key may access. An empty list allows all cache keys.
    pub patterns: Vec<String>,
    /// The Unix time in milliseconds at which the key was created.
    pub created_at_ms: u64,
    /// The Unix time in milliseconds at which the key expires, or `None` if it never does.
    pub expires_at_ms: Option<u64>,
    /// The Unix time in milliseconds of the key's last use, accurate to about a minute.
    pub last_used_ms: Option<u64>,
    /// The secret that was last replaced, if any, followed by the current secret.
    pub secrets: Vec<KeySecret>,
}

/// A command that changes the API keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessCommand {
    /// Creates an API key.
    Put {
        /// The id of the new key, chosen by the router.
        id: KeyId,
        /// The key's name, permissions and secret.
        key: AccessKey,
    },
    /// Replaces an API key's secret. The old secret stays valid for a grace period.
    Rotate {
        /// The key to rotate.
        id: KeyId,
        /// The hash of the new secret.
        hash: SecretHash,
        /// The Unix time in milliseconds at which the old secret expires.
        old_ends_at_ms: u64,
    },
    /// Deletes an API key.
    Revoke {
        /// The key to delete.
        id: KeyId,
    },
    /// Records when API keys were last used.
    NoteUses {
        /// Each used key, with the Unix time of its last use in milliseconds.
        uses: Vec<(KeyId, u64)>,
    },
    /// Creates an API key that has its own rate limit.
    PutLimited {
        /// The id of the new key, chosen by the router.
        id: KeyId,
        /// The key's name, permissions and secret.
        key: AccessKey,
        /// The limit in requests per minute across the cluster, or 0 for no limit.
        per_minute: u32,
    },
    /// Restores an API key from a backup, with all its secrets. An existing key with this id stays unchanged, so that a
    /// secret which was rotated away does not become valid again. A key that was revoked is rejected.
    Restore {
        /// The key's original id.
        id: KeyId,
        /// The key's name, permissions and secrets.
        key: AccessKey,
        /// The key's own rate limit in requests per minute, if it has one.
        per_minute: Option<u32>,
    },
}

/// The reason why an [`AccessCommand`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum AccessRejection {
    /// No API key has this id.
    #[error("no such key")]
    Unknown,
    /// The key is invalid, or its id is already in use. The string gives the reason.
    #[error("{0}")]
    Bad(String),
    /// The cluster already has the maximum number of API keys.
    #[error("the cluster has {0} API keys, which is the maximum; revoke one first")]
    TooMany(usize),
}

impl AccessKey {
    /// Validates the name, scopes, namespaces and patterns, and returns a message for the first problem.
    pub fn check(&self) -> Result<(), String> {
        let Self { name, scopes, namespaces, patterns, .. } = self;
        if name.is_empty() || name.len() > ACCESS_NAME_BYTES_MAX || name.chars().any(char::is_control) {
            return Err(format!("an API key's name has 1 to {ACCESS_NAME_BYTES_MAX} bytes and no control characters"));
        }
        if *scopes == Scopes::default() {
            return Err("an API key needs at least one scope".into());
        }
        if namespaces.len() > ACCESS_BOUNDS_MAX || patterns.len() > ACCESS_BOUNDS_MAX {
            return Err(format!(
                "an API key can be limited to at most {ACCESS_BOUNDS_MAX} namespaces and {ACCESS_BOUNDS_MAX} patterns"
            ));
        }
        if !namespaces.iter().all(|name| is_namespace(name)) {
            return Err("a namespace is named by 1 to 64 letters, digits, dots, dashes or underscores".into());
        }
        if !patterns.iter().all(|pattern| (1..=PATTERN_BYTES_MAX).contains(&pattern.len())) {
            return Err(format!("a pattern has 1 to {PATTERN_BYTES_MAX} bytes"));
        }
        if scopes.admin && !(namespaces.is_empty() && patterns.is_empty()) {
            return Err(
                "the scope admin applies to the whole cluster, so such an API key cannot be limited to namespaces or patterns".into()
            );
        }
        Ok(())
    }
}
