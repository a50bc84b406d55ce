//! The rate and composition of a load.

use std::time::Duration;

use ringhold_model::{
    ids::NamespaceId,
    key::{key_hash, range_of},
};

/// The options of a load.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of requests per second, regardless of how fast responses arrive.
    pub rate: u32,
    /// The maximum number of requests in flight. Requests beyond it are skipped and counted.
    pub outstanding_max: usize,
    /// The number of registers, which are keys with one writer at a time.
    pub registers: usize,
    /// The number of hot registers, which together receive half of the requests to registers.
    pub hot: usize,
    /// The number of keys that are incremented.
    pub counters: usize,
    /// Size of a register's value, in bytes.
    pub value_bytes: usize,
    /// The share of each kind of request.
    pub mix: Mix,
    /// The timeout of each request.
    pub timeout: Duration,
    /// The seed of the random choice of operations.
    pub seed: u64,
    /// Whether the cache is expected to evict items. If so, any miss is valid, but hits are still checked.
    pub evicts: bool,
    /// The prefix of all keys, which keeps several loads apart.
    pub prefix: &'static str,
}

/// The shares of the kinds of requests, in percent. The remainder are sets and deletes of registers.
#[derive(Clone, Copy, Debug)]
pub struct Mix {
    /// Reads of registers.
    pub reads: u32,
    /// Increments and reads of counters, half each.
    pub counts: u32,
    /// The percentage of requests for keys that clients race to create. Half are `if_absent` writes, three per key, and
    /// half are reads.
    pub races: u32,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            rate: 1_000,
            outstanding_max: 400,
            registers: 20_000,
            hot: 500,
            counters: 20,
            value_bytes: 40,
            mix: Mix { reads: 60, counts: 10, races: 6 },
            timeout: Duration::from_secs(8),
            seed: 1,
            evicts: false,
            prefix: "",
        }
    }
}

/// The mapping from keys to ranges.
#[derive(Clone, Copy, Debug)]
pub struct Placement {
    /// The cluster's seed for hashing keys.
    pub hash_seed: u64,
    /// The namespace of the keys.
    pub namespace: NamespaceId,
    /// The base-2 logarithm of the number of ranges.
    pub range_bits: u8,
}

impl Placement {
    /// Returns the number of ranges.
    pub fn ranges(&self) -> usize {
        1 << self.range_bits
    }

    /// Returns the range that a key belongs to.
    pub fn range_of(&self, key: &str) -> usize {
        range_of(key_hash(self.hash_seed, self.namespace, key), self.range_bits).0.into()
    }
}
