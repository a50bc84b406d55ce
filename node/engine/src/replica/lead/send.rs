//! How a primary chooses the next message for each member.

use ringhold_model::{Epoch, MembershipId, NodeId};

use super::{
    Addressee, Phase,
    peer::{FillProgress, Peer, Retiring},
};
use crate::replica::{
    follow::Refusal,
    range::{Entry, Keyed, Output, Range},
};

/// The next message to send to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Ask for the member's promise and for its effects after `applied`.
    Take {
        /// The sequence number of this primary's last effect.
        applied: u64,
    },
    /// Start filling the pending member.
    Begin {
        /// The sequence number after which the member's history starts.
        start: u64,
    },
    /// Send an effect.
    Append {
        /// The effect's sequence number, to be looked up with [`Range::entry`].
        seq: u64,
        /// The highest committed sequence number.
        committed: u64,
        /// Whether to send the whole record instead of an edit, because the member lacks the edit's base.
        is_whole: bool,
    },
    /// Send a commit notice.
    Committed {
        /// The highest committed sequence number.
        seq: u64,
    },
    /// Read the next chunk of the fill from the table and send it.
    Chunk {
        /// The first hash of the chunk.
        from: u64,
        /// The sequence number of the last effect that the table reflects.
        at: u64,
    },
    /// Send the range's digest, to verify the fill.
    Compare {
        /// The sequence number of the last effect that the digest reflects.
        at: u64,
    },
    /// Ask the replica to stop serving reads.
    Retire,
}

impl<E: Keyed> Range<E> {
    /// Returns the membership and epoch for messages to `node`. Returns `None` if `node` is not a member, or this node
    /// is not the primary.
    pub(crate) fn addressee(&self, node: NodeId) -> Option<Addressee> {
        let peer = self.lead.as_ref()?.peers.iter().find(|peer| peer.member.node == node)?;
        Some(Addressee { member: peer.member, epoch: self.epoch })
    }

    /// Checks that this node is the primary in `epoch` and that the sender is a current member. Returns the sender's
    /// node id.
    pub fn check_member(&self, epoch: Epoch, membership: MembershipId) -> Result<NodeId, Refusal> {
        let lead = self.lead.as_ref().filter(|_| epoch == self.epoch).ok_or(Refusal::NotMine)?;
        let peer = lead.peers.iter().find(|peer| peer.member.membership == membership).ok_or(Refusal::NotMine)?;
        Ok(peer.member.node)
    }

    /// Returns whether `node` is in sync, has acknowledged effect `seq`, and is not paused, so that a new effect would
    /// be sent to it at once.
    pub(crate) fn has_taken(&self, node: NodeId, seq: u64) -> bool {
        let has = |peer: &Peer| {
            peer.member.node == node && peer.is_in_sync && peer.has_responded && !peer.is_paused && peer.acked >= seq
        };
        self.lead.as_ref().is_some_and(|lead| lead.peers.iter().any(has))
    }

    /// Returns the sequence number of the last effect that `node` has acknowledged, or 0 if it is not in sync.
    pub fn taken(&self, node: NodeId) -> u64 {
        let peers = self.lead.iter().flat_map(|lead| &lead.peers);
        peers.filter(|peer| peer.member.node == node && peer.is_in_sync).map(|peer| peer.acked).max().unwrap_or(0)
    }

    /// Returns the effects that the in-sync member `node` has not acknowledged yet.
    pub(crate) fn untaken(&self, node: NodeId) -> impl Iterator<Item = &E> {
        let is_that_peer = |peer: &&Peer| peer.member.node == node && peer.is_in_sync && peer.has_responded;
        let peer = self.lead.iter().flat_map(|lead| &lead.peers).find(is_that_peer);
        let from = peer.map_or(self.tail.len(), |peer| self.index_after(peer.acked));
        self.tail.range(from..).map(|entry| &entry.effect)
    }

    /// Returns the effects that have not been sent to `node` yet, for prefetching.
    pub(crate) fn unsent(&self, node: NodeId) -> impl Iterator<Item = &Entry<E>> {
        let peer = self.lead.iter().flat_map(|lead| &lead.peers).find(|peer| peer.member.node == node);
        self.tail.range(peer.map_or(self.tail.len(), |peer| self.index_after(peer.sent))..)
    }

    /// Returns the next message for `node` and marks it as sent, or `None` if nothing is due. A chunk is returned only
    /// if `may_fill` is set.
    pub fn next(&mut self, node: NodeId, may_fill: bool) -> Option<Next> {
        let (applied, committed) = (self.applied, self.committed);
        if self.is_wiping() {
            return None;
        }
        let lead = self.lead.as_mut()?;
        let phase = lead.phase;
        let peer = lead.peer(node)?;
        if peer.is_paused {
            return None;
        }
        if !peer.has_responded {
            if peer.is_handshake_sent || (!peer.is_in_sync && phase != Phase::Open) {
                return None;
            }
            peer.is_handshake_sent = true;
            if peer.is_in_sync {
                return Some(Next::Take { applied });
            }
            peer.fill = Some(FillProgress::new(applied));
            return Some(Next::Begin { start: applied });
        }
        if phase == Phase::CollectingPromises {
            return None;
        }
        if peer.retiring == Retiring::Wanted {
            peer.retiring = Retiring::Asked;
            return Some(Next::Retire);
        }
        if peer.sent < applied {
            peer.sent += 1;
            peer.commit_sent = peer.commit_sent.max(committed.min(peer.sent));
            return Some(Next::Append { seq: peer.sent, committed, is_whole: peer.sent == peer.resend_whole });
        }
        if peer.commit_sent < committed {
            peer.commit_sent = committed;
            return Some(Next::Committed { seq: committed });
        }
        let fill = peer.fill.as_mut().filter(|fill| !fill.is_in_flight && !fill.is_complete)?;
        if fill.cursor.is_some() && !may_fill {
            return None;
        }
        fill.is_in_flight = true;
        Some(match fill.cursor {
            Some(from) => Next::Chunk { from, at: applied },
            None => Next::Compare { at: applied },
        })
    }

    /// Returns whether a chunk is ready to be sent to `node`.
    pub(crate) fn wants_to_fill(&self, node: NodeId) -> bool {
        self.fills_from(node).is_some()
    }

    /// Returns the first hash of the next chunk for `node`, if a chunk is ready to be sent.
    pub(crate) fn fills_from(&self, node: NodeId) -> Option<u64> {
        let peer = self.lead.as_ref()?.peers.iter().find(|peer| peer.member.node == node)?;
        let fill = peer.fill.filter(|fill| !fill.is_in_flight && peer.has_responded && !peer.is_paused)?;
        fill.cursor
    }

    /// Returns the number of consecutive `NoRoom` refusals from `node`. If it is not zero, the caller must put all
    /// unsent effects into one batch, so that `node` receives the refused effect together with the evictions that make
    /// room for it.
    pub fn refusals(&self, node: NodeId) -> u8 {
        let peers = self.lead.iter().flat_map(|lead| &lead.peers);
        peers.filter(|peer| peer.member.node == node).map(|peer| peer.refusals).max().unwrap_or(0)
    }

    /// Handles the periodic timer tick: resumes paused members, schedules outstanding messages, and counts missing
    /// responses.
    pub fn nudge(&mut self, outputs: &mut Vec<Output>) {
        let (applied, committed) = (self.applied, self.committed);
        let Some(lead) = &mut self.lead else { return };
        lead.note_nudge(applied);
        for peer in &mut lead.peers {
            let was_paused = std::mem::take(&mut peer.is_paused);
            let needs_handshake = !peer.has_responded && !peer.is_handshake_sent;
            let needs_notice = peer.has_responded && peer.commit_sent < committed;
            if was_paused || needs_handshake || needs_notice {
                outputs.push(Output::Send(peer.member.node));
            }
        }
    }

    /// Resumes sending to a member after room has been made for it, or the dictionaries that it lacked have been queued.
    pub(crate) fn retry_full(&mut self, node: NodeId, outputs: &mut Vec<Output>) {
        if let Some(peer) = self.lead.as_mut().and_then(|lead| lead.peer(node)).filter(|peer| peer.is_paused) {
            peer.is_paused = false;
            outputs.push(Output::Send(node));
        }
    }

    /// Handles the loss of the connection to `node`: all unacknowledged messages will be sent again.
    pub(crate) fn on_lost(&mut self, node: NodeId, outputs: &mut Vec<Output>) {
        if let Some(peer) = self.lead.as_mut().and_then(|lead| lead.peer(node)) {
            peer.forget_sent();
            peer.is_paused = false;
            outputs.push(Output::Send(node));
        }
    }
}
