//! Merges a namespace's change logs once for all listeners of a worker. The merge runs for as long as it has a
//! listener.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::{
    merge::Merge,
    output::{Output, Update},
    source::RETRY_PAUSE,
};
use crate::{cache::dispatch::Dispatcher, usage};

/// The running feeds of one worker, by namespace.
#[derive(Debug, Default)]
pub(crate) struct SharedFeeds(Mutex<BTreeMap<Arc<str>, Weak<SharedFeed>>>);

#[derive(Debug)]
pub(super) struct SharedFeed {
    pub namespace: Arc<str>,
    pub output: Arc<Output>,
    /// The task that runs the merge. Dropping the feed aborts it.
    _task: JoinSet<()>,
}

impl SharedFeeds {
    pub(super) fn get_or_start(&self, dispatcher: &Arc<Dispatcher>, namespace: &str) -> Arc<SharedFeed> {
        let mut feeds = self.0.lock();
        if let Some(feed) = feeds.get(namespace).and_then(Weak::upgrade) {
            return feed;
        }
        feeds.retain(|_, feed| feed.strong_count() > 0);
        let output = Output::new();
        let namespace: Arc<str> = namespace.into();
        let task = JoinSet::from_iter([usage::inherit(run(dispatcher.clone(), namespace.clone(), output.clone()))]);
        let feed = Arc::new(SharedFeed { namespace: namespace.clone(), output, _task: task });
        feeds.insert(namespace, Arc::downgrade(&feed));
        feed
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
