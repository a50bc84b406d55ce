//! A space's compression and encryption settings, and its compression statistics.
//!
//! A value is sealed when it is written and unsealed when it is read. Replication, moves and TTL changes leave its
//! bytes unchanged.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use ringhold_model::{Generation, config::CacheConfig};

use super::dictionaries::CurrentDictionary;
use crate::seal::{Dictionary, Wants};

/// How new values of a space are compressed and encrypted.
#[derive(Clone, Debug)]
pub struct Sealing {
    /// The sealing that the space's configuration asks for.
    pub wants: Wants,
    /// Present while the space compresses its values in memory with a dictionary.
    pub(crate) dictionary: Option<Arc<CurrentDictionary>>,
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
    /// Takes the settings from a new configuration, and keeps the counters of the `known` one. `dictionary_for` is the
    /// space's generation if it uses dictionaries. A known dictionary of another generation is retired.
    pub(crate) fn new(config: &CacheConfig, dictionary_for: Option<Generation>, known: Option<&Self>) -> Self {
        let mut dictionary = known.and_then(|known| known.dictionary.clone());
        if let Some(outdated) = dictionary.take_if(|current| Some(current.generation) != dictionary_for) {
            outdated.retire();
        }
        let dictionary = dictionary.or_else(|| dictionary_for.map(CurrentDictionary::new).map(Arc::new));
        let wants = Wants { compression: config.compression_enabled, encryption: config.encryption_enabled };
        Self { wants, dictionary, sizes: known.map_or_else(Arc::default, |known| known.sizes.clone()) }
    }

    /// Makes a dictionary the current one if it is newer, and returns whether it did. The first one restarts the counters,
    /// because the values that were written before are counted again when they are compressed with it.
    pub(crate) fn adopt(&self, dictionary: &Arc<Dictionary>) -> bool {
        let Some(current) = &self.dictionary else { return false };
        let (is_first, is_adopted) = (current.label().is_none(), current.adopt(dictionary));
        if is_first && is_adopted {
            self.sizes.plain.store(0, Relaxed);
            self.sizes.kept.store(0, Relaxed);
        }
        is_adopted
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
