//! Merges the nodes' change logs of one namespace in feed index order, and detects when events may be missing.
//!
//! A node is *required* until its log has been read up to the point at which it last stopped being a primary. The merge
//! advances to a feed index only when every required node has reached it (rule F2). Other nodes are read too, because
//! they may become primaries, but they may be down indefinitely.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use ringhold_model::{
    NodeId,
    config::Backend,
    events::EventKind,
    fail_point::FailPoint,
    wire::{ChangesRequest, ChangesStart},
};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    Batch, Event, Position, ResetCause,
    source::{READ_TIMEOUT, Response, Source, read},
};
use crate::{cache::dispatch::Dispatcher, view::View};

/// The longest wait for a primary's change log or for a newer cluster state. After that the listeners get a reset,
/// which they are guaranteed within 3 seconds.
pub(super) const SILENCE_MAX: Duration = Duration::from_millis(2_500);
/// The timeout of the first read from a node that is not a primary.
const OPTIONAL_TIMEOUT: Duration = Duration::from_millis(200);
/// The maximum number of events in a batch.
const BATCH_EVENTS_MAX: usize = 256;

pub(super) struct Merge {
    dispatcher: Arc<Dispatcher>,
    namespace: Arc<str>,
    reader: u64,
    position: Position,
    horizon: Horizon,
    sources: BTreeMap<NodeId, Source>,
    reads: FuturesUnordered<BoxFuture<'static, (NodeId, Response)>>,
    /// The log index of the last clear of each backend. Every primary reports a clear, but listeners receive it only
    /// once.
    cleared_at: BTreeMap<Backend, u64>,
    /// The time since which the merge has been unable to advance, although a node or the cluster state has a higher
    /// feed index than `position`.
    behind_since: Option<Instant>,
}

/// The facts about the nodes' logs that the merge derives from one cluster state.
#[derive(Default)]
struct Horizon {
    view_index: u64,
    /// The feed index of this cluster state. The merge delivers no event beyond it until a newer state arrives.
    feed_index: u64,
    /// The nodes whose change logs are read, each with the feed index up to which the merge must wait for that node.
    /// For a current primary this is `u64::MAX`.
    nodes: BTreeMap<NodeId, u64>,
}

impl Horizon {
    fn of(view: &View, feed_index: u64) -> Self {
        let mut nodes: BTreeMap<NodeId, u64> = view.active_nodes().map(|node| (node, 0)).collect();
        nodes.extend(view.state.deposed_at.iter().filter(|(_, at)| **at > feed_index));
        nodes.extend(view.state.ranges.iter().filter_map(|range| Some((range.primary?, u64::MAX))));
        Self { view_index: view.index(), feed_index: view.state.feed_index(), nodes }
    }

    fn is_required(&self, node: NodeId, feed_index: u64) -> bool {
        self.nodes.get(&node).is_some_and(|until| feed_index < *until)
    }
}

impl Merge {
    /// Starts a merge at the current ends of all logs. Returns `None` if a primary is not ready.
    pub(super) async fn from_now(dispatcher: &Arc<Dispatcher>, namespace: &Arc<str>) -> Option<Self> {
        let view = dispatcher.view.load_full();
        if view.holders() == 0 {
            return None;
        }
        let (feed, feed_index) = (Position::feed_id(view.state.cluster, namespace), view.state.feed_index());
        let mut merge = Self::resume(dispatcher, namespace, Position { feed, feed_index, cursors: BTreeMap::new() });
        merge.horizon = Horizon::of(&view, feed_index);
        let ends = merge.horizon.nodes.keys().map(|node| {
            let timeout = if merge.horizon.is_required(*node, feed_index) { READ_TIMEOUT } else { OPTIONAL_TIMEOUT };
            read(dispatcher.clone(), *node, merge.request(feed_index, ChangesStart::End), timeout)
                .map(|end| (*node, end))
        });
        for (node, end) in join_all(ends.collect::<Vec<_>>()).await {
            let source = match end {
                Response::Page(page) => Source::new(Some(page.first), page.stamp),
                _ if merge.horizon.is_required(node, feed_index) => return None,
                _ => Source::new(None, feed_index),
            };
            merge.sources.insert(node, source);
        }
        merge.note_cursors();
        Some(merge)
    }

    pub(super) fn resume(dispatcher: &Arc<Dispatcher>, namespace: &Arc<str>, position: Position) -> Self {
        Self {
            dispatcher: dispatcher.clone(),
            namespace: namespace.clone(),
            reader: rand::random(),
            position,
            horizon: Horizon::default(),
            sources: BTreeMap::new(),
            reads: FuturesUnordered::new(),
            cleared_at: BTreeMap::new(),
            behind_since: None,
        }
    }

    pub(super) const fn position(&self) -> &Position {
        &self.position
    }

    /// Returns the memory of the pages that the merge has read ahead.
    pub(super) fn buffered_bytes(&self) -> usize {
        self.sources.values().map(|source| source.page_bytes).sum()
    }

    /// Extends the timeouts by `pause`, a period in which the caller did not poll the merge. The nodes must not be
    /// blamed for that delay.
    pub(super) fn extend_timeouts(&mut self, pause: Duration) {
        let timers = self.sources.values_mut().map(|source| &mut source.awaited_since).chain([&mut self.behind_since]);
        timers.flatten().for_each(|since| *since += pause);
    }

    /// Waits until the position advances, and returns the events up to it. This method is cancel safe.
    pub(super) async fn next(&mut self) -> Result<Batch, ResetCause> {
        loop {
            self.follow_view();
            let batch = self.take_batch();
            self.start_reads();
            let deadline = self.deadline();
            // Check the timeout before returning the batch, so that the events of busy nodes cannot hide an
            // unresponsive one.
            let is_late = deadline.is_some_and(|deadline| deadline <= Instant::now());
            match batch {
                _ if is_late => return Err(ResetCause::Unreachable),
                Some(batch) => return Ok(batch),
                None => {}
            }
            tokio::select! {
                biased;
                Some(first) = self.reads.next() => {
                    self.absorb(first)?;
                    while let Some(Some(more)) = self.reads.next().now_or_never() {
                        self.absorb(more)?;
                    }
                }
                () = self.dispatcher.view.newer_than(self.horizon.view_index) => {}
                () = sleep_until(deadline.unwrap_or_else(|| Instant::now() + SILENCE_MAX)) => {}
            }
        }
    }

    fn follow_view(&mut self) {
        let view = self.dispatcher.view.load();
        if view.index() != self.horizon.view_index {
            self.horizon = Horizon::of(&view, self.position.feed_index);
            for node in self.horizon.nodes.keys() {
                let new = || Source::new(self.position.cursors.get(node).copied(), self.position.feed_index);
                self.sources.entry(*node).or_insert_with(new);
            }
        }
    }

    fn absorb(&mut self, (node, response): (NodeId, Response)) -> Result<(), ResetCause> {
        let Some(source) = self.sources.get_mut(&node) else { return Ok(()) };
        match response {
            Response::Page(page) => source.absorb(Some(page)),
            Response::Failed => source.absorb(None),
            Response::Gap => return Err(ResetCause::Gap),
        }
        Ok(())
    }

    /// Removes and returns the buffered events that are safe to deliver, because no node can still report an earlier
    /// event. Returns `None` if the position has not advanced.
    fn take_batch(&mut self) -> Option<Batch> {
        let (start, mut events) = (self.position.clone(), Vec::new());
        loop {
            let feed_index = if FailPoint::MergeWithoutStamps.is_set() { u64::MAX } else { self.position.feed_index };
            for (node, source) in &mut self.sources {
                let room = BATCH_EVENTS_MAX - events.len();
                events.extend(std::iter::from_fn(|| source.take(*node, feed_index)).take(room));
            }
            let required = self
                .sources
                .iter()
                .filter(|(node, source)| self.horizon.is_required(**node, source.lowest_feed_index()));
            let reached =
                required.map(|(_, source)| source.lowest_feed_index()).fold(self.horizon.feed_index, u64::min);
            if reached <= self.position.feed_index {
                break;
            }
            (self.position.feed_index, self.behind_since) = (reached, None);
        }
        self.note_cursors();
        if !events.is_empty() {
            self.behind_since = None;
        }
        let has_moved = !events.is_empty() || self.position != start;
        events.retain(|event| !self.is_repeated_clear(event));
        has_moved.then(|| Batch { start, events, end: self.position.clone() })
    }

    fn is_repeated_clear(&mut self, Event { change, .. }: &Event) -> bool {
        if change.kind != EventKind::Clear {
            return false;
        }
        let last = self.cleared_at.entry(change.backend).or_default();
        std::mem::replace(last, change.version.epoch.0.max(*last)) >= change.version.epoch.0
    }

    /// Copies the log cursors of the nodes that the merge must wait for (current and recent primaries) into the
    /// position.
    fn note_cursors(&mut self) {
        let required =
            self.sources.iter().filter(|(node, _)| self.horizon.is_required(**node, self.position.feed_index));
        self.position.cursors = required.filter_map(|(node, source)| Some((*node, source.cursor?))).collect();
    }

    fn request(&self, feed_index: u64, start: ChangesStart) -> ChangesRequest {
        ChangesRequest { namespace: self.namespace.to_string(), reader: self.reader, stamp: feed_index, start }
    }

    fn start_reads(&mut self) {
        self.sources.retain(|node, source| self.horizon.nodes.contains_key(node) || source.is_reading());
        let due = self
            .sources
            .iter_mut()
            .filter_map(|(node, source)| Some((*node, source.begin_read()?, source.feed_index, source.cursor)));
        for (node, pause, feed_index, cursor) in due.collect::<Vec<_>>() {
            let read =
                read(self.dispatcher.clone(), node, self.request(feed_index, ChangesStart::From(cursor)), READ_TIMEOUT);
            self.reads.push(Box::pin(async move {
                if !pause.is_zero() {
                    sleep(pause).await;
                }
                (node, read.await)
            }));
        }
    }

    /// Updates the timers, and returns the deadline of the oldest wait for a node or a feed index.
    fn deadline(&mut self) -> Option<Instant> {
        let now = Instant::now();
        for (node, source) in &mut self.sources {
            let is_awaited = !source.has_entries() && self.horizon.is_required(*node, source.feed_index);
            source.awaited_since = is_awaited.then(|| source.awaited_since.unwrap_or(now));
        }
        let highest = self.sources.values().map(|source| source.feed_index).fold(self.horizon.feed_index, u64::max);
        self.behind_since = (highest > self.position.feed_index).then(|| self.behind_since.unwrap_or(now));
        let timers = self.sources.values().map(|source| source.awaited_since).chain([self.behind_since]);
        timers.flatten().min().map(|since| since + SILENCE_MAX)
    }
}
