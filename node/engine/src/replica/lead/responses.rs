//! How a primary handles its members' responses. Responses for another epoch or membership are ignored.

use ringhold_model::key::range_start;

use super::{
    Addressee,
    peer::{MISMATCHES_MAX, Peer, Retiring},
};
use crate::replica::{
    follow::Refusal,
    range::{Keyed, Output, Range},
};

impl<E: Keyed> Range<E> {
    /// Handles a member's acknowledgement of all effects up to `applied`.
    pub fn on_ack(&mut self, from: Addressee, applied: u64, outputs: &mut Vec<Output>) {
        let Some(peer) = self.known_peer(from) else { return };
        let acked = applied.min(peer.sent);
        if acked > peer.acked {
            peer.acked = acked;
            peer.refusals = 0;
        }
        self.advance(outputs);
    }

    /// Handles a pending member's confirmation that it has wiped the range and starts after `start`. `range_bits`
    /// determines the hash of the first chunk.
    pub(crate) fn on_begun(&mut self, from: Addressee, start: u64, range_bits: u8, outputs: &mut Vec<Output>) {
        let first = range_start(self.id(), range_bits);
        let Some(peer) = self.peer_of(from).filter(|peer| !peer.has_responded) else { return };
        let Some(fill) = peer.fill.as_mut().filter(|fill| fill.start == start) else { return };
        fill.cursor = Some(first);
        peer.has_responded = true;
        peer.rewind(start);
        peer.commit_sent = 0;
        outputs.push(Output::Send(from.member.node));
    }

    /// Handles a member's confirmation that it has room for the next chunk.
    pub(crate) fn on_prepared(&mut self, from: Addressee, outputs: &mut Vec<Output>) {
        let Some(fill) = self.known_peer(from).and_then(|peer| peer.fill.as_mut()) else { return };
        fill.is_in_flight = false;
        outputs.push(Output::Send(from.member.node));
    }

    /// Handles the acknowledgement of a chunk. The next chunk starts at `cursor`.
    pub fn on_chunk(&mut self, from: Addressee, cursor: Option<u64>, outputs: &mut Vec<Output>) {
        let Some(Peer { fill: Some(fill), refusals, .. }) = self.known_peer(from) else { return };
        *refusals = 0;
        fill.cursor = cursor;
        fill.is_in_flight = false;
        outputs.push(Output::Send(from.member.node));
    }

    /// Handles the result of the digest comparison that ends a fill. Returns whether the fill is complete.
    ///
    /// If the digests are equal, the member must acknowledge every effect from now on, and becomes in-sync once Raft
    /// has promoted it (rule C1). Otherwise the comparison is retried after a pause, and repeated mismatches restart
    /// the fill.
    pub(crate) fn on_compared(&mut self, from: Addressee, is_equal: bool, outputs: &mut Vec<Output>) -> bool {
        let Some(peer) = self.known_peer(from) else { return false };
        let Some(fill) = &mut peer.fill else { return false };
        fill.is_in_flight = false;
        fill.is_complete = is_equal;
        fill.mismatches += u8::from(!is_equal);
        if fill.mismatches > MISMATCHES_MAX {
            *peer = Peer::new(peer.member, false);
            outputs.push(Output::Send(from.member.node));
        } else {
            peer.is_paused |= !is_equal;
        }
        self.advance(outputs);
        is_equal
    }

    /// Handles a member's promise to reject older epochs (rule C2). The member has all effects up to `applied`, and
    /// knows those up to `committed` to be committed.
    ///
    /// The caller has already [pushed](Range::push) the effects that this primary lacked.
    pub fn on_promise(&mut self, from: Addressee, applied: u64, committed: u64, outputs: &mut Vec<Output>) {
        if applied.saturating_add(1) < self.first_in_tail() {
            // The member claims to lack effects that have already left the tail. Those are committed, so every in-sync
            // member has them, and the response must be damaged.
            return self.on_refusal(from, Refusal::Damaged, outputs);
        }
        let all = self.applied;
        let Some(peer) = self.peer_of(from).filter(|peer| !peer.has_responded && peer.is_in_sync) else { return };
        peer.has_responded = true;
        peer.rewind(applied.min(all));
        peer.commit_sent = committed;
        self.commit(committed, outputs);
        self.advance(outputs);
    }

    /// Requests a member's promise again, because its response held only some of the effects that this primary lacks.
    /// The request is repeated at once if the response brought any effects, and otherwise at the next [timer
    /// tick](Range::nudge).
    pub(crate) fn ask_again(&mut self, from: Addressee, has_effects: bool, outputs: &mut Vec<Output>) {
        if let Some(peer) = self.peer_of(from).filter(|peer| !peer.has_responded) {
            peer.is_handshake_sent = false;
            peer.is_paused = !has_effects;
            outputs.push(Output::Send(from.member.node));
        }
    }

    /// Returns whether the primary still waits for this member's promise. Only then may the effects in the promise be
    /// applied.
    pub(crate) fn awaits_promise(&self, from: Addressee) -> bool {
        let is_that_peer = |peer: &&Peer| peer.member.is(from.member) && peer.is_in_sync && !peer.has_responded;
        self.epoch == from.epoch
            && self.lead.as_ref().is_some_and(|lead| lead.peers.iter().any(|peer| is_that_peer(&peer)))
    }

    /// Handles a replica's confirmation that it no longer serves reads (rule C3).
    pub(crate) fn on_retired(&mut self, from: Addressee) {
        if let Some(peer) = self.peer_of(from) {
            peer.retiring = Retiring::Done;
        }
    }

    /// Handles a member's refusal by rewinding to the right position, pausing, or both.
    pub(crate) fn on_refusal(&mut self, from: Addressee, refusal: Refusal, outputs: &mut Vec<Output>) {
        let Some(peer) = self.peer_of(from) else { return };
        match refusal {
            // Either a new cluster state is about to arrive, or the member is still wiping the range. The message is
            // retried at the next timer tick (`Range::nudge`).
            Refusal::NotMine | Refusal::Busy | Refusal::Damaged => {
                peer.forget_sent();
                peer.is_paused = true;
                return;
            }
            Refusal::Gap { applied } | Refusal::NoRoom { applied, .. } | Refusal::Unfounded { applied } => {
                let acked = applied.clamp(peer.acked, peer.sent);
                peer.rewind(acked);
                // The member ignored commit notices beyond `applied`. They must be sent again, even if the member has
                // acknowledged later effects in the meantime.
                peer.commit_sent = peer.commit_sent.min(applied);
                // After a `NoRoom` refusal, the member refuses the rest of that batch with `Gap`. Those refusals must
                // not resume the paused sending, because the member still has no room.
                let has_no_room = matches!(refusal, Refusal::NoRoom { .. });
                peer.is_paused |= has_no_room;
                peer.refusals = peer.refusals.saturating_add(has_no_room.into());
                if matches!(refusal, Refusal::Unfounded { .. }) {
                    peer.resend_whole = applied.saturating_add(1);
                }
            }
            Refusal::Misplaced => {}
        }
        if let Some(fill) = &mut peer.fill {
            fill.is_in_flight = false;
        }
        outputs.push(Output::Send(from.member.node));
        self.advance(outputs);
    }

    /// Returns the peer that sent a response and resets its timeout counters. Returns `None` if the response is
    /// outdated.
    fn peer_of(&mut self, from: Addressee) -> Option<&mut Peer> {
        if from.epoch != self.epoch {
            return None;
        }
        let peer = self.lead.as_mut()?.peers.iter_mut().find(|peer| peer.member.is(from.member))?;
        (peer.missed_nudges, peer.missed_nudges_elsewhere) = (0, 0);
        Some(peer)
    }

    fn known_peer(&mut self, from: Addressee) -> Option<&mut Peer> {
        self.peer_of(from).filter(|peer| peer.has_responded)
    }
}
