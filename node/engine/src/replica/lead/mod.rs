//! The primary's side of the protocol: takes over the range (rule C2), orders and commits effects (S5), fills pending
//! members (C1) and retires surplus replicas (C3).
//!
//! Reading order: this file → `peer` (the progress of one member) → `send` (the next message) → `responses` → `silence`
//! (missing responses, rule L9).

mod peer;
mod responses;
mod send;
mod silence;

use ringhold_model::{
    Epoch, NodeId, RangeId, Version,
    cluster::{Change, Member, RangeRecord},
    fail_point::FailPoint,
};

pub(super) use self::peer::MISMATCHES_MAX;
use self::peer::{Peer, Retiring};
pub use self::{send::Next, silence::Silences};
use super::range::{Entry, Keyed, Output, Range, Submitted, TAIL_BYTES_MAX, TAIL_MAX};

/// The phase of a primary's takeover (rule C2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The primary waits for the promises of all in-sync members.
    CollectingPromises,
    /// The primary has adopted the longest tail, and waits until all in-sync members have it.
    Resending,
    /// The takeover is complete, and the primary serves clients.
    Open,
}

/// The state that only a range's primary has.
#[derive(Debug)]
pub(super) struct Lead {
    pub(super) phase: Phase,
    peers: Vec<Peer>,
    /// Whether a client request is blocked until members respond, which allows late members to be excluded. During the
    /// takeover, any request except a read sets this flag. Afterwards, only a write that finds the tail full does.
    has_blocked_request: bool,
}

/// A change to a range's members that its primary proposes to the Raft leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipProposal {
    /// Promotes a pending member whose fill is complete to in-sync (rule C1).
    Promote(Change),
    /// Removes a replica that has confirmed that it no longer serves (rule C3).
    Removed(Change),
}

/// The membership and epoch that a message was sent for. Its response is ignored if either has changed since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addressee {
    /// The member that receives the message.
    pub member: Member,
    /// The range's epoch at the sender.
    pub epoch: Epoch,
}

impl Lead {
    /// Returns the sequence number up to which the tail may be trimmed, because no member still needs those effects.
    pub(super) fn lowest_needed(&self, committed: u64) -> u64 {
        self.peers.iter().filter_map(Peer::needs_after).fold(committed, u64::min)
    }

    fn peer(&mut self, node: NodeId) -> Option<&mut Peer> {
        self.peers.iter_mut().find(|peer| peer.member.node == node)
    }

    fn have_all_promised(&self) -> bool {
        self.peers.iter().filter(|peer| peer.is_in_sync).all(|peer| peer.has_responded)
    }

    /// Returns the highest sequence number that has been acknowledged by every member whose acknowledgement is
    /// required.
    fn acknowledged(&self, applied: u64) -> u64 {
        let held = |peer: &Peer| if !FailPoint::CountSentAsAcked.is_set() { peer.acked } else { peer.sent };
        self.peers.iter().filter(|peer| peer.must_acknowledge()).fold(applied, |lowest, peer| lowest.min(held(peer)))
    }

    fn sends(&self) -> impl Iterator<Item = Output> {
        self.peers.iter().map(|peer| Output::Send(peer.member.node))
    }
}

impl<E: Keyed> Range<E> {
    /// Updates the primary's peers from the range's entry in the cluster state, and starts a takeover if this node has
    /// just become the primary.
    pub(super) fn update_lead(
        &mut self,
        record: &RangeRecord,
        wanted: &[NodeId],
        me: NodeId,
        outputs: &mut Vec<Output>,
    ) {
        let mut lead = self.lead.take().unwrap_or(Lead {
            phase: Phase::CollectingPromises,
            peers: Vec::new(),
            has_blocked_request: false,
        });
        let mut old = std::mem::take(&mut lead.peers);
        let in_sync = record.in_sync.iter().filter(|member| member.node != me).map(|member| (*member, true));
        let all = in_sync.chain(record.pending.map(|member| (member, false)));
        lead.peers = all
            .map(|(member, is_in_sync)| {
                let known = old.iter().position(|peer| peer.member.is(member)).map(|at| old.swap_remove(at));
                let mut peer = known.map_or_else(|| Peer::new(member, is_in_sync), |peer| Peer { member, ..peer });
                if is_in_sync && !peer.is_in_sync {
                    peer.is_in_sync = true;
                    peer.fill = None;
                }
                if is_in_sync && !peer.has_responded && FailPoint::TakeOverUnasked.is_set() {
                    peer.has_responded = true;
                    peer.rewind(self.applied);
                }
                peer
            })
            .collect();
        // A member that has been asked to retire will be removed even if the plan now wants it again. So it does not
        // count as a replica that stays.
        let stays = |peer: &Peer| peer.is_in_sync && matches!(peer.retiring, Retiring::No | Retiring::Wanted);
        let is_member =
            |node: &NodeId| *node == me || lead.peers.iter().any(|peer| peer.member.node == *node && stays(peer));
        let may_retire = wanted.contains(&me) && wanted.iter().all(is_member);
        for peer in lead.peers.iter_mut().filter(|peer| peer.is_in_sync) {
            let is_surplus = may_retire && !wanted.contains(&peer.member.node);
            peer.retiring = match peer.retiring {
                Retiring::No | Retiring::Wanted if is_surplus => Retiring::Wanted,
                Retiring::No | Retiring::Wanted => Retiring::No,
                asked => asked,
            };
        }
        let has_message = |peer: &&Peer| !peer.has_responded || peer.retiring == Retiring::Wanted;
        outputs.extend(lead.peers.iter().filter(has_message).map(|peer| Output::Send(peer.member.node)));
        self.lead = Some(lead);
        self.advance(outputs);
    }

    /// Assigns the next version to an effect and appends it to the tail. The caller applies the effect to the table
    /// before it releases the lock.
    ///
    /// The caller must have checked [`Range::may_order`] and [`Range::has_room`].
    pub fn submit(&mut self, effect: impl FnOnce(Version) -> E, outputs: &mut Vec<Output>) -> Submitted {
        // Check for lagging fills before the new effect is added. Otherwise one large effect could fill half the tail
        // and restart a fill that is keeping up.
        self.restart_laggards();
        self.applied += 1;
        let version = Version { epoch: self.epoch, seq: self.applied };
        let Some(lead) = self.lead.as_ref().filter(|lead| !lead.peers.is_empty()) else {
            self.committed = self.applied;
            return Submitted { version, is_committed: true };
        };
        debug_assert!(lead.phase != Phase::CollectingPromises, "a longer history may be on its way");
        outputs.extend(lead.sends());
        // The effect commits at once if no member has to acknowledge it. That does not hold during a takeover, when
        // earlier effects are still uncommitted and must commit first.
        let is_committed = lead.phase == Phase::Open && !lead.peers.iter().any(Peer::must_acknowledge);
        self.append_to_tail(Entry { version, effect: effect(version) });
        if is_committed {
            // The only peer is a pending member, whose acknowledgement is not required yet.
            self.committed = self.applied;
        }
        Submitted { version, is_committed }
    }

    /// Returns whether this node, as the primary, may order internal effects such as expiries and evictions. Client
    /// writes also need the range to be [open](Range::is_open).
    pub(crate) fn may_order(&self) -> bool {
        self.lead.as_ref().is_some_and(|lead| lead.phase != Phase::CollectingPromises) && !self.is_wiping()
    }

    /// Returns whether the tail has room for a client's write. A lagging pending member does not block writes: its fill
    /// is restarted instead.
    pub fn has_room(&mut self) -> bool {
        self.restart_laggards();
        self.tail.len() < TAIL_MAX && self.tail_bytes < TAIL_BYTES_MAX
    }

    /// Estimates the bytes of the effects that clients are waiting for, and that have not been sent to an in-sync member.
    pub(crate) fn awaited_bytes(&self, to: NodeId) -> usize {
        let mut peers = self.lead.iter().filter(|_| !self.tail.is_empty()).flat_map(|lead| &lead.peers);
        peers.find(|peer| peer.member.node == to && peer.is_in_sync).map_or(0, |peer| {
            let effects = (self.awaited.saturating_sub(peer.sent) as usize).min(self.tail.len());
            self.tail_bytes * effects / self.tail.len()
        })
    }

    /// Returns whether the tail has room for an expiry or eviction. For those, the tail may grow to twice the size at
    /// which client writes are refused.
    pub(crate) fn has_spare_room(&self) -> bool {
        self.tail.len() < 2 * TAIL_MAX && self.tail_bytes < 2 * TAIL_BYTES_MAX
    }

    /// Returns whether the tail has room for an eviction that frees memory at a full replica. The tail may grow
    /// furthest for these evictions, because the replica may need many small records evicted before it can accept the
    /// writes that are already in the tail.
    pub(crate) fn has_last_room(&self) -> bool {
        self.tail.len() < 64 * TAIL_MAX && self.tail_bytes < 4 * TAIL_BYTES_MAX
    }

    /// Returns the first peer, for prefetching.
    pub(crate) fn first_peer(&self) -> Option<&impl Sized> {
        self.lead.as_ref()?.peers.first()
    }

    /// Returns whether this node is the primary and the range has other members. Only then are new effects kept and
    /// sent.
    pub(crate) fn has_peers(&self) -> bool {
        self.lead.as_ref().is_some_and(|lead| !lead.peers.is_empty())
    }

    /// Returns the version that the next effect will get.
    pub fn next_version(&self) -> Version {
        Version { epoch: self.epoch, seq: self.applied + 1 }
    }

    /// Restarts the fill of a pending member once the tail is half full, so that a slow fill cannot block writes.
    fn restart_laggards(&mut self) {
        if self.tail.len() < TAIL_MAX / 2 && self.tail_bytes < TAIL_BYTES_MAX / 2 {
            return;
        }
        let Some(lead) = &mut self.lead else { return };
        for peer in lead.peers.iter_mut().filter(|peer| peer.fill.is_some() && !peer.must_acknowledge()) {
            *peer = Peer::new(peer.member, false);
        }
        let mut nothing = Vec::new();
        self.commit(self.committed, &mut nothing);
    }

    /// Returns whether a member is being filled or retired, so that [`Range::proposals`] may soon return a proposal.
    pub fn may_propose(&self) -> bool {
        let is_moving = |peer: &Peer| !peer.is_in_sync || peer.retiring != Retiring::No;
        self.lead.as_ref().is_some_and(|lead| lead.peers.iter().any(is_moving))
    }

    /// Returns the membership proposals that are due now.
    pub fn proposals(&self) -> impl Iterator<Item = MembershipProposal> + '_ {
        let (range, epoch, committed) = (self.id(), self.epoch, self.committed);
        self.lead.iter().filter(|lead| lead.phase == Phase::Open).flat_map(|lead| &lead.peers).filter_map(move |peer| {
            let change = Change { range, epoch, member: peer.member };
            if peer.is_complete(committed) {
                return Some(MembershipProposal::Promote(change));
            }
            (peer.retiring == Retiring::Done).then_some(MembershipProposal::Removed(change))
        })
    }

    /// Advances the takeover and the commit position as far as the members' responses allow.
    fn advance(&mut self, outputs: &mut Vec<Output>) {
        let Some(lead) = &mut self.lead else { return };
        if lead.phase == Phase::CollectingPromises {
            if !lead.have_all_promised() {
                return;
            }
            lead.phase = Phase::Resending;
            outputs.extend(lead.sends());
        }
        let acknowledged = lead.acknowledged(self.applied);
        if lead.phase == Phase::Resending && (acknowledged >= self.applied || FailPoint::ServeBeforeResending.is_set())
        {
            lead.phase = Phase::Open;
            outputs.extend(lead.sends());
        }
        if lead.phase == Phase::Open && acknowledged >= self.applied {
            lead.has_blocked_request = false;
        }
        // Commit the acknowledged effects and tell the replicas. A replica refuses reads of a changed key until it
        // learns that the change is committed.
        self.commit(acknowledged, outputs);
        self.announce_commit(outputs);
    }

    /// Schedules a commit notice for each member that has no unsent effect to carry it.
    fn announce_commit(&self, outputs: &mut Vec<Output>) {
        let (applied, committed) = (self.applied, self.committed);
        let peers = self.lead.iter().flat_map(|lead| &lead.peers);
        let unnotified =
            peers.filter(|peer| peer.has_responded && peer.sent == applied && peer.commit_sent < committed);
        outputs.extend(unnotified.map(|peer| Output::Tell(peer.member.node)));
    }
}

impl MembershipProposal {
    /// Returns the range, epoch and member that the proposal concerns.
    pub const fn change(&self) -> Change {
        match self {
            Self::Promote(change) | Self::Removed(change) => *change,
        }
    }

    /// Returns the range that the proposal concerns.
    pub const fn range(&self) -> RangeId {
        self.change().range
    }
}
