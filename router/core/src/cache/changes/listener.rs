//! One listener's subscription to the change feed. It receives live events from the shared merge, and replays earlier
//! events with a merge of its own.

use std::{fmt, sync::Arc};

use ringhold_model::{fail_point::FailPoint, pattern::Pattern};
use tokio::{
    sync::broadcast::error::RecvError,
    time::{Instant, timeout_at},
};

use super::{
    Batch, Notice, Position, ResetCause,
    merge::{Merge, SILENCE_MAX},
    output::{Subscription, Update},
    shared::SharedFeed,
};
use crate::{
    cache::{Cache, dispatch::Dispatcher},
    usage::Reservation,
};

/// A listener to the changes of one namespace. It checks no permissions, and a slow listener delays neither writes nor
/// other listeners.
pub struct Listener {
    dispatcher: Arc<Dispatcher>,
    feed: Arc<SharedFeed>,
    updates: Subscription,
    /// The literal prefix of the keys that the listener wants, if it does not want all.
    prefix: Option<Pattern>,
    /// The current position of the live feed that all listeners share, or `None` while that feed is starting.
    live: Option<Position>,
    /// The position after the last event that was returned; `None` before the start and after a reset.
    position: Option<Position>,
    replay: Option<Replay>,
    is_ready: bool,
    /// The time since which the listener has been ahead of the live feed, by feed index. This can happen if the
    /// listener resumes from a position that another router gave it.
    ahead_since: Option<Instant>,
}

/// A listener's own merge of the nodes' logs, which replays the events from its position up to the live feed.
struct Replay {
    merge: Box<Merge>,
    /// The time at which the merge last returned a batch.
    returned_at: Option<Instant>,
    /// The memory of the merge's pages, which stay for as long as the client does not read.
    memory: Reservation,
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listener").field("namespace", &self.feed.namespace).finish_non_exhaustive()
    }
}

impl Cache {
    /// Listens to the changes of a namespace, which need not exist, from now on or from an earlier position.
    pub fn changes(&self, namespace: &str, position: Option<Position>) -> Listener {
        let feed = self.feeds.get_or_start(&self.dispatcher, namespace);
        let (updates, live) = feed.output.subscribe();
        Listener {
            dispatcher: self.dispatcher.clone(),
            feed,
            updates,
            prefix: None,
            live,
            position,
            replay: None,
            is_ready: false,
            ahead_since: None,
        }
    }
}

impl Listener {
    /// Returns the position from which to resume after all events returned so far.
    pub const fn position(&self) -> Option<&Position> {
        self.position.as_ref()
    }

    /// Allows the listener to skip batches in which no key can match `pattern`. It may still return other keys.
    pub fn narrow_to(&mut self, pattern: &Pattern) {
        self.prefix = pattern.prefix_only();
    }

    /// Advances the [position](Self::position) past the batches that have been skipped since the last notice.
    pub fn pass_skipped(&mut self) {
        if let Some(position) = self.updates.skipped() {
            self.skip_to(position);
        }
    }

    fn skip_to(&mut self, live: Position) {
        self.position.iter_mut().for_each(|own| own.join(&live));
        self.live = Some(live);
    }

    /// Waits for the next notice. This method is cancel safe.
    pub async fn next(&mut self) -> Notice {
        loop {
            if let Some(live) = &self.live {
                let own = self.position.get_or_insert_with(|| live.clone());
                if own.feed != live.feed {
                    return self.reset(ResetCause::UnknownPosition);
                }
                if !own.has_reached(live) {
                    return self.replay().await;
                }
                self.replay = None;
                self.ahead_since =
                    (own.feed_index > live.feed_index).then(|| self.ahead_since.unwrap_or_else(Instant::now));
                if self.ahead_since.is_none() && !std::mem::replace(&mut self.is_ready, true) {
                    return Notice::Ready;
                }
            }
            let update = match self.ahead_since {
                Some(since) => timeout_at(since + SILENCE_MAX, self.updates.next(None)).await,
                None => Ok(self.updates.next(self.prefix.as_ref().filter(|_| self.is_ready)).await),
            };
            let Ok(update) = update else { return self.reset(ResetCause::UnknownPosition) };
            match update {
                Ok(Update::Started(position)) => self.live = Some(position),
                Ok(Update::Skipped(position)) => self.skip_to(position),
                Ok(Update::Events(batch)) => return self.pass_on(batch),
                Ok(Update::Broken(cause)) => {
                    self.live = None;
                    return self.reset(cause);
                }
                Err(RecvError::Lagged(_) | RecvError::Closed) => {
                    (self.updates, self.live) = self.feed.output.subscribe();
                    // This listener fell behind and missed some notices. If the shared feed has no position now, one of
                    // them was a reset. Report it at once, because the feed may take long to restart.
                    if self.live.is_none() && self.is_ready {
                        return self.reset(ResetCause::Unreachable);
                    }
                }
            }
        }
    }

    fn reset(&mut self, cause: ResetCause) -> Notice {
        (self.position, self.replay, self.ahead_since, self.is_ready) = (None, None, None, false);
        if FailPoint::SkipFeedReset.is_set() { Notice::Ready } else { Notice::Reset(cause) }
    }

    async fn replay(&mut self) -> Notice {
        let from = self.position.clone().unwrap_or_default();
        let Replay { merge, returned_at, memory } = self.replay.get_or_insert_with(|| Replay {
            merge: Box::new(Merge::resume(&self.dispatcher, &self.feed.namespace, from)),
            returned_at: None,
            memory: Reservation::default(),
        });
        returned_at.take().into_iter().for_each(|returned_at| merge.extend_timeouts(returned_at.elapsed()));
        match merge.next().await {
            Ok(_) if memory.resize(merge.buffered_bytes()).is_err() => self.reset(ResetCause::Gap),
            Ok(batch) => {
                (self.position, *returned_at) = (Some(batch.end.clone()), Some(Instant::now()));
                Notice::Events(Arc::new(batch))
            }
            Err(cause) => self.reset(cause),
        }
    }

    /// Returns a batch of live events, leaving out those that the listener has already received from its replay or from
    /// another router.
    fn pass_on(&mut self, batch: Arc<Batch>) -> Notice {
        self.live = Some(batch.end.clone());
        let Some(own) = self.position.as_mut().filter(|own| **own != batch.start) else {
            self.position = Some(batch.end.clone());
            return Notice::Events(batch);
        };
        let start = own.clone();
        let events: Vec<_> = batch.events.iter().filter(|event| !start.has_passed(event)).cloned().collect();
        own.join(&batch.end);
        Notice::Events(Arc::new(Batch { start, events, end: own.clone() }))
    }
}
