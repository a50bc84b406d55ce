//! Delivers published messages to the routers' mailboxes. Messages are not persisted: a mailbox is closed if its router
//! stops polling or this node's lease lapses, and the router then informs its clients.
//!
//! A namespace that publishes faster than a router receives gets backpressure: the node rejects the message, and the
//! publishing router retries. The mailbox stays open, so the subscribers of other namespaces are not affected.
//!
//! On the wire, a mailbox is called a `feed`.

mod mailbox;
mod recent;

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use ringhold_model::{
    RouterId,
    key::key_text,
    wire::{
        Fault, FeedReply, Message, MovableFeedReply, PUBLISH_BATCH_MAX, PubSubRequest, PublishReply, Topic, decode,
        encode,
    },
};
use ringhold_raft::Lease;
use ringhold_rpc::{Call, Handled};
use tokio::time::Instant;

use self::{
    mailbox::{Mailbox, Published},
    recent::Recent,
};
use crate::base::Base;

/// Maximum number of mailboxes. Each router worker has one.
const MAILBOXES_MAX: usize = 4_096;
/// A full mailbox that has not been polled for this long is closed, so that a stopped router does not block publishers.
/// A router that is still running has given up on the mailbox by then.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Any mailbox that has not been polled for this long is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum duration of a router's long poll. It is short, so that the router soon learns if this node's lease has
/// lapsed.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// All pub/sub mailboxes on this node.
#[derive(Debug, Default)]
pub(crate) struct PubSub(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    mailboxes: HashMap<u64, Mailbox>,
    recent: Recent,
    /// The expiry of this node's lease when it was last checked, in milliseconds on the lease clock. If the next check
    /// comes later than that, the lease may have lapsed in between, and all mailboxes are closed.
    covered_until_ms: u64,
}

/// Handles `Method::PubSub`.
pub(crate) fn call(base: &Arc<Base>, pubsub: &Arc<PubSub>, call: Call<'_>) -> Handled {
    let Ok(request) = decode::<PubSubRequest<'_>>(&call.body) else { return Handled::Failed(Fault::Malformed) };
    let lease = base.control.lease();
    let written = match request {
        PubSubRequest::Publish { id, message } => {
            let published = pubsub.0.lock().publish(&lease, id, vec![message]);
            let Ok(each) = published else { return Handled::Failed(Fault::Busy) };
            call.reply.write(&publish_reply(base, each.as_deref()))
        }
        PubSubRequest::PublishBatch { messages, .. } if messages.len() > PUBLISH_BATCH_MAX => {
            return Handled::Failed(Fault::Malformed);
        }
        PubSubRequest::PublishBatch { id, messages } => {
            let published = pubsub.0.lock().publish(&lease, id, messages);
            let Ok(each) = published else { return Handled::Failed(Fault::Busy) };
            call.reply.write(&(publish_reply(base, each.as_deref()), each.as_deref().unwrap_or_default()))
        }
        PubSubRequest::Subscribe { feed: mailbox, is_new, topics } => {
            let is_open =
                !(is_new && base.is_leaving()) && pubsub.0.lock().subscribe(&lease, (mailbox, is_new), topics);
            call.reply.write(&FeedReply { is_open, messages: Vec::new() })
        }
        PubSubRequest::Close { feed: mailbox } => {
            pubsub.0.lock().mailboxes.remove(&mailbox);
            call.reply.write(&FeedReply::default())
        }
        PubSubRequest::SurveyNamespace { namespace } => call.reply.write(&pubsub.0.lock().survey(&namespace)),
        PubSubRequest::ListenMovable { feed: mailbox, from, wait_ms } => {
            return listen(base, pubsub, (mailbox, from), wait_ms);
        }
        PubSubRequest::RetiredListen | PubSubRequest::RetiredSurvey => return Handled::Failed(Fault::Malformed),
    };
    written.map_or(Handled::Failed(Fault::Malformed), |()| Handled::Replied)
}

fn publish_reply(base: &Base, receivers: Option<&[u64]>) -> PublishReply {
    PublishReply { view: *base.applied_index().borrow(), receivers: receivers.map(|each| each.iter().sum()) }
}

fn listen(base: &Arc<Base>, pubsub: &Arc<PubSub>, (mailbox, from): (u64, u64), wait_ms: u32) -> Handled {
    let (base, pubsub, wait) = (base.clone(), pubsub.clone(), Duration::from_millis(wait_ms.into()).min(WAIT_MAX));
    Handled::later(async move {
        let messages = pubsub.listen(&base.control.lease(), (mailbox, from), wait).await;
        let all = || messages.iter().flatten().map(|published| &**published);
        let borrowed = all().map(|(_, message)| Message {
            namespace: (&*message.namespace).into(),
            channel: (&*message.channel).into(),
            payload: (&*message.payload).into(),
        });
        let response = FeedReply { is_open: messages.is_some(), messages: borrowed.collect() };
        let ids = all().map(|(id, _)| *id).collect();
        encode(&MovableFeedReply { feed: response, ids, is_leaving: base.is_leaving() }).map_err(|_| Fault::Malformed)
    })
}

impl PubSub {
    /// Returns whether a router has yet to move its subscribers away from this node.
    pub(crate) fn has_movable_mailboxes(&self) -> bool {
        let is_awaited = |mailbox: &Mailbox| mailbox.has_subscribers() && mailbox.polled_at.elapsed() < STALL_TIMEOUT;
        self.0.lock().mailboxes.values().any(is_awaited)
    }

    /// Waits up to `wait` for messages in a mailbox. Returns `None` if the mailbox is closed.
    async fn listen(&self, lease: &Lease, (mailbox, from): (u64, u64), wait: Duration) -> Option<Vec<Arc<Published>>> {
        let notify = self.0.lock().poll(lease, mailbox, from)?.notify.clone();
        let end = Instant::now() + wait;
        loop {
            let notified = notify.notified();
            let messages = self.0.lock().poll(lease, mailbox, from)?.next();
            if !messages.is_empty() || tokio::time::timeout_at(end, notified).await.is_err() {
                return Some(messages);
            }
        }
    }
}

impl State {
    /// Returns whether this node holds a lease. If the lease has lapsed since the last call, closes all mailboxes,
    /// because publishers may have skipped this node in the meantime.
    fn serves(&mut self, lease: &Lease) -> bool {
        let (until_ms, remaining_ms) = (lease.until_ms(), lease.remaining_ms());
        if remaining_ms == 0 || until_ms - remaining_ms > self.covered_until_ms {
            self.mailboxes.drain().for_each(|(_, mailbox)| mailbox.notify.notify_one());
        }
        if remaining_ms > 0 {
            self.covered_until_ms = until_ms;
        }
        remaining_ms > 0
    }

    /// Checks that every subscribed mailbox has room for a message. A full mailbox that is no longer polled is closed.
    /// Returns false if a full mailbox is still being polled, in which case the publisher must retry later.
    fn make_room(&mut self, message: &Message<'_>) -> bool {
        let mut has_room = true;
        self.mailboxes.retain(|_, mailbox| {
            let is_full = !mailbox.has_room(message) && mailbox.clients_of(message, &key_text(&message.channel)) > 0;
            let is_stalled = is_full && mailbox.polled_at.elapsed() >= STALL_TIMEOUT;
            has_room &= !is_full || is_stalled;
            !is_stalled
        });
        has_room
    }

    /// Delivers the messages that an earlier attempt with this id has not. Returns the receivers of each message, or `None`
    /// without a lease.
    ///
    /// # Errors
    /// `Busy` if a mailbox has no room for one of them. The earlier ones have been delivered.
    fn publish(
        &mut self,
        lease: &Lease,
        id: (RouterId, u64),
        messages: Vec<Message<'_>>,
    ) -> Result<Option<Vec<u64>>, Fault> {
        if !self.serves(lease) {
            return Ok(None);
        }
        let (count, mut receivers) = (messages.len(), self.recent.receivers(id).to_vec());
        for (at, message) in messages.into_iter().enumerate().skip(receivers.len()) {
            if !self.make_room(&message) {
                break;
            }
            receivers.push(self.deliver((id.0, id.1.wrapping_add(at as u64)), message));
        }
        self.recent.record(id, &receivers);
        if receivers.len() < count { Err(Fault::Busy) } else { Ok(Some(receivers)) }
    }

    /// Passes a message to the subscribed mailboxes, and returns the number of their clients.
    fn deliver(&mut self, id: (RouterId, u64), message: Message<'_>) -> u64 {
        let now = Instant::now();
        let text = key_text(&message.channel).into_owned();
        let published = Arc::new((
            id,
            Message {
                namespace: message.namespace.into_owned().into(),
                channel: message.channel.into_owned().into(),
                payload: message.payload.into_owned().into(),
            },
        ));
        let mut receivers = 0;
        self.mailboxes.retain(|_, mailbox| {
            let wanted = mailbox.clients_of(&published.1, &text);
            receivers += wanted;
            let is_alive = now - mailbox.polled_at < IDLE_TIMEOUT;
            if wanted > 0 {
                mailbox.push(&published);
            }
            if wanted > 0 || !is_alive {
                mailbox.notify.notify_one();
            }
            is_alive
        });
        receivers
    }

    fn subscribe(&mut self, lease: &Lease, (id, is_new): (u64, bool), topics: Vec<(Topic, u64)>) -> bool {
        if !self.serves(lease) || (is_new && self.mailboxes.len() >= MAILBOXES_MAX) {
            return false;
        }
        if is_new {
            self.mailboxes.entry(id).or_insert_with(Mailbox::begin);
        }
        let Some(mailbox) = self.mailboxes.get_mut(&id) else { return false };
        topics.into_iter().for_each(|(topic, clients)| mailbox.set(topic, clients));
        true
    }

    /// Records a router's poll and drops the messages before `from`, which it has received. Returns `None` if the
    /// mailbox is closed.
    fn poll(&mut self, lease: &Lease, id: u64, from: u64) -> Option<&mut Mailbox> {
        if !self.serves(lease) {
            return None;
        }
        let mailbox = self.mailboxes.get_mut(&id)?;
        mailbox.polled_at = Instant::now();
        mailbox.acknowledge(from)?;
        Some(mailbox)
    }

    /// Returns the subscribed topics of a namespace, each with its number of clients across all mailboxes.
    fn survey(&self, namespace: &str) -> Vec<(Topic, u64)> {
        let mut all: HashMap<Topic, u64> = HashMap::new();
        for (topic, clients) in self.mailboxes.values().flat_map(|mailbox| mailbox.topics(namespace)) {
            *all.entry(topic).or_default() += clients;
        }
        all.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(name: &str, pattern: Option<&str>) -> Topic {
        Topic { namespace: "default".into(), name: name.into(), pattern: pattern.map(str::to_owned) }
    }

    fn message(channel: &str) -> Message<'_> {
        Message { namespace: "default".into(), channel: channel.as_bytes().into(), payload: b"p"[..].into() }
    }

    const fn id(n: u64) -> (RouterId, u64) {
        (RouterId(1), n)
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_is_delivered_once_to_each_subscribed_mailbox() {
        let (pubsub, lease) = (PubSub::default(), Lease::always());
        {
            let mut state = pubsub.0.lock();
            state.covered_until_ms = u64::MAX;
            assert!(state.subscribe(&lease, (1, true), vec![(topic("a", None), 2), (topic("a*", Some("a*")), 1)]));
            assert!(state.subscribe(&lease, (2, true), vec![(topic("b", None), 1)]));
            assert!(!state.subscribe(&lease, (3, false), Vec::new()), "it was never opened");
            assert_eq!(state.publish(&lease, id(1), vec![message("a")]), Ok(Some(vec![3])));
            assert_eq!(state.publish(&lease, id(1), vec![message("a")]), Ok(Some(vec![3])), "sent again");
            assert_eq!(state.publish(&lease, id(2), vec![message("c")]), Ok(Some(vec![0])));
        }
        let heard = pubsub.listen(&lease, (1, 0), WAIT_MAX).await.expect("it is open");
        assert_eq!(heard.len(), 1);
        assert_eq!(pubsub.listen(&lease, (1, 1), WAIT_MAX).await.map(|more| more.len()), Some(0));
        assert_eq!(pubsub.listen(&lease, (2, 0), WAIT_MAX).await.map(|none| none.len()), Some(0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_mailbox_is_closed_when_it_may_have_missed_messages() {
        let (pubsub, lease) = (PubSub::default(), Lease::always());
        let open = |mailbox| {
            let mut state = pubsub.0.lock();
            state.covered_until_ms = u64::MAX;
            assert!(state.subscribe(&lease, (mailbox, true), vec![(topic("a", None), 1)]));
        };
        open(1);
        assert_eq!(pubsub.0.lock().publish(&Lease::never(), id(1), vec![message("a")]), Ok(None));
        assert!(pubsub.listen(&lease, (1, 0), WAIT_MAX).await.is_none(), "the lease was interrupted");
        open(2);
        tokio::time::advance(IDLE_TIMEOUT).await;
        pubsub.0.lock().publish(&lease, id(2), vec![message("a")]).unwrap();
        assert!(pubsub.listen(&lease, (2, 0), WAIT_MAX).await.is_none(), "nobody listened");
    }

    #[tokio::test(start_paused = true)]
    async fn a_retried_batch_continues_at_the_message_that_had_no_room() {
        let (pubsub, lease) = (PubSub::default(), Lease::always());
        pubsub.0.lock().covered_until_ms = u64::MAX;
        assert!(pubsub.0.lock().subscribe(&lease, (1, true), vec![(topic("a", None), 1), (topic("b", None), 2)]));
        let payload = vec![0; mailbox::SHARED_BYTES_MAX / 2];
        let large = |channel| Message { payload: (&payload[..]).into(), ..message(channel) };
        let publish = || pubsub.0.lock().publish(&lease, id(7), vec![large("a"), large("b"), message("a")]);
        let heard = async |from| {
            let messages = pubsub.listen(&lease, (1, from), WAIT_MAX).await.expect("it is open");
            messages.iter().map(|published| published.0.1).collect::<Vec<_>>()
        };
        assert_eq!((publish(), publish()), (Err(Fault::Busy), Err(Fault::Busy)));
        assert_eq!((heard(0).await, heard(1).await), (vec![7], vec![]));
        assert_eq!((publish(), publish()), (Ok(Some(vec![1, 2, 1])), Ok(Some(vec![1, 2, 1]))));
        assert_eq!((heard(1).await[0], heard(2).await, heard(3).await), (8, vec![9], vec![]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_mailbox_blocks_only_the_namespace_that_filled_it() {
        let (pubsub, lease) = (PubSub::default(), Lease::always());
        pubsub.0.lock().covered_until_ms = u64::MAX;
        let topics = vec![(topic("a", None), 1), (Topic { namespace: "calm".into(), ..topic("a", None) }, 1)];
        assert!(pubsub.0.lock().subscribe(&lease, (1, true), topics));
        let payload = vec![0; mailbox::SHARED_BYTES_MAX / 2];
        let is_taken = |n, namespace: &str| {
            let large = Message { namespace: namespace.into(), payload: (&payload[..]).into(), ..message("a") };
            pubsub.0.lock().publish(&lease, id(n), vec![large]).is_ok()
        };
        assert_eq!([is_taken(1, "default"), is_taken(2, "default"), is_taken(3, "calm")], [true, false, true]);
        assert!(is_taken(1, "default"), "a message that is sent again needs no room");
        assert!(pubsub.listen(&lease, (1, 1), WAIT_MAX).await.is_some());
        assert_eq!([is_taken(2, "default"), is_taken(4, "default")], [true, false]);
        tokio::time::advance(STALL_TIMEOUT).await;
        assert!(is_taken(4, "default"));
        assert!(pubsub.listen(&lease, (1, 1), WAIT_MAX).await.is_none(), "it did not take its messages");
    }
}
