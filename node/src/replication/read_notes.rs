//! Sends the engine's notes about reads to the other replicas, in batches.
//!
//! The more peers there are, the longer a small batch waits, so that the number of messages does not grow with the cluster. A
//! batch is dropped if it fails, or if the peer has not responded to the previous one.

use std::{collections::BTreeMap, time::Duration};

use futures_util::FutureExt as _;
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, NodeState},
    wire::{Channel, Method, NotedRead, ReadNote, encode_onto},
};
use ringhold_rpc::{Callers, Deadline, PendingCall};

use crate::base::Base;

const TIMEOUT: Duration = Duration::from_secs(1);
/// The number of small batches that are sent per tick, on average.
const BATCHES_PER_TICK: usize = 2;
/// The most ticks for which a batch collects notes.
const TICKS_MAX: usize = 10;
/// The number of notes from which a batch is worth a message at once.
const NOTES_ENOUGH: usize = 256;

#[derive(Default)]
pub(super) struct ReadNotes {
    unsent: BTreeMap<NodeId, Batch>,
    /// The batches that peers have not responded to yet.
    in_flight: BTreeMap<NodeId, PendingCall>,
}

#[derive(Default)]
struct Batch {
    notes: Vec<ReadNote>,
    ticks: usize,
}

impl Batch {
    /// Counts a tick, and returns whether to send the batch now.
    fn tick(&mut self, peers: usize) -> bool {
        self.ticks += 1;
        self.notes.len() >= NOTES_ENOUGH || self.ticks >= peers.div_ceil(BATCHES_PER_TICK).min(TICKS_MAX)
    }
}

impl ReadNotes {
    /// Collects the notes since the last tick of the replication timer, and sends the batches that are due.
    pub(super) fn send(&mut self, base: &Base, callers: &Callers) {
        let (Some(engine), Some(me)) = (base.engine(), base.control.node_id()) else { return };
        self.in_flight.retain(|_, call| call.now_or_never().is_none());
        let state = base.control.state();
        engine.take_read_notes(|note| {
            for to in recipients(&state, note).filter(|to| *to != me && !self.in_flight.contains_key(to)) {
                self.unsent.entry(to).or_default().notes.push(note);
            }
        });
        let peers = state.nodes.values().filter(|node| node.state != NodeState::Gone).count().saturating_sub(1);
        for (to, Batch { notes, .. }) in self.unsent.extract_if(.., |_, batch| batch.tick(peers)) {
            let Some(peer) = state.nodes.get(&to) else { continue };
            let caller = callers.to(&peer.addresses.rpc, Channel::Data, Some(to));
            let call = caller
                .start((Method::ReadNotes, None), (Deadline::after(TIMEOUT), None), |out, _| encode_onto(&notes, out));
            self.in_flight.extend(call.ok().map(|call| (to, call)));
        }
    }
}

/// Returns the nodes that need a note: all members of its range for an access count, and the primary for a single read.
fn recipients(state: &ClusterState, note: ReadNote) -> impl Iterator<Item = NodeId> + '_ {
    state.range(state.range_of(note.hash)).into_iter().flat_map(move |record| {
        let members = record.in_sync.iter().chain(&record.pending).map(|member| member.node);
        members.filter(move |node| matches!(note.read, NotedRead::Count(_)) || record.primary == Some(*node))
    })
}

#[cfg(test)]
mod tests {
    use ringhold_model::{NamespaceId, config::Backend};

    use super::*;

    fn ticks_until_sent(notes: usize, peers: usize) -> usize {
        let note = ReadNote { namespace: NamespaceId(1), backend: Backend::Memory, hash: 0, read: NotedRead::Hit };
        let mut batch = Batch { notes: vec![note; notes], ticks: 0 };
        (1..100).find(|_| batch.tick(peers)).unwrap()
    }

    #[test]
    fn only_small_batches_of_a_large_cluster_wait() {
        assert_eq!([2, 11, 99].map(|peers| ticks_until_sent(1, peers)), [1, 6, TICKS_MAX]);
        assert_eq!(ticks_until_sent(NOTES_ENOUGH, 99), 1);
    }
}
