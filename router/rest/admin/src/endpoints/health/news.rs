//! Turns the nodes' findings into the sentences of the health report. The report is public, so no sentence names a
//! key or a caller, and only those for administrators name a namespace.

use std::cmp::Reverse;

use ringhold_model::{
    cluster::{ClusterState, RecentLoss},
    config::Backend,
};
use ringhold_router_core::cache::Findings;

use crate::endpoints::stats::reads::drop_sentence;

/// The most drops of the hit ratio that an administrator's report names.
const DROPS_NAMED_MAX: usize = 5;

/// Returns a warning if ranges were lost recently. `ranges` is the cluster's number of ranges. The nodes know the times
/// of the losses since they started, and the cluster state has `recorded` the earlier ones too.
pub(super) fn loss_warning(
    findings: &Findings,
    recorded: Option<RecentLoss>,
    ranges: usize,
    now_ms: u64,
) -> Option<String> {
    let mut losses = findings.losses();
    losses.retain(|at_ms| at_ms + RecentLoss::REPORTED_MS > now_ms);
    let count = losses.len().max(recorded.map_or(0, |loss| ranges.min(loss.resets as usize)));
    let minutes = losses.iter().max().map(|at_ms| now_ms.saturating_sub(*at_ms) / 60_000);
    let when = minutes.map(|minutes| format!(", most recently {minutes} min ago")).unwrap_or_default();
    (count > 0).then(|| {
        format!(
            "items were lost: {count} of {ranges} ranges had no replica left and were reset to empty{when}. \
             Stored items are loaded again, except those on the disk (`file`, SQLite) of a node that did not return in time. \
             See docs/operate/troubleshooting.md, \"Items were lost\"; this warning ends after 15 minutes"
        )
    })
}

/// Returns a note if the hit ratio has dropped sharply in any namespace. It describes the one with the most recent misses.
pub(super) fn drop_note(findings: &Findings) -> Option<String> {
    let reads = findings.reads();
    let worst = reads.values().filter(|sums| sums.sharp_drop().is_some()).max_by_key(|sums| sums.recent.1)?;
    Some(format!("in one namespace, {}; an administrator's `ringhold doctor` names it", drop_sentence(worst)?))
}

/// Returns the notes that an administrator gets instead of [`drop_note`]. The drop with the most recent misses comes first.
pub(super) fn named_drop_notes(findings: &Findings, state: &ClusterState) -> Vec<String> {
    let mut reads = Vec::from_iter(findings.reads());
    reads.sort_by_key(|(_, sums)| Reverse(sums.recent.1));
    let notes = reads.iter().filter_map(|((id, backend), sums)| {
        let (sentence, name) = (drop_sentence(sums)?, &state.namespaces.get(id)?.name);
        let is_default = *backend == state.default_backend.unwrap_or(Backend::Memory);
        let flag = if is_default { String::new() } else { format!(" --backend {backend}") };
        Some(format!(
            "in the namespace {name}, {sentence}; `ringhold -n {name} stats{flag}` shows the causes of its misses"
        ))
    });
    let mut notes: Vec<_> = notes.collect();
    if let Some(more @ 1..) = notes.len().checked_sub(DROPS_NAMED_MAX) {
        notes.truncate(DROPS_NAMED_MAX);
        notes.push(format!(
            "the hit ratio has dropped in {more} more places; `ringhold cluster namespaces` compares all namespaces"
        ));
    }
    notes
}

#[cfg(test)]
mod tests {
    use ringhold_model::{
        NamespaceId, NodeId, RangeId,
        cluster::{Command, Seed},
        config::CacheConfig,
        ids::ClusterId,
        wire::{Diagnosis, MissCounts, SpaceReads},
    };

    use super::*;

    #[test]
    fn a_loss_is_counted_once_per_range_and_for_a_quarter_of_an_hour() {
        let node = |losses: &[(u16, u64)]| {
            let losses = losses.iter().map(|(range, minute)| (RangeId(*range), minute * 60_000)).collect();
            (NodeId(1), Diagnosis { losses, ..Diagnosis::default() })
        };
        let findings = Findings(vec![node(&[(1, 2), (2, 10), (3, 12)]), node(&[(3, 12)])]);
        let warning = loss_warning(&findings, None, 8, 20 * 60_000).unwrap();
        assert!(warning.contains("2 of 8 ranges") && warning.contains("8 min ago"), "{warning}");
        assert!(warning.contains("of a node that did not return in time"), "{warning}");
        assert_eq!(loss_warning(&findings, None, 8, 27 * 60_000), None);
    }

    #[test]
    fn a_drop_in_a_small_namespace_is_not_hidden_by_a_large_one() {
        let space = |id, recent, earlier| SpaceReads {
            namespace: NamespaceId(id),
            backend: Backend::Memory,
            misses: MissCounts::default(),
            recent,
            earlier,
        };
        let node = |spaces| Findings(vec![(NodeId(1), Diagnosis { spaces, ..Diagnosis::default() })]);
        let steady = space(100, (900_000, 100_000), (9_000_000, 1_000_000));
        assert_eq!(drop_note(&node(vec![steady.clone()])), None);
        let seeds = vec![Seed { id: NodeId(1), birth: 1, addresses: Default::default() }];
        let (config, default_backend) = (CacheConfig::default(), Backend::Memory);
        let form = Command::Form { cluster: ClusterId(1), hash_seed: 1, range_bits: 1, seeds, config, default_backend };
        let state = ClusterState::default().preview(&[form, Command::CreateNamespace { name: "shop".into() }]).unwrap();
        let findings = node(vec![steady, space(state.namespace_id("shop").unwrap().0, (570, 430), (870, 130))]);
        let note = drop_note(&findings).unwrap();
        assert!(note.contains("from 87 %") && note.contains("to 57 %") && !note.contains("shop"), "{note}");
        let named = named_drop_notes(&findings, &state);
        assert!(named.len() == 1 && named[0].contains("`ringhold -n shop stats`"), "{named:?}");
    }
}
