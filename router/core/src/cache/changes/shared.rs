//! Merges a namespace's change logs once for all listeners of a worker. The merge runs for as long as it has a
//! listener.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tokio::{sync::broadcast, task::JoinSet};

use super::{Batch, Position, ResetCause, merge::Merge, source::RETRY_PAUSE};
use crate::{cache::dispatch::Dispatcher, usage};

/// The maximum number of batches that are buffered for the slowest listener. A listener that is further behind replays
/// from the nodes' logs.
const BACKLOG_MAX: usize = 256;

/// The running feeds of one worker, by namespace.
#[derive(Debug, Default)]
pub(crate) struct SharedFeeds(Mutex<BTreeMap<Arc<str>, Weak<SharedFeed>>>);

#[derive(Clone, Debug)]
pub(super) enum Update {
    Started(Position),
    Events(Arc<Batch>),
    Broken(ResetCause),
}

#[derive(Debug)]
pub(super) struct SharedFeed {
    pub namespace: Arc<str>,
    output: Arc<Output>,
    /// The task that runs the merge. Dropping the feed aborts it.
    _task: JoinSet<()>,
}

#[derive(Debug)]
struct Output {
    /// The position after the last update; `None` while the merge is starting. Sending and subscribing both take this
    /// lock, so a new listener gets exactly the updates after the position that it reads.
    position: Mutex<Option<Position>>,
    updates: broadcast::Sender<Update>,
}

impl SharedFeeds {
    pub(super) fn get_or_start(&self, dispatcher: &Arc<Dispatcher>, namespace: &str) -> Arc<SharedFeed> {
        let mut feeds = self.0.lock();
        if let Some(feed) = feeds.get(namespace).and_then(Weak::upgrade) {
            return feed;
        }
        feeds.retain(|_, feed| feed.strong_count() > 0);
        let output = Arc::new(Output { position: Mutex::new(None), updates: broadcast::Sender::new(BACKLOG_MAX) });
        let namespace: Arc<str> = namespace.into();
        let task = JoinSet::from_iter([usage::inherit(run(dispatcher.clone(), namespace.clone(), output.clone()))]);
        let feed = Arc::new(SharedFeed { namespace: namespace.clone(), output, _task: task });
        feeds.insert(namespace, Arc::downgrade(&feed));
        feed
    }
}

impl SharedFeed {
    /// Returns a receiver for future updates, and the position before the first of them.
    pub(super) fn subscribe(&self) -> (broadcast::Receiver<Update>, Option<Position>) {
        let position = self.output.position.lock();
        (self.output.updates.subscribe(), position.clone())
    }
}

impl Output {
    fn send(&self, update: Update) {
        let mut position = self.position.lock();
        *position = match &update {
            Update::Started(position) => Some(position.clone()),
            Update::Events(batch) => Some(batch.end.clone()),
            Update::Broken(_) => None,
        };
        // Sending fails only if the last listener has just been dropped.
        let _ = self.updates.send(update);
    }
}

async fn run(dispatcher: Arc<Dispatcher>, namespace: Arc<str>, output: Arc<Output>) {
    loop {
        let Some(mut merge) = Merge::from_now(&dispatcher, &namespace).await else {
            tokio::time::sleep(RETRY_PAUSE).await;
            continue;
        };
        output.send(Update::Started(merge.position().clone()));
        let cause = loop {
            match merge.next().await {
                Ok(batch) => output.send(Update::Events(Arc::new(batch))),
                Err(cause) => break cause,
            }
            // Yield, because the listeners run on this thread too.
            tokio::task::yield_now().await;
        };
        tracing::info!(%namespace, "the change feed is reset: {}", cause.as_str());
        dispatcher.counters.feed_resets.inc();
        output.send(Update::Broken(cause));
    }
}
