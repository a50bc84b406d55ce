//! Merges histograms and computes their quantiles.

use crate::wire::HistogramParts;

impl HistogramParts {
    /// Adds the counts of `other`. The result is sorted by value, with no duplicate values and no zero counts.
    pub fn add(&mut self, other: &Self) {
        self.0.extend_from_slice(&other.0);
        self.0.sort_unstable();
        self.0.dedup_by(|next, kept| {
            let is_same = next.0 == kept.0;
            if is_same {
                kept.1 = kept.1.saturating_add(next.1);
            }
            is_same
        });
        self.0.retain(|(_, count)| *count > 0);
    }

    /// Returns the counts that were added since `earlier`, which is an earlier snapshot of the same histogram.
    pub fn since(&self, earlier: &Self) -> Self {
        let before =
            |value| earlier.0.binary_search_by_key(&value, |(known, _)| *known).map_or(0, |at| earlier.0[at].1);
        let newer = self.0.iter().map(|(value, count)| (*value, count.saturating_sub(before(*value))));
        Self(newer.filter(|(_, count)| *count > 0).collect())
    }

    /// Returns the number of recorded values.
    pub fn total(&self) -> u64 {
        self.0.iter().fold(0, |total, (_, count)| total.saturating_add(*count))
    }

    /// Returns the quantile at `per_mille` thousandths by the nearest-rank method, or `None` if the histogram is empty.
    ///
    /// 0 gives the minimum, 500 the median, and 1,000 or more the maximum. The rank is computed with integers to avoid
    /// rounding errors.
    pub fn quantile(&self, per_mille: u32) -> Option<u64> {
        let mut sorted: Vec<_> = self.0.iter().copied().filter(|(_, count)| *count > 0).collect();
        sorted.sort_unstable();
        let total: u128 = sorted.iter().map(|(_, count)| u128::from(*count)).sum();
        let rank = (total * u128::from(per_mille.min(1_000))).div_ceil(1_000).max(1);
        let mut seen = 0;
        let reaches_rank = |(_, count): &&(u64, u64)| {
            seen += u128::from(*count);
            seen >= rank
        };
        sorted.iter().find(reaches_rank).map(|(value, _)| *value)
    }
}
