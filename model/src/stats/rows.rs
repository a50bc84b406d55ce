//! Short lists of counters that are sorted by a unique key, such as the usage of each prefix.
//!
//! They are plain vectors, because `BTreeMap` would compile separate tree and sort code for each type of counter.

use std::cmp::Reverse;

/// Returns the counters of `key` in the sorted `rows`, inserting zeroed counters if the key is missing.
pub(super) fn entry<K: Ord, V: Default>(rows: &mut Vec<(K, V)>, key: K) -> &mut V {
    let at = rows.partition_point(|(other, _)| *other < key);
    if rows.get(at).is_none_or(|(other, _)| *other != key) {
        rows.insert(at, (key, V::default()));
    }
    &mut rows[at].1
}

/// Adds the counters of `other` to those with the same key in `rows`, and leaves `rows` sorted by key.
pub(super) fn merge<K: Ord + Clone, V: Default + Copy>(rows: &mut Vec<(K, V)>, other: &[(K, V)], add: fn(&mut V, V)) {
    for (key, counters) in std::mem::take(rows) {
        *entry(rows, key) = counters;
    }
    for (key, counters) in other {
        add(entry(rows, key.clone()), *counters);
    }
}

/// Keeps the `rows_max` prefixes with the highest `weight`, sorted by prefix, and returns the counters of the dropped
/// prefixes. On a tie, the prefix that sorts first is kept.
pub(super) fn keep_heaviest<V: Default + Copy>(
    rows: &mut Vec<(Option<String>, V)>,
    rows_max: usize,
    weight: fn(&V) -> u64,
) -> Vec<V> {
    if rows.len() <= rows_max {
        return Vec::new();
    }
    let all = std::mem::take(rows);
    let mut ranking: Vec<_> =
        all.iter().enumerate().map(|(at, (prefix, counters))| (Reverse(weight(counters)), prefix, at)).collect();
    ranking.sort_unstable();
    let (kept, dropped) = ranking.split_at(rows_max);
    for &(_, prefix, at) in kept {
        *entry(rows, prefix.clone()) = all[at].1;
    }
    dropped.iter().map(|&(_, _, at)| all[at].1).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(counts: &[(&str, u64)]) -> Vec<(Option<String>, u64)> {
        counts.iter().map(|(prefix, count)| (Some((*prefix).to_owned()), *count)).collect()
    }

    #[test]
    fn merging_adds_equal_keys_and_sorts_the_rows() {
        let mut merged = rows(&[("c", 1), ("a", 2)]);
        merge(&mut merged, &rows(&[("b", 4), ("c", 8)]), |sum, count| *sum += count);
        assert_eq!(merged, rows(&[("a", 2), ("b", 4), ("c", 9)]));
    }

    #[test]
    fn the_heaviest_rows_are_kept_and_the_lower_prefix_wins_a_tie() {
        let mut kept = rows(&[("a", 1), ("b", 5), ("c", 5), ("d", 9)]);
        assert_eq!(keep_heaviest(&mut kept, 2, |count| *count), [5, 1]);
        assert_eq!(kept, rows(&[("b", 5), ("d", 9)]));
    }
}
