//! Publish and subscribe: a router opens a feed at one node, and who publishes tells all nodes that serve. So a message has reached every feed
//! when they have answered, and a router whose feed is gone knows that it may have missed some.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::raw;
use crate::ids::RouterId;

/// Most bytes of messages in one answer; one alone may be longer.
pub const FEED_REPLY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// What a router asks of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PubSubRequest<'a> {
    /// Give a message to all feeds that want it. Sent again under the same id, it is given once.
    Publish {
        /// The router worker's run, and its number for the message.
        id: (RouterId, u64),
        /// The message.
        #[serde(borrow)]
        message: Message<'a>,
    },
    /// Change what a feed wants.
    Subscribe {
        /// Its name, a random number.
        feed: u64,
        /// It begins with this.
        is_new: bool,
        /// Each with the number of clients that want it; 0: none does any more.
        topics: Vec<(Topic, u64)>,
    },
    /// Wait for messages.
    Listen {
        /// The feed.
        feed: u64,
        /// Number of the next message; those before it have arrived.
        from: u64,
        /// Longest wait for one, in milliseconds.
        wait_ms: u32,
    },
    /// Tell what all feeds want.
    Survey,
    /// List the subscriptions of one namespace, so that those of others cannot overflow the response. Needs `FeatureLevel::V3`.
    SurveyNamespace {
        /// The name of the namespace.
        namespace: Cow<'a, str>,
    },
    /// Like `Listen`, for a router that moves its feed before the node stops. Needs `FeatureLevel::V3`.
    ListenMovable {
        /// The feed.
        feed: u64,
        /// Number of the next message; those before it have arrived.
        from: u64,
        /// Longest wait for one, in milliseconds.
        wait_ms: u32,
    },
    /// End a feed that has moved. Needs `FeatureLevel::V3`.
    Close {
        /// The feed.
        feed: u64,
    },
}

/// A message on a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message<'a> {
    /// Channels of different namespaces have nothing to do with each other.
    pub namespace: Cow<'a, str>,
    /// The name of the channel, any bytes.
    #[serde(serialize_with = "raw::bytes", deserialize_with = "raw::owned_bytes")]
    pub channel: Cow<'a, [u8]>,
    /// Any bytes.
    #[serde(serialize_with = "raw::bytes", deserialize_with = "raw::owned_bytes")]
    pub payload: Cow<'a, [u8]>,
}

/// What clients subscribe to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Topic {
    /// The namespace.
    pub namespace: String,
    /// The name of a channel; of a pattern, its text.
    pub name: Vec<u8>,
    /// Set where it stands for all channels that match.
    pub pattern: Option<String>,
}

/// Answers `Publish`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishReply {
    /// `applied` of the node's state.
    pub view: u64,
    /// Clients that get the message; `None`: the node holds no lease, and has ended its feeds.
    pub receivers: Option<u64>,
}

/// Answers `Listen`, and `Subscribe` without messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedReply<'a> {
    /// False: the feed is gone, and messages may have been missed.
    pub is_open: bool,
    /// Those from the asked one on.
    #[serde(borrow)]
    pub messages: Vec<Message<'a>>,
}

/// Answers `ListenMovable`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovableFeedReply<'a> {
    /// The response to `Listen`.
    #[serde(borrow)]
    pub feed: FeedReply<'a>,
    /// The id of each message, by which the router recognises those that reach both its old and its new feed.
    pub ids: Vec<(RouterId, u64)>,
    /// Whether the node is about to stop.
    pub is_leaving: bool,
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;

    use super::*;
    use crate::wire::{decode, encode};

    #[test]
    fn a_decoded_message_outlives_its_frame() {
        fn round_trip<T: Serialize + DeserializeOwned>(value: &T) -> T {
            decode(&encode(value).unwrap()).unwrap()
        }
        let message = Message { namespace: "shop".into(), channel: b"news"[..].into(), payload: b"\xff"[..].into() };
        assert_eq!(round_trip::<Message<'static>>(&message), message);
    }
}
