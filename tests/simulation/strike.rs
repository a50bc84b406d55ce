//! A *strike* is a fault that is timed to one step of a range move. In a move, a new replica is added, filled and
//! promoted, it takes over as primary, and the old replica retires.

use ringhold_model::{
    NodeId, RangeId,
    cluster::{Command, RangeRecord},
};

use crate::{hosts::HostId, world::World};

/// The number of bytes in flight to a pending member from which the simulation assumes that a fill's chunk is on its
/// way. Single effects are smaller than this.
const CHUNK_BYTES_MIN: usize = 600;

/// A step of a range move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Adding a pending member has been proposed.
    Adding,
    /// The pending member is being filled.
    Filling,
    /// A chunk is in flight to the pending member.
    Sending,
    /// The fill is complete, and the member's promotion has been proposed.
    Promoting,
    /// All planned replicas are in sync, but a surplus replica or the old primary remains.
    Promoted,
    /// A change of the primary has been proposed.
    HandingOver,
    /// The new primary has been appointed but does not serve yet.
    TakingOver,
    /// The old replica has stopped serving, and its removal has been proposed.
    Retiring,
}

/// The participant of a move that a strike hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Victim {
    /// The node that has the data crashes.
    Source,
    /// The node that receives the data, or that retires its replica, crashes.
    Target,
    /// The leader is replaced.
    Leader,
    /// The messages from the move's source node to the leader are held back for a while. Meanwhile the target node
    /// restarts, and from then on receives nothing from the source either.
    Unheard,
    /// The source's messages to both the leader and the target are held back for a while.
    Muffled,
}

impl Step {
    pub(crate) const ALL: [Self; 8] = [
        Self::Adding,
        Self::Filling,
        Self::Sending,
        Self::Promoting,
        Self::Promoted,
        Self::HandingOver,
        Self::TakingOver,
        Self::Retiring,
    ];

    /// Returns the source and target of a move that is currently at this step, if there is one.
    pub(crate) fn find(self, world: &World) -> Option<(NodeId, NodeId)> {
        let state = world.state();
        let places = || (0..).map(RangeId).zip(&state.ranges);
        match self {
            Self::Filling => places().find_map(|(_, record)| filling(record)),
            Self::Sending => places().filter_map(|(_, record)| filling(record)).find(|pair| is_sending(world, *pair)),
            Self::Promoted => {
                let owners = &state.plan.as_ref()?.owners;
                places().zip(owners).find_map(|((_, record), wanted)| promoted(record, wanted))
            }
            Self::TakingOver => places().find_map(|(range, record)| taking_over(world, range, record)),
            Self::Adding | Self::Promoting | Self::HandingOver | Self::Retiring => {
                let proposed = world.uncommitted();
                let (range, target) = proposed.iter().find_map(|command| self.proposed_by(command))?;
                Some((state.range(range)?.primary?, target))
            }
        }
    }

    fn proposed_by(self, command: &Command) -> Option<(RangeId, NodeId)> {
        match (self, command) {
            (Self::Adding, Command::AddPending { moves }) | (Self::HandingOver, Command::Handover { moves }) => {
                moves.first().map(|step| (step.range, step.to))
            }
            (Self::Promoting, Command::Promote { changes }) | (Self::Retiring, Command::Removed { changes }) => {
                changes.first().map(|change| (change.range, change.member.node))
            }
            _ => None,
        }
    }
}

impl Victim {
    pub(crate) const ALL: [Self; 5] = [Self::Source, Self::Target, Self::Leader, Self::Unheard, Self::Muffled];

    /// Returns the links that this strike cuts, as pairs of sender and receiver.
    pub(crate) fn cuts(self, world: &World, (source, target): (HostId, HostId)) -> Vec<(HostId, HostId)> {
        let to_leader = || world.leader_host().map(|leader| (source, leader)).into_iter();
        match self {
            Self::Source | Self::Target | Self::Leader => Vec::new(),
            Self::Unheard => to_leader().collect(),
            Self::Muffled => to_leader().chain([(source, target)]).collect(),
        }
    }
}

/// Returns all links between two groups of hosts, in both directions.
pub(crate) fn both_ways(here: &[HostId], there: &[HostId]) -> Vec<(HostId, HostId)> {
    here.iter().flat_map(|one| there.iter().flat_map(|other| [(*one, *other), (*other, *one)])).collect()
}

fn filling(record: &RangeRecord) -> Option<(NodeId, NodeId)> {
    Some((record.primary?, record.pending?.node))
}

fn is_sending(world: &World, (source, target): (NodeId, NodeId)) -> bool {
    let host = |id| world.place(id).map(|at| world.nodes[at].host);
    let hosts = host(source).zip(host(target));
    hosts.is_some_and(|(source, target)| world.net.in_flight_bytes(source, target) >= CHUNK_BYTES_MIN)
}

/// Returns the primary and the newest member of a range that is at [`Step::Promoted`]. The newest member is the last in
/// `in_sync`.
fn promoted(record: &RangeRecord, wanted: &[NodeId]) -> Option<(NodeId, NodeId)> {
    let is_there = |node: &NodeId| record.in_sync.iter().any(|member| member.node == *node);
    let is_settled = record.in_sync.len() == wanted.len() && record.primary == wanted.first().copied();
    let newest = record.in_sync.last()?.node;
    (wanted.iter().all(is_there) && !is_settled).then_some((record.primary?, newest))
}

fn taking_over(world: &World, range: RangeId, record: &RangeRecord) -> Option<(NodeId, NodeId)> {
    let primary = record.primary?;
    let machine = world.nodes.iter().find(|machine| machine.id == primary)?;
    let statuses = machine.process.as_ref()?.node.engine()?.range_statuses();
    let is_open =
        statuses.get(usize::from(range.0)).is_some_and(|status| status.is_open && status.epoch == record.epoch);
    let other = record.in_sync.iter().find(|member| member.node != primary)?.node;
    (!is_open).then_some((other, primary))
}
