//! The node's part of the change feed: a bounded log of committed changes for each namespace that has listeners.
//!
//! Each entry is tagged with the node's *feed index*. That index rises to the one of a new cluster state only once the
//! state has been applied and all changes in the ranges that the node has handed over are committed. Changes that
//! already belong to the new state are held back until then. So a former primary's changes of a range always have lower
//! feed indexes than its successor's (rule F2).
//!
//! Only committed changes are logged (rule F1). If changes may have been lost, the logs are dropped, so that routers
//! reset their listeners (rule F3).
//!
//! Reading order: this file → `log`.

mod log;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Poll, Waker},
};

use parking_lot::Mutex;
use ringhold_model::{
    Incarnation, NamespaceId, NodeId,
    cluster::ClusterState,
    wire::{ChangeEvent, ChangesPage, ChangesRequest, Fault, LogCursor},
};

use self::log::{Log, entry_bytes};

/// The most bytes of one log, and of the changes that are held back.
const LOG_BYTES_MAX: usize = if cfg!(test) { 64 * 1024 } else { 8 << 20 };
/// The most bytes of all logs together. Beyond that, the largest log loses its oldest entries.
const TOTAL_BYTES_MAX: usize = 4 * LOG_BYTES_MAX;
/// The number of logs from which a namespace that does not exist gets no new one. A namespace that exists always does,
/// and the cluster limits the number of those.
const LOGS_MAX: usize = 4_096;
/// The time without a read after which the log of a namespace that does not exist makes way for another one.
const ABANDONED_MS: u64 = 3_000;
/// How long a log is kept after its last read.
const KEPT_MS: u64 = 30_000;
/// A node that joins a cluster logs all namespaces for this long, because it may become a primary before the routers
/// first poll it.
const JOIN_MS: u64 = 5_000;

/// A change that is waiting to be added to its namespace's log.
#[derive(Debug)]
pub(crate) struct Report {
    pub namespace: Arc<str>,
    /// The lowest feed index that the change may get: the highest of the Raft log indexes that started its epoch, its
    /// generation and its namespace.
    pub feed_index_min: u64,
    pub event: ChangeEvent,
}

#[derive(Debug, Default)]
pub(crate) struct Feed {
    /// Whether any namespace is logged. Relaxed ordering is enough: writers read the flag under a shard's lock, and a
    /// new reader takes every shard's lock after setting the flag.
    is_on: AtomicBool,
    logs: Mutex<Logs>,
}

#[derive(Debug, Default)]
struct Logs {
    by_name: BTreeMap<Arc<str>, Log>,
    names: BTreeMap<NamespaceId, Arc<str>>,
    run: Incarnation,
    /// An offset that is higher than every offset that this incarnation has used in any log.
    unused_offset: u64,
    bytes: usize,
    feed_index: u64,
    /// The feed index of the newest cluster state, which may still be in the process of being applied.
    next_feed_index: u64,
    is_applying: bool,
    /// The number of ranges whose primary has changed while changes that this node ordered are still uncommitted.
    unsettled_ranges: usize,
    held_back: Vec<Report>,
    held_back_bytes: usize,
    /// Whether the node is the primary of any range.
    leads: bool,
    deposed_at: u64,
    /// Set while the node is joining. The first value is the time until which it logs all namespaces. The second is the
    /// feed index from which its logs are complete, because the node's earlier incarnations made no changes from there
    /// on.
    joining: Option<(u64, u64)>,
}

impl Feed {
    /// Returns whether any namespace is logged. Without listeners, this check is the feed's only cost for a write.
    #[inline(always)]
    pub(crate) fn is_recording(&self) -> bool {
        self.is_on.load(Relaxed)
    }

    /// Returns a namespace's name if its changes are logged.
    pub(crate) fn logged_name(&self, namespace: NamespaceId) -> Option<Arc<str>> {
        let logs = self.logs.lock();
        logs.names.get(&namespace).filter(|name| logs.joining.is_some() || logs.by_name.contains_key(*name)).cloned()
    }

    /// Logs committed changes. `has_settled` means that they are the last ones of a range that [`Feed::note_unsettled`]
    /// has counted.
    pub(crate) fn publish_reports(&self, reports: impl Iterator<Item = Report>, has_settled: bool) {
        let mut logs = self.logs.lock();
        reports.for_each(|report| logs.hold_or_append(report));
        if has_settled {
            logs.unsettled_ranges -= 1;
            logs.raise_feed_index();
        }
    }

    /// Keeps the feed index from rising until the uncommitted changes of a range with a new primary have been
    /// published.
    pub(crate) fn note_unsettled(&self) {
        self.logs.lock().unsettled_ranges += 1;
    }

    /// Drops all logs because some changes cannot be reported. Their readers will detect the gap (rule F3).
    pub(crate) fn break_logs(&self) {
        self.logs.lock().drop_all();
    }

    /// Prepares for a cluster state that is about to be applied. Returns whether the node leads any range in the old
    /// state or in the new one.
    pub(crate) fn begin_state(&self, state: &ClusterState, me: NodeId, now_ms: u64) -> bool {
        let mut logs = self.logs.lock();
        logs.deposed_at = state.deposed_at.get(&me).copied().unwrap_or(0);
        if logs.next_feed_index == 0 {
            logs.run = state.nodes.get(&me).and_then(|node| node.incarnation).unwrap_or_default();
            if state.ranges.iter().any(|range| (1..logs.run.0).contains(&range.epoch.0)) {
                logs.joining = Some((now_ms + JOIN_MS, logs.deposed_at));
                self.is_on.store(true, Relaxed);
            }
        }
        for (id, namespace) in &state.namespaces {
            logs.names.entry(*id).or_insert_with(|| namespace.name.as_str().into());
        }
        (logs.next_feed_index, logs.is_applying) = (state.feed_index().max(logs.next_feed_index), true);
        logs.leads |= state.primaries_of(me).next().is_some();
        logs.leads
    }

    /// Completes [`Feed::begin_state`] after the state has been applied, and raises the feed index if possible.
    pub(crate) fn finish_state(&self, state: &ClusterState, me: NodeId) {
        let mut logs = self.logs.lock();
        logs.names.retain(|id, _| state.namespaces.contains_key(id));
        (logs.is_applying, logs.leads) = (false, state.primaries_of(me).next().is_some());
        logs.raise_feed_index();
    }

    /// Starts a namespace's log if it has none, and registers the request's reader.
    pub(crate) fn open_log(&self, request: &ChangesRequest, now_ms: u64) -> Result<(), Fault> {
        let mut logs = self.logs.lock();
        if !logs.by_name.contains_key(&*request.namespace) {
            if logs.by_name.len() >= LOGS_MAX && !logs.make_room_for(&request.namespace, now_ms) {
                return Err(Fault::Overloaded);
            }
            logs.start_log(request.namespace.as_str().into());
        }
        self.is_on.store(true, Relaxed);
        let log = logs.by_name.get_mut(&*request.namespace).expect("it was started above");
        log.kept_until_ms = now_ms + KEPT_MS;
        log.note_reader(request.reader, request.stamp, None, now_ms)
    }

    /// Returns the end of a log as an empty page, or `None` if the log has been dropped.
    pub(crate) fn log_end(&self, namespace: &str) -> Option<ChangesPage> {
        let logs = self.logs.lock();
        let first = LogCursor { run: logs.run, offset: logs.by_name.get(namespace)?.next_offset() };
        Some(ChangesPage { first, entries: Vec::new(), stamp: logs.feed_index })
    }

    /// Returns the entries from the reader's position on, or `None` if some are missing. With a `waker`, it returns
    /// `Pending` while there is nothing new.
    pub(crate) fn read_log(
        &self,
        request: &ChangesRequest,
        cursor: Option<LogCursor>,
        waker: Option<&Waker>,
        now_ms: u64,
    ) -> Poll<Option<ChangesPage>> {
        let logs = &mut *self.logs.lock();
        let Some(log) = logs.by_name.get_mut(&*request.namespace) else { return Poll::Ready(None) };
        let offset = cursor.filter(|cursor| cursor.run == logs.run).map(|cursor| cursor.offset);
        let Some(offset) = log.resume_offset(offset, request.stamp) else { return Poll::Ready(None) };
        let (first, entries) = (LogCursor { run: logs.run, offset }, log.page_from(offset));
        let is_cut = offset + (entries.len() as u64) < log.next_offset();
        let feed_index = entries.last().filter(|_| is_cut).map_or(logs.feed_index, |(feed_index, _)| *feed_index);
        let has_news = !entries.is_empty() || feed_index > request.stamp || cursor != Some(first);
        if !has_news && waker.is_some() && log.note_reader(request.reader, request.stamp, waker, now_ms).is_ok() {
            return Poll::Pending;
        }
        Poll::Ready(Some(ChangesPage { first, entries, stamp: feed_index }))
    }

    /// Returns whether the node is the primary of any range.
    pub(crate) fn has_primaries(&self) -> bool {
        self.logs.lock().leads
    }

    /// Returns whether all readers have received the changes of the ranges that the node has handed over.
    pub(crate) fn is_drained(&self) -> bool {
        let logs = self.logs.lock();
        logs.by_name.values().all(|log| log.is_read_until(logs.deposed_at))
    }

    /// Returns the number of logs and their total bytes.
    pub(crate) fn log_sizes(&self) -> (usize, usize) {
        let logs = self.logs.lock();
        (logs.by_name.len(), logs.bytes)
    }

    /// Drops the logs that have not been read recently, and the readers that have stopped polling.
    pub(crate) fn drop_unread_logs(&self, now_ms: u64) {
        if !self.is_recording() {
            return;
        }
        let logs = &mut *self.logs.lock();
        logs.joining.take_if(|(until_ms, _)| *until_ms <= now_ms);
        logs.by_name.retain(|_, log| log.kept_until_ms > now_ms);
        logs.by_name.values_mut().for_each(|log| log.forget_silent_readers(now_ms));
        logs.bytes = logs.by_name.values().map(|log| log.bytes).sum();
        self.is_on.store(logs.joining.is_some() || !logs.by_name.is_empty(), Relaxed);
    }
}

impl Logs {
    /// Drops the abandoned logs of namespaces that do not exist. Returns whether `name` may then have a log.
    ///
    /// A removed namespace keeps a log that has entries, because its listeners may still resume and read them.
    fn make_room_for(&mut self, name: &str, now_ms: u64) -> bool {
        let existing: BTreeSet<&str> = self.names.values().map(|name| &**name).collect();
        let is_read = |log: &Log| log.kept_until_ms + ABANDONED_MS > now_ms + KEPT_MS;
        self.by_name.retain(|name, log| is_read(log) || log.bytes > 0 || existing.contains(&**name));
        self.by_name.len() < LOGS_MAX || existing.contains(name)
    }

    fn start_log(&mut self, name: Arc<str>) {
        let (kept_until_ms, complete_from) = match self.joining {
            Some(joining) => joining,
            None if self.leads => (0, self.next_feed_index + 1),
            None => (0, self.deposed_at),
        };
        self.unused_offset += 1;
        self.by_name.insert(name, Log::starting_at(self.unused_offset, complete_from, kept_until_ms));
    }

    fn drop_all(&mut self) {
        (self.by_name, self.held_back, self.joining) = Default::default();
        (self.bytes, self.held_back_bytes) = (0, 0);
    }

    fn hold_or_append(&mut self, report: Report) {
        if report.feed_index_min <= self.feed_index {
            return self.append_report(report);
        }
        self.held_back_bytes += entry_bytes(&report.event);
        self.held_back.push(report);
        if self.held_back_bytes > LOG_BYTES_MAX {
            self.drop_all();
        }
    }

    fn append_report(&mut self, Report { namespace, feed_index_min, event }: Report) {
        if self.joining.is_some() && !self.by_name.contains_key(&namespace) {
            self.start_log(namespace.clone());
        }
        let Some(log) = self.by_name.get_mut(&namespace) else { return };
        self.unused_offset += 1;
        self.bytes -= log.bytes;
        log.add_entry((self.feed_index.max(feed_index_min), event));
        log.trim_to(LOG_BYTES_MAX);
        self.bytes += log.bytes;
        if self.bytes > TOTAL_BYTES_MAX
            && let Some(largest) = self.by_name.values_mut().max_by_key(|log| log.bytes)
        {
            self.bytes -= largest.bytes;
            largest.trim_to(largest.bytes * 7 / 8);
            self.bytes += largest.bytes;
        }
    }

    fn raise_feed_index(&mut self) {
        if self.is_applying || self.unsettled_ranges > 0 || self.feed_index == self.next_feed_index {
            return;
        }
        let mut held_back = std::mem::take(&mut self.held_back);
        // This keeps each key's changes in order, because the sort is stable and a key's minimum feed index never
        // falls.
        held_back.sort_by_key(|report| report.feed_index_min);
        held_back.into_iter().for_each(|report| self.append_report(report));
        (self.feed_index, self.held_back_bytes) = (self.next_feed_index, 0);
        self.by_name.values_mut().for_each(Log::wake_readers);
    }
}
