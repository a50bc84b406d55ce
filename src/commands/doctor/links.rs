//! Describes the links between the nodes: their round trips, the nodes that are far from most others, and broken links.

use std::collections::BTreeMap;

/// A node is named if its round trip to most others exceeds both this many milliseconds and this multiple of the fastest.
const DISTANT_MS: f64 = 15.0;
const DISTANT_FACTOR: f64 = 4.0;

/// Returns the notes about the links between running nodes. Each link has its two nodes and its round trip in milliseconds.
pub(super) fn notes(links: impl Iterator<Item = (u64, u64, Option<f64>)>) -> Vec<String> {
    let (mut by_node, mut notes) = (BTreeMap::<u64, Vec<f64>>::new(), Vec::new());
    for (from, to, round_trip_ms) in links {
        match round_trip_ms {
            Some(ms) => by_node.entry(to).or_default().push(ms),
            None => notes.push(format!(
                "node {to} is running, but unreachable from node {from}; if that lasts, check the network between them"
            )),
        }
    }
    let all = || by_node.values().flatten().copied();
    let Some((fastest, slowest)) = all().reduce(f64::min).zip(all().reduce(f64::max)) else { return notes };
    notes.push(format!("round trips between the nodes take {fastest:.1} to {slowest:.1} ms"));
    for (node, mut round_trips) in by_node {
        round_trips.sort_by(f64::total_cmp);
        let median = round_trips[(round_trips.len() - 1) / 2];
        if median > DISTANT_MS.max(fastest * DISTANT_FACTOR) {
            let unit = 10_f64.powf(median.log10().floor());
            notes.push(format!(
                "a round trip to node {node} takes about {:.0} ms, and every write to its ranges waits for one; check its network \
                 for distance or packet loss, and its machine's load", (median / unit).round() * unit));
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_three(round_trip_ms: impl Fn(u64, u64) -> Option<f64>) -> Vec<String> {
        notes(
            [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)]
                .into_iter()
                .map(|(from, to)| (from, to, round_trip_ms(from, to))),
        )
    }

    #[test]
    fn only_a_node_that_is_further_away_than_the_others_is_named() {
        assert_eq!(of_three(|_, _| Some(40.0)), ["round trips between the nodes take 40.0 to 40.0 ms"]);
        let notes = of_three(|from, to| Some(if from.max(to) == 3 { 203.0 } else { 0.3 }));
        assert!(
            matches!(&notes[..], [_, note] if note.starts_with("a round trip to node 3 takes about 200 ms")),
            "{notes:?}"
        );
    }

    #[test]
    fn a_broken_link_names_both_ends() {
        let notes = of_three(|from, to| ((from, to) != (1, 2)).then_some(0.3));
        assert!(notes[0].starts_with("node 2 is running, but unreachable from node 1"), "{notes:?}");
    }
}
