//! The results of single-key operations. The wire, nodes and routers share one type, which is generic over how it holds
//! a record's bytes and over the error type.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{fault::Fault, point::Conflict, raw};
use crate::{config::Strategy, ids::Version, value::Kind};

/// The maximum size of the records in one response, in bytes. It keeps a small request from allocating unlimited memory
/// or exceeding the frame size limit.
pub const REPLY_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The response to a `PointRequest`, with the results in the order of its operations.
pub type PointReply<'a> = PointAnswer<Vec<PointResult<'a>>>;

/// The response to a frame of single-key operations, generic over the container of the results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointAnswer<R> {
    /// The node's applied index.
    pub view: u64,
    /// One result for each operation.
    pub results: R,
}

/// The result of one operation, as a node sends it.
pub type PointResult<'a> = Outcome<ItemRef<'a>>;

/// The result of one operation. `I` is the record type and `F` is the error type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome<I, F = Fault> {
    /// The read found this record.
    Hit(I),
    /// The key has no live record.
    Miss,
    /// The record is stored on every in-sync replica.
    Stored {
        /// The version of the stored record.
        version: Version,
        /// The record's TTL in milliseconds, or `None` if it never expires.
        ttl_ms: Option<u64>,
        /// The strategy that applies to the record.
        strategy: Strategy,
        /// The number of replicas that hold the record.
        copies: u8,
    },
    /// The write was not applied, because of the key's current record.
    Conflict(Conflict),
    /// The delete succeeded, whether or not the key existed.
    Deleted {
        /// Whether a live record was removed.
        found: bool,
    },
    /// The increment is applied on every in-sync replica.
    Counted {
        /// The value after the increment.
        value: i64,
        /// The record's new version.
        version: Version,
        /// The remaining TTL in milliseconds, or `None` if the record never expires.
        ttl_ms: Option<u64>,
        /// The number of replicas that hold the record.
        copies: u8,
    },
    /// The result of a swap: the new record is stored on every in-sync replica.
    Swapped {
        /// The version of the new record.
        version: Version,
        /// The new record's TTL in milliseconds, or `None` if it never expires.
        ttl_ms: Option<u64>,
        /// The strategy that applies to the new record.
        strategy: Strategy,
        /// The number of replicas that hold the new record.
        copies: u8,
        /// The record that was replaced, if any. It is boxed to keep `Outcome` small.
        previous: Option<Box<I>>,
    },
    /// The record's new TTL is set on every in-sync replica.
    Touched {
        /// The record's version after the change.
        version: Version,
        /// The new TTL in milliseconds, or `None` if the record never expires.
        ttl_ms: Option<u64>,
    },
    /// The operation failed. The error shows whether it may still have been applied.
    Failed(F),
    /// The edit of a structure's members is applied on every in-sync replica.
    Edited {
        /// The record's version. If the edit removed the last member, the record is deleted and this is its final
        /// version.
        version: Version,
        /// The number of members that were added.
        added: u32,
        /// The number of members whose value or score changed.
        changed: u32,
        /// The number of members that were removed.
        removed: u32,
        /// The number of members after the edit.
        length: u32,
        /// The number of replicas that hold the record.
        copies: u8,
    },
    /// The result of a request for a claim: the caller or another client now has the right to compute the missing
    /// value. If the key's record has changed since the caller read it, the result is a `Conflict` instead.
    Claimed {
        /// The claim's token. While the claim lasts, conditions use it in place of the record's version.
        token: Version,
        /// Whether the claim belongs to the caller.
        is_own: bool,
    },
    /// The program has run.
    Ran {
        /// The program's RESP replies, concatenated.
        replies: Bytes,
        /// Whether the program changed the record. Within a transaction, it means instead that the transaction has
        /// staged a write to the key.
        has_written: bool,
    },
    /// A transaction was committed on this key.
    Committed {
        /// The version of the record that the transaction stored, or `None` if it stored none.
        version: Option<Version>,
        /// Whether the transaction changed the record.
        has_written: bool,
    },
}

impl<I, F> Outcome<I, F> {
    /// Converts the record with `record` and the error with `failure`, and copies all other fields.
    pub fn map<'s, J, G>(&'s self, record: impl FnOnce(&'s I) -> J, failure: impl FnOnce(&'s F) -> G) -> Outcome<J, G> {
        match self {
            Self::Hit(item) => Outcome::Hit(record(item)),
            Self::Miss => Outcome::Miss,
            &Self::Stored { version, ttl_ms, strategy, copies } => {
                Outcome::Stored { version, ttl_ms, strategy, copies }
            }
            Self::Conflict(conflict) => Outcome::Conflict(*conflict),
            &Self::Deleted { found } => Outcome::Deleted { found },
            &Self::Counted { value, version, ttl_ms, copies } => Outcome::Counted { value, version, ttl_ms, copies },
            &Self::Swapped { version, ttl_ms, strategy, copies, ref previous } => {
                let previous = previous.as_deref().map(|item| Box::new(record(item)));
                Outcome::Swapped { version, ttl_ms, strategy, copies, previous }
            }
            &Self::Touched { version, ttl_ms } => Outcome::Touched { version, ttl_ms },
            Self::Failed(cause) => Outcome::Failed(failure(cause)),
            &Self::Edited { version, added, changed, removed, length, copies } => {
                Outcome::Edited { version, added, changed, removed, length, copies }
            }
            &Self::Claimed { token, is_own } => Outcome::Claimed { token, is_own },
            &Self::Ran { ref replies, has_written } => Outcome::Ran { replies: replies.clone(), has_written },
            &Self::Committed { version, has_written } => Outcome::Committed { version, has_written },
        }
    }

    /// Sets the number of replicas that hold the written record, in the variants that report it.
    pub fn set_copies(&mut self, held: u8) {
        if let Self::Stored { copies, .. }
        | Self::Counted { copies, .. }
        | Self::Swapped { copies, .. }
        | Self::Edited { copies, .. } = self
        {
            *copies = held;
        }
    }
}

/// A record that was read, borrowing its bytes from a frame or from the engine's storage.
pub type ItemRef<'a> = Item<&'a [u8]>;

/// A record that was read. `B` is the container of its bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "B: AsRef<[u8]>"))]
pub struct Item<B> {
    /// The value, encoded according to `data_type`. It is empty in listings that did not request values.
    #[serde(serialize_with = "raw::bytes")]
    pub value: B,
    /// The length of the value in bytes, even if `value` was omitted.
    pub size: u64,
    /// The metadata as the text of a JSON object, or `None` for JSON null.
    #[serde(serialize_with = "raw::optional_bytes")]
    pub metadata: Option<B>,
    /// The type of the value.
    pub data_type: Kind,
    /// The strategy that applies to the record.
    pub strategy: Strategy,
    /// The remaining TTL in milliseconds when the response was built, or `None` if the record never expires.
    pub ttl_ms: Option<u64>,
    /// The Unix time in milliseconds at which the record was created.
    pub created_at_ms: u64,
    /// The Unix time in milliseconds of the last hit, including this read, or of the write if there was no hit.
    pub accessed_at_ms: u64,
    /// The number of hits, including this read.
    pub access_count: u64,
    /// The record's version.
    pub version: Version,
}

impl<'a> ItemRef<'a> {
    /// Returns the value as JSON text.
    pub fn json(&self) -> Cow<'a, [u8]> {
        self.data_type.to_json(self.value)
    }
}

impl<B> Item<B> {
    /// Converts the value and the metadata with `hold`, and copies all other fields.
    pub fn map<'s, C>(&'s self, hold: impl Fn(&'s B) -> C) -> Item<C> {
        Item {
            value: hold(&self.value),
            size: self.size,
            metadata: self.metadata.as_ref().map(hold),
            data_type: self.data_type,
            strategy: self.strategy,
            ttl_ms: self.ttl_ms,
            created_at_ms: self.created_at_ms,
            accessed_at_ms: self.accessed_at_ms,
            access_count: self.access_count,
            version: self.version,
        }
    }

    /// Returns a borrowed view of this record.
    pub fn borrow(&self) -> ItemRef<'_>
    where
        B: AsRef<[u8]>,
    {
        self.map(B::as_ref)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ids::Epoch,
        wire::{decode, decode_next, encode},
    };

    fn results() -> Vec<PointResult<'static>> {
        let version = Version { epoch: Epoch(3), seq: 300 };
        let item = ItemRef {
            value: b"\"v\"",
            size: 3,
            metadata: Some(b"{}"),
            data_type: Kind::String,
            strategy: Strategy::Lru,
            ttl_ms: Some(5),
            created_at_ms: 1,
            accessed_at_ms: 2,
            access_count: 4,
            version,
        };
        let (ttl_ms, strategy, copies) = (None, Strategy::Lru, 2);
        vec![
            Outcome::Hit(item.clone()),
            Outcome::Miss,
            Outcome::Stored { version, ttl_ms, strategy, copies },
            Outcome::Conflict(Conflict::NotInteger { version }),
            Outcome::Deleted { found: true },
            Outcome::Counted { value: -1, version, ttl_ms, copies },
            Outcome::Swapped { version, ttl_ms, strategy, copies, previous: Some(Box::new(item)) },
            Outcome::Touched { version, ttl_ms },
            Outcome::Failed(Fault::Busy),
            Outcome::Edited { version, added: 1, changed: 2, removed: 3, length: 4, copies },
            Outcome::Claimed { token: version, is_own: true },
            Outcome::Ran { replies: Bytes::from_static(b":1"), has_written: true },
            Outcome::Committed { version: Some(version), has_written: true },
        ]
    }

    /// The encoding must not change, because nodes and routers of different releases run together during an upgrade.
    #[test]
    fn the_bytes_of_a_reply_are_a_fixed_contract() {
        let reply = PointReply { view: 9, results: results() };
        let item = [&b"\x03\"v\"\x03\x01\x02{}"[..], &[Kind::String as u8, 0, 1, 5, 1, 2, 4, 3, 172, 2]].concat();
        let expected = [
            &[9, 13, 0][..],
            &item,
            &[1],
            &[2, 3, 172, 2, 0, 0, 2],
            &[3, 1, 3, 172, 2],
            &[4, 1],
            &[5, 1, 3, 172, 2, 0, 2],
            &[6, 3, 172, 2, 0, 0, 2, 1],
            &item,
            &[7, 3, 172, 2, 0],
            &[8, 2],
            &[9, 3, 172, 2, 1, 2, 3, 4, 2],
            &[10, 3, 172, 2, 1],
            &[11, 2, b':', b'1', 1],
            &[12, 1, 3, 172, 2, 1],
        ];
        let bytes = encode(&reply).unwrap();
        assert_eq!(bytes, expected.concat());
        assert_eq!(decode::<PointReply<'_>>(&bytes).unwrap(), reply);
    }

    #[test]
    fn a_reply_is_written_and_read_one_result_at_a_time() {
        let results = results();
        let mut bytes = encode(&PointAnswer { view: 9, results: results.len() }).unwrap();
        results.iter().for_each(|result| result.write(&mut bytes).unwrap());
        assert_eq!(bytes, encode(&PointReply { view: 9, results: results.clone() }).unwrap());
        let (head, mut rest) = decode_next::<(u64, usize)>(&bytes).unwrap();
        assert_eq!(head, (9, results.len()));
        for result in results {
            let (read, after) = decode_next::<PointResult<'_>>(rest).unwrap();
            assert_eq!(read, result);
            assert_eq!(read.map(Item::borrow, Fault::clone), result);
            rest = after;
        }
        assert!(rest.is_empty());
    }
}
