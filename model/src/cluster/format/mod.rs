//! The serialized form of a [`ClusterState`] in snapshots: one version byte, followed by the postcard encoding.
//!
//! Changing any type in the state requires a new format version and a migration from the previous one. The golden test
//! fails until both exist. One version per release is enough, because the newest version may change until it is
//! released.
//!
//! `v1`, `v2` and `prefixes` convert the older versions, and `saved` adds a checksum for backups.

mod prefixes;
mod saved;
mod v1;
pub(crate) mod v2;

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use thiserror::Error;

use super::state::ClusterState;
use crate::ids::FeatureLevel;

/// The newest format version that this build writes.
pub const FORMAT_VERSION: u8 = 8;

/// An error in encoding or decoding a cluster state.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FormatFault {
    /// The input is empty.
    #[error("the cluster state is empty")]
    Empty,
    /// The input has a format version that this build does not know.
    #[error(
        "the cluster state has format {found}; this program reads up to {FORMAT_VERSION}: run a newer version of it"
    )]
    UnknownVersion {
        /// The version byte of the input.
        found: u8,
    },
    /// The version is known, but the rest of the input is corrupt.
    #[error("the cluster state is damaged: {0}")]
    Damaged(postcard::Error),
    /// This number of bytes remains after the end of the state.
    #[error("the cluster state is followed by {0} bytes that do not belong to it")]
    TrailingBytes(usize),
    /// A backup's checksum does not match its contents.
    #[error("the backup is damaged or cut short: its checksum is wrong")]
    Changed,
    /// The state cannot be serialized, which indicates a bug.
    #[error("the cluster state cannot be written: {0}")]
    Unwritable(postcard::Error),
}

impl ClusterState {
    /// Serializes this state in the newest format version that all nodes can read.
    pub fn to_bytes(&self) -> Result<Vec<u8>, FormatFault> {
        self.to_bytes_for(self.level)
    }

    /// Serializes this state for a process at feature level `level`, omitting the fields that it does not know.
    pub fn to_bytes_for(&self, level: FeatureLevel) -> Result<Vec<u8>, FormatFault> {
        let bytes = match level {
            _ if level < FeatureLevel::STATE_FORMAT_3 => {
                postcard::to_extend(&v2::ClusterState::from(self.clone()), vec![v2::VERSION])
            }
            _ if level < FeatureLevel::STATE_FORMAT_4 => prefixes::encode(self, prefixes::V3),
            // An older version is kept while it holds the whole state, so that earlier releases can still read backups.
            _ if level >= FeatureLevel::STATE_FORMAT_8 && !prefixes::fits_version_7(self) => {
                postcard::to_extend(self, vec![FORMAT_VERSION])
            }
            _ if level >= FeatureLevel::STATE_FORMAT_7 && !prefixes::fits_version_6(self) => {
                prefixes::encode(self, prefixes::V7)
            }
            _ if level >= FeatureLevel::STATE_FORMAT_6 && !prefixes::fits_version_5(self) => {
                prefixes::encode(self, prefixes::V6)
            }
            _ if level < FeatureLevel::STATE_FORMAT_5 || prefixes::fits_version_4(self) => {
                prefixes::encode(self, prefixes::V4)
            }
            _ => prefixes::encode(self, prefixes::V5),
        };
        bytes.map_err(FormatFault::Unwritable)
    }

    /// Deserializes a state in any format version that this build knows.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, FormatFault> {
        match bytes.split_first() {
            None => Err(FormatFault::Empty),
            Some((&FORMAT_VERSION, body)) => decode_exact(body),
            Some((&version @ (prefixes::V3..=prefixes::V7), body)) => {
                decode_exact(&prefixes::upgrade(body, version).map_err(FormatFault::Damaged)?)
            }
            Some((&v2::VERSION, body)) => decode_exact::<v2::ClusterState>(body).map(Self::from),
            Some((&v1::VERSION, body)) => decode_exact::<v1::ClusterState>(body).map(Self::from),
            Some((&found, _)) => Err(FormatFault::UnknownVersion { found }),
        }
    }
}

/// Deserializes one value from `body`, and rejects trailing bytes.
fn decode_exact<T: DeserializeOwned>(body: &[u8]) -> Result<T, FormatFault> {
    match postcard::take_from_bytes(body).map_err(FormatFault::Damaged)? {
        (value, []) => Ok(value),
        (_, rest) => Err(FormatFault::TrailingBytes(rest.len())),
    }
}

/// Converts the values of a map to the types of another format version. It uses `extend` because `collect` sorts first,
/// and would compile a separate sort function for each type of map.
fn convert_values<K: Ord, V, W: From<V>>(map: BTreeMap<K, V>) -> BTreeMap<K, W> {
    let mut converted = BTreeMap::new();
    converted.extend(map.into_iter().map(|(key, value)| (key, value.into())));
    converted
}

#[cfg(test)]
mod tests;
