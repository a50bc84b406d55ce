//! Merges the nodes' logs of one namespace in the order of their stamps, and notices when events may be missing.
//!
//! A node *matters* until its log has been read up to the point at which it last stopped being a primary. The merge passes a stamp only when
//! every node that matters has reached it. Other nodes are read too, because they may become primaries, but may be down for any time.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use ringhold_model::{
    FeatureLevel, NodeId,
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
use crate::cache::{dispatch::Dispatcher, view::View};

/// The longest wait for a node that matters, or for a cluster state. Listeners are promised a reset within 3 seconds.
pub(super) const SILENCE_MAX: Duration = Duration::from_millis(2_500);
/// How long the start waits for a node that is no primary.
const OPTIONAL_TIMEOUT: Duration = Duration::from_millis(200);
/// The most events of a batch.
const BATCH_EVENTS_MAX: usize = 256;

pub(super) struct Merge {
    dispatcher: Arc<Dispatcher>,
    namespace: Arc<str>,
    reader: u64,
    position: Position,
    horizon: Horizon,
    sources: BTreeMap<NodeId, Source>,
    reads: FuturesUnordered<BoxFuture<'static, (NodeId, Response)>>,
    /// The log index of the last clear of each backend. Every primary reports a clear, but listeners get it once.
    cleared_at: BTreeMap<Backend, u64>,
    /// Since when a higher stamp than that of `position` has been known.
    behind_since: Option<Instant>,
}

/// The facts about the nodes' logs that the merge derives from one cluster state.
#[derive(Default)]
struct Horizon {
    view_index: u64,
    /// The state says nothing about higher stamps.
    stamp: u64,
    /// The nodes to read, each with the stamp up to which it matters.
    nodes: BTreeMap<NodeId, u64>,
}

impl Horizon {
    fn of(view: &View, stamp: u64) -> Self {
        let mut nodes: BTreeMap<NodeId, u64> = view.active_nodes().map(|node| (node, 0)).collect();
        nodes.extend(view.state.deposed_at.iter().filter(|(_, at)| **at > stamp));
        nodes.extend(view.state.ranges.iter().filter_map(|range| Some((range.primary?, u64::MAX))));
        Self { view_index: view.index(), stamp: view.state.feed_index(), nodes }
    }

    fn matters(&self, node: NodeId, stamp: u64) -> bool {
        self.nodes.get(&node).is_some_and(|until| stamp < *until)
    }
}

impl Merge {
    /// Starts at the ends of all logs. `None`: a primary is not ready, or the cluster has no change feed yet.
    pub(super) async fn from_now(dispatcher: &Arc<Dispatcher>, namespace: &Arc<str>) -> Option<Self> {
        let view = dispatcher.view.load_full();
        if view.state.level < FeatureLevel::V3 || view.holders() == 0 {
            return None;
        }
        let (feed, stamp) = (Position::feed_id(view.state.cluster, namespace), view.state.feed_index());
        let mut merge = Self::resume(dispatcher, namespace, Position { feed, stamp, cursors: BTreeMap::new() });
        merge.horizon = Horizon::of(&view, stamp);
        let ends = merge.horizon.nodes.keys().map(|node| {
            let timeout = if merge.horizon.matters(*node, stamp) { READ_TIMEOUT } else { OPTIONAL_TIMEOUT };
            read(dispatcher.clone(), *node, merge.request(stamp, ChangesStart::End), timeout).map(|end| (*node, end))
        });
        for (node, end) in join_all(ends.collect::<Vec<_>>()).await {
            let source = match end {
                Response::Page(page) => Source::new(Some(page.first), page.stamp),
                _ if merge.horizon.matters(node, stamp) => return None,
                _ => Source::new(None, stamp),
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

    /// Does not count `pause` as silence of the nodes, because nobody has read them meanwhile.
    pub(super) fn excuse(&mut self, pause: Duration) {
        let timers = self.sources.values_mut().map(|source| &mut source.awaited_since).chain([&mut self.behind_since]);
        timers.flatten().for_each(|since| *since += pause);
    }

    /// Waits until the position moves. It may be cancelled and called again.
    pub(super) async fn next(&mut self) -> Result<Batch, ResetCause> {
        loop {
            self.follow_view();
            let batch = self.take_batch();
            self.start_reads();
            let deadline = self.deadline();
            // Checked before the batch is returned, so that the events of busy nodes cannot hide a silent one.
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
            self.horizon = Horizon::of(&view, self.position.stamp);
            for node in self.horizon.nodes.keys() {
                let new = || Source::new(self.position.cursors.get(node).copied(), self.position.stamp);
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

    /// Takes the events that no node can still precede. `None`: the position has not moved.
    fn take_batch(&mut self) -> Option<Batch> {
        let (start, mut events) = (self.position.clone(), Vec::new());
        loop {
            let stamp = if FailPoint::MergeWithoutStamps.is_set() { u64::MAX } else { self.position.stamp };
            for (node, source) in &mut self.sources {
                let room = BATCH_EVENTS_MAX - events.len();
                events.extend(std::iter::from_fn(|| source.take(*node, stamp)).take(room));
            }
            let mattering =
                self.sources.iter().filter(|(node, source)| self.horizon.matters(**node, source.lowest_stamp()));
            let reached = mattering.map(|(_, source)| source.lowest_stamp()).fold(self.horizon.stamp, u64::min);
            if reached <= self.position.stamp {
                break;
            }
            (self.position.stamp, self.behind_since) = (reached, None);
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

    /// Puts the cursors of the nodes that matter into the position.
    fn note_cursors(&mut self) {
        let mattering = self.sources.iter().filter(|(node, _)| self.horizon.matters(**node, self.position.stamp));
        self.position.cursors = mattering.filter_map(|(node, source)| Some((*node, source.cursor?))).collect();
    }

    fn request(&self, stamp: u64, start: ChangesStart) -> ChangesRequest {
        ChangesRequest { namespace: self.namespace.to_string(), reader: self.reader, stamp, start }
    }

    fn start_reads(&mut self) {
        self.sources.retain(|node, source| self.horizon.nodes.contains_key(node) || source.is_reading());
        let due = self
            .sources
            .iter_mut()
            .filter_map(|(node, source)| Some((*node, source.begin_read()?, source.stamp, source.cursor)));
        for (node, pause, stamp, cursor) in due.collect::<Vec<_>>() {
            let read =
                read(self.dispatcher.clone(), node, self.request(stamp, ChangesStart::From(cursor)), READ_TIMEOUT);
            self.reads.push(Box::pin(async move {
                if !pause.is_zero() {
                    sleep(pause).await;
                }
                (node, read.await)
            }));
        }
    }

    /// The moment at which the merge has waited too long for a node or for a stamp.
    fn deadline(&mut self) -> Option<Instant> {
        let now = Instant::now();
        for (node, source) in &mut self.sources {
            let is_awaited = !source.has_entries() && self.horizon.matters(*node, source.stamp);
            source.awaited_since = is_awaited.then(|| source.awaited_since.unwrap_or(now));
        }
        let highest = self.sources.values().map(|source| source.stamp).fold(self.horizon.stamp, u64::max);
        self.behind_since = (highest > self.position.stamp).then(|| self.behind_since.unwrap_or(now));
        let timers = self.sources.values().map(|source| source.awaited_since).chain([self.behind_since]);
        timers.flatten().min().map(|since| since + SILENCE_MAX)
    }
}
