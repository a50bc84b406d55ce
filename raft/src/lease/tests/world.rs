//! The fixture of the lease tests: a lease book, a cluster state and a manual clock.

use std::collections::BTreeSet;

use ringhold_model::{
    Epoch, Incarnation, MembershipId, NodeId,
    cluster::{Addresses, ClusterState, Member, Node, NodeState, RangeRecord},
    wire::{LeaseRefusal, RenewReply, RenewRequest},
};

use crate::lease::{Admission, Beginning, LeaseBook, Leases, Taking};

/// The lease duration, in milliseconds.
pub(super) const LEASE: u64 = 1_000;
/// The time at which the leader took office.
pub(super) const BEGAN: u64 = 10_000;
/// The index of the last log entry when the leader took office. That entry is a command.
pub(super) const LOG_END: u64 = 100;

pub(super) struct World {
    pub(super) state: ClusterState,
    pub(super) book: LeaseBook,
    pub(super) now: u64,
    pub(super) log_applied: u64,
}

impl World {
    /// Creates nodes 1 to 3. Node 1 has just become the leader, and no voter has reported on earlier leaders yet.
    pub(super) fn new() -> Self {
        let mut state = ClusterState::default();
        state.applied = LOG_END;
        state.nodes.extend((1..=3).map(|id| (NodeId(id), node(id))));
        let voters = vec![state.nodes.keys().copied().collect()];
        let beginning = Beginning { me: NodeId(1), voters, log_end: LOG_END, now_ms: BEGAN, lost: None };
        let book = LeaseBook::open(LEASE, beginning);
        let mut world = Self { state, book, now: BEGAN, log_applied: LOG_END };
        world.look();
        world
    }

    /// Like `new`, but the wait of rule L6 is over, because no voter has ever heard from an earlier leader.
    pub(super) fn settled() -> Self {
        let mut world = Self::new();
        for id in 1..=3 {
            world.book.heard(NodeId(id), BEGAN, BEGAN);
        }
        world.pass(LEASE / 2);
        assert!(world.leases().may_remove);
        world
    }

    pub(super) fn look(&mut self) {
        self.book.look(self.now, self.log_applied, &self.state);
    }

    /// Advances the clock by `ms`, and updates the book every 50 ms so that the leader does not seem paused.
    pub(super) fn pass(&mut self, ms: u64) {
        let until = self.now + ms;
        while self.now < until {
            self.now = until.min(self.now + 50);
            self.look();
        }
    }

    /// Advances the clock by `ms` while the nodes `ids` renew their leases every 100 ms.
    pub(super) fn pass_with(&mut self, ms: u64, ids: &[u64]) {
        let until = self.now + ms;
        while self.now < until {
            for id in ids {
                self.renew(*id).unwrap();
            }
            self.pass(100.min(until - self.now));
        }
    }

    /// Applies a log entry that changes nothing else, and returns its index.
    pub(super) fn entry(&mut self) -> u64 {
        self.state.applied = self.log_applied + 1;
        self.log_applied += 1;
        self.log_applied
    }

    pub(super) fn request(&self, id: u64) -> RenewRequest {
        let incarnation = self.state.nodes[&NodeId(id)].incarnation.unwrap();
        let data_plane_index = self.state.applied;
        RenewRequest { node: NodeId(id), incarnation, data_plane_index, unreachable: Vec::new(), is_stopping: false }
    }

    /// Renews the lease of a node that has applied the newest state.
    pub(super) fn renew(&mut self, id: u64) -> Result<(), LeaseRefusal> {
        self.ask(&self.request(id))
    }

    pub(super) fn renew_at_index(&mut self, id: u64, data_plane_index: u64) -> Result<(), LeaseRefusal> {
        self.ask(&RenewRequest { data_plane_index, ..self.request(id) })
    }

    pub(super) fn renew_reporting(&mut self, id: u64, unreachable: &[u64]) -> Result<(), LeaseRefusal> {
        let unreachable = unreachable.iter().map(|id| NodeId(*id)).collect();
        self.ask(&RenewRequest { unreachable, ..self.request(id) })
    }

    pub(super) fn ask(&mut self, request: &RenewRequest) -> Result<(), LeaseRefusal> {
        let admission = self.admit(request)?;
        self.decide(request, admission, self.now)
    }

    /// Delivers a request to the leader, without granting it yet.
    pub(super) fn admit(&mut self, request: &RenewRequest) -> Result<Admission, LeaseRefusal> {
        self.look();
        self.book.admit(request, self.now, &self.state)
    }

    /// Decides on an admitted request after a confirmed round that began at `round_ms`.
    pub(super) fn decide(
        &mut self,
        request: &RenewRequest,
        admission: Admission,
        round_ms: u64,
    ) -> Result<(), LeaseRefusal> {
        self.look();
        match self.book.renew(request, admission, (round_ms, self.now), &self.state) {
            RenewReply::Granted { lease_ms } => {
                assert_eq!(u64::from(lease_ms), LEASE);
                Ok(())
            }
            RenewReply::Refused(refusal) => Err(refusal),
        }
    }

    pub(super) fn take_from(&mut self, id: u64) -> Result<Taking, NodeId> {
        self.book.take_from(BTreeSet::from([NodeId(id)]), self.now)
    }

    pub(super) fn leases(&self) -> Leases {
        self.book.leases(self.now)
    }

    pub(super) fn holders(&self) -> Vec<u64> {
        self.leases().alive().into_iter().map(|(id, _)| id.0).collect()
    }

    /// Returns the nodes that may hold a lease, as far as the leader can tell.
    pub(super) fn possible_holders(&self) -> Vec<u64> {
        self.state.nodes.keys().filter(|id| self.book.may_hold(**id, self.now)).map(|id| id.0).collect()
    }

    pub(super) fn node(&mut self, id: u64) -> &mut Node {
        self.state.nodes.get_mut(&NodeId(id)).unwrap()
    }

    /// Adds a range with these in-sync members. The first is its primary.
    pub(super) fn range(&mut self, members: &[u64]) {
        let in_sync = members.iter().map(|id| Member { node: NodeId(*id), membership: MembershipId(1) }).collect();
        let primary = members.first().map(|id| NodeId(*id));
        self.state.ranges.push(RangeRecord { epoch: Epoch(1), primary, in_sync, pending: None, resets: 0 });
    }
}

fn node(id: u64) -> Node {
    Node {
        birth: id,
        boot: 1,
        incarnation: Some(Incarnation(id)),
        addresses: Addresses { rpc: format!("n{id}:1"), health: String::new() },
        zone: String::new(),
        weight: 100,
        state: NodeState::Active,
        touched_at: 0,
        set_weight: None,
    }
}
