//! The calls that scan, count or remove many keys on a node.
//!
//! Each request names its ranges with their epochs. The response's `done` list omits any range that the node does not
//! hold in that epoch, and the router retries those with a newer view. It also omits the ranges that a step of a long
//! walk has not reached.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::outcome::ItemRef;
use crate::{
    config::Backend,
    ids::{Epoch, Generation, NamespaceId, RangeId},
};

/// A range in a specific epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RangeRef {
    /// The id of the range.
    pub range: RangeId,
    /// The range's epoch in the router's view.
    pub epoch: Epoch,
}

/// The records that a call applies to: those of one namespace and backend that are in `ranges` and match `pattern`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection<'a> {
    /// The router's applied index. A node that is behind it catches up first.
    pub view: u64,
    /// The namespace of the records.
    pub namespace: NamespaceId,
    /// The backend of the records.
    pub backend: Backend,
    /// The ranges in ascending order.
    pub ranges: Vec<RangeRef>,
    /// An fnmatch glob that must match the whole key. `None` selects all keys.
    pub pattern: Option<&'a str>,
}

/// The parts of each record that a scan returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScanContent {
    /// Everything except the value and the metadata.
    Info,
    /// The whole record.
    Full,
    /// Everything except the value.
    Described,
    /// The whole record, for an export. The [`ScanReply`] is followed by a `Vec<u64>` with the milliseconds for which
    /// each entry may be served as stale after its TTL.
    Exported,
    /// Like `Exported`, but a record whose value cannot be read does not fail the page. It is returned without its
    /// value, and with [`ScanNote::Unreadable`].
    Readable,
    /// Like `Info`, with [`ScanNote::Encrypted`] for each encrypted record.
    EncryptionKeys,
}

impl ScanContent {
    /// Returns whether the page contains values.
    pub const fn has_values(self) -> bool {
        matches!(self, Self::Full | Self::Exported | Self::Readable)
    }
}

/// A fact about one record of a page.
///
/// With [`ScanContent::Readable`] and [`ScanContent::EncryptionKeys`], the [`ScanReply`] is followed by the stale
/// windows of [`ScanContent::Exported`], and then by a `Vec<Option<ScanNote>>` with one element per entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScanNote {
    /// The value cannot be decrypted or is corrupt, for this reason.
    Unreadable(String),
    /// The value, its members or its row are encrypted with the keys that have these fingerprints.
    Encrypted(BTreeSet<u32>),
}

/// A request for a page of records in hash order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanRequest<'a> {
    /// The records to scan.
    #[serde(borrow)]
    pub selection: Selection<'a>,
    /// The lowest hash to include.
    pub from_hash: u64,
    /// The maximum number of records to return. A page may exceed it slightly, because records with the same hash are
    /// never split across pages.
    pub records_max: u32,
    /// The approximate maximum size of the page's keys, values and metadata, in bytes. At least one record is returned.
    pub bytes_max: u32,
    /// The parts of each record to return.
    pub content: ScanContent,
}

/// A page of records, in response to a [`ScanRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanReply<'a> {
    /// The node's applied index.
    pub view: u64,
    /// The records in hash order.
    #[serde(borrow)]
    pub entries: Vec<ScanEntry<'a>>,
    /// The hash at which the next page starts, or `None` on the last page. In the `done` ranges, all matching records
    /// with a lower hash have been returned.
    pub next_hash: Option<u64>,
    /// The ranges that the node held in the requested epoch for the whole duration of the page.
    pub done: Vec<RangeId>,
}

/// One record of a page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanEntry<'a> {
    /// The hash of the namespace and the key.
    pub hash: u64,
    /// The record's key.
    pub key: &'a str,
    /// The record, without the parts that the request's [`ScanContent`] omits.
    #[serde(borrow)]
    pub item: ItemRef<'a>,
}

/// A request for the first matching keys in bytewise order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstKeysRequest<'a> {
    /// The records whose keys to list.
    #[serde(borrow)]
    pub selection: Selection<'a>,
    /// The maximum number of keys to return, which limits the node's memory use.
    pub keys_max: u32,
}

/// A request for the first keys, in bytewise order, of records that have given tags. The response is a
/// [`FirstKeysReply`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaggedKeysRequest<'a> {
    /// The ranges to search, and the key pattern.
    #[serde(borrow)]
    pub selection: Selection<'a>,
    /// The tags to search for. A record needs only one of them.
    #[serde(borrow)]
    pub tags: Vec<&'a str>,
    /// Whether a record is selected if it matches the pattern *or* has a tag, as in [`RemoveRequest`]. Otherwise it
    /// must do both.
    pub is_union: bool,
    /// The maximum number of keys to return, which limits the node's memory use.
    pub keys_max: u32,
}

/// The response to a [`FirstKeysRequest`] or a [`TaggedKeysRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstKeysReply<'a> {
    /// The node's applied index.
    pub view: u64,
    /// The keys in ascending order.
    #[serde(borrow)]
    pub keys: Vec<&'a str>,
    /// The total number of matching records in the `done` ranges.
    pub total: u64,
    /// The ranges that were searched: those that the node held in the requested epoch.
    pub done: Vec<RangeId>,
}

/// The response to `Method::Count`, whose request is a [`Selection`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountReply {
    /// The node's applied index.
    pub view: u64,
    /// The number of matching live records in the `done` ranges.
    pub total: u64,
    /// The ranges that were counted: those that the node held in the requested epoch.
    pub done: Vec<RangeId>,
}

/// A request to remove the records that match the pattern or have any of the tags.
///
/// The deletes are ordered with the other writes of each range (rule O2). Records that are written after the node has
/// started on their range are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveRequest<'a> {
    /// The ranges to search, and the key pattern. Without a pattern, only the tags select records.
    #[serde(borrow)]
    pub selection: Selection<'a>,
    /// The tags to remove by. A record needs only one of them.
    #[serde(borrow)]
    pub tags: Vec<&'a str>,
}

/// The response to a [`RemoveRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveReply {
    /// The node's applied index.
    pub view: u64,
    /// The number of records removed.
    pub removed: u64,
    /// The ranges in which every matching record was removed.
    pub done: Vec<RangeId>,
}

/// The response to `Method::Purge`, which confirms that the node has freed the records of all generations before
/// `generation`. The request is a [`Selection`] that has no pattern and has the clear's log index as its `view`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurgeReply {
    /// The node's applied index.
    pub view: u64,
    /// The number of records that the clear removed, including those that an earlier call or background maintenance
    /// freed.
    pub removed: u64,
    /// The current generation.
    pub generation: Generation,
    /// The ranges that this response covers: those that the node holds in the requested epoch.
    pub done: Vec<RangeId>,
}
