//! Keeps a feed open at a node for as long as somebody has subscribed.

use std::time::Duration;

use ringhold_model::wire::{Message, Topic};
use ringhold_router_core::cache::{Failure, Feed, MessageId};
use ringhold_rpc::{Backoff, Deadline};

use super::recent::Recent;
use crate::front::Redis;

/// Longest time for a feed to open or to change.
const CHANGE_WAIT: Duration = Duration::from_secs(2);
/// Bytes of topics after which a call is sent, so that any number of subscriptions can change without a call timing out.
const CHANGE_BYTES_MAX: usize = 128 * 1024;
/// How long a node holds a wait for messages.
const LISTEN_WAIT: Duration = Duration::from_millis(500);
/// How long a feed and its successor both collect messages: as long as one attempt to publish may take.
const OVERLAP: Duration = Duration::from_millis(500);
/// Enough calls to fetch everything that a node keeps for one feed.
const DRAIN_CALLS_MAX: usize = 16;
/// Longest time for a former feed to close. Its node stops anyway.
const CLOSE_WAIT: Duration = Duration::from_millis(200);
/// Between attempts to open one.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));

impl Redis {
    /// Brings messages to the subscribers of this worker, for as long as it is polled.
    pub async fn listen(&self) {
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
            if let Err(failure) = self.follow(feed).await {
                tracing::info!(
                    ?failure,
                    "a feed of messages ended: its subscribers are disconnected, so that they look again"
                );
                self.hub.break_off();
            }
        }
    }

    /// Delivers messages until nobody wants any, and moves the feed whenever its node is about to stop.
    async fn follow(&self, mut feed: Feed) -> Result<(), Failure> {
        let (mut recent, mut next) = (Recent::default(), 0);
        loop {
            self.hub.announce_all();
            tokio::select! {
                heard = self.hear(&feed, (&mut next, &mut recent), true) => heard?,
                failed = self.change(&feed) => failed?,
            }
            if self.hub.is_idle() {
                // The node would count the last subscribers, and keep messages for them, until the feed times out.
                let _ = self.send_topics(&feed, self.hub.changes().0).await;
                return Ok(());
            }
            recent.begin_move();
            let successor = tokio::select! {
                idle = self.hear(&feed, (&mut next, &mut recent), false) => idle.map(|()| None)?,
                successor = self.open_successor() => successor,
            };
            if let Some(successor) = successor {
                // The messages that only the former feed has come first.
                self.drain(&feed, (&mut next, &mut recent)).await?;
                let _ = self.cache.close_feed(&feed, Deadline::after(CLOSE_WAIT)).await;
                recent.finish_move();
                (feed, next) = (successor, 0);
            }
        }
    }

    /// Hears messages until nobody wants any or, with `stops_for_move`, until the node is about to stop.
    async fn hear(
        &self,
        feed: &Feed,
        (next, recent): (&mut u64, &mut Recent),
        stops_for_move: bool,
    ) -> Result<(), Failure> {
        while !self.hub.is_idle() {
            let is_leaving =
                self.cache.listen(feed, next, LISTEN_WAIT, |message, id| self.deliver_new(recent, message, id)).await?;
            if is_leaving && stops_for_move {
                break;
            }
        }
        Ok(())
    }

    /// Hears the messages that wait in a feed now.
    async fn drain(&self, feed: &Feed, (next, recent): (&mut u64, &mut Recent)) -> Result<(), Failure> {
        for _ in 0..DRAIN_CALLS_MAX {
            let before = *next;
            self.cache.listen(feed, next, Duration::ZERO, |message, id| self.deliver_new(recent, message, id)).await?;
            if *next == before {
                break;
            }
        }
        Ok(())
    }

    fn deliver_new(&self, recent: &mut Recent, message: &Message<'_>, id: Option<MessageId>) {
        if recent.is_new(id) {
            self.hub.deliver(message);
        }
    }

    /// Opens a feed with the same topics at a node that stays. Returns once the messages that were on their way before have arrived.
    async fn open_successor(&self) -> Option<Feed> {
        let feed = self.cache.open_feed(Deadline::after(CHANGE_WAIT)).await.ok()?;
        self.send_topics(&feed, self.hub.all_topics()).await.ok()?;
        tokio::time::sleep(OVERLAP).await;
        Some(feed)
    }

    /// Tells the feed what is wanted.
    async fn change(&self, feed: &Feed) -> Result<(), Failure> {
        loop {
            self.hub.changed.notified().await;
            let (topics, change) = self.hub.changes();
            self.send_topics(feed, topics).await?;
            self.hub.confirm(change);
        }
    }

    async fn send_topics(&self, feed: &Feed, topics: Vec<(Topic, u64)>) -> Result<(), Failure> {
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
