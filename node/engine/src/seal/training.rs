//! Trains the bytes of a dictionary on sample values.

use super::dictionary::DICTIONARY_BYTES_MAX;

/// A dictionary is at most this many times smaller than its samples. A larger one would mostly memorise them.
const SAMPLE_BYTES_PER_BYTE: usize = 8;
/// The size of the smallest dictionary, which leaves some room beside zstd's entropy tables.
const DICTIONARY_BYTES_MIN: usize = 1 << 10;

/// Returns a dictionary of at most about `bytes_max` bytes, or `None` if zstd finds too little to learn from. It takes
/// about a tenth of a second per megabyte of samples, and the same samples always give the same result.
pub(crate) fn train(samples: &[Vec<u8>], bytes_max: usize) -> Option<Vec<u8>> {
    let sample_bytes: usize = samples.iter().map(Vec::len).sum();
    let bytes = (sample_bytes / SAMPLE_BYTES_PER_BYTE).min(bytes_max).clamp(DICTIONARY_BYTES_MIN, DICTIONARY_BYTES_MAX);
    let sizes: Vec<usize> = samples.iter().map(Vec::len).collect();
    zstd::dict::from_continuous(&samples.concat(), &sizes, bytes).ok()
}
