//! The limits and defaults of request parameters.

pub use ringhold_model::limits::{LEASE_S_MAX, Limits, WAIT_MS_MAX};

/// The maximum length of a key pattern, in bytes.
pub(crate) const PATTERN_BYTES_MAX: usize = 1_024;
/// The maximum number of keys on one page of a listing.
pub const PAGE_KEYS_MAX: u32 = 1_000;
/// The default number of keys on one page of a listing.
pub const PAGE_KEYS_DEFAULT: u32 = 100;
/// The maximum `offset` of a listing, because every node sorts and returns that many keys. A scan by cursor has no such
/// limit.
pub(crate) const OFFSET_MAX: u32 = 100_000;

/// The default number of hot keys in a response.
pub const HOT_KEYS_DEFAULT: u32 = 20;
/// The maximum number of hot keys in a response.
pub const HOT_KEYS_MAX: u32 = 500;
/// The default number of key prefixes in an analytics response.
pub const PREFIXES_DEFAULT: u32 = 20;
/// The maximum number of key prefixes in an analytics response. Each node reports at most this many.
pub const PREFIXES_MAX: u32 = 256;
