//! Keeps this worker's pub/sub mailbox open at a node while it has subscribers, and long-polls it for messages.

use std::time::Duration;

use ringhold_model::wire::{Message, Topic};
use ringhold_router_core::cache::{Failure, Mailbox, MessageId};
use ringhold_rpc::{Backoff, Deadline};

use super::recent::Recent;
use crate::front::Redis;

/// The timeout for opening a mailbox or changing its subscriptions.
const CHANGE_WAIT: Duration = Duration::from_secs(2);
/// The maximum size in bytes of the subscription changes in one call. More changes are split into several calls, so
/// that none of them times out.
const CHANGE_BYTES_MAX: usize = 128 * 1024;
/// How long a node keeps a long poll open when it has no messages.
const LISTEN_WAIT: Duration = Duration::from_millis(500);
/// How long the old and the new mailbox both collect messages when the mailbox moves to another node. It matches the
/// timeout of one publish attempt.
const OVERLAP: Duration = Duration::from_millis(500);
/// The maximum number of calls to drain a mailbox, which is enough for everything that a node buffers for it.
const DRAIN_CALLS_MAX: usize = 16;
/// The timeout for closing the old mailbox after moving to another node. It is short because the old node is stopping
/// anyway.
const CLOSE_WAIT: Duration = Duration::from_millis(200);
/// The initial and the maximum backoff between attempts to open a mailbox.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));

impl Redis {
    /// Delivers pub/sub messages to this worker's subscribers. It never returns, and runs until the future is dropped.
    pub async fn listen(&self) {
        let mut backoff = Backoff::new(PAUSES.0, PAUSES.1);
        loop {
            while self.hub.confirm_if_idle() {
                self.hub.changed.notified().await;
            }
            let mailbox = match self.cache.open_feed(Deadline::after(CHANGE_WAIT)).await {
                Ok(mailbox) => mailbox,
                Err(failure) => {
                    // Retry without a limit. No client hangs meanwhile, because each `SUBSCRIBE` has its own deadline.
                    tracing::debug!(?failure, "no feed of messages can be opened");
                    tokio::time::sleep(backoff.pause()).await;
                    continue;
                }
            };
            backoff.reset();
            if let Err(failure) = self.follow(mailbox).await {
                tracing::info!(
                    ?failure,
                    "a Pub/Sub feed from a node ended; its subscribers are disconnected, because they may have missed messages"
                );
                self.hub.disconnect_all();
            }
        }
    }

    /// Delivers messages until no subscribers are left. If the mailbox's node is about to stop, moves the mailbox to
    /// another node.
    async fn follow(&self, mut mailbox: Mailbox) -> Result<(), Failure> {
        let (mut recent, mut next) = (Recent::default(), 0);
        loop {
            self.hub.mark_all_changed();
            tokio::select! {
                polled = self.poll_messages(&mailbox, (&mut next, &mut recent), true) => polled?,
                failed = self.sync_subscriptions(&mailbox) => failed?,
            }
            if self.hub.is_idle() {
                // Unsubscribe explicitly. Otherwise the node would count the last subscribers and buffer their messages
                // until the mailbox times out.
                let _ = self.send_topics(&mailbox, self.hub.changes().0).await;
                return Ok(());
            }
            recent.begin_move();
            let successor = tokio::select! {
                idle = self.poll_messages(&mailbox, (&mut next, &mut recent), false) => idle.map(|()| None)?,
                successor = self.open_successor() => successor,
            };
            if let Some(successor) = successor {
                // Drain the old mailbox before reading the new one, so that messages stay in order.
                self.drain(&mailbox, (&mut next, &mut recent)).await?;
                let _ = self.cache.close_feed(&mailbox, Deadline::after(CLOSE_WAIT)).await;
                recent.finish_move();
                (mailbox, next) = (successor, 0);
            }
        }
    }

    /// Polls for messages until no subscribers are left or, if `stops_for_move` is set, until the node is about to
    /// stop.
    async fn poll_messages(
        &self,
        mailbox: &Mailbox,
        (next, recent): (&mut u64, &mut Recent),
        stops_for_move: bool,
    ) -> Result<(), Failure> {
        while !self.hub.is_idle() {
            let is_leaving = self
                .cache
                .listen(mailbox, next, LISTEN_WAIT, |message, id| self.deliver_new(recent, message, id))
                .await?;
            if is_leaving && stops_for_move {
                break;
            }
        }
        Ok(())
    }

    /// Delivers the messages that are in a mailbox now, without waiting for more.
    async fn drain(&self, mailbox: &Mailbox, (next, recent): (&mut u64, &mut Recent)) -> Result<(), Failure> {
        for _ in 0..DRAIN_CALLS_MAX {
            let before = *next;
            self.cache
                .listen(mailbox, next, Duration::ZERO, |message, id| self.deliver_new(recent, message, id))
                .await?;
            if *next == before {
                break;
            }
        }
        Ok(())
    }

    fn deliver_new(&self, recent: &mut Recent, message: &Message<'_>, id: MessageId) {
        if recent.is_new(id) {
            self.hub.deliver(message);
        }
    }

    /// Opens a mailbox with the same topics at a node that is not stopping. Returns once the publishes that were
    /// already in flight have finished.
    async fn open_successor(&self) -> Option<Mailbox> {
        let mailbox = self.cache.open_feed(Deadline::after(CHANGE_WAIT)).await.ok()?;
        self.send_topics(&mailbox, self.hub.all_topics()).await.ok()?;
        tokio::time::sleep(OVERLAP).await;
        Some(mailbox)
    }

    /// Sends each subscription change to the mailbox. Returns only on failure.
    async fn sync_subscriptions(&self, mailbox: &Mailbox) -> Result<(), Failure> {
        loop {
            self.hub.changed.notified().await;
            let (topics, change) = self.hub.changes();
            self.send_topics(mailbox, topics).await?;
            self.hub.confirm(change);
        }
    }

    async fn send_topics(&self, mailbox: &Mailbox, topics: Vec<(Topic, u64)>) -> Result<(), Failure> {
        let (mut part, mut bytes, count) = (Vec::new(), 0, topics.len());
        for (at, (topic, clients)) in topics.into_iter().enumerate() {
            bytes += size_of::<Topic>() + topic.name.len() + topic.pattern.as_ref().map_or(0, String::len);
            part.push((topic, clients));
            if bytes >= CHANGE_BYTES_MAX || at + 1 == count {
                self.cache
                    .change_feed(mailbox, (false, std::mem::take(&mut part)), Deadline::after(CHANGE_WAIT))
                    .await?;
                bytes = 0;
            }
        }
        Ok(())
    }
}
