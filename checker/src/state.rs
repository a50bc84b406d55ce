//! The global state of the model: the nodes, the Raft log and leader, the network, the remaining budget of events, and
//! the clients' observations (the ghost state).

use crate::{
    ids::{Epoch, Generation, Index, KEYS_MAX, Key, MembershipId, NODES_MAX, NodeId, NodeSet, OPS_MAX, OpId, OpSet},
    leader::Leader,
    list::List,
    message::{Body, Letter, Message, Network, Request},
    model::{Budget, Scenario},
    node::Node,
    primary::{Phase, Primary},
    range::{Log, Range},
    record::{Observed, Rank},
    step::Violation,
};

/// One global state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    /// The nodes. Those that the scenario does not use stay empty.
    pub nodes: [Node; NODES_MAX],
    /// The committed Raft log.
    pub log: Log,
    /// The Raft leader's state outside the log.
    pub leader: Leader,
    /// The progress of the current clear, if any.
    pub clear: Clear,
    /// The messages in flight.
    pub network: Network,
    /// The clients' requests so far, in order. They are recorded only in scenarios with retries.
    pub requests: List<Request, OPS_MAX>,
    /// The remaining budget of events.
    pub left: Budget,
    /// The clients' observations so far.
    pub ghost: Ghost,
}

/// The progress of a clear (rule O1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Clear {
    /// No clear is in progress.
    #[default]
    Idle,
    /// Replicas are told to stop serving reads. The clear waits until every lease holder has applied the entry at this
    /// index.
    SilencingCopies(Index),
    /// The generation has been raised. The clear waits until every lease holder has applied the entry at this index.
    AtTheBarrier(Index),
}

/// Ghost state: facts that no node knows, but against which the guarantees are checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ghost {
    /// For each key, the newest state that was acknowledged or read. No later read may return an older one.
    pub floors: [Observed; KEYS_MAX],
    /// For each operation, what responses and reads have revealed about it.
    pub told: [Told; OPS_MAX],
    /// The operations that were reported to their clients as rejected.
    pub refused: OpSet,
    /// The nodes that were removed unnecessarily, while they still held every acknowledged write (rules L7, L9).
    pub put_out: NodeSet,
}

/// What clients have observed about one applied write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Told {
    /// The operation's key.
    pub key: Key,
    /// The place of the operation's effect in the order of its key's states, or zero if no client has observed it.
    pub rank: Rank,
    /// The place, in the order of the key's states, of the previous value that the operation's response reported.
    pub replaced: Option<Rank>,
}

impl Told {
    /// Returns whether this operation reported replacing a value although `other` had overwritten that value first.
    /// That is a lost update.
    fn passes_over(self, other: Self) -> bool {
        let replaced = self.replaced.filter(|_| self.key == other.key);
        replaced.is_some_and(|replaced| replaced < other.rank && other.rank < self.rank)
    }
}

impl Ghost {
    /// Records that a client has observed this state of the key, so that no later read may return an older one.
    pub fn promise(&mut self, key: Key, observed: Observed) -> Result<(), Violation> {
        self.know(key, observed.op, observed.rank)?;
        if observed.rank > self.floors[key.at()].rank {
            self.floors[key.at()] = observed;
        }
        Ok(())
    }

    /// Records that a client has observed the version of an operation's effect. An operation must have only one version
    /// (rules S3 and S4).
    pub fn know(&mut self, key: Key, op: OpId, rank: Rank) -> Result<(), Violation> {
        if op.is_none() || self.told[op.at()].rank == rank {
            return Ok(());
        }
        let told = &mut self.told[op.at()];
        if told.rank != Rank::default() {
            return Err(Violation::TwoVersions { op, first: told.rank, second: rank });
        }
        (told.key, told.rank) = (key, rank);
        if self.refused.has(op) {
            return Err(Violation::DoneThoughRefused { op });
        }
        self.check_order()
    }

    /// Records the previous value that was reported to the client of a successful operation.
    pub(crate) fn know_replaced(&mut self, key: Key, op: OpId, replaced: Observed) -> Result<(), Violation> {
        self.know(key, replaced.op, replaced.rank)?;
        self.told[op.at()].replaced = Some(replaced.rank);
        self.check_order()
    }

    /// Records that an operation was reported as rejected. Fails if its effect has already been observed.
    pub fn refuse(&mut self, op: OpId) -> Result<(), Violation> {
        self.refused.insert(op);
        let was_seen = self.told[op.at()].rank != Rank::default();
        if was_seen { Err(Violation::DoneThoughRefused { op }) } else { Ok(()) }
    }

    /// Checks for lost updates: if an operation reported replacing a value, no other operation may have overwritten
    /// that value first.
    fn check_order(&self) -> Result<(), Violation> {
        let took_place = || (1..).map(OpId).zip(&self.told[1..]).filter(|(_, told)| told.rank != Rank::default());
        for (op, told) in took_place() {
            if let Some((passed, _)) = took_place().find(|(_, other)| told.passes_over(**other)) {
                return Err(Violation::LostUpdate { op, passed });
            }
        }
        Ok(())
    }

    /// Records that the key was emptied at `rank`, a place in the order of its states. Later reads must return a miss
    /// or a newer value.
    pub(crate) fn promise_empty(&mut self, key: Key, rank: Rank) {
        if rank > self.floors[key.at()].rank {
            self.floors[key.at()] = Observed { rank, op: OpId(0) };
        }
    }
}

impl State {
    /// Returns a scenario's initial state: all nodes have applied the whole log, no key is written, and all members
    /// hold leases.
    pub fn initial(scenario: &Scenario) -> Self {
        let first = NodeId(0);
        let in_sync = NodeSet::first(scenario.copies);
        let mut memberships = [MembershipId::default(); NODES_MAX];
        in_sync.iter().for_each(|node| memberships[node.at()] = MembershipId(1));
        let range = Range {
            epoch: Epoch(1),
            primary: Some(first),
            in_sync,
            pending: None,
            memberships,
            generation: Generation(0),
            copies_silent: false,
        };
        let mut nodes = [(); NODES_MAX].map(|()| Node::empty(Index(1)));
        for node in in_sync.iter() {
            nodes[node.at()].lease = true;
            nodes[node.at()].membership = MembershipId(1);
        }
        nodes[first.at()].primary =
            Primary { phase: Phase::Open, epoch: range.epoch, ack_set: in_sync.without(first), ..Primary::default() };
        Self {
            nodes,
            log: Log::starting_with(range),
            leader: Leader::default(),
            clear: Clear::Idle,
            network: Network::default(),
            requests: List::default(),
            left: scenario.budget,
            ghost: Ghost::default(),
        }
    }

    /// Returns a node's state.
    pub fn node(&self, node: NodeId) -> &Node {
        &self.nodes[node.at()]
    }

    /// Returns a node's state mutably.
    pub(crate) fn node_mut(&mut self, node: NodeId) -> &mut Node {
        &mut self.nodes[node.at()]
    }

    /// Returns the node's view: the range as of the last entry that it has applied.
    pub fn view(&self, node: NodeId) -> &Range {
        self.log.at(self.node(node).applied)
    }

    /// Returns whether the node has agreed to stop serving in its current epoch (rule C3).
    pub fn is_retired(&self, node: NodeId) -> bool {
        let retired_in = self.node(node).retired_in;
        retired_in != Epoch(0) && retired_in >= self.view(node).epoch
    }

    /// Returns whether `member` is running and agrees with `primary` on the epoch and on its own membership.
    pub fn follows(&self, member: NodeId, primary: NodeId) -> bool {
        let (theirs, view) = (self.view(member), self.view(primary));
        let node = self.node(member);
        node.up && theirs.epoch == view.epoch && theirs.has_member(member) && node.membership == view.membership(member)
    }

    /// Sends a message from a primary to a member.
    pub fn tell(&mut self, from: NodeId, to: NodeId, body: Body) {
        let (epoch, membership) = (self.node(from).primary.epoch, self.view(from).membership(to));
        self.network.send(Message::Between(Letter { from, to, epoch, membership, body }));
    }

    /// Sends a member's response to a primary's message.
    pub fn answer(&mut self, letter: Letter, body: Body) {
        let Letter { from, to, .. } = letter;
        self.network.send(Message::Between(Letter { from: to, to: from, body, ..letter }));
    }
}
