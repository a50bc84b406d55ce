//! Reads and writes of single keys. A batch is the same message with more operations: one frame a node. What they come to is in
//! `outcome`.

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

/// Operations for one node, in the client's order; items of one key are applied in that order.
pub type PointRequest<'a> = PointFrame<Vec<PointOp<'a>>>;

/// The same, however the list of operations is held: a router writes how many there are, and then one after the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointFrame<O> {
    /// `applied` of the state that the router planned with. A node behind it first catches up.
    pub view: u64,
    /// The namespace.
    pub namespace: NamespaceId,
    /// The backend.
    pub backend: Backend,
    /// The router worker's run: first half of the operation ids.
    pub router: RouterId,
    /// Its lowest operation id without an answer; ids below it are refused and their results forgotten.
    pub lowest_open: u64,
    /// True when any operation here may have been executed, here or by a former primary: one without a remembered result is
    /// done, or answers `Unknown` while the range may have forgotten results with all it held.
    pub retry: bool,
    /// True: in-sync copies may answer reads too, for keys whose last change they know to be acknowledged.
    pub any_copy: bool,
    /// The operations.
    pub ops: O,
}

impl<O> PointFrame<O> {
    /// This request with other operations.
    pub fn with_ops<P>(&self, ops: P) -> PointFrame<P> {
        let Self { view, namespace, backend, router, lowest_open, retry, any_copy, .. } = *self;
        PointFrame { view, namespace, backend, router, lowest_open, retry, any_copy, ops }
    }
}

/// One operation on one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointOp<'a> {
    /// Hash of (namespace, key); see `key::key_hash`.
    pub hash: u64,
    /// Epoch of the key's range in the router's view.
    pub epoch: Epoch,
    /// The key.
    pub key: &'a str,
    /// What to do.
    #[serde(borrow)]
    pub action: Action<'a>,
}

/// What to do with a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action<'a> {
    /// Read; counts as an access.
    Get,
    /// Read without counting or touching recency; for listings.
    Peek,
    /// Write.
    Set {
        /// Second half of the operation id.
        n: u64,
        /// What to store.
        #[serde(borrow)]
        record: NewRecord<'a>,
    },
    /// Remove.
    Delete {
        /// Second half of the operation id.
        n: u64,
        /// All must hold, or nothing is done; at most [`CONDITIONS_MAX`].
        when: Vec<Condition>,
    },
    /// Add to a whole number. TTL, metadata, tags, data type and strategy of a record that is there stay.
    Increment {
        /// Second half of the operation id.
        n: u64,
        /// What to add.
        by: i64,
        /// What to add it to where no live record is.
        initial: i64,
        /// The record to make where none is, and the conditions; its value does not count.
        #[serde(borrow)]
        record: NewRecord<'a>,
    },
    /// Write, and answer the record that was there.
    Swap {
        /// Second half of the operation id.
        n: u64,
        /// What to store.
        #[serde(borrow)]
        record: NewRecord<'a>,
    },
    /// Give a record that is there a new time to live.
    Touch {
        /// Second half of the operation id.
        n: u64,
        /// How long it lives, from now on.
        ttl: Ttl,
        /// All must hold, or nothing is done; at most [`CONDITIONS_MAX`].
        when: Vec<Condition>,
    },
    /// Change members of a structure. Since level 2, like what follows.
    Edit {
        /// Second half of the operation id.
        n: u64,
        /// What changes.
        #[serde(borrow)]
        edit: Edit<'a>,
    },
    /// Read members of a structure; counts as an access, but for [`Pick::Nothing`].
    Pick(#[serde(borrow)] Pick<'a>),
    /// Ask to be the one who loads what is missing.
    Claim {
        /// Second half of the operation id. Sent again, it is the same claim.
        n: u64,
        /// Version of the record that the caller has seen; `None`: there was none. Of another one there is nothing to claim.
        seen: Option<Version>,
        /// How long the claim holds, in milliseconds.
        lease_ms: u64,
    },
    /// Read what is there, even if it is stale: then none of its milliseconds remain. Counts as an access.
    Latest,
    /// Run a program that only reads. Since level 3, like what follows.
    Query(#[serde(borrow)] Program<'a>),
    /// Run a program that may write. It makes at most one effect.
    Run {
        /// Second half of the operation id.
        n: u64,
        /// The program.
        #[serde(borrow)]
        program: Program<'a>,
        /// All must hold, or the program does not run; at most [`CONDITIONS_MAX`].
        when: Vec<Condition>,
    },
    /// Take a step of a transaction that holds the key.
    Transact {
        /// Second half of the operation id. The steps on one key have ascending ids.
        n: u64,
        /// Identifies the transaction among those of its router.
        transaction: u64,
        /// Whether this is the first step on the key, which acquires the hold.
        acquires: bool,
        /// The step.
        #[serde(borrow)]
        step: Box<Step<'a>>,
    },
}

impl Action<'_> {
    /// Second half of the operation id; reads have none.
    pub fn n_mut(&mut self) -> Option<&mut u64> {
        match self {
            Self::Get | Self::Peek | Self::Pick(_) | Self::Latest | Self::Query(_) => None,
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

    /// What must hold for it to be done; reads and claims have no conditions.
    pub fn when_mut(&mut self) -> Option<&mut Vec<Condition>> {
        match self {
            Self::Get
            | Self::Peek
            | Self::Pick(_)
            | Self::Latest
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

    /// Whether it is a read that counts as an access.
    pub fn is_access(&self) -> bool {
        match self {
            Self::Get | Self::Latest => true,
            Self::Pick(pick) => *pick != Pick::Nothing,
            Self::Query(program) => program.is_access,
            _ => false,
        }
    }

    /// True when it changes nothing but counts of accesses.
    pub const fn is_read(&self) -> bool {
        matches!(self, Self::Get | Self::Peek | Self::Pick(_) | Self::Latest | Self::Query(_))
    }
}

/// Asks when a claim of somebody else is over. The answer is empty, and comes at once when the claim is not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimEndRequest {
    /// The namespace.
    pub namespace: NamespaceId,
    /// The backend.
    pub backend: Backend,
    /// Hash of (namespace, key).
    pub hash: u64,
    /// The claim's.
    pub token: Version,
}

/// Most conditions of one operation: two in headers, two in a body.
pub const CONDITIONS_MAX: usize = 4;

/// What must be true of the live record under a key for a write to be done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// There is none.
    Absent,
    /// There is one.
    Present,
    /// There is one, and its version is one of these.
    OneOf(Vec<Version>),
    /// There is none, or its version is none of these.
    NoneOf(Vec<Version>),
}

impl Condition {
    /// Whether it holds where a record of this version is; `None`: no live record.
    pub fn holds(&self, version: Option<Version>) -> bool {
        match self {
            Self::Absent => version.is_none(),
            Self::Present => version.is_some(),
            Self::OneOf(versions) => version.is_some_and(|version| versions.contains(&version)),
            Self::NoneOf(versions) => version.is_none_or(|version| !versions.contains(&version)),
        }
    }

    /// Place of the first of `conditions` that does not hold.
    pub fn first_unmet(conditions: &[Self], version: Option<Version>) -> Option<u8> {
        conditions.iter().position(|condition| !condition.holds(version)).map(|at| at as u8)
    }
}

/// Why a write was not done, though everything works. Nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Conflict {
    /// A condition does not hold.
    Unmet {
        /// The first such, by its place in the list.
        at: u8,
        /// Version of the record that is there; `None`: there is none.
        version: Option<Version>,
    },
    /// The value to be incremented is no whole number within 64 bits.
    NotInteger {
        /// Version of the record.
        version: Version,
    },
    /// The sum does not fit into 64 bits.
    Overflow {
        /// Version of the record that is there; `None`: there is none.
        version: Option<Version>,
    },
    /// What is there is no structure, or another one than the operation works on.
    OtherKind {
        /// Version of the record.
        version: Version,
    },
}

/// A record to be stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRecord<'a> {
    /// The value, never empty; JSON text without insignificant whitespace. Nodes look inside only to increment.
    #[serde(serialize_with = "raw::bytes")]
    pub value: &'a [u8],
    /// The metadata: the text of a JSON object; `None`: null.
    #[serde(serialize_with = "raw::optional_bytes")]
    pub metadata: Option<&'a [u8]>,
    /// The tags in the metadata, at most `key::TAGS_MAX`, distinct.
    #[serde(borrow)]
    pub tags: Vec<&'a str>,
    /// What the value is.
    pub data_type: Kind,
    /// How a node is to hold it; never sent. Of a value that only a backend has, `value` is empty.
    #[serde(skip)]
    pub form: Form,
    /// The item's own strategy; `None`: the config's.
    pub strategy: Option<Strategy>,
    /// How long it lives.
    pub ttl: Ttl,
    /// What an import brings along; `None`: a new item.
    pub history: Option<History>,
    /// All must hold, or nothing is stored; at most [`CONDITIONS_MAX`].
    pub when: Vec<Condition>,
}

impl<'a> NewRecord<'a> {
    /// A new item that is only its value.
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

    /// Length of the value, wherever it is kept.
    pub fn size(&self) -> u64 {
        self.form.stub.map_or(self.value.len() as u64, |stub| stub.size)
    }
}

/// The past of an imported item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Wall clock, milliseconds since 1970.
    pub created_at_ms: u64,
    /// Wall clock, milliseconds since 1970.
    pub accessed_at_ms: u64,
    /// Reads that hit.
    pub access_count: u64,
}

#[cfg(test)]
mod tests;
