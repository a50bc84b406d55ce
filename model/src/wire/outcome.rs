//! What became of operations on single keys. One type for wire, nodes and routers, which differ in how they hold a record's bytes and
//! in what they know of a failure.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{fault::Fault, point::Conflict, raw};
use crate::{config::Strategy, ids::Version, value::Kind};

/// Most bytes of records in one reply: a list of short keys must not be able to ask for memory without bound, and the frame has a bound of its
/// own.
pub const REPLY_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Answers in the order of the operations.
pub type PointReply<'a> = PointAnswer<Vec<PointResult<'a>>>;

/// The same, however the list of results is held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointAnswer<R> {
    /// `applied` of the node's state.
    pub view: u64,
    /// One result an operation.
    pub results: R,
}

/// What became of one operation, as a node tells it.
pub type PointResult<'a> = Outcome<ItemRef<'a>>;

/// What became of one operation: `I` is a record, `F` says why there is no outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome<I, F = Fault> {
    /// The record.
    Hit(I),
    /// No live record.
    Miss,
    /// Stored by every in-sync copy.
    Stored {
        /// The record's version.
        version: Version,
        /// Milliseconds it will live; `None`: it does not expire.
        ttl_ms: Option<u64>,
        /// The strategy that governs it.
        strategy: Strategy,
        /// How many copies hold it.
        copies: u8,
    },
    /// Not done: the record that is there does not allow it.
    Conflict(Conflict),
    /// Removed, or there was nothing.
    Deleted {
        /// True when a live record was removed.
        found: bool,
    },
    /// Incremented in every in-sync copy.
    Counted {
        /// The sum.
        value: i64,
        /// The record's version.
        version: Version,
        /// Milliseconds that remain; `None`: it does not expire.
        ttl_ms: Option<u64>,
        /// How many copies hold it.
        copies: u8,
    },
    /// Stored by every in-sync copy; answers a swap.
    Swapped {
        /// The record's version.
        version: Version,
        /// Milliseconds it will live; `None`: it does not expire.
        ttl_ms: Option<u64>,
        /// The strategy that governs it.
        strategy: Strategy,
        /// How many copies hold it.
        copies: u8,
        /// The record that was there. Boxed, so that the results of reads stay small.
        previous: Option<Box<I>>,
    },
    /// Given a new time to live in every in-sync copy.
    Touched {
        /// The record's version.
        version: Version,
        /// Milliseconds it will live; `None`: it does not expire.
        ttl_ms: Option<u64>,
    },
    /// Not done, or nobody knows.
    Failed(F),
    /// The members of a structure are in every in-sync copy as the edit wants them.
    Edited {
        /// The record's version. Where no member is left, the record is gone, and this was its last one.
        version: Version,
        /// Members that came.
        added: u32,
        /// Members that have another value or score than before.
        changed: u32,
        /// Members that went.
        removed: u32,
        /// How many there are now.
        length: u32,
        /// How many copies hold it.
        copies: u8,
    },
    /// Somebody loads what is missing. Where another record is there than the caller has seen, a claim is a conflict.
    Claimed {
        /// Stands for the version of the record in conditions, for as long as the claim holds.
        token: Version,
        /// Whether it is the caller.
        is_own: bool,
    },
    /// A program has run. Since level 3, like what follows.
    Ran {
        /// Its replies in RESP, one after the other.
        replies: Bytes,
        /// Whether it changed the record. For a step of a transaction: whether the key has a staged write, which nodes report since level 4.
        has_written: bool,
    },
    /// A transaction was committed on this key.
    Committed {
        /// The version of the record that it stored; `None` if it stored none.
        version: Option<Version>,
        /// Whether it changed the record.
        has_written: bool,
    },
}

impl<I, F> Outcome<I, F> {
    /// The same with the record and the failure in other forms.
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

    /// Notes how many copies hold what was stored.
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

/// A record as it is read, borrowing from the frame or from the engine's block.
pub type ItemRef<'a> = Item<&'a [u8]>;

/// A record as it is read; `B` holds its bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "B: AsRef<[u8]>"))]
pub struct Item<B> {
    /// The value, as `data_type` says. Empty in listings that did not ask for it.
    #[serde(serialize_with = "raw::bytes")]
    pub value: B,
    /// Length of the value in bytes, also when `value` was left out.
    pub size: u64,
    /// Text of a JSON object; `None`: null.
    #[serde(serialize_with = "raw::optional_bytes")]
    pub metadata: Option<B>,
    /// What the value is.
    pub data_type: Kind,
    /// The strategy that governs it.
    pub strategy: Strategy,
    /// Milliseconds that remain, counted when the answer was made; `None`: it does not expire.
    pub ttl_ms: Option<u64>,
    /// Wall clock, milliseconds since 1970.
    pub created_at_ms: u64,
    /// Wall clock of the last read that hit (this one included), else of the write.
    pub accessed_at_ms: u64,
    /// Reads that hit, this one included.
    pub access_count: u64,
    /// Its version.
    pub version: Version,
}

impl<'a> ItemRef<'a> {
    /// The value as JSON text.
    pub fn json(&self) -> Cow<'a, [u8]> {
        self.data_type.to_json(self.value)
    }
}

impl<B> Item<B> {
    /// The same with its bytes held in another way.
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

    /// The same, borrowed.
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

    /// Nodes and routers of several releases work side by side.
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
