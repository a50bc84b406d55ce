//! Detects unresponsive members. Such a member stays in its range until a request has to wait for it (rule L9).
//!
//! The primary measures time in nudges, its periodic timer ticks. It only proposes an exclusion; the Raft leader
//! decides, because it knows whether the member's lease has ended.

use std::collections::BTreeMap;

use ringhold_model::{NodeId, cluster::Change};

use super::{Lead, Phase, peer::Peer};
use crate::replica::range::{Keyed, Range};

/// A member is *late* once it has owed a response for this many consecutive [nudges](Range::nudge), which are 50 ms
/// apart. If a request waits for a late member, the primary proposes to exclude it.
const LATE_AFTER: u8 = 3;
/// After this many nudges without a response, a member no longer counts towards the minimum of in-sync members for
/// writes. This is longer than any round trip, and longer than a lease.
const UNRESPONSIVE_AFTER: u8 = 36;

/// The number of consecutive nudges without a response, for each late node.
pub type Silences = BTreeMap<NodeId, u8>;

impl Peer {
    /// Returns whether the range is waiting for this member's promise or acknowledgement.
    fn owes_response(&self, phase: Phase, applied: u64) -> bool {
        self.is_in_sync && (!self.has_responded || (phase != Phase::CollectingPromises && self.acked < applied))
    }

    /// Returns the number of nudges without a response from the member's node, in this range or any other, whichever is
    /// higher.
    fn most_missed_nudges(&self) -> u8 {
        self.missed_nudges.max(self.missed_nudges_elsewhere)
    }
}

impl Lead {
    /// Counts a nudge for each member that owes a response, and resets the count of the others.
    pub(super) fn note_nudge(&mut self, applied: u64) {
        let phase = self.phase;
        for peer in &mut self.peers {
            peer.missed_nudges =
                if peer.owes_response(phase, applied) { peer.missed_nudges.saturating_add(1) } else { 0 };
        }
    }

    fn count_unresponsive(&self, least: u8) -> u8 {
        self.peers.iter().filter(|peer| peer.is_in_sync && peer.most_missed_nudges() >= least).count() as u8
    }
}

impl<E: Keyed> Range<E> {
    /// Shares what the ranges know about unresponsive nodes. Adds this range's late members to `found`, and copies each
    /// member's count of missed responses from `known`, which is the `found` of the previous pass over all ranges. An
    /// idle range sends no messages, so only those counts tell it that a member is unresponsive.
    pub(crate) fn compare_silences(&mut self, known: &Silences, found: &mut Silences) {
        for peer in self.lead.iter_mut().flat_map(|lead| &mut lead.peers).filter(|peer| peer.is_in_sync) {
            if peer.missed_nudges >= LATE_AFTER {
                let most = found.entry(peer.member.node).or_default();
                *most = peer.missed_nudges.max(*most);
            }
            peer.missed_nudges_elsewhere = known.get(&peer.member.node).copied().unwrap_or_default();
        }
    }

    /// Returns whether any member is late in this range.
    pub(crate) fn has_late_members(&self) -> bool {
        self.lead.iter().flat_map(|lead| &lead.peers).any(|peer| peer.missed_nudges >= LATE_AFTER)
    }

    /// Returns the number of in-sync members, including this node, that are responsive enough to accept a write.
    pub fn answering(&self) -> u8 {
        self.copies() - self.lead.as_ref().map_or(0, |lead| lead.count_unresponsive(UNRESPONSIVE_AFTER))
    }

    /// Records that a request is blocked until the members respond, which allows late members to be excluded.
    pub fn want(&mut self) {
        if let Some(lead) = &mut self.lead {
            lead.has_blocked_request = true;
        }
    }

    /// Returns the late members that should be excluded from the range (rule L9).
    ///
    /// Late members are excluded if a client is waiting for them, or if uncommitted effects keep keys unreadable during
    /// a takeover. A waiting client is ignored if fewer than `replicas_min` members would remain, because its write
    /// would then be refused anyway.
    pub fn exclusions(&self, replicas_min: u8) -> impl Iterator<Item = Change> + '_ {
        let (range, epoch, applied) = (self.id(), self.epoch, self.applied);
        let is_held_up = move |lead: &&Lead| {
            let (client_waits, is_hiding) = match lead.phase {
                Phase::Open => {
                    (self.awaited > self.committed || (lead.has_blocked_request && self.is_uncommitted()), false)
                }
                Phase::CollectingPromises | Phase::Resending => (lead.has_blocked_request, self.is_uncommitted()),
            };
            is_hiding || (client_waits && self.copies() - lead.count_unresponsive(LATE_AFTER) >= replicas_min)
        };
        self.lead.iter().filter(is_held_up).flat_map(move |lead| {
            let is_late =
                move |peer: &&Peer| peer.most_missed_nudges() >= LATE_AFTER && peer.owes_response(lead.phase, applied);
            lead.peers.iter().filter(is_late).map(move |peer| Change { range, epoch, member: peer.member })
        })
    }
}
