//! Requests that read and write single keys. A batch is the same message with more operations, in one frame per node.
//! The results are defined in `outcome`.

use serde::{Deserialize, Serialize};

use super::{
    program::{Program, Step},
    raw,
    structure::{Edit, Pick},
    ttl::Ttl,
};
use crate::{
    config::{Backend, Strategy},
    ids::{Epoch, NamespaceId, RouterId, Version},
    value::{Form, Kind},
};

/// The operations for one node, in the client's order. Operations on the same key are applied in that order.
pub type PointRequest<'a> = PointFrame<Vec<PointOp<'a>>>;

/// A frame of single-key operations. `O` is the list of operations, or only their number: a router encodes a
/// `PointFrame<usize>` as the header, and then appends the operations one by one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointFrame<O> {
    /// The applied index of the state that the router used for routing. A node that is behind it catches up first.
    pub view: u64,
    /// The namespace of all keys in the frame.
    pub namespace: NamespaceId,
    /// The backend of all keys in the frame.
    pub backend: Backend,
    /// The router worker, which is the `router` part of the frame's operation ids.
    pub router: RouterId,
    /// The lowest operation id for which the router worker is still waiting for a response. The node rejects operations
    /// with lower ids, and discards the results that it remembered for them.
    pub lowest_open: u64,
    /// Whether this is a retry, so that this node or a former primary may already have executed some of the operations.
    ///
    /// If the node remembers an operation's result, it returns that result. Otherwise it executes the operation, unless
    /// the range may have lost its data and remembered results, in which case the operation fails with `Unknown`.
    pub retry: bool,
    /// Whether a non-primary in-sync replica may serve the reads. A replica serves a key only if it knows that the
    /// key's last write was acknowledged.
    pub any_copy: bool,
    /// The list of operations. In a `PointFrame<usize>`, which encodes only the frame's header, this is their count.
    pub ops: O,
}

impl<O> PointFrame<O> {
    /// Returns a frame with the same header and with `ops` as its operations.
    pub fn with_ops<P>(&self, ops: P) -> PointFrame<P> {
        let Self { view, namespace, backend, router, lowest_open, retry, any_copy, .. } = *self;
        PointFrame { view, namespace, backend, router, lowest_open, retry, any_copy, ops }
    }
}

/// One operation on one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointOp<'a> {
    /// The hash of the namespace and the key, from `key::key_hash`.
    pub hash: u64,
    /// The epoch of the key's range in the router's view.
    pub epoch: Epoch,
    /// The key to operate on.
    pub key: &'a str,
    /// The action to perform on the key.
    #[serde(borrow)]
    pub action: Action<'a>,
}

/// The action of a single-key operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action<'a> {
    /// Reads the record, and counts as an access.
    Get,
    /// Reads the record without counting an access or updating its recency. Listings use it.
    Peek,
    /// Stores a record.
    Set {
        /// The sequence number of the operation id ([`OpId::n`](crate::OpId::n)).
        n: u64,
        /// The record to store.
        #[serde(borrow)]
        record: NewRecord<'a>,
    },
    /// Removes the record.
    Delete {
        /// The sequence number of the operation id ([`OpId::n`](crate::OpId::n)).
        n: u64,
        /// The conditions that must all hold for the delete to apply, at most [`CONDITIONS_MAX`].
        when: Vec<Condition>,
    },
    /// Adds to an integer value. An existing record keeps its TTL, metadata, tags, data type and strategy.
    Increment {
        /// The sequence number of the operation id ([`OpId::n`](crate::OpId::n)).
        n: u64,
        /// The amount to add.
        by: i64,
        /// The initial value if the key is missing. `by` is added to it.
        initial: i64,
        /// The write's conditions, and the attributes of the record to create if the key is missing. `record.value` is
        /// ignored.
        #[serde(borrow)]
        record: NewRecord<'a>,
    },
    /// Stores a record and returns the previous one.
    Swap {
        /// The sequence number of the operation id ([`OpId::n`](crate::OpId::n)).
        n: u64,
        /// The record to store.
        #[serde(borrow)]
        record: NewRecord<'a>,
    },
    /// Sets a new TTL on an existing record.
    Touch {
        /// The sequence number of the operation id ([`OpId::n`](crate::OpId::n)).
        n: u64,
        /// The new TTL, counted from now.
        ttl: Ttl,
        /// The conditions that must all hold for the TTL to change, at most [`CONDITIONS_MAX`].
        when: Vec<Condition>,
    },
    /// Changes members of a structure.
    Edit {
        /// The sequence number of the operation id ([`OpId::n`](crate::OpId::n)).
        n: u64,
        /// The members to add, replace and remove.
        #[serde(borrow)]
        edit: Edit<'a>,
    },
    /// Reads members of a structure. It counts as an access, except with [`Pick::Nothing`].
    Pick(#[serde(borrow)] Pick<'a>),
    /// Requests a claim, which is the right to compute a missing value. The REST API calls it a lease.
    Claim {
        /// The sequence number of the operation id. A retry with the same id gets the same claim.
        n: u64,
        /// The version of the record that the caller saw, or `None` if it saw a miss. No claim is granted if the key
        /// now has a different record.
        seen: Option<Version>,
        /// The duration of the claim, in milliseconds.
        lease_ms: u64,
    },
    /// Reads the record even if it is stale, in which case its remaining TTL is zero. It counts as an access.
    Latest,
    /// Runs a read-only program.
    Query(#[serde(borrow)] Program<'a>),
    /// Runs a program that may write. It produces at most one effect.
    Run {
        /// The sequence number of the operation id ([`OpId::n`](crate::OpId::n)).
        n: u64,
        /// The program to run.
        #[serde(borrow)]
        program: Program<'a>,
        /// The conditions that must all hold for the program to run, at most [`CONDITIONS_MAX`].
        when: Vec<Condition>,
    },
    /// Executes one operation of a transaction on this key, such as a read, a staged write or the commit.
    Transact {
        /// The sequence number of the operation id. A transaction's operations on one key have ascending numbers.
        n: u64,
        /// The id of the transaction's attempt, which is random.
        transaction: u64,
        /// Whether this is the transaction's first operation on the key, which acquires the hold.
        acquires: bool,
        /// The operation to execute.
        #[serde(borrow)]
        step: Box<Step<'a>>,
    },
    /// Like `Latest`, without counting an access.
    PeekLatest,
}

impl Action<'_> {
    /// Returns whether this is a step on a key that its transaction already holds, such as the commit. It is never shed.
    pub const fn continues_transaction(&self) -> bool {
        matches!(self, Self::Transact { acquires: false, .. })
    }

    /// Returns the id of the transaction if this applies one of its intents. Nothing may refuse that write for good.
    pub fn decided_transaction(&self) -> Option<u64> {
        match self {
            Self::Transact { transaction, step, .. } if matches!(**step, Step::Apply) => Some(*transaction),
            _ => None,
        }
    }

    /// Returns whether this is a transaction's set or delete without conditions, which does not need the key's value.
    pub fn is_blind_step(&self) -> bool {
        let Self::Transact { step, .. } = self else { return false };
        matches!(&**step, Step::Set(NewRecord { when, .. }) | Step::Delete(when) if when.is_empty())
    }

    /// Returns the sequence number of the operation id, or `None` for a read.
    pub const fn n(&self) -> Option<u64> {
        match *self {
            Self::Get | Self::Peek | Self::Pick(_) | Self::Latest | Self::PeekLatest | Self::Query(_) => None,
            Self::Set { n, .. }
            | Self::Delete { n, .. }
            | Self::Increment { n, .. }
            | Self::Swap { n, .. }
            | Self::Touch { n, .. }
            | Self::Edit { n, .. }
            | Self::Claim { n, .. }
            | Self::Run { n, .. }
            | Self::Transact { n, .. } => Some(n),
        }
    }

    /// Like [`Action::n`], for changing the number.
    pub fn n_mut(&mut self) -> Option<&mut u64> {
        match self {
            Self::Get | Self::Peek | Self::Pick(_) | Self::Latest | Self::PeekLatest | Self::Query(_) => None,
            Self::Set { n, .. }
            | Self::Delete { n, .. }
            | Self::Increment { n, .. }
            | Self::Swap { n, .. }
            | Self::Touch { n, .. }
            | Self::Edit { n, .. }
            | Self::Claim { n, .. }
            | Self::Run { n, .. }
            | Self::Transact { n, .. } => Some(n),
        }
    }

    /// Returns the action's conditions, or `None` for reads, claims and transaction steps.
    pub fn when_mut(&mut self) -> Option<&mut Vec<Condition>> {
        match self {
            Self::Get
            | Self::Peek
            | Self::Pick(_)
            | Self::Latest
            | Self::PeekLatest
            | Self::Claim { .. }
            | Self::Query(_)
            | Self::Transact { .. } => None,
            Self::Set { record, .. } | Self::Increment { record, .. } | Self::Swap { record, .. } => {
                Some(&mut record.when)
            }
            Self::Delete { when, .. } | Self::Touch { when, .. } | Self::Run { when, .. } => Some(when),
            Self::Edit { edit, .. } => Some(&mut edit.when),
        }
    }

    /// Returns whether the action is a read that counts as an access.
    pub fn is_access(&self) -> bool {
        match self {
            Self::Get | Self::Latest => true,
            Self::Pick(pick) => *pick != Pick::Nothing,
            Self::Query(program) => program.is_access,
            _ => false,
        }
    }

    /// Makes a read count as no access, because it repeats one that has been counted. A `Pick` stays as it is.
    pub fn omit_access(&mut self) {
        match self {
            Self::Get => *self = Self::Peek,
            Self::Latest => *self = Self::PeekLatest,
            Self::Query(program) => program.is_access = false,
            _ => {}
        }
    }

    /// Returns whether the action may remove its key.
    #[inline]
    pub fn may_remove(&self) -> bool {
        match self {
            Self::Delete { .. } | Self::Touch { .. } | Self::Run { .. } => true,
            Self::Edit { edit, .. } => edit.put.is_empty() || !edit.remove.is_empty(),
            Self::Transact { step, .. } => step.is_commit(),
            _ => false,
        }
    }

    /// Returns whether the action changes nothing except access statistics.
    pub const fn is_read(&self) -> bool {
        matches!(self, Self::Get | Self::Peek | Self::Pick(_) | Self::Latest | Self::PeekLatest | Self::Query(_))
    }
}

/// A request that waits until another client's claim has ended. The response is empty, and is sent immediately if the
/// node does not know the claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimEndRequest {
    /// The namespace of the claimed key.
    pub namespace: NamespaceId,
    /// The backend of the claimed key.
    pub backend: Backend,
    /// The hash of the namespace and the key.
    pub hash: u64,
    /// The token of the claim.
    pub token: Version,
}

/// The maximum number of conditions on one operation. A REST request can have two in its headers and two in its body.
pub const CONDITIONS_MAX: usize = 4;

/// A precondition of a write on the key's live record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The key has no live record.
    Absent,
    /// The key has a live record.
    Present,
    /// The key has a live record with one of these versions.
    OneOf(Vec<Version>),
    /// The key has no live record with any of these versions.
    NoneOf(Vec<Version>),
    /// The sum of an increment is within these bounds. Any other write meets this condition. It needs
    /// [`BOUNDED_SUMS`](crate::FeatureLevel::BOUNDED_SUMS).
    SumWithin {
        /// The lowest allowed sum.
        min: i64,
        /// The highest allowed sum.
        max: i64,
    },
}

impl Condition {
    /// Returns whether the condition holds for a record with this version. `None` means that the key has no live
    /// record.
    pub fn holds(&self, version: Option<Version>) -> bool {
        match self {
            Self::Absent => version.is_none(),
            Self::Present => version.is_some(),
            Self::OneOf(versions) => version.is_some_and(|version| versions.contains(&version)),
            Self::NoneOf(versions) => version.is_none_or(|version| !versions.contains(&version)),
            Self::SumWithin { .. } => true,
        }
    }

    /// Returns whether the condition lets an increment have this sum.
    pub fn allows_sum(&self, sum: i64) -> bool {
        !matches!(self, Self::SumWithin { min, max } if !(*min..=*max).contains(&sum))
    }

    /// Returns the index of the first of `conditions` that does not hold.
    pub fn first_unmet(conditions: &[Self], version: Option<Version>) -> Option<u8> {
        conditions.iter().position(|condition| !condition.holds(version)).map(|at| at as u8)
    }
}

/// The reason why a write conflicts with the key's current record. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Conflict {
    /// One of the write's conditions does not hold.
    Unmet {
        /// The index of the first condition that does not hold.
        at: u8,
        /// The version of the current record, or `None` if the key is missing.
        version: Option<Version>,
    },
    /// The value to increment is not a 64-bit integer.
    NotInteger {
        /// The version of the current record.
        version: Version,
    },
    /// The increment would overflow a 64-bit integer.
    Overflow {
        /// The version of the current record, or `None` if the key is missing.
        version: Option<Version>,
    },
    /// The record is not a structure of the kind that the operation requires.
    OtherKind {
        /// The version of the current record.
        version: Version,
    },
    /// The sum of the increment would not meet its [`Condition::SumWithin`].
    OutOfBounds {
        /// The version of the current record, or `None` if the key is missing.
        version: Option<Version>,
    },
}

/// A record to be stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRecord<'a> {
    /// The value, encoded according to `data_type`. JSON text has no insignificant whitespace.
    #[serde(serialize_with = "raw::bytes")]
    pub value: &'a [u8],
    /// The metadata as the text of a JSON object, or `None` for JSON null.
    #[serde(serialize_with = "raw::optional_bytes")]
    pub metadata: Option<&'a [u8]>,
    /// The distinct tags from the metadata, at most `key::TAGS_MAX`.
    #[serde(borrow)]
    pub tags: Vec<&'a str>,
    /// The type of the value.
    pub data_type: Kind,
    /// The form in which the node stores the value. It is never sent. For a stub, whose value is only in a backend,
    /// `value` is empty.
    #[serde(skip)]
    pub form: Form,
    /// The item's own strategy, or `None` to use the configured one.
    pub strategy: Option<Strategy>,
    /// The record's TTL.
    pub ttl: Ttl,
    /// The timestamps and access count of an imported item, or `None` for a new item.
    pub history: Option<History>,
    /// The conditions that must all hold for the record to be stored, at most [`CONDITIONS_MAX`].
    pub when: Vec<Condition>,
}

impl<'a> NewRecord<'a> {
    /// Creates a record with the default TTL and no metadata, tags or conditions.
    pub fn new(value: &'a [u8], data_type: Kind) -> Self {
        Self {
            value,
            metadata: None,
            tags: Vec::new(),
            data_type,
            form: Form::default(),
            strategy: None,
            ttl: Ttl::Default,
            history: None,
            when: Vec::new(),
        }
    }

    /// Returns the length of the value in bytes, even if only a backend holds it.
    pub fn size(&self) -> u64 {
        self.form.stub.map_or(self.value.len() as u64, |stub| stub.size)
    }
}

/// The timestamps and access count that an imported item keeps from its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// The Unix time in milliseconds at which the item was created.
    pub created_at_ms: u64,
    /// The Unix time in milliseconds of the item's last access.
    pub accessed_at_ms: u64,
    /// The number of hits.
    pub access_count: u64,
}

#[cfg(test)]
mod tests;
