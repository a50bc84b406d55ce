//! Tells how to follow advice that needs a restart, and whether even a rolling restart would fail requests. A plain
//! `docker compose up` would restart all nodes at once, and so empty the cache.

use super::{CheckResult, Status};
use crate::settings::VARIABLES;

const NOTE: &str = "to change a variable or a release, restart one node at a time, because items can be lost if all stop at once. \
                    With Compose, edit .env and run `deploy/cluster apply` instead of `up`";

/// Ends the report with a note on rolling restarts, if any finding may lead to a restart.
pub(super) fn add_note(places: &mut [CheckResult]) {
    let is_needed =
        places.iter().flat_map(|place| place.changes.iter().chain(&place.notes)).any(|text| may_restart(text));
    if let Some(last) = places.last_mut().filter(|_| is_needed) {
        last.notes.push(NOTE.to_owned());
    }
}

/// Returns a note for each property of the cluster that makes a planned restart fail requests.
pub(super) fn interruptions(status: &Status) -> Vec<String> {
    let mut notes = Vec::new();
    let (nodes, needed) = (status.nodes.len(), usize::from(status.settings.min_in_sync));
    if nodes == 2 {
        let note = "only one of two nodes can vote, so all requests fail if that one crashes, and its restart can pause them; a third node avoids that";
        notes.push(note.to_owned());
    }
    let replicas = usize::from(status.settings.replication_factor).min(nodes);
    if needed > 1 && needed >= replicas {
        let more = needed + 1;
        let nodes = if nodes < more { format!(" on {more} nodes") } else { String::new() };
        notes.push(format!(
            "min_in_sync is {needed} and each range has {replicas} replicas, so writes fail while any node restarts or is down; \
             {more} replicas{nodes}, or a lower min_in_sync, avoid that"
        ));
    }
    notes
}

/// Returns whether a finding names a variable, which is read only at the start, or asks for a restart or an upgrade.
fn may_restart(finding: &str) -> bool {
    let mut words = finding.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.any(|word| VARIABLES.iter().any(|variable| variable.name == word))
        || ["restart the", "upgrade the"].iter().any(|advice| finding.contains(advice))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::cluster::samples::STATUS;

    #[test]
    fn two_nodes_and_writes_that_need_every_replica_are_noted() {
        for (nodes, replicas, min_in_sync, expected) in [
            (2, 2, 1, Some("a third node")),
            (3, 2, 2, Some("3 replicas, or a lower min_in_sync")),
            (3, 5, 3, Some("each range has 3 replicas")),
            (3, 5, 3, Some("4 replicas on 4 nodes")),
            (1, 2, 1, None),
            (3, 1, 1, None),
            (3, 2, 1, None),
            (3, 3, 2, None),
        ] {
            let mut status: Status = serde_json::from_str(STATUS).unwrap();
            status.nodes.resize(nodes, status.nodes[0].clone());
            (status.settings.replication_factor, status.settings.min_in_sync) = (replicas, min_in_sync);
            let notes = interruptions(&status);
            assert_eq!(notes.len(), usize::from(expected.is_some()), "{notes:?}");
            assert!(expected.is_none_or(|words| notes[0].contains(words)), "{notes:?}");
        }
    }

    #[test]
    fn only_findings_that_may_lead_to_a_restart_get_the_note() {
        for (finding, is_noted) in [
            ("To keep the present value, set CACHE_MAX_ITEMS=7", true),
            ("Raise RINGHOLD_STOP_TIMEOUT (with Helm, node.terminationGracePeriodSeconds)", true),
            ("versions differ: 0.3.0, 0.4.0; upgrade the older ones", true),
            ("Set max_memory to at most 7, or restart the node with more memory", true),
            ("put a new one in its place, which needs no restart", false),
            ("its clock is 9 s behind the one here", false),
        ] {
            let change = CheckResult { changes: vec![finding.to_owned()], ..CheckResult::default() };
            let note = CheckResult { notes: vec![finding.to_owned()], ..CheckResult::default() };
            for found in [change, note] {
                let mut places = [found, CheckResult::default()];
                add_note(&mut places);
                assert_eq!(places[1].notes == [NOTE], is_noted, "{finding}");
                assert!(places[1].changes.is_empty(), "the note must not change the exit code");
            }
        }
    }
}
