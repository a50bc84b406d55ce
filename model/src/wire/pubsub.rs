//! The messages for pub/sub. The names here say `feed` for a *mailbox*, which is unrelated to the change feed.
//!
//! A router worker opens a mailbox at one node, and a publisher sends each message to all serving nodes. Once they have
//! all responded, the message has reached every mailbox. A worker whose mailbox is closed knows that it may have missed
//! messages.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::raw;
use crate::ids::RouterId;

/// The maximum size of the messages in one response from a mailbox, in bytes. A single message may be larger.
pub const FEED_REPLY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The most messages in one `PublishBatch`.
pub const PUBLISH_BATCH_MAX: usize = 256;

/// A router's pub/sub request to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PubSubRequest<'a> {
    /// Delivers a message to all mailboxes that subscribe to it. A retry with the same id is delivered only once.
    Publish {
        /// The id of the message: the router worker, and the worker's sequence number for it.
        id: (RouterId, u64),
        /// The message to deliver.
        #[serde(borrow)]
        message: Message<'a>,
    },
    /// Changes the subscriptions of a mailbox.
    Subscribe {
        /// The id of the mailbox, a random number.
        feed: u64,
        /// Whether this request creates the mailbox.
        is_new: bool,
        /// The topics that changed, each with its number of subscribed clients. 0 removes the subscription.
        topics: Vec<(Topic, u64)>,
    },
    /// No router sends this. It keeps the numbers of the later variants.
    RetiredListen,
    /// No router sends this either.
    RetiredSurvey,
    /// Lists the subscriptions of one namespace.
    SurveyNamespace {
        /// The name of the namespace.
        namespace: Cow<'a, str>,
    },
    /// Long-polls a mailbox for messages. The response also warns the router when this node is about to stop, so that it
    /// can move its mailbox to another node in time.
    ListenMovable {
        /// The id of the mailbox.
        feed: u64,
        /// The sequence number of the next message to return. This acknowledges all earlier messages.
        from: u64,
        /// The maximum time to wait for a message, in milliseconds.
        wait_ms: u32,
    },
    /// Closes a mailbox that the router has moved to another node.
    Close {
        /// The id of the mailbox.
        feed: u64,
    },
    /// Like `Publish`, for up to [`PUBLISH_BATCH_MAX`] messages in their order. The node stops at the first message that a
    /// mailbox has no room for, and a retry continues there.
    PublishBatch {
        /// The id of the first message. The others have the following sequence numbers.
        id: (RouterId, u64),
        /// The messages to deliver.
        #[serde(borrow)]
        messages: Vec<Message<'a>>,
    },
}

/// A message that is published on a pub/sub channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message<'a> {
    /// The name of the namespace. Each namespace has its own channels.
    pub namespace: Cow<'a, str>,
    /// The name of the channel, which may contain any bytes.
    #[serde(serialize_with = "raw::bytes", deserialize_with = "raw::owned_bytes")]
    pub channel: Cow<'a, [u8]>,
    /// The body of the message, which may contain any bytes.
    #[serde(serialize_with = "raw::bytes", deserialize_with = "raw::owned_bytes")]
    pub payload: Cow<'a, [u8]>,
}

/// A channel or a channel pattern that clients subscribe to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Topic {
    /// The name of the namespace.
    pub namespace: String,
    /// The channel name or the pattern, as the client sent it.
    pub name: Vec<u8>,
    /// For a pattern subscription, the glob that channel names are matched against. `None` for a single channel.
    pub pattern: Option<String>,
}

/// The response to `Publish`. That to `PublishBatch` is followed by a `Vec<u64>` with the receivers of each message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishReply {
    /// The node's applied index.
    pub view: u64,
    /// The number of clients that receive the message. `None` means that the node has no lease and has closed its
    /// mailboxes.
    pub receivers: Option<u64>,
}

/// The response to `Subscribe` and `Close`, which contains no messages, and a part of that to `ListenMovable`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedReply<'a> {
    /// Whether the mailbox still exists. If it does not, messages may have been missed.
    pub is_open: bool,
    /// The messages, starting at the requested sequence number.
    #[serde(borrow)]
    pub messages: Vec<Message<'a>>,
}

/// The response to `ListenMovable`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovableFeedReply<'a> {
    /// The mailbox's status and messages.
    #[serde(borrow)]
    pub feed: FeedReply<'a>,
    /// The id of each message. While a router moves its mailbox, it uses the ids to drop messages that reach both the
    /// old and the new mailbox.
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
