//! The messages that say who removes a key, and why a key is missing.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{NamespaceId, config::Backend};

/// The client behind a request that may remove keys. A router appends it to a [`PointRequest`](super::PointRequest) or a
/// [`RemoveRequest`](super::RemoveRequest).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attribution<'a> {
    /// The name of the credential, or an empty string if the client has none.
    pub credential: &'a str,
    /// The client's address.
    pub address: IpAddr,
    /// The client's commands, each with the first and the last operation id that it stands for.
    #[serde(borrow)]
    pub commands: Vec<(u64, u64, &'a str)>,
}

/// The client and the command that removed a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Actor {
    /// The name of the credential, or an empty string if the client had none.
    pub credential: String,
    /// The client's address.
    pub address: IpAddr,
    /// The Redis command or REST route.
    pub command: String,
    /// The tags of an invalidation. A long list is cut short.
    pub tags: Vec<String>,
    /// The key pattern of an invalidation.
    pub pattern: Option<String>,
}

/// The reason why a key is missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MissCause {
    /// Its TTL ended.
    Expired,
    /// It was evicted to make room.
    Evicted,
    /// A client deleted it.
    Deleted,
    /// It matched a removal by tag or pattern.
    Invalidated,
    /// Its namespace was cleared.
    Cleared,
    /// Its range has recently lost all replicas, and the key has not been stored since.
    Lost,
    /// It was never stored, or was removed too long ago.
    #[default]
    Unknown,
}

impl MissCause {
    /// All causes, in the order of [`MissCounts`].
    pub const ALL: [Self; 7] =
        [Self::Expired, Self::Evicted, Self::Deleted, Self::Invalidated, Self::Cleared, Self::Lost, Self::Unknown];

    /// Returns the cause's name in the REST API and in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Evicted => "evicted",
            Self::Deleted => "deleted",
            Self::Invalidated => "invalidated",
            Self::Cleared => "cleared",
            Self::Lost => "lost",
            Self::Unknown => "unknown",
        }
    }
}

/// The number of misses for each of [`MissCause::ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissCounts(pub [u64; MissCause::ALL.len()]);

impl MissCounts {
    /// Adds other counts to these.
    pub fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(sum, count)| *sum += count);
    }

    /// Returns each cause with its count.
    pub fn by_cause(self) -> impl Iterator<Item = (MissCause, u64)> {
        MissCause::ALL.into_iter().zip(self.0)
    }
}

/// A request for the reason why a key is missing. The response is an `Option<WhyReply>`, which is `None` if the node is
/// not an in-sync replica of the key's range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WhyRequest<'a> {
    /// The applied index of the router's view. The node catches up with it first.
    pub view: u64,
    /// The namespace of the key.
    pub namespace: NamespaceId,
    /// The backend of the key.
    pub backend: Backend,
    /// The hash of the namespace and the key.
    pub hash: u64,
    /// The key.
    pub key: &'a str,
}

/// One replica's knowledge of a missing key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WhyReply {
    /// The cause of the key's last removal.
    pub cause: MissCause,
    /// The Unix time of that removal in milliseconds, or `None` if the cause is unknown.
    pub at_ms: Option<u64>,
    /// The limit that caused an eviction, under its name in [`EvictionCauses`](super::EvictionCauses). Only the node
    /// that was the primary knows it.
    pub limit: Option<String>,
    /// The client that deleted or invalidated the key. Only the node that was the primary knows it.
    pub actor: Option<Actor>,
    /// The Raft log index of the clear that removed the key.
    pub clear_index: Option<u64>,
    /// The Unix time in milliseconds since which the node would know of any removal of this key.
    pub remembers_since_ms: u64,
}
