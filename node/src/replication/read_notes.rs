//! Sends the engine's notes about reads to the other replicas, in one batch per peer and interval.
//!
//! A batch is dropped if it fails, or if the peer has not responded to the previous one.

use std::{collections::BTreeMap, time::Duration};

use futures_util::FutureExt as _;
use ringhold_model::{
    FeatureLevel, NodeId,
    cluster::ClusterState,
    wire::{Channel, Method, NotedRead, ReadNote, encode_onto},
};
use ringhold_rpc::{Callers, Deadline, PendingCall};

use crate::base::Base;

const TIMEOUT: Duration = Duration::from_secs(1);

/// The batches that peers have not responded to yet.
#[derive(Default)]
pub(super) struct ReadNotes(BTreeMap<NodeId, PendingCall>);

impl ReadNotes {
    /// Sends the notes that have accumulated since the last call.
    pub(super) fn send(&mut self, base: &Base, callers: &Callers) {
        let (Some(engine), Some(me)) = (base.engine(), base.control.node_id()) else { return };
        self.0.retain(|_, call| call.now_or_never().is_none());
        let (state, mut batches) = (base.control.state(), BTreeMap::<NodeId, Vec<ReadNote>>::new());
        engine.take_read_notes(|note| {
            for to in recipients(&state, note).filter(|to| *to != me && !self.0.contains_key(to)) {
                batches.entry(to).or_default().push(note);
            }
        });
        for (to, notes) in batches {
            let Some(peer) = state.nodes.get(&to).filter(|_| state.level >= FeatureLevel::READ_NOTES) else { continue };
            let caller = callers.to(&peer.addresses.rpc, Channel::Data, Some(to));
            let call =
                caller.start(Method::ReadNotes, (Deadline::after(TIMEOUT), None), |out| encode_onto(&notes, out));
            self.0.extend(call.ok().map(|call| (to, call)));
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
