//! Members that do not answer (rule L9): they keep their place for as long as nothing waits for them. A primary counts looks, not
//! time; whether such a member may go is for the leader to say, who knows of leases.

use std::collections::BTreeMap;

use ringhold_model::{NodeId, cluster::Change};

use super::{Lead, Phase, peer::Peer};
use crate::replica::range::{Keyed, Range};

/// A member that owed an answer at so many [nudges](Range::nudge) in a row, 50 ms apart, is late: where something waits for it, its exclusion
/// is asked for.
const LATE_AFTER: u8 = 3;
/// After so many it does not count as a copy that takes writes. Longer than any way there and back, and than a lease.
const SILENT_AFTER: u8 = 36;

/// How many nudges nodes have not answered.
pub type Silences = BTreeMap<NodeId, u8>;

impl Peer {
    /// Whether the range gets on only when it answers: with a promise, or by acknowledging what was sent.
    fn owes(&self, phase: Phase, applied: u64) -> bool {
        self.is_in_sync && (!self.is_known || (phase != Phase::Asking && self.acked < applied))
    }

    /// Nudges that it did not answer, here or where it owes more.
    fn unanswered(&self) -> u8 {
        self.nudged.max(self.nudged_elsewhere)
    }
}

impl Lead {
    /// Counts one more nudge.
    pub(super) fn note_nudge(&mut self, applied: u64) {
        let phase = self.phase;
        for peer in &mut self.peers {
            peer.nudged = if peer.owes(phase, applied) { peer.nudged.saturating_add(1) } else { 0 };
        }
    }

    fn count_unanswered(&self, least: u8) -> u8 {
        self.peers.iter().filter(|peer| peer.is_in_sync && peer.unanswered() >= least).count() as u8
    }
}

impl<E: Keyed> Range<E> {
    /// Adds what is known here of members that do not answer to `found`, and learns what all ranges knew at the last look: one in which nothing
    /// happened cannot tell.
    pub fn compare_silences(&mut self, known: &Silences, found: &mut Silences) {
        for peer in self.lead.iter_mut().flat_map(|lead| &mut lead.peers).filter(|peer| peer.is_in_sync) {
            if peer.nudged >= LATE_AFTER {
                let most = found.entry(peer.member.node).or_default();
                *most = peer.nudged.max(*most);
            }
            peer.nudged_elsewhere = known.get(&peer.member.node).copied().unwrap_or_default();
        }
    }

    /// Whether a member is late here.
    pub fn has_late_members(&self) -> bool {
        self.lead.iter().flat_map(|lead| &lead.peers).any(|peer| peer.nudged >= LATE_AFTER)
    }

    /// In-sync members that can take a write, as far as this primary knows.
    pub fn answering(&self) -> u8 {
        self.copies() - self.lead.as_ref().map_or(0, |lead| lead.count_unanswered(SILENT_AFTER))
    }

    /// Somebody wants more of this primary than it can do before its members have answered.
    pub fn want(&mut self) {
        if let Some(lead) = &mut self.lead {
            lead.is_wanted = true;
        }
    }

    /// The members without which the range has to go on: they are late, and a client waits, or before the range is open keys are hidden
    /// by what may not be committed. No client counts where fewer than `copies_min` would be left: it may not write then.
    pub fn exclusions(&self, copies_min: u8) -> impl Iterator<Item = Change> + '_ {
        let (range, epoch, applied) = (self.id(), self.epoch, self.applied);
        let is_held_up = move |lead: &&Lead| {
            let (somebody_waits, is_hiding) = match lead.phase {
                Phase::Open => (self.awaited > self.committed || (lead.is_wanted && self.is_uncommitted()), false),
                Phase::Asking | Phase::Resending => (lead.is_wanted, self.is_uncommitted()),
            };
            is_hiding || (somebody_waits && self.copies() - lead.count_unanswered(LATE_AFTER) >= copies_min)
        };
        self.lead.iter().filter(is_held_up).flat_map(move |lead| {
            let is_late = move |peer: &&Peer| peer.unanswered() >= LATE_AFTER && peer.owes(lead.phase, applied);
            lead.peers.iter().filter(is_late).map(move |peer| Change { range, epoch, member: peer.member })
        })
    }
}
