//! The wall time on which a majority of the nodes agrees (decision 42). Leases and elections never use it.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use tokio::time::Instant;

/// The agreed time, as an offset from the monotonic clock, so that no step of this machine's wall clock moves it.
#[derive(Debug)]
pub struct AgreedTime {
    origin: Instant,
    /// The agreed Unix time at `origin` in milliseconds, or 0 while there is none. Only the comparison of clocks writes it.
    offset_ms: AtomicU64,
}

impl Default for AgreedTime {
    fn default() -> Self {
        Self { origin: Instant::now(), offset_ms: AtomicU64::new(0) }
    }
}

impl AgreedTime {
    /// Clocks that are at most this many milliseconds apart agree.
    pub(crate) const TOLERANCE_MS: u64 = 2_000;

    /// Returns the instant that offsets refer to.
    #[inline]
    pub const fn origin(&self) -> Instant {
        self.origin
    }

    /// Returns the offset of this machine's wall clock, or the agreed one if that clock is wrong.
    #[inline]
    pub fn corrected(&self, own_ms: u64) -> u64 {
        let agreed_ms = self.offset_ms.load(Relaxed);
        if agreed_ms.abs_diff(own_ms) <= Self::TOLERANCE_MS || agreed_ms == 0 { own_ms } else { agreed_ms }
    }

    pub(crate) fn set(&self, offset_ms: Option<u64>) {
        self.offset_ms.store(offset_ms.unwrap_or(0), Relaxed);
    }
}

/// Returns the offset on which more than half of `electors` clocks agree, given the `offsets` of those that are known.
pub(crate) fn majority(offsets: &[u64], electors: usize) -> Option<u64> {
    let mut sorted = offsets.to_vec();
    sorted.sort_unstable();
    let spread = |group: &&[u64]| group[group.len() - 1] - group[0];
    let closest = sorted.windows(electors / 2 + 1).min_by_key(spread);
    closest.filter(|group| spread(group) <= AgreedTime::TOLERANCE_MS).map(|group| group[group.len() / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_half_of_all_clocks_must_agree() {
        assert_eq!(majority(&[90_000, 10_000, 10_500], 3), Some(10_500));
        assert_eq!(majority(&[1, 10_000, 12_000], 3), Some(12_000));
        assert_eq!(majority(&[1, 10_000, 12_001], 3), None);
        assert_eq!(majority(&[10_000, 90_000], 2), None);
        assert_eq!(majority(&[10_000, 10_000], 5), None);
    }

    #[test]
    fn only_a_wrong_clock_is_corrected() {
        let time = AgreedTime::default();
        assert_eq!(time.corrected(90_000), 90_000);
        time.set(Some(10_000));
        assert_eq!(
            [7_999, 8_000, 12_000, 90_000].map(|own_ms| time.corrected(own_ms)),
            [10_000, 8_000, 12_000, 10_000]
        );
    }
}
