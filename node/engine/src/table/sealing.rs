//! Values on their way into records and out of them: kept as the config of their space says, and told as they came.
//!
//! Whatever else happens to a record (copies, moves, new times to live) leaves its value's bytes as they are.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use ringhold_model::config::CacheConfig;

use crate::seal::Wants;

/// How the values of a space are kept from now on.
#[derive(Clone, Debug)]
pub struct Sealing {
    /// What the config asks for.
    pub wants: Wants,
    sizes: Arc<Sizes>,
}

/// Bytes of the values that were written while compression was on: before it and after it. Shared by all that is ever known of a
/// space. Relaxed: mere counts.
#[derive(Debug, Default)]
struct Sizes {
    plain: AtomicU64,
    kept: AtomicU64,
}

impl Sealing {
    /// What a new config says, with the counts of the one before.
    pub(crate) fn new(config: &CacheConfig, known: Option<&Self>) -> Self {
        let wants = Wants { compression: config.compression_enabled, encryption: config.encryption_enabled };
        Self { wants, sizes: known.map_or_else(Arc::default, |known| known.sizes.clone()) }
    }

    /// Notes a value of so many bytes that takes so many where it is kept.
    #[inline]
    pub fn note(&self, plain: usize, kept: usize) {
        if self.wants.compression {
            self.sizes.plain.fetch_add(plain as u64, Relaxed);
            self.sizes.kept.fetch_add(kept as u64, Relaxed);
        }
    }

    /// Bytes of the values written while compression was on: as they came, and as they are kept.
    pub(crate) fn sizes(&self) -> (u64, u64) {
        (self.sizes.plain.load(Relaxed), self.sizes.kept.load(Relaxed))
    }
}
