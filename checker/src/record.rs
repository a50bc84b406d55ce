//! Records, and the effects that change them.
//!
//! The model keeps the version, generation and operation of a removed key. A real node forgets them, but the checks
//! need them.

use std::fmt;

use crate::{
    ids::{Generation, Key, OpId, Version},
    list::List,
};

/// Maximum number of effects in flight in a scenario.
pub const EFFECTS_MAX: usize = 6;

/// Effects in the order of their positions.
pub type Effects = List<Effect, EFFECTS_MAX>;

/// A node's record of one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Record {
    /// Whether the key has a value.
    pub has_value: bool,
    /// The operation that wrote or removed the value.
    pub op: OpId,
    /// The version that the primary assigned to the last effect on the key.
    pub version: Version,
    /// The generation in which the operation began (rule O1).
    pub generation: Generation,
}

/// A total order on the states of a key, in which a later state has a higher rank.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rank {
    /// Compared first, because a clear outranks everything before it.
    pub generation: Generation,
    /// Orders the states within one generation.
    pub version: Version,
}

/// The result of a read, together with its rank (its place in the order of the key's states), which a real client
/// cannot see.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Observed {
    /// The result's place in the order of the key's states. Only the checks use it.
    pub rank: Rank,
    /// The operation that wrote the value, or zero for a miss.
    pub op: OpId,
}

impl Observed {
    /// Returns whether the read was a miss.
    pub fn is_empty(self) -> bool {
        self.op.is_none()
    }
}

impl Record {
    /// Returns what a reader sees on a node in `generation`. Records of older generations are invisible (rule O1).
    pub fn seen_in(self, generation: Generation) -> Observed {
        if self.generation < generation {
            return Observed { rank: Rank { generation, version: Version::default() }, op: OpId(0) };
        }
        let rank = Rank { generation: self.generation, version: self.version };
        let op = if self.has_value { self.op } else { OpId(0) };
        Observed { rank, op }
    }

    /// Returns the record's version, or zero if it has no value. The range's digest consists of these versions.
    pub(crate) fn digested(self) -> Version {
        if self.has_value { self.version } else { Version::default() }
    }

    /// Merges a chunk's record into a replica that is being filled. A chunk only adds values, and never removes an
    /// existing one.
    pub(crate) fn take_chunk(&mut self, chunk: Self) {
        if chunk.has_value || !self.has_value {
            *self = chunk;
        }
    }
}

/// The kind of change that an effect makes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Change {
    /// Sets the whole record.
    #[default]
    Set,
    /// Adds a member to a structure. Replicas apply effects in order, so they have the version that this change builds
    /// on.
    Edit {
        /// The version that the change builds on.
        base: Version,
    },
    /// Removes the record.
    Remove,
    /// Tells each node to remove all the values that it has. Only the `CopiesExpand` mutation sends this, instead of
    /// one removal per key.
    RemoveAll,
}

/// The replicated result of a write: a whole record, a new member of a structure, or a removal (rule S2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Effect {
    /// The key that the effect changes.
    pub key: Key,
    /// The change to the key.
    pub change: Change,
    /// The operation that caused the effect.
    pub op: OpId,
    /// The effect's position in the history, which is also the record's version. It does not change when the effect is
    /// resent (rule S3).
    pub version: Version,
    /// The generation in which the operation began.
    pub generation: Generation,
}

impl Effect {
    /// Returns what readers see once the effect is committed.
    pub(crate) fn observed(self) -> Observed {
        let op = if matches!(self.change, Change::Set | Change::Edit { .. }) { self.op } else { OpId(0) };
        Observed { rank: Rank { generation: self.generation, version: self.version }, op }
    }

    /// Returns whether the effect changes `key`.
    pub fn is_about(self, key: Key) -> bool {
        self.key == key || self.change == Change::RemoveAll
    }

    /// Applies the effect to the records.
    pub fn apply(self, records: &mut [Record]) {
        let left = |has_value| Record { has_value, op: self.op, version: self.version, generation: self.generation };
        match self.change {
            Change::Set => records[self.key.at()] = left(true),
            // The record is not the version that this edit builds on, so the structure would lack an earlier member.
            // Keep the old version, so that the checks report a stale read.
            Change::Edit { base } if records[self.key.at()].version != base => {}
            Change::Edit { .. } => records[self.key.at()] = left(true),
            Change::Remove => records[self.key.at()] = left(false),
            Change::RemoveAll => {
                for record in records.iter_mut().filter(|record| record.has_value) {
                    *record = left(false);
                }
            }
        }
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.change {
            Change::Set => write!(out, "set of key{} version {}", self.key, self.version),
            Change::Edit { base } => write!(out, "member of key{} version {} on {base}", self.key, self.version),
            Change::Remove => write!(out, "removal of key{} version {}", self.key, self.version),
            Change::RemoveAll => write!(out, "command \"remove all\" version {}", self.version),
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.has_value {
            false => out.write_str("nothing"),
            true => write!(out, "a value of version {}", self.version),
        }
    }
}

impl fmt::Display for Observed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_empty() {
            true => write!(out, "nothing ({})", self.rank),
            false => write!(out, "the value of op {} ({})", self.op, self.rank),
        }
    }
}

impl fmt::Display for Rank {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.generation, self.version) {
            (Generation(0), version) if version == Version::default() => out.write_str("never written"),
            (Generation(0), version) => write!(out, "version {version}"),
            (generation, version) if version == Version::default() => {
                write!(out, "generation {generation}")
            }
            (generation, version) => write!(out, "version {version} of generation {generation}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Epoch, Position};

    fn record(has_value: bool, position: u8) -> Record {
        let version = Version { epoch: Epoch(1), position: Position(position) };
        Record { has_value, op: OpId(position), version, generation: Generation(0) }
    }

    #[test]
    fn a_chunk_brings_values_and_takes_none_away() {
        let cases = [
            (record(false, 0), record(true, 1), 1),
            (record(false, 1), record(false, 2), 2),
            (record(true, 1), record(false, 2), 1),
        ];
        for (mut held, chunk, winner) in cases {
            held.take_chunk(chunk);
            assert_eq!(held.version.position, Position(winner), "{chunk} came to a copy; it has {held}");
        }
    }

    #[test]
    fn a_record_of_an_older_generation_is_invisible() {
        let seen = record(true, 1).seen_in(Generation(1));
        assert!(seen.is_empty());
        assert_eq!(seen.rank.generation, Generation(1));
        assert!(!record(true, 1).seen_in(Generation(0)).is_empty());
    }
}
