//! The engine's interface for serving the change feed to routers.

use std::task::{Poll, Waker};

use ringhold_model::{
    Epoch, Version,
    events::{EventKind, EventNames},
    wire::{ChangeEvent, ChangesPage, ChangesRequest, Fault, LogCursor},
};

use super::table::{Commit, Engine, Now, SpaceInfo, Tickets, feed::Report};

impl Engine {
    /// Starts or keeps alive the log of the request's namespace, and records its reader's position.
    ///
    /// # Errors
    /// `Overloaded` if there are too many logs or readers.
    pub fn open_changes(&self, request: &ChangesRequest, now: Now) -> Result<(), Fault> {
        self.shared.ranges.feed.open_log(request, now.mono_ms)
    }

    /// Returns a future that completes when all earlier writes are committed. A new reader of the change feed must wait
    /// for it, because those writes may not be in the feed's log.
    ///
    /// # Errors
    /// `Busy` during a takeover, because the takeover may still recover writes that the range's former primary ordered.
    pub fn earlier_writes(&self) -> Result<Option<Commit>, Fault> {
        let (mut tickets, mut is_busy) = (Tickets::default(), false);
        for shard in &self.shards {
            for part in &mut shard.lock().parts {
                if part.range.is_primary() && !part.range.is_open() {
                    part.range.want();
                    is_busy = true;
                } else if part.range.is_in_sync() && part.range.is_uncommitted() {
                    // This also covers ranges that the node only replicates, because it may have been their primary a
                    // moment ago.
                    let seq = part.range.applied();
                    tickets.wait(&mut part.waiters, seq, 0);
                    part.range.await_commit(seq);
                }
            }
        }
        if is_busy { Err(Fault::Busy) } else { Ok(tickets.commit()) }
    }

    /// Returns the end of a log that [`Engine::open_changes`] has started, or `None` if it has been dropped since.
    pub fn end_of_changes(&self, namespace: &str) -> Option<ChangesPage> {
        self.shared.ranges.feed.log_end(namespace)
    }

    /// Reads a log that [`Engine::open_changes`] has started. Returns `None` if entries are missing. With a `waker`, it
    /// returns `Pending` while there is nothing new.
    ///
    /// # Errors
    /// `NoLease` if the node may have been replaced as a primary. An empty page would then not prove that nothing has
    /// changed.
    pub fn poll_changes(
        &self,
        request: &ChangesRequest,
        cursor: Option<LogCursor>,
        waker: Option<&Waker>,
        now: Now,
    ) -> Poll<Result<Option<ChangesPage>, Fault>> {
        let feed = &self.shared.ranges.feed;
        feed.read_log(request, cursor, waker, now.mono_ms).map(|page| match page {
            Some(_) if feed.has_primaries() && !self.shared.lease.holds_now() => Err(Fault::NoLease),
            page => Ok(page),
        })
    }

    /// Returns whether the connected readers have received all changes of the ranges that this node has handed over.
    pub fn are_changes_drained(&self) -> bool {
        self.shared.ranges.feed.is_drained()
    }

    /// Returns the number of namespaces whose changes are logged, and the total bytes of their logs.
    pub fn change_log_sizes(&self) -> (usize, usize) {
        self.shared.ranges.feed.log_sizes()
    }

    /// Reports to the change feed that the Raft log entry at `index` clears a space.
    pub(crate) fn report_clear(&self, info: &SpaceInfo, index: u64) {
        let feed = &self.shared.ranges.feed;
        let Some(namespace) = feed.logged_name(info.namespace) else { return };
        let event = ChangeEvent {
            kind: EventKind::Clear,
            names: EventNames::default(),
            is_new: false,
            backend: info.backend,
            key: Box::default(),
            version: Version { epoch: Epoch(index), seq: 0 },
            origin: None,
        };
        feed.publish_reports(std::iter::once(Report { namespace, feed_index_min: index, event }), false);
    }
}
