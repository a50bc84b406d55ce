//! A test fixture: a cluster state with shorthands for applying commands.

use super::{
    Addresses, Change, ClusterState, Command, Member, Move, Outcome, Proposal, RangeRecord, Rejection, Reply,
    RequestId, Restart, Seed,
};
use crate::{
    config::{Backend, CacheConfig},
    ids::{ClusterId, FeatureLevel, Incarnation, MembershipId, NamespaceId, NodeId, RangeId},
};

/// A state machine under test. It checks the invariants after every command. Proposals have no id unless the test
/// passes one.
#[derive(Clone)]
pub(super) struct World {
    pub(super) state: ClusterState,
}

pub(super) fn addresses(host: &str) -> Addresses {
    Addresses { rpc: format!("{host}:7400"), health: format!("{host}:7500") }
}

pub(super) fn form(seeds: u64) -> Command {
    let seeds = (1..=seeds)
        .map(|id| Seed { id: NodeId(id), birth: 100 + id, addresses: addresses(&format!("n{id}")) })
        .collect();
    Command::Form {
        cluster: ClusterId(9),
        hash_seed: 7,
        range_bits: 2,
        seeds,
        config: CacheConfig::default(),
        default_backend: Backend::Memory,
    }
}

impl World {
    pub(super) fn unformed() -> Self {
        Self { state: ClusterState::default() }
    }

    /// Forms a cluster at the current feature level with `seeds` nodes, none of which has started. Node ids start at 1,
    /// and the ids of their data folders (`birth`) start at 101.
    pub(super) fn formed(seeds: u64) -> Self {
        let mut world = Self::unformed();
        assert_eq!(world.apply(form(seeds)), Ok(Reply::Done));
        world.state.level = FeatureLevel::CURRENT;
        world
    }

    /// Forms a cluster whose nodes have started, but which has no plan yet.
    pub(super) fn started(seeds: u64) -> Self {
        let mut world = Self::formed(seeds);
        for id in 1..=seeds {
            world.start(id, 1).unwrap();
        }
        world
    }

    /// Forms a cluster whose ranges are assigned round-robin, with one replica each.
    pub(super) fn serving(seeds: u64) -> Self {
        Self::replicated(seeds, 1)
    }

    /// Forms a cluster whose ranges are assigned round-robin. With three nodes and two replicas, ranges 0 to 3 are on
    /// nodes (1, 2), (2, 3), (3, 1) and (1, 2), with the primary first.
    pub(super) fn replicated(seeds: u64, replicas: u64) -> Self {
        let mut world = Self::started(seeds);
        let owners = |at| (at..at + replicas).map(|at| NodeId(at % seeds + 1)).collect();
        assert_eq!(world.plan((0..world.state.ranges.len() as u64).map(owners).collect()), Ok(Reply::Done));
        world
    }

    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        self.apply_named(RequestId::default(), command)
    }

    pub(super) fn apply_named(&mut self, request: RequestId, command: Command) -> Outcome {
        let index = self.state.applied + 1;
        let outcome = self.state.apply(index, &Proposal { request, command });
        assert_eq!(self.state.applied, index);
        assert_eq!(self.state.broken_invariants(), Vec::<String>::new());
        outcome
    }

    /// Applies a command that must be rejected, and asserts that it changed nothing.
    pub(super) fn refused(&mut self, command: Command) -> Rejection {
        let mut before = self.state.clone();
        let rejection = self.apply(command).unwrap_err();
        before.applied += 1;
        assert_eq!(self.state, before, "a rejection leaves no trace");
        rejection
    }

    pub(super) fn start(&mut self, id: u64, boot: u64) -> Outcome {
        self.apply(start(id, boot))
    }

    pub(super) fn register(&mut self, birth: u64, host: &str) -> Outcome {
        self.apply(register(birth, host))
    }

    pub(super) fn plan(&mut self, owners: Vec<Vec<NodeId>>) -> Outcome {
        let computed_at = self.state.applied;
        self.apply(set_plan(owners, computed_at))
    }

    /// Returns a [`Move`] to node `to` in the range's current epoch.
    pub(super) fn step(&self, range: u16, to: u64) -> Move {
        Move { range: RangeId(range), epoch: self.range(range).epoch, to: NodeId(to) }
    }

    /// Returns a [`Restart`] on node `to` that matches the range's current epoch and members.
    pub(super) fn restart(&self, range: u16, to: u64) -> Restart {
        let record = self.range(range);
        Restart { range: RangeId(range), epoch: record.epoch, to: NodeId(to), members: record.in_sync.clone() }
    }

    /// Returns a [`Change`] for the node's current in-sync or pending membership in the range.
    pub(super) fn change(&self, range: u16, node: u64) -> Change {
        let record = self.range(range);
        let mut members = record.in_sync.iter().chain(&record.pending);
        let member = *members.find(|member| member.node == NodeId(node)).unwrap();
        Change { range: RangeId(range), epoch: record.epoch, member }
    }

    /// Adds the node to the range as a pending member and promotes it.
    pub(super) fn fill(&mut self, range: u16, node: u64) {
        assert_eq!(self.apply(Command::AddPending { moves: vec![self.step(range, node)] }), Ok(Reply::Moved(1)));
        assert_eq!(self.apply(Command::Promote { changes: vec![self.change(range, node)] }), Ok(Reply::Moved(1)));
    }

    /// Returns the node's current incarnation.
    pub(super) fn incarnation_of(&self, node: u64) -> Incarnation {
        self.state.nodes[&NodeId(node)].incarnation.unwrap()
    }

    /// Applies `NodeDown` for `node`, with the nodes in `alive` still holding leases.
    pub(super) fn down(&mut self, node: u64, alive: &[u64]) -> Outcome {
        let alive = alive.iter().map(|id| (NodeId(*id), self.incarnation_of(*id))).collect();
        self.apply(Command::NodeDown { node: NodeId(node), incarnation: self.incarnation_of(node), alive })
    }

    /// Returns the ids of the range's in-sync nodes, in the order in which they joined.
    pub(super) fn in_sync(&self, range: u16) -> Vec<u64> {
        self.range(range).in_sync.iter().map(|member| member.node.0).collect()
    }

    pub(super) fn range(&self, range: u16) -> &RangeRecord {
        self.state.range(RangeId(range)).unwrap()
    }

    pub(super) fn default_namespace(&self) -> NamespaceId {
        self.state.namespace_id("default").unwrap()
    }
}

pub(super) fn nodes(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

pub(super) fn member(node: u64, membership: u64) -> Member {
    Member { node: NodeId(node), membership: MembershipId(membership) }
}

pub(super) fn set_plan(owners: Vec<Vec<NodeId>>, computed_at: u64) -> Command {
    Command::SetPlan { owners, computed_at, absent: Default::default() }
}

pub(super) fn start(id: u64, boot: u64) -> Command {
    Command::NodeStart {
        node: NodeId(id),
        birth: 100 + id,
        boot,
        addresses: addresses(&format!("n{id}")),
        zone: String::new(),
        weight: 100,
    }
}

pub(super) fn register(birth: u64, host: &str) -> Command {
    Command::Register { birth, addresses: addresses(host), zone: String::new(), weight: 100 }
}
