//! Reads one node's log of changes.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use ringhold_model::{
    NodeId,
    wire::{CHANGES_WAIT_MS, ChangeEvent, ChangesPage, ChangesRequest, LogCursor, Method, decode},
};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::Event;
use crate::cache::dispatch::Dispatcher;

/// The timeout of one read, including the node's long poll.
pub(super) const READ_TIMEOUT: Duration = Duration::from_millis(CHANGES_WAIT_MS + 700);
/// The pause after a read that returned events. It lets a busy node send events in batches instead of one response per
/// write.
const BATCHING_PAUSE: Duration = Duration::from_millis(2);
/// The pause after a failed read.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The result of a read.
pub(super) enum Response {
    Page(ChangesPage),
    /// The node no longer has the entries.
    Gap,
    Failed,
}

pub(super) async fn read(
    dispatcher: Arc<Dispatcher>,
    node: NodeId,
    request: ChangesRequest,
    timeout: Duration,
) -> Response {
    let frame = dispatcher.call(node, Method::Changes, &request, Deadline::after(timeout)).await;
    match frame.ok().and_then(|frame| decode(&frame).ok()) {
        Some(Some(page)) => Response::Page(page),
        Some(None) => Response::Gap,
        None => Response::Failed,
    }
}

/// A merge's progress through the change log of one node.
#[derive(Debug)]
pub(super) struct Source {
    /// The position of the first entry that has not been delivered.
    pub cursor: Option<LogCursor>,
    entries: VecDeque<(u64, ChangeEvent)>,
    /// The memory of the last page. Once that page is delivered, it is the estimate for the one that is being read.
    pub page_bytes: usize,
    /// A lower bound for the feed index of all entries that have not been read from the node yet.
    pub feed_index: u64,
    /// The pause before the next read; `None` while one is in flight.
    pause: Option<Duration>,
    /// The time since which the merge has been blocked on a response from the node.
    pub awaited_since: Option<Instant>,
}

impl Source {
    pub(super) const fn new(cursor: Option<LogCursor>, feed_index: u64) -> Self {
        Self {
            cursor,
            entries: VecDeque::new(),
            page_bytes: 0,
            feed_index,
            pause: Some(Duration::ZERO),
            awaited_since: None,
        }
    }

    /// If another read is due, marks it as in flight and returns the pause before it.
    pub(super) fn begin_read(&mut self) -> Option<Duration> {
        self.pause.take_if(|_| self.entries.is_empty())
    }

    pub(super) fn absorb(&mut self, page: Option<ChangesPage>) {
        let Some(ChangesPage { first, entries, stamp: feed_index }) = page else {
            self.pause = Some(RETRY_PAUSE);
            return;
        };
        self.pause = Some(if entries.is_empty() { Duration::ZERO } else { BATCHING_PAUSE });
        self.page_bytes = entries.iter().map(|entry| size_of_val(entry) + entry.1.key.len()).sum();
        (self.cursor, self.entries, self.awaited_since) = (Some(first), entries.into(), None);
        self.feed_index = self.feed_index.max(feed_index);
    }

    pub(super) const fn is_reading(&self) -> bool {
        self.pause.is_none()
    }

    pub(super) fn has_entries(&self) -> bool {
        !self.entries.is_empty()
    }

    /// Returns a lower bound for the feed index of all entries that have not been delivered.
    pub(super) fn lowest_feed_index(&self) -> u64 {
        self.entries.front().map_or(self.feed_index, |(feed_index, _)| *feed_index)
    }

    /// Removes and returns the next entry, unless its feed index is above `feed_index_max`.
    pub(super) fn take(&mut self, node: NodeId, feed_index_max: u64) -> Option<Event> {
        let (feed_index, change) = self.entries.pop_front_if(|(feed_index, _)| *feed_index <= feed_index_max)?;
        let cursor = self.cursor?;
        self.cursor = Some(cursor.after(1));
        Some(Event { change, node, cursor, feed_index })
    }
}
