//! The wire encoding of [`WatchReply`], the response to a state poll. It carries the state in a format version that the caller
//! can read.

use serde::{Deserialize, Serialize, Serializer, ser::Error as _};

use super::control::{NodeStatus, WatchReply};
use crate::{
    cluster::{ClusterState, FormatFault},
    ids::FeatureLevel,
};

/// A [`WatchReply`] as it is encoded on the wire.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Written {
    state: State,
    status: NodeStatus,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum State {
    NothingNew,
    /// No release sends this to a peer that announces a feature level. It keeps the next variant's number.
    Unversioned,
    Bytes(Vec<u8>),
}

impl WatchReply {
    /// Returns this response in the encoding that a process at feature level `level` can read.
    pub fn for_level(&self, level: FeatureLevel) -> Result<impl Serialize + use<>, FormatFault> {
        let bytes = self.state.as_ref().map(|state| state.to_bytes_for(level)).transpose()?;
        let state = bytes.map_or(State::NothingNew, State::Bytes);
        Ok(Written { state, status: self.status.clone() })
    }
}

impl Serialize for WatchReply {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.for_level(FeatureLevel::CURRENT).map_err(S::Error::custom)?.serialize(serializer)
    }
}

impl TryFrom<Written> for WatchReply {
    type Error = FormatFault;

    fn try_from(written: Written) -> Result<Self, FormatFault> {
        let state = match written.state {
            State::NothingNew => None,
            State::Unversioned => return Err(FormatFault::UnknownVersion { found: 0 }),
            State::Bytes(bytes) => Some(Box::new(ClusterState::from_bytes(&bytes)?)),
        };
        Ok(Self { state, status: written.status })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ids::NodeId,
        wire::{decode, encode},
    };

    fn reply() -> WatchReply {
        let mut state = ClusterState::default();
        (state.applied, state.range_bits) = (300, 4);
        let status = NodeStatus { leader: Some(NodeId(7)), ..NodeStatus::default() };
        WatchReply { state: Some(Box::new(state)), status }
    }

    #[test]
    fn every_level_decodes_the_same_state() {
        for level in [FeatureLevel::OLDEST, FeatureLevel::CURRENT] {
            for reply in [reply(), WatchReply { state: None, ..reply() }] {
                let bytes = encode(&reply.for_level(level).unwrap()).unwrap();
                assert_eq!(decode::<WatchReply>(&bytes).unwrap(), reply, "{level}");
            }
        }
        assert_eq!(decode::<WatchReply>(&encode(&reply()).unwrap()).unwrap(), reply());
    }
}
