//! The wire encoding of [`WatchReply`], the response to a state poll. It lets routers and nodes of different releases
//! understand each other.
//!
//! Builds of level 0 encode the state as an `Option<ClusterState>`, whose two tags match the first two variants of
//! `State`. The third variant carries the state in a versioned format.

use serde::{Deserialize, Serialize, Serializer, ser::Error as _};

use super::control::{NodeStatus, WatchReply};
use crate::{
    cluster::{ClusterState, FormatFault, format::v2},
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
    FormatV2(Box<v2::ClusterState>),
    Bytes(Vec<u8>),
}

impl WatchReply {
    /// Returns this response in the encoding that a process at feature level `level` can read.
    pub fn for_level(&self, level: FeatureLevel) -> Result<impl Serialize + use<>, FormatFault> {
        let state = match self.state.as_ref().map(|state| state.with_strategies_of(level)) {
            None => State::NothingNew,
            Some(state) if level < FeatureLevel::STATE_FORMAT_3 => State::FormatV2(Box::new(state.into_owned().into())),
            Some(state) => State::Bytes(state.to_bytes_for(level)?),
        };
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
            State::FormatV2(state) => Some(Box::new((*state).into())),
            State::Bytes(bytes) => Some(Box::new(ClusterState::from_bytes(&bytes)?)),
        };
        Ok(Self { state, status: written.status })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::ConfigRecord,
        config::{Backend, CacheConfig, Strategy},
        ids::{NamespaceId, NodeId},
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
        for level in [FeatureLevel::V0, FeatureLevel::CURRENT] {
            for reply in [reply(), WatchReply { state: None, ..reply() }] {
                let bytes = encode(&reply.for_level(level).unwrap()).unwrap();
                assert_eq!(decode::<WatchReply>(&bytes).unwrap(), reply, "{level}");
            }
        }
        assert_eq!(decode::<WatchReply>(&encode(&reply()).unwrap()).unwrap(), reply());
    }

    #[test]
    fn an_older_router_sees_lru_instead_of_auto() {
        let (mut reply, space) = (reply(), (NamespaceId(1), Backend::Memory));
        let config = CacheConfig { strategy: Strategy::Auto, ..CacheConfig::default() };
        reply.state.as_mut().unwrap().configs.insert(space, ConfigRecord { config, version: 1 });
        let seen = [FeatureLevel::V0, FeatureLevel::V3, FeatureLevel::V4].map(|level| {
            let bytes = encode(&reply.for_level(level).unwrap()).unwrap();
            decode::<WatchReply>(&bytes).unwrap().state.unwrap().configs[&space].config.strategy
        });
        assert_eq!(seen, [Strategy::Lru, Strategy::Lru, Strategy::Auto]);
    }

    #[test]
    fn a_release_without_levels_reads_an_optional_state() {
        let bytes = encode(&reply().for_level(FeatureLevel::V0).unwrap()).unwrap();
        let (state, status): (Option<v2::ClusterState>, NodeStatus) = decode(&bytes).unwrap();
        assert_eq!(state.map(ClusterState::from), reply().state.map(|state| *state));
        assert_eq!(status, reply().status);
    }
}
