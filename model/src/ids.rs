//! Newtypes for ids and counters, so that the compiler rejects one kind of number in place of another.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

id!(
    /// The id of a cluster, chosen at random when the cluster is formed. Zero means "not known yet".
    ClusterId(u64)
);
id!(
    /// The id of a node, which lasts as long as its data folder. Ids come from the replicated counter
    /// `ClusterState::next_node`, so they are never reused, not even after a node is wiped.
    NodeId(u64)
);
id!(
    /// One run of a node's process, identified by the log index of its `NodeStart` entry. The node's in-memory data is
    /// lost when the incarnation ends.
    Incarnation(u64)
);
id!(
    /// A period during which a range has the same primary, identified by the log index of the entry that began it. It
    /// increases with every change of primary.
    Epoch(u64)
);
id!(
    /// One uninterrupted period during which a node is a replica of a range, identified by the log index at which the
    /// node was added.
    MembershipId(u64)
);
id!(
    /// The id of a range, one of the equal parts of the hash space. Ranges are numbered in hash order.
    RangeId(u16)
);
id!(
    /// The id of a namespace: the log index of the entry that created it. It is never reused.
    NamespaceId(u64)
);
id!(
    /// The generation of a space (one namespace on one backend): the log index of its last clear. Records of older
    /// generations are invisible.
    Generation(u64)
);
id!(
    /// The id of an API key. It is chosen at random and is part of the key's secret string.
    KeyId(u64)
);
id!(
    /// The set of features that all nodes of a cluster support, whichever releases they run. `cluster/level.rs`
    /// explains the rules.
    FeatureLevel(u8)
);
id!(
    /// The id of one run of a router worker, chosen at random when the worker starts.
    RouterId(u64)
);

/// The operation id of a write. A retry carries the same id, so that the write is applied only once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OpId {
    /// The router worker that sent the operation.
    pub router: RouterId,
    /// The operation's sequence number at that worker, starting at 1.
    pub n: u64,
}

/// The version of a record: the position, in its range's history, of the effect that wrote it.
///
/// Versions are totally ordered within a range. Clients see a version as an opaque string and as the ETag.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version {
    /// The range's epoch when the record was written.
    pub epoch: Epoch,
    /// The effect's sequence number. A range numbers its effects from 1 without gaps, and the numbering continues
    /// across epochs (rule S1).
    pub seq: u64,
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.epoch, self.seq)
    }
}

/// The error for a string that is not a well-formed version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no version")]
pub struct NoVersion;

impl FromStr for Version {
    type Err = NoVersion;

    /// Parses exactly what `Display` writes. Clients compare versions as strings, so each version must have only one
    /// spelling.
    fn from_str(text: &str) -> Result<Self, NoVersion> {
        let (epoch, seq) = text.split_once('-').ok_or(NoVersion)?;
        Ok(Self { epoch: Epoch(parse_canonical(epoch)?), seq: parse_canonical(seq)? })
    }
}

/// Parses a decimal number that has no sign and no leading zeros.
fn parse_canonical(digits: &str) -> Result<u64, NoVersion> {
    let is_canonical = digits.bytes().all(|byte| byte.is_ascii_digit()) && (digits == "0" || !digits.starts_with('0'));
    if is_canonical { digits.parse().map_err(|_| NoVersion) } else { Err(NoVersion) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_has_one_text() {
        for version in
            [Version::default(), Version { epoch: Epoch(12), seq: 345 }, Version { epoch: Epoch(u64::MAX), seq: 1 }]
        {
            assert_eq!(version.to_string().parse(), Ok(version));
        }
        for text in ["", "-", "1", "1-", "-1", "01-1", "1-01", "+1-1", "1-1-1", "1 -1", "1-18446744073709551616", "a-b"]
        {
            assert_eq!(text.parse::<Version>(), Err(NoVersion), "{text}");
        }
    }
}
