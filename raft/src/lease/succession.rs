//! A new leader's side of rule L6: computes when the leases of earlier leaders have certainly ended.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::NodeId;

use super::margin::leader_duration_ms;

/// A new leader's wait for the leases of earlier leaders, shortened by the voters' reports.
///
/// Waiting one whole lease from the start of the leadership is always enough, because the election came before it.
///
/// The reports allow a shorter wait. An earlier leader granted a lease only after a majority had confirmed it (rule
/// L2), and any two majorities share a voter. So take any majority, and the last time at which one of its voters heard
/// from an earlier leader. Every lease that an earlier leader granted was requested by that time. A voter that has
/// reported is in this leader's term, and confirms no earlier leader any more. The wait therefore uses the majority
/// that has been out of contact the longest.
///
/// That majority must include this node. This node may have been the leader before a restart, in the same term, and the
/// other voters cannot tell the messages of its two incarnations apart.
#[derive(Clone, Debug)]
pub(super) struct Succession {
    me: NodeId,
    /// The voters: one set, or two during joint consensus.
    voters: Vec<BTreeSet<NodeId>>,
    began_ms: u64,
    lease_ms: u64,
    /// For each voter that has reported, the latest time at which it may have heard from an earlier leader.
    last_ms: BTreeMap<NodeId, u64>,
}

impl Succession {
    pub(super) fn new(me: NodeId, voters: Vec<BTreeSet<NodeId>>, began_ms: u64, lease_ms: u64) -> Self {
        Self { me, voters, began_ms, lease_ms, last_ms: BTreeMap::new() }
    }

    /// Records a voter's first report, which arrived at `now_ms`. The voter measured `silent_ms` before that, so the
    /// computed time errs on the late side, which is safe.
    pub(super) fn heard(&mut self, voter: NodeId, now_ms: u64, silent_ms: u64) {
        self.last_ms.entry(voter).or_insert(now_ms.saturating_sub(silent_ms));
    }

    /// Returns the voters that have not reported yet.
    pub(super) fn unheard(&self) -> BTreeSet<NodeId> {
        self.voters.iter().flatten().filter(|id| !self.last_ms.contains_key(id)).copied().collect()
    }

    /// Returns the end of the wait. The wait lasts at least half a lease, so that every live node can find the new
    /// leader: a lease that expired while there was no leader is no evidence that its holder has failed.
    pub(super) fn ends_ms(&self) -> u64 {
        let whole = self.began_ms + leader_duration_ms(self.lease_ms);
        let own = self.last_ms.get(&self.me).copied();
        let last =
            self.voters.iter().map(|set| self.last_of(set)).chain([own]).try_fold(0, |last, of| Some(last.max(of?)));
        let ends = last.map_or(whole, |last| whole.min(last + leader_duration_ms(self.lease_ms)));
        ends.max(self.began_ms + self.lease_ms / 2)
    }

    /// Finds the majority of `set` that has been out of contact with earlier leaders the longest, and returns the time
    /// of its last contact. This node counts towards that majority if it is in `set`, but its own time is left to the
    /// caller. Returns `None` if too few voters have reported.
    fn last_of(&self, set: &BTreeSet<NodeId>) -> Option<u64> {
        let others_needed = set.len() / 2 + 1 - usize::from(set.contains(&self.me));
        let mut others: Vec<u64> =
            set.iter().filter(|id| **id != self.me).filter_map(|id| self.last_ms.get(id)).copied().collect();
        others.sort_unstable();
        match others_needed {
            0 => Some(0),
            needed => others.get(needed - 1).copied(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: u64 = 1_000;

    /// Returns the end of the wait of node 1, which took office at 10,000 ms. `heard` pairs each voter with the time at
    /// which it last heard from an earlier leader.
    fn ends(voters: &[&[u64]], heard: &[(u64, u64)]) -> u64 {
        let voters = voters.iter().map(|set| set.iter().map(|id| NodeId(*id)).collect()).collect();
        let mut wait = Succession::new(NodeId(1), voters, 10_000, LEASE);
        for (voter, last) in heard {
            wait.heard(NodeId(*voter), 10_050, 10_050 - last);
        }
        wait.ends_ms()
    }

    #[test]
    fn the_wait_is_a_lease_after_the_longest_silent_majority_that_includes_the_leader() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let table = [
            ("nobody answered", three, vec![], 11_020),
            ("only itself", three, vec![(1, 9_700)], 11_020),
            ("without itself it is no majority", three, vec![(2, 9_600), (3, 9_600)], 11_020),
            ("a majority", three, vec![(1, 9_700), (2, 9_650)], 10_720),
            ("the more silent of the others counts", three, vec![(1, 9_700), (2, 9_990), (3, 9_600)], 10_720),
            ("its own word counts", three, vec![(1, 9_990), (2, 9_600), (3, 9_600)], 11_010),
            ("time for the living to come", three, vec![(1, 1_000), (2, 1_000)], 10_500),
            ("alone", &[&[1]], vec![(1, 9_900)], 10_920),
            ("five", &[&[1, 2, 3, 4, 5]], vec![(1, 9_500), (2, 9_800), (3, 9_700), (4, 9_950)], 10_820),
            ("both sets", &[&[1, 2, 3], &[1, 4, 5]], vec![(1, 9_500), (2, 9_600), (4, 9_800)], 10_820),
            ("one set is missing", &[&[1, 2, 3], &[1, 4, 5]], vec![(1, 9_500), (2, 9_600)], 11_020),
            ("it is no voter any more", &[&[2, 3, 4]], vec![(1, 9_500), (2, 9_600), (3, 9_700)], 10_720),
        ];
        for (name, voters, heard, expected) in table {
            assert_eq!(ends(voters, &heard), expected, "{name}");
        }
    }

    #[test]
    fn only_the_first_report_of_a_voter_counts() {
        let mut wait = Succession::new(NodeId(1), vec![BTreeSet::from([NodeId(1), NodeId(2)])], 10_000, LEASE);
        assert_eq!(wait.unheard(), BTreeSet::from([NodeId(1), NodeId(2)]));
        wait.heard(NodeId(1), 10_000, 300);
        wait.heard(NodeId(2), 10_000, 300);
        wait.heard(NodeId(2), 10_900, 0);
        assert!(wait.unheard().is_empty());
        assert_eq!(wait.ends_ms(), 10_720);
    }
}
