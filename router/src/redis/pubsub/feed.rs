//! Keeps a feed open at a node for as long as somebody has subscribed.

use std::time::Duration;

use ringhold_model::wire::Topic;
use ringhold_rpc::{Backoff, Deadline};

use crate::{cache::Failure, redis::front::Redis};

/// Longest time for a feed to open or to change.
const CHANGE_WAIT: Duration = Duration::from_secs(2);
/// Bytes of topics after which a call is sent, so that any number of subscriptions can change without a call timing out.
const CHANGE_BYTES_MAX: usize = 128 * 1024;
/// Between attempts to open one.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));

impl Redis {
    /// Brings messages to the subscribers of this worker, for as long as it is polled.
    pub(crate) async fn listen(&self) {
        let mut backoff = Backoff::new(PAUSES.0, PAUSES.1);
        loop {
            while self.hub.rest() {
                self.hub.changed.notified().await;
            }
            let feed = match self.cache.open_feed(Deadline::after(CHANGE_WAIT)).await {
                Ok(feed) => feed,
                Err(failure) => {
                    // Who subscribes waits for as long as it likes.
                    tracing::debug!(?failure, "no feed of messages can be opened");
                    tokio::time::sleep(backoff.pause()).await;
                    continue;
                }
            };
            backoff.reset();
            self.hub.announce_all();
            let ended = tokio::select! {
                ended = self.hear(&feed) => ended,
                ended = self.change(&feed) => ended,
            };
            if let Err(failure) = ended {
                tracing::info!(
                    ?failure,
                    "a feed of messages ended: its subscribers are disconnected, so that they look again"
                );
                self.hub.break_off();
            } else {
                // The node would count the last subscribers, and keep messages for them, until the feed times out.
                let _ = self.send_topics(&feed, self.hub.changes().0).await;
            }
        }
    }

    /// Hears messages until nobody wants any.
    async fn hear(&self, feed: &crate::cache::Feed) -> Result<(), Failure> {
        let mut next = 0;
        while !self.hub.is_idle() {
            self.cache.listen(feed, &mut next, |message| self.hub.deliver(message)).await?;
        }
        Ok(())
    }

    /// Tells the feed what is wanted.
    async fn change(&self, feed: &crate::cache::Feed) -> Result<(), Failure> {
        loop {
            self.hub.changed.notified().await;
            let (topics, change) = self.hub.changes();
            self.send_topics(feed, topics).await?;
            self.hub.confirm(change);
        }
    }

    async fn send_topics(&self, feed: &crate::cache::Feed, topics: Vec<(Topic, u64)>) -> Result<(), Failure> {
        let (mut part, mut bytes, count) = (Vec::new(), 0, topics.len());
        for (at, (topic, clients)) in topics.into_iter().enumerate() {
            bytes += size_of::<Topic>() + topic.name.len() + topic.pattern.as_ref().map_or(0, String::len);
            part.push((topic, clients));
            if bytes >= CHANGE_BYTES_MAX || at + 1 == count {
                self.cache.change_feed(feed, (false, std::mem::take(&mut part)), Deadline::after(CHANGE_WAIT)).await?;
                bytes = 0;
            }
        }
        Ok(())
    }
}
