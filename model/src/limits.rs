//! The size and time limits that requests of every protocol are checked against.

use crate::key::METADATA_BYTES_MAX;

/// The maximum duration of a claim on a missing value, in seconds. The REST API calls a claim a lease.
pub const LEASE_S_MAX: u64 = 3_600;
/// The maximum time for which a client may wait for another client's claim to end, in milliseconds.
pub const WAIT_MS_MAX: u64 = 60_000;

/// The request limits that are configurable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum length of a key, in bytes (`CACHE_MAX_KEY_LENGTH`).
    pub key_bytes: usize,
    /// The maximum size of a value in bytes, not counting insignificant JSON whitespace (`CACHE_MAX_VALUE_SIZE`).
    pub value_bytes: usize,
    /// The maximum number of items in a batch (`CACHE_MAX_BATCH_SIZE`).
    pub batch_items: usize,
    /// The maximum size of a request body, in bytes (`CACHE_MAX_BODY_SIZE`). Imports are limited per item instead.
    pub body_bytes: usize,
    /// The maximum TTL, in seconds (`CACHE_MAX_TTL`).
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
    /// Returns the maximum size of one imported item, in bytes of JSON. It allows for the value, the metadata, two
    /// fully escaped copies of the key, and indentation.
    pub const fn item_bytes(&self) -> usize {
        2 * (self.value_bytes + METADATA_BYTES_MAX) + 12 * self.key_bytes + 4_096
    }
}
