//! What is done to single members of a structure, and what is read of them. A structure as a whole is read, written, removed and given a
//! time to live like any other record.

use serde::{Deserialize, Serialize};

use super::{
    codec::{WireError, decode},
    point::Condition,
    raw,
    ttl::Ttl,
};
use crate::{Epoch, NamespaceId, members::Member, value::Kind};

/// A change of members. Of a structure that is not there yet it makes one; with its last member a structure goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edit<'a> {
    /// What the structure is; of a record of another kind that is there, nothing changes (`Conflict::OtherKind`).
    pub kind: Kind,
    /// Names of members that go, before others come.
    #[serde(borrow, serialize_with = "raw::list")]
    pub remove: Vec<&'a [u8]>,
    /// Members that come, or take the place of those of their name; the last of one name counts.
    #[serde(borrow)]
    pub put: Vec<Member<'a>>,
    /// How long the structure lives from now on; `None`: as before, a new one until it is removed.
    pub ttl: Option<Ttl>,
    /// All must hold, or nothing is done; at most [`CONDITIONS_MAX`](super::CONDITIONS_MAX).
    pub when: Vec<Condition>,
}

impl Edit<'_> {
    /// One that changes nothing yet.
    pub fn new(kind: Kind) -> Self {
        Self { kind, remove: Vec::new(), put: Vec::new(), ttl: None, when: Vec::new() }
    }
}

/// Which members are to be read. The answer is a hit whose `value` [`Found::read`] understands; of a record that is no structure its `value`
/// is empty, and its kind, version and time to live are told all the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pick<'a> {
    /// None: how many there are.
    Count,
    /// Those of these names, each in its place.
    Named(#[serde(borrow, serialize_with = "raw::list")] Vec<&'a [u8]>),
    /// Those at these positions, each in its place. A position counts from the start of the structure's own order, and from there again
    /// where it ends: so any random numbers pick random members.
    At(Vec<u64>),
    /// Those from a place on, in the structure's own order, until there are `members_max`; see [`Found::next`].
    From {
        /// 0, or what an answer named as the next.
        place: u64,
        /// Most members (those of one place are never split).
        members_max: u64,
    },
    /// Of a sorted set, by score and then name. Of a list, in its order, with [`Span::Positions`].
    Ordered {
        /// Where they lie.
        #[serde(borrow)]
        span: Span<'a>,
        /// From the highest down.
        is_reverse: bool,
        /// So many are left out, in the direction of reading.
        skip: u64,
        /// Most members.
        members_max: u64,
    },
    /// None, of any record: what it is, and how long it lives. No access. The value of the answer is the time of the owner's wall clock, in
    /// milliseconds since 1970, as 8 bytes, the lowest first. Since level 3 the size of the record's value follows in the same form.
    Nothing,
}

/// The longest time for which a node keeps a [`KeyWaitRequest`] open, in milliseconds.
pub const KEY_WAIT_MS: u64 = 20_000;

/// Asks a key's primary to respond as soon as the key holds a structure of some kind in memory. The response is a `bool`, which is false if
/// [`KEY_WAIT_MS`] have passed first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyWaitRequest<'a> {
    /// The index of the cluster state that the router has routed by.
    pub view: u64,
    /// The key's namespace.
    pub namespace: NamespaceId,
    /// The hash of the namespace and the key.
    pub hash: u64,
    /// The epoch of the key's range. The wait fails when it ends.
    pub epoch: Epoch,
    /// The key.
    pub key: &'a str,
    /// The kind to wait for. A value of another kind does not end the wait.
    pub kind: Kind,
}

/// A part of a sorted set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Span<'a> {
    /// From the first to the last of these positions, both included; in the direction of reading. Those below 0 count from the end: -1 is the
    /// last.
    Positions(i64, i64),
    /// Between two scores, as [`Score::to_bytes`](crate::members::Score::to_bytes) gives them.
    Scores(Bound<[u8; 8]>, Bound<[u8; 8]>),
    /// Between two names, where all members have one score.
    Names(#[serde(borrow)] Bound<&'a [u8]>, #[serde(borrow)] Bound<&'a [u8]>),
    /// The member of this name alone.
    Member(&'a [u8]),
}

/// One end of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bound<T> {
    /// There is none.
    Open,
    /// What is there belongs to it.
    Included(T),
    /// What is there does not.
    Excluded(T),
}

/// What a read of members finds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found<'a> {
    /// How many members the structure has.
    pub length: u64,
    /// Of `Pick::Ordered`: how many the span holds, whatever was left out.
    pub matches: u64,
    /// Of `Pick::Ordered`: how many members come before the span, in the direction of reading.
    pub before: u64,
    /// Of `Pick::From`: where the next page begins. `None`: this was the last.
    pub next: Option<u64>,
    /// The members; `None`: there is none of this name. An answer has a bound in bytes: there may be fewer than were asked for, at least one.
    #[serde(borrow)]
    pub members: Vec<Option<Member<'a>>>,
}

impl<'a> Found<'a> {
    /// What the value of the answer holds.
    ///
    /// # Errors
    /// It is none: the record is no structure.
    pub fn read(value: &'a [u8]) -> Result<Self, WireError> {
        decode(value)
    }

    /// Whether this has all the members that `pick` selects, and was not cut short by a bound on its size.
    pub fn is_complete(&self, pick: &Pick<'_>) -> bool {
        let count = self.members.len() as u64;
        match pick {
            Pick::Count | Pick::Nothing => true,
            Pick::Named(names) => count == names.len() as u64,
            Pick::At(positions) => count == positions.len() as u64,
            Pick::From { members_max, .. } => self.next.is_none() || count >= *members_max,
            Pick::Ordered { skip, members_max, .. } => count == self.matches.saturating_sub(*skip).min(*members_max),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::encode;

    #[test]
    fn names_are_written_as_serde_reads_them() {
        let member = Member { name: b"a", value: b"\xff" };
        let edit = Edit { remove: vec![b"a", b""], put: vec![member], ..Edit::new(Kind::Hash) };
        assert_eq!(decode::<Edit<'_>>(&encode(&edit).unwrap()), Ok(edit));
        let span = Span::Names(Bound::Included(b"a"), Bound::Open);
        for pick in
            [Pick::Named(vec![b"a", b"\xff"]), Pick::Ordered { span, is_reverse: true, skip: 1, members_max: 2 }]
        {
            assert_eq!(decode::<Pick<'_>>(&encode(&pick).unwrap()), Ok(pick));
        }
        let found = Found { length: 7, members: vec![None, Some(member)], ..Found::default() };
        assert_eq!(Found::read(&encode(&found).unwrap()), Ok(found));
    }
}
