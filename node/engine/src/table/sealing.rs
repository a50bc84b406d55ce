//! A space's compression and encryption settings, and its compression statistics.
//!
//! A value is sealed when it is written and unsealed when it is read. Replication, moves and TTL changes leave its
//! bytes unchanged.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use ringhold_model::config::CacheConfig;

use crate::seal::Wants;

/// How new values of a space are compressed and encrypted.
#[derive(Clone, Debug)]
pub struct Sealing {
    /// The sealing that the space's configuration asks for.
    pub wants: Wants,
    sizes: Arc<Sizes>,
}

/// The total bytes of the values that were written with compression on, before and after sealing. All views of a space
/// share these counters, which are only statistics and use relaxed ordering.
#[derive(Debug, Default)]
struct Sizes {
    plain: AtomicU64,
    kept: AtomicU64,
}

impl Sealing {
    /// Takes the settings from a new configuration, and keeps the counters of the `known` one.
    pub(crate) fn new(config: &CacheConfig, known: Option<&Self>) -> Self {
        let wants = Wants { compression: config.compression_enabled, encryption: config.encryption_enabled };
        Self { wants, sizes: known.map_or_else(Arc::default, |known| known.sizes.clone()) }
    }

    /// Counts a written value of `plain` bytes that is stored in `kept` bytes.
    #[inline]
    pub fn note(&self, plain: usize, kept: usize) {
        if self.wants.compression {
            self.sizes.plain.fetch_add(plain as u64, Relaxed);
            self.sizes.kept.fetch_add(kept as u64, Relaxed);
        }
    }

    /// Returns the original and the stored bytes of all values that were written with compression on.
    pub(crate) fn sizes(&self) -> (u64, u64) {
        (self.sizes.plain.load(Relaxed), self.sizes.kept.load(Relaxed))
    }
}
