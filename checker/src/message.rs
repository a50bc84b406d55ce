//! The model's messages: between nodes, from routers and to Raft. The network may delay, reorder and lose them. A lost
//! message is simply never delivered, so loss needs no step of its own.

use std::fmt;

use crate::{
    ids::{Epoch, KEYS_MAX, Key, MembershipId, NodeId, OpId, OpSet, Position, Version},
    record::{Effect, Effects, Record},
};

/// A message in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// A message between a primary and a member.
    Between(Letter),
    /// A delayed client request, which its router may retry in the meantime.
    Request {
        /// The receiving node.
        to: NodeId,
        /// The epoch to which the router addressed the request.
        epoch: Epoch,
        /// The client's operation.
        request: Request,
    },
    /// A proposal to the Raft leader. It is validated when it is applied, and is void if the range has changed since.
    Proposal(Proposal),
}

/// A message between a primary and a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Letter {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The sender's epoch (rule C2).
    pub epoch: Epoch,
    /// The membership of the member that sends or receives the message (rule S1).
    pub membership: MembershipId,
    /// The message's content.
    pub body: Body,
}

/// The kinds of messages between primaries and members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Body {
    /// Replicates the next effect (rule S1).
    Append {
        /// The effect, whose version contains its position.
        effect: Effect,
    },
    /// Acknowledges that the member has applied all effects up to a position.
    Ack {
        /// The last applied position.
        last: Position,
    },
    /// Starts a fill: the pending replica's history begins after `start` (rule C1).
    Begin {
        /// The primary's last position when the fill started.
        start: Position,
    },
    /// Transfers one key to a replica that is being filled (rule C1).
    Chunk(Chunk),
    /// Acknowledges a chunk.
    ChunkAck {
        /// The position at which the fill started, which identifies the fill.
        start: Position,
        /// The number of keys filled so far.
        filled: u8,
    },
    /// A new primary's takeover request. It asks a member for its promise and for the effects that the primary lacks
    /// (rule C2).
    Take {
        /// The primary's last position.
        last: Position,
    },
    /// A member's promise to reject older epochs from now on.
    Promise {
        /// The member's last position.
        last: Position,
        /// The last position that the member knows to be committed.
        committed: Position,
        /// The effects that the primary lacked when it asked.
        effects: Effects,
    },
    /// Asks a replica to stop serving (rule C3).
    Retire,
    /// Confirms that the replica has stopped serving.
    RetireAck,
}

/// A snapshot of one key at one position of the history, sent during a fill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Chunk {
    /// The position at which the fill started, which identifies the fill.
    pub start: Position,
    /// The position of the last effect that the snapshot includes.
    pub at: Position,
    /// The key.
    pub key: Key,
    /// The primary's record of the key.
    pub record: Record,
    /// The operation ids that the primary knows. Only the first chunk carries them (rule S4).
    pub operations: OpSet,
    /// The record versions that the replica must have after the fill. Only the last chunk carries them.
    pub digest: Digest,
}

/// The versions of a range's records.
pub type Digest = [Version; KEYS_MAX];

/// A client's write request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Request {
    /// The operation's id.
    pub op: OpId,
    /// The key to write.
    pub key: Key,
    /// The kind of write.
    pub wish: WriteKind,
}

/// The kinds of writes that a client can request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WriteKind {
    /// Sets the key and returns its previous value.
    #[default]
    Set,
    /// Adds a member to the key's structure and returns its previous value.
    Edit,
    /// Deletes the key and returns its previous value.
    Delete,
    /// Sets the key only if it has no value.
    Add,
}

/// A membership change, proposed by the primary or by the member itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Proposal {
    /// Whether the member is promoted or removed.
    pub verdict: Verdict,
    /// The proposer's epoch.
    pub epoch: Epoch,
    /// The member concerned.
    pub node: NodeId,
    /// The membership to which the proposal applies.
    pub membership: MembershipId,
}

/// The kind of a membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Verdict {
    /// The pending replica becomes in-sync (rule C1).
    Promote,
    /// The retired replica is removed (rule C3).
    Removed,
}

/// The set of messages in flight. It is kept sorted, so that equal sets give equal states.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Network(Vec<Message>);

impl Network {
    /// Sends a message, unless an identical one is already in flight.
    pub fn send(&mut self, message: Message) {
        if let Err(position) = self.0.binary_search(&message) {
            self.0.insert(position, message);
        }
    }

    /// Iterates over the messages in flight.
    pub fn iter(&self) -> impl Iterator<Item = Message> {
        self.0.iter().copied()
    }

    /// Removes a message from the network.
    pub fn take(&mut self, message: Message) {
        self.0.retain(|other| *other != message);
    }

    /// Drops all messages to a node, whose connections were closed by a crash.
    pub(crate) fn drop_all_to(&mut self, node: NodeId) {
        self.0.retain(|message| match message {
            Message::Between(letter) => letter.to != node,
            Message::Request { to, .. } => *to != node,
            Message::Proposal(_) => true,
        });
    }

    /// Retains only the messages for which `judge` returns true.
    pub fn keep(&mut self, judge: impl Fn(&Message) -> bool) {
        self.0.retain(judge);
    }
}

impl fmt::Display for Message {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Between(Letter { from, to, epoch, membership, body }) => {
                write!(out, "node{from} -> node{to}, epoch {epoch}, membership {membership}: {body}")
            }
            Self::Request { to, epoch, request } => {
                write!(out, "router -> node{to}, epoch {epoch}: {request}")
            }
            Self::Proposal(Proposal { verdict, epoch, node, membership }) => {
                write!(out, "proposal of epoch {epoch}: {verdict:?} node{node} (membership {membership})")
            }
        }
    }
}

impl fmt::Display for Body {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Append { effect } => write!(out, "Append: {effect}"),
            Self::Ack { last } => write!(out, "Ack up to {last}"),
            Self::Begin { start } => write!(out, "Begin after {start}"),
            Self::Chunk(Chunk { at, key, record, .. }) => write!(out, "Chunk at {at}: key{key} has {record}"),
            Self::ChunkAck { filled, .. } => write!(out, "ChunkAck, {filled} filled"),
            Self::Take { last } => write!(out, "Take, has up to {last}"),
            Self::Promise { last, effects, .. } => {
                write!(out, "Promise, has up to {last}, sends {} effects", effects.len())
            }
            Self::Retire => out.write_str("Retire"),
            Self::RetireAck => out.write_str("RetireAck"),
        }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { op, key, wish } = self;
        match wish {
            WriteKind::Set => write!(out, "set key{key} (op {op})"),
            WriteKind::Edit => write!(out, "put a member into key{key} (op {op})"),
            WriteKind::Delete => write!(out, "delete key{key} (op {op})"),
            WriteKind::Add => write!(out, "set key{key} if it has no value (op {op})"),
        }
    }
}
