//! The bounds that requests are checked against.

pub use ringhold_model::limits::{LEASE_S_MAX, Limits, WAIT_MS_MAX};

/// Longest pattern, in bytes.
pub const PATTERN_BYTES_MAX: usize = 1_024;
/// Most keys on one page of a listing.
pub const PAGE_KEYS_MAX: u32 = 1_000;
/// Keys on a page when the request does not say.
pub const PAGE_KEYS_DEFAULT: u32 = 100;
/// Deepest page by `offset`: every node sorts and returns that many keys; a cursor walk has no such bound.
pub const OFFSET_MAX: u32 = 100_000;

/// Hot keys that are told when the request does not say.
pub const HOT_KEYS_DEFAULT: u32 = 20;
/// Most hot keys that are told.
pub const HOT_KEYS_MAX: u32 = 500;
/// Prefixes that are told apart when the request does not say.
pub const PREFIXES_DEFAULT: u32 = 20;
/// Most prefixes that are told apart; each node tells as many.
pub const PREFIXES_MAX: u32 = 256;
