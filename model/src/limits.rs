//! The size and time limits that requests of every protocol are checked against.

use crate::key::METADATA_BYTES_MAX;

/// Longest time that one caller may take to load what is missing, in seconds.
pub const LEASE_S_MAX: u64 = 3_600;
/// Longest wait of the others, in milliseconds.
pub const WAIT_MS_MAX: u64 = 60_000;

/// The limits that settings can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Longest key in bytes (`CACHE_MAX_KEY_LENGTH`).
    pub key_bytes: usize,
    /// Largest value in bytes, without insignificant whitespace (`CACHE_MAX_VALUE_SIZE`).
    pub value_bytes: usize,
    /// Most items in a batch (`CACHE_MAX_BATCH_SIZE`).
    pub batch_items: usize,
    /// Largest request body in bytes (`CACHE_MAX_BODY_SIZE`); import is bounded per item instead.
    pub body_bytes: usize,
    /// Longest TTL in seconds (`CACHE_MAX_TTL`).
    pub ttl_seconds: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            key_bytes: 250,
            value_bytes: 1_048_576,
            batch_items: 1_000,
            body_bytes: 8_388_608,
            ttl_seconds: 315_360_000,
        }
    }
}

impl Limits {
    /// Largest item of an import in bytes of JSON text: value, metadata and key (escaped, twice), and room for
    /// indentation.
    pub const fn item_bytes(&self) -> usize {
        2 * (self.value_bytes + METADATA_BYTES_MAX) + 12 * self.key_bytes + 4_096
    }
}
