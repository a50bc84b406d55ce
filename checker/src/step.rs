//! The steps between states and the violations that they can cause, with their texts for traces.

use std::fmt;

use crate::{
    ids::{Key, NodeId, OpId},
    message::{Letter, Message, Request},
    record::{Observed, Rank},
};

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the printed sentences below say it")]
pub enum Step {
    Deliver(Message),
    DeliverTwice(Message),
    Apply { node: NodeId },
    Tell { primary: NodeId, member: NodeId },
    AckUnapplied(Letter),
    Operate { primary: NodeId, request: Request },
    SendLate { primary: NodeId, request: Request },
    Retry { primary: NodeId, request: Request },
    Invalidate { primary: NodeId },
    SweepKey { primary: NodeId, key: Key },
    SendChunk { primary: NodeId, key: Key },
    BeginAnew { primary: NodeId },
    AddToAckSet { primary: NodeId },
    AskToRetire { primary: NodeId, copy: NodeId },
    StopCopy { copy: NodeId },
    DropCopy { copy: NodeId },
    EndLease { node: NodeId },
    RenewLease { node: NodeId },
    CheckLease { node: NodeId },
    ReadAfterCheck { node: NodeId },
    Crash { node: NodeId },
    StartNode { node: NodeId },
    SaveEarly { node: NodeId },
    StopAndSave { node: NodeId },
    ResumeNode { node: NodeId },
    ProposeRemoval { node: NodeId },
    CommitRemoval { node: NodeId },
    ProposeExclusion { member: NodeId },
    CommitExclusion { member: NodeId },
    Rest,
    Evict { primary: NodeId, key: Key },
    ProposeReset { to: NodeId },
    CommitReset { to: NodeId },
    LeaderEntryIsVoid,
    DropAlone { copy: NodeId, key: Key },
    ChangeLeader { proposal_survives: bool },
    RestartLeader,
    AddPending { node: NodeId },
    CancelPending { node: NodeId },
    HandOver { to: NodeId },
    SilenceCopies,
    RaiseGeneration,
    AnswerClear,
    Read { node: NodeId, key: Key, saw: Observed },
    FreeRetained { node: NodeId, key: Key },
}

impl Step {
    /// Returns the name of the step's variant.
    pub fn kind(&self) -> String {
        format!("{self:?}").chars().take_while(char::is_ascii_alphanumeric).collect()
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deliver(message) => write!(out, "delivered: {message}"),
            Self::DeliverTwice(message) => write!(out, "delivered, and once more later: {message}"),
            Self::Apply { node } => write!(out, "node{node} applies the next entry"),
            Self::Tell { primary, member } => write!(out, "node{primary} tells node{member} what is committed"),
            Self::AckUnapplied(letter) => {
                write!(out, "acknowledged, and applied later: {}", Message::Between(*letter))
            }
            Self::Operate { primary, request } => write!(out, "a client at node{primary}: {request}"),
            Self::SendLate { primary, request } => {
                write!(out, "a client: {request}; it will come to node{primary} late")
            }
            Self::Retry { primary, request } => write!(out, "a router sends again, to node{primary}: {request}"),
            Self::Invalidate { primary } => write!(out, "a client invalidates all keys at node{primary}"),
            Self::SweepKey { primary, key } => write!(out, "node{primary} expands the invalidation to key{key}"),
            Self::SendChunk { primary, key } => {
                write!(out, "node{primary} sends the chunk of key{key} to the pending copy")
            }
            Self::AddToAckSet { primary } => {
                write!(out, "node{primary} takes the pending copy into its ack set")
            }
            Self::BeginAnew { primary } => write!(out, "node{primary} begins to fill the pending copy anew"),
            Self::AskToRetire { primary, copy } => write!(out, "node{primary} asks node{copy} to retire"),
            Self::StopCopy { copy } => {
                write!(out, "node{copy} is to stop: it serves no longer and asks to be taken off the list")
            }
            Self::DropCopy { copy } => write!(out, "raft: node{copy} is taken off the in-sync list"),
            Self::EndLease { node } => write!(out, "the lease of node{node} ends"),
            Self::RenewLease { node } => write!(out, "node{node} is granted a lease"),
            Self::CheckLease { node } => write!(out, "node{node} checks role and lease for a read of key0"),
            Self::ReadAfterCheck { node } => write!(out, "node{node} reads key0 for the read that it checked"),
            Self::Crash { node } => write!(out, "node{node} crashes and loses its memory"),
            Self::StartNode { node } => write!(out, "raft: NodeStart(node{node}), its old self is off every list"),
            Self::SaveEarly { node } => write!(out, "node{node} saves its replica and keeps serving"),
            Self::StopAndSave { node } => write!(out, "node{node} stops cleanly, with its replica in a file"),
            Self::ResumeNode { node } => {
                write!(out, "raft: NodeResume(node{node}), it stays a member and loads its file")
            }
            Self::ProposeRemoval { node } => write!(out, "the leader proposes NodeDown(node{node})"),
            Self::CommitRemoval { node } => write!(out, "raft: NodeDown(node{node})"),
            Self::ProposeExclusion { member } => write!(out, "the leader proposes Exclude(node{member})"),
            Self::CommitExclusion { member } => write!(out, "raft: Exclude(node{member})"),
            Self::FreeRetained { node, key } => write!(out, "node{node} frees its retained record of key{key}"),
            Self::Rest => out.write_str("nothing more happens"),
            Self::Evict { primary, key } => write!(out, "node{primary} evicts key{key}"),
            Self::ProposeReset { to } => write!(out, "the leader proposes Reset(node{to})"),
            Self::CommitReset { to } => write!(out, "raft: Reset, the range begins empty on node{to}"),
            Self::LeaderEntryIsVoid => out.write_str("raft: what the leader proposed is void"),
            Self::DropAlone { copy, key } => write!(out, "node{copy} drops key{key} by itself"),
            Self::ChangeLeader { proposal_survives: true } => {
                out.write_str("another leader; the proposal is in its log")
            }
            Self::ChangeLeader { proposal_survives: false } => out.write_str("another leader"),
            Self::RestartLeader => out.write_str("the leader restarts and leads again in the same term"),
            Self::AddPending { node } => write!(out, "raft: AddPending(node{node})"),
            Self::CancelPending { node } => write!(out, "raft: CancelPending(node{node})"),
            Self::HandOver { to } => write!(out, "raft: Handover(node{to})"),
            Self::SilenceCopies => out.write_str("raft: a clear begins, copies fall silent"),
            Self::RaiseGeneration => out.write_str("raft: Clear, the generation goes up"),
            Self::AnswerClear => out.write_str("the clear is answered"),
            Self::Read { node, key, saw } => write!(out, "node{node} answers a read of key{key}: {saw}"),
        }
    }
}

/// A broken guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// A read returns something older than what was acknowledged or read before.
    Stale {
        /// The node that served the read.
        node: NodeId,
        /// The key that was read.
        key: Key,
        /// The result of the read.
        saw: Observed,
        /// The oldest result that would have been allowed.
        floor: Observed,
    },
    /// One operation is observed with two versions: it was applied twice, or its ETag changed.
    TwoVersions {
        /// The operation.
        op: OpId,
        /// The version that was observed first.
        first: Rank,
        /// The version that is observed now.
        second: Rank,
    },
    /// An operation is ordered before a state that was acknowledged or read before the operation began.
    Misordered {
        /// The misordered operation.
        op: OpId,
        /// The operation's rank.
        rank: Rank,
        /// The rank that the operation should have exceeded.
        floor: Rank,
    },
    /// An operation reports that it replaced a value that another operation had already replaced.
    LostUpdate {
        /// The operation that reported the outdated value.
        op: OpId,
        /// The operation that had already replaced that value, and whose update is therefore lost.
        passed: OpId,
    },
    /// An operation was applied although it was reported as rejected.
    DoneThoughRefused {
        /// The operation.
        op: OpId,
    },
    /// Two members hold different histories, or different records at the same position.
    Diverged {
        /// One of the two members.
        first: NodeId,
        /// The other member.
        second: NodeId,
    },
    /// No node will ever serve a key again, although a running member has all the data.
    Unserved {
        /// The running member.
        node: NodeId,
        /// The key that is not served.
        key: Key,
    },
    /// The range has lost its last replica, although a node that never crashed had all the data.
    Lost {
        /// The node that had the data.
        node: NodeId,
    },
}

impl Violation {
    /// Returns a short name for the kind of violation.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Stale { .. } => "stale read",
            Self::TwoVersions { .. } => "two versions",
            Self::Misordered { .. } => "lost order",
            Self::LostUpdate { .. } => "lost update",
            Self::DoneThoughRefused { .. } => "done though refused",
            Self::Diverged { .. } => "diverged",
            Self::Unserved { .. } => "no answer",
            Self::Lost { .. } => "lost write",
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stale { node, key, saw, floor } => {
                write!(out, "stale read: node{node} shows of key{key} {saw}, after {floor} was acknowledged or read")
            }
            Self::TwoVersions { op, first, second } => {
                write!(out, "op {op} has two versions: {second}, after {first} was acknowledged or read")
            }
            Self::Misordered { op, rank, floor } => {
                write!(
                    out,
                    "lost order: op {op} is acknowledged as {rank}, but {floor} was acknowledged or read before it began"
                )
            }
            Self::LostUpdate { op, passed } => {
                write!(out, "lost update: op {op} is told that it replaced what op {passed} had replaced before")
            }
            Self::DoneThoughRefused { op } => {
                write!(out, "op {op} took place, though its client was told that it was refused")
            }
            Self::Diverged { first, second } => {
                write!(out, "node{first} and node{second} have different histories")
            }
            Self::Unserved { node, key } => {
                write!(out, "no answer: key{key} is read nowhere, though node{node} has it")
            }
            Self::Lost { node } => {
                write!(out, "lost without need: no copy is left, but node{node} was put out and has all in its memory")
            }
        }
    }
}
