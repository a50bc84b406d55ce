//! The state of one node: its replica of the range, its membership, its waiting clients and its lease.

use crate::{
    ids::{Epoch, Index, KEYS_MAX, Key, MembershipId, OpId, OpSet, Position},
    list::List,
    primary::{Primary, Sweep},
    record::{Effect, Effects, Observed, Rank, Record},
};

/// The state of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    /// Whether the node is running. It is false from a crash until the new incarnation's start is committed.
    pub up: bool,
    /// Whether the node's lease is valid by its own clock (rule L1).
    pub lease: bool,
    /// The index of the last Raft entry that the node has applied.
    pub applied: Index,
    /// The membership that the node's data belongs to (rule S1). Zero means that it is not a member, and that its
    /// records are only retained (rule C9).
    pub membership: MembershipId,
    /// The position of the last effect in its history.
    pub last: Position,
    /// The position up to which the node knows that effects are committed. After a fill starts, it is the fill's start
    /// position.
    pub committed: Position,
    /// The effects after `committed` (rule C2).
    pub tail: Effects,
    /// The node's records, with all effects of the tail applied.
    pub records: [Record; KEYS_MAX],
    /// The ids of the operations whose effects the node has (rule S4).
    pub operations: OpSet,
    /// The clients whose responses wait for a commit.
    pub waiters: Waiters,
    /// The invalidation that the node is executing or waiting to see committed.
    pub sweep: Option<Sweep>,
    /// The progress of the node's own fill (rule C1).
    pub filling: Filling,
    /// The epoch in which the node agreed to stop serving (rule C3), or zero.
    pub retired_in: Epoch,
    /// The node's state as a primary.
    pub primary: Primary,
    /// Set while a read has passed its role and lease check but has not read the record yet, which only a mutation (a
    /// deliberate bug) of rule L8 allows. The value is the oldest result that this read may return.
    pub permit: Option<Observed>,
    /// The replica that the node saved at its last clean stop, until its next start voids the file (rule C7).
    pub file: Option<Box<Self>>,
}

/// The clients that wait at a node.
pub type Waiters = List<Waiter, 5>;

/// A client whose response waits until all effects that it depends on are committed. It keeps waiting if the node loses
/// the primary role but stays a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Waiter {
    /// The position that must be committed before the response is sent.
    pub position: Position,
    /// The key of the request.
    pub key: Key,
    /// The client's operation.
    pub op: OpId,
    /// The key's state that the response reports: the result of the write, or the value that caused its rejection.
    pub observed: Observed,
    /// Whether the write was applied or rejected.
    pub outcome: Outcome,
    /// The previous value that the response reports. `None` for a rejection or a retry.
    pub replaced: Option<Observed>,
    /// The rank of the key's newest state that was acknowledged or read before the operation began. Only the checks use
    /// it; a real node does not know it.
    pub floor: Rank,
}

/// The outcome that a response reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The operation was applied.
    #[default]
    Done,
    /// The operation was rejected, because its condition did not hold.
    Refused,
}

/// The progress of a replica's fill (rule C1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Filling {
    /// The node is not a pending replica.
    #[default]
    No,
    /// The node has wiped its data, and waits for the primary's `Begin` message with the fill's start position.
    Empty,
    /// The fill began at this position, and this many keys have arrived.
    Keys(Position, u8),
}

impl Filling {
    /// Returns whether the chunk for `key` is still to come. That chunk will include the result of all earlier effects.
    pub fn is_before(self, key: Key) -> bool {
        matches!(self, Self::Keys(_, filled) if filled <= key.0)
    }
}

impl Node {
    /// Creates a node with no data and no role.
    pub fn empty(applied: Index) -> Self {
        Self {
            up: true,
            lease: false,
            applied,
            membership: MembershipId(0),
            last: Position(0),
            committed: Position(0),
            tail: Effects::default(),
            records: [Record::default(); KEYS_MAX],
            operations: OpSet::default(),
            waiters: Waiters::default(),
            sweep: None,
            filling: Filling::No,
            retired_in: Epoch(0),
            primary: Primary::default(),
            permit: None,
            file: None,
        }
    }

    /// Appends the next effect to the node's history. With `is_skipped`, the effect is not applied to the records.
    pub fn append(&mut self, effect: Effect, is_skipped: bool) {
        self.last = effect.version.position;
        self.tail.push(effect);
        if !is_skipped {
            effect.apply(&mut self.records);
        }
    }

    /// Advances the commit position and drops the committed effects from the tail.
    pub fn trim(&mut self, committed: Position) {
        self.committed = committed;
        self.tail.keep(|effect| effect.version.position > committed);
    }

    /// Returns the last effect on `key` that the node does not know to be committed.
    pub fn last_uncommitted(&self, key: Key) -> Option<Effect> {
        self.tail.iter().rev().find(|effect| effect.is_about(key)).copied()
    }

    /// Drops the node's records, history, operation ids and waiting clients.
    pub fn wipe(&mut self) {
        self.start_history(Position(0));
        self.records = [Record::default(); KEYS_MAX];
        self.operations = OpSet::default();
        self.waiters = Waiters::default();
        self.sweep = None;
    }

    /// Starts an empty history after position `start`.
    pub(crate) fn start_history(&mut self, start: Position) {
        (self.last, self.committed) = (start, start);
        self.tail = Effects::default();
    }
}
