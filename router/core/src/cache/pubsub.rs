//! The router's side of pub/sub.
//!
//! A worker's subscriptions live in a mailbox at one node. Before a subscription is confirmed to a client, every
//! serving node has a view that includes the mailbox's node. A publisher sends its message to all serving nodes,
//! including those that appear only in another node's newer view. So a mailbox misses no message for as long as it
//! stays open.

use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use ringhold_model::{
    NodeId, RouterId,
    wire::{
        Fault, FeedReply, Message, Method, MovableFeedReply, PUBLISH_BATCH_MAX, PubSubRequest, PublishReply, Topic,
        decode, decode_next,
    },
};
use ringhold_rpc::{Backoff, CallError, Deadline};

use super::{Cache, Failure, Reason, dispatch::pause_for_election};

/// The timeout of one attempt at one node.
const ATTEMPT_WAIT: Duration = Duration::from_millis(500);
/// The time that a long poll for messages may take beyond its requested wait before the call times out.
const LISTEN_SLACK: Duration = Duration::from_secs(1);
/// The pause before a mailbox call is retried at an overloaded node.
const OVERLOAD_PAUSE: Duration = Duration::from_millis(20);
/// The minimum and maximum backoff before a publish is retried at a node that applies backpressure.
const THROTTLE_PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(200));

/// A handle to an open mailbox: one worker's subscriptions at a node, with the messages that wait for it.
#[derive(Debug)]
pub struct Mailbox {
    id: u64,
    node: NodeId,
}

/// Identifies a published message.
pub type MessageId = (RouterId, u64);

impl Cache {
    /// Publishes messages in their order, with one call to each node. Returns the number of clients that receive each.
    ///
    /// # Errors
    /// There are more than [`PUBLISH_BATCH_MAX`] messages, or the nodes did not take them all in time. The first
    /// ones may have been delivered.
    pub async fn publish(&self, mut messages: Vec<Message<'_>>, deadline: Deadline) -> Result<Vec<u64>, Failure> {
        self.await_open(deadline).await?;
        if messages.len() > PUBLISH_BATCH_MAX {
            return Err(Failure::not_applied(Reason::Refused(Fault::Malformed)));
        }
        let (ids, mut receivers) = (self.dispatcher.window.open(messages.len()), vec![0; messages.len()]);
        let id = (self.dispatcher.router, ids.first);
        let request = &match messages.len() {
            1 => PubSubRequest::Publish { id, message: messages.remove(0) },
            _ => PubSubRequest::PublishBatch { id, messages },
        };
        let (mut asked, mut has_lease) = (BTreeSet::new(), false);
        let mut backoff = Backoff::new(THROTTLE_PAUSES.0, THROTTLE_PAUSES.1);
        loop {
            let nodes: Vec<NodeId> =
                self.dispatcher.view.load().active_nodes().filter(|node| !asked.contains(node)).collect();
            if nodes.is_empty() {
                if has_lease {
                    return Ok(receivers);
                }
                // Nodes without a lease have dropped the message, so all of them are asked again.
                pause_for_election(Reason::NoLease, deadline).await?;
                asked.clear();
                continue;
            }
            let publish_at = |node| async move {
                let attempt = Deadline::after(ATTEMPT_WAIT).earlier(deadline);
                match self.dispatcher.call(node, Method::PubSub, request, attempt).await {
                    // The node is alive and applies backpressure. Count that as a response, so that the leader is not
                    // asked whether the node still has a lease.
                    Err(CallError::Fault(Fault::Busy)) => Some(Err(node)),
                    frame => read_publish_reply(&frame.ok()?).map(Ok),
                }
            };
            let polled = self.dispatcher.ask_lease_holders(nodes.iter().copied(), publish_at, deadline).await;
            if !polled.missing.is_empty() {
                return Err(Failure::unknown(Reason::Unavailable));
            }
            let busy: Vec<NodeId> =
                polled.responses.iter().filter_map(|response| response.as_ref().err().copied()).collect();
            for clients in polled.responses.iter().flatten().filter_map(|(_, clients)| clients.as_ref()) {
                has_lease = true;
                receivers.iter_mut().zip(clients).for_each(|(all, own)| *all += own);
            }
            asked.extend(nodes.into_iter().filter(|node| !busy.contains(node)));
            let newest = polled.responses.iter().flatten().map(|(view, _)| *view).max().unwrap_or_default();
            if self.dispatcher.view.load().index() < newest && !self.dispatcher.view.at_least(newest, deadline).await {
                return Err(Failure::unknown(Reason::DeadlinePassed));
            }
            if !busy.is_empty() {
                tokio::time::sleep(backoff.pause().min(deadline.remaining())).await;
                if deadline.has_passed() {
                    return Err(Failure::unknown(Reason::Unavailable));
                }
            }
        }
    }

    /// Opens a mailbox without subscriptions at a random serving node.
    pub async fn open_feed(&self, deadline: Deadline) -> Result<Mailbox, Failure> {
        self.await_open(deadline).await?;
        let view = self.dispatcher.view.load_full();
        for node in self.dispatcher.view.nodes_to_try(rand::random::<u32>() as usize) {
            let mailbox = Mailbox { id: rand::random(), node };
            let attempt = Deadline::after(ATTEMPT_WAIT).earlier(deadline);
            if self.change_feed(&mailbox, (true, Vec::new()), attempt).await.is_ok() {
                let reached = self.dispatcher.barrier(view.index(), deadline).await;
                return reached.missing.is_empty().then_some(mailbox).ok_or(Failure::not_applied(Reason::Unavailable));
            }
        }
        Err(Failure::not_applied(Reason::Unavailable))
    }

    /// Updates the number of subscribers of each of a mailbox's `topics`. With `is_new`, creates the mailbox.
    ///
    /// # Errors
    /// The mailbox may have been closed.
    pub async fn change_feed(
        &self,
        mailbox: &Mailbox,
        (is_new, topics): (bool, Vec<(Topic, u64)>),
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let request = PubSubRequest::Subscribe { feed: mailbox.id, is_new, topics };
        let frame = self.call_mailbox(mailbox, &request, deadline).await?;
        decode::<FeedReply<'_>>(&frame).is_ok_and(|reply| reply.is_open).then_some(()).ok_or_else(mailbox_closed)
    }

    /// Closes a mailbox whose subscriptions have moved to another node, so that its node can stop.
    pub async fn close_feed(&self, mailbox: &Mailbox, deadline: Deadline) -> Result<(), Failure> {
        self.call_mailbox(mailbox, &PubSubRequest::Close { feed: mailbox.id }, deadline).await.map(drop)
    }

    /// Waits up to `wait` for messages, and passes each to `on_message`. `from` is the sequence number of the next
    /// message, and is advanced. Returns whether the mailbox's node is about to stop.
    ///
    /// # Errors
    /// The mailbox is closed, and messages may have been lost.
    pub async fn listen(
        &self,
        mailbox: &Mailbox,
        from: &mut u64,
        wait: Duration,
        mut on_message: impl FnMut(&Message<'_>, MessageId) + Send,
    ) -> Result<bool, Failure> {
        let request = PubSubRequest::ListenMovable { feed: mailbox.id, from: *from, wait_ms: wait.as_millis() as u32 };
        let frame = self.call_mailbox(mailbox, &request, Deadline::after(wait + LISTEN_SLACK)).await?;
        let MovableFeedReply { feed, ids, is_leaving } = decode::<MovableFeedReply<'_>>(&frame)
            .ok()
            .filter(|reply| reply.feed.is_open)
            .ok_or_else(mailbox_closed)?;
        feed.messages.iter().zip(ids).for_each(|(message, id)| on_message(message, id));
        *from += feed.messages.len() as u64;
        Ok(is_leaving)
    }

    /// Returns the topics of a namespace that have subscribers on any router, each with its number of subscribers.
    pub async fn topics(&self, namespace: &str, deadline: Deadline) -> Result<Vec<(Topic, u64)>, Failure> {
        self.await_open(deadline).await?;
        let view = &self.dispatcher.view.load_full();
        let request = &PubSubRequest::SurveyNamespace { namespace: namespace.into() };
        let ask = |node| async move {
            let attempt = Deadline::after(ATTEMPT_WAIT).earlier(deadline);
            let frame = self.dispatcher.nodes.call(view, node, Method::PubSub, request, attempt).await;
            decode::<Vec<(Topic, u64)>>(&frame.ok()?).ok()
        };
        let polled = self.dispatcher.ask_lease_holders(view.active_nodes(), ask, deadline).await;
        match polled.missing.is_empty() {
            true => Ok(polled.responses.into_iter().flatten().collect()),
            false => Err(Failure::not_applied(Reason::NoAnswer)),
        }
    }

    async fn call_mailbox(
        &self,
        mailbox: &Mailbox,
        request: &PubSubRequest<'_>,
        deadline: Deadline,
    ) -> Result<Bytes, Failure> {
        loop {
            match self.dispatcher.call(mailbox.node, Method::PubSub, request, deadline).await {
                // Retry, because load from other clients must not disconnect subscribers.
                Err(CallError::Overloaded | CallError::Fault(Fault::Overloaded)) if !deadline.has_passed() => {
                    tokio::time::sleep(OVERLOAD_PAUSE).await;
                }
                frame => return frame.map_err(|_| mailbox_closed()),
            }
        }
    }
}

/// Returns a node's applied index, and the receivers of each message if the node has a lease.
fn read_publish_reply(frame: &[u8]) -> Option<(u64, Option<Vec<u64>>)> {
    let (PublishReply { view, receivers }, rest) = decode_next(frame).ok()?;
    let each = if rest.is_empty() { receivers.into_iter().collect() } else { decode(rest).ok()? };
    Some((view, receivers.map(|_| each)))
}

fn mailbox_closed() -> Failure {
    Failure::unknown(Reason::Unavailable)
}

#[cfg(test)]
mod tests {
    use ringhold_model::wire::encode;

    use super::*;
    use crate::cache::{
        Applied,
        mock_cluster::{Answer, MockCluster, NODES, alike, soon},
    };

    /// Publishes a message while no node has a lease. After `wait`, node 2 gets one, and has three subscribers.
    async fn publish_with_lease_after(wait: Duration) -> Result<u64, Failure> {
        let (mock, leased_at) = (MockCluster::start(alike(9, 3, &[1, 2])), tokio::time::Instant::now() + wait);
        for node in 1..=NODES {
            mock.script(node, move |_| {
                let receivers = (node == 2 && tokio::time::Instant::now() >= leased_at).then_some(3);
                Answer::Now(encode(&PublishReply { view: 9, receivers }).unwrap())
            });
        }
        let message = Message { namespace: "default".into(), channel: b"news"[..].into(), payload: b"hi"[..].into() };
        Ok(mock.cache().publish(vec![message], soon()).await?[0])
    }

    #[tokio::test(start_paused = true)]
    async fn a_publish_waits_for_a_lease_until_the_deadline() {
        assert_eq!(publish_with_lease_after(Duration::from_millis(4_500)).await.unwrap(), 3);
        let failure = publish_with_lease_after(Duration::from_secs(6)).await.unwrap_err();
        assert_eq!((failure.reason, failure.applied), (Reason::NoLease, Applied::No));
    }
}
