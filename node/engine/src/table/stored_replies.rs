//! The parts of responses that a retry needs, but that are too large for a range's table of results: the record that a
//! swap replaced, and the reply of a program.
//!
//! They are kept in one table per node, with a budget in bytes. Every request states which responses its router has
//! received, so the table holds little more than the responses in flight.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_model::{NamespaceId, OpId, RouterId, wire::Fault};

use super::outcome::Item;

/// The table's budget in charged bytes, not counting each namespace's guaranteed share. A swap that exceeds it is
/// refused before it is applied, because dropping an entry could give a retry the wrong response.
pub(crate) const KEPT_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The bytes that a namespace can always store, regardless of other namespaces. Its first entry is accepted whatever
/// its size.
const SHARE_BYTES: u64 = 256 * 1024;

/// The shortest interval between scans for abandoned entries, because each scan visits the whole table.
const SCAN_INTERVAL_MS: u64 = 1_000;
/// The age at which an entry counts as abandoned. No request takes this long, so its router is gone or idle.
const ABANDONED_AFTER_MS: u64 = 10_000;
/// The number of entry counts. Router workers have random ids, and two that share a count only take the lock more often.
const COUNTS: usize = 1_024;

/// The records and replies that are stored for retries.
#[derive(Debug, Default)]
pub(crate) struct StoredReplies {
    table: Mutex<Table>,
    counts: Counts,
}

/// The number of entries of each router worker, so that the requests of one that has none skip the lock. The counts are
/// written under the lock.
#[derive(Debug)]
struct Counts(Box<[AtomicU32; COUNTS]>);

#[derive(Debug, Default)]
struct Table {
    items: BTreeMap<OpId, Entry>,
    bytes: u64,
    /// The bytes of each namespace that has any.
    shares: BTreeMap<NamespaceId, u64>,
    /// The time of the last scan for abandoned entries.
    scanned_at_ms: u64,
}

#[derive(Debug)]
struct Entry {
    namespace: NamespaceId,
    content: Content,
    bytes: u64,
    at_ms: u64,
}

#[derive(Debug)]
enum Content {
    Replaced(Item),
    Reply(Bytes),
}

impl StoredReplies {
    /// Stores the record that the swap `id` is about to replace.
    ///
    /// # Errors
    /// `Overloaded` if the table is full.
    pub(crate) fn keep(
        &self,
        id: OpId,
        lowest_open: u64,
        namespace: NamespaceId,
        item: Item,
        bytes: u64,
        now_ms: u64,
    ) -> Result<(), Fault> {
        let kept = Entry { namespace, content: Content::Replaced(item), bytes, at_ms: now_ms };
        if self.insert(id, lowest_open, kept) { Ok(()) } else { Err(Fault::Overloaded) }
    }

    /// Keeps the sealed reply of a program if there is room. Without it, a retry learns only that the program was applied.
    pub(crate) fn keep_reply(&self, id: OpId, lowest_open: u64, namespace: NamespaceId, reply: Bytes, now_ms: u64) {
        let bytes = (reply.len() + size_of::<(OpId, Entry)>()) as u64;
        self.insert(id, lowest_open, Entry { namespace, content: Content::Reply(reply), bytes, at_ms: now_ms });
    }

    fn insert(&self, id: OpId, lowest_open: u64, kept: Entry) -> bool {
        let Entry { namespace, bytes, at_ms: now_ms, .. } = kept;
        let mut table = self.table.lock();
        table.drop_received(&self.counts, id.router, lowest_open);
        // An operation that was given room before keeps it.
        let had_room = table.items.get(&id).is_some_and(|former| former.bytes >= bytes);
        table.remove(&self.counts, id);
        if !table.has_room(namespace, bytes) && now_ms >= table.scanned_at_ms + SCAN_INTERVAL_MS {
            table.scanned_at_ms = now_ms;
            table.forget_old(&self.counts, now_ms.saturating_sub(ABANDONED_AFTER_MS));
        }
        let fits = had_room || table.has_room(namespace, bytes);
        if fits {
            table.bytes += bytes;
            *table.shares.entry(namespace).or_default() += bytes;
            table.items.insert(id, kept);
            self.counts.of(id.router).fetch_add(1, Relaxed);
        }
        fits
    }

    /// Returns the record that the swap `id` replaced.
    pub(crate) fn replaced_by(&self, id: OpId) -> Option<Item> {
        match &self.table.lock().items.get(&id)?.content {
            Content::Replaced(item) => Some(item.clone()),
            Content::Reply(_) => None,
        }
    }

    /// Returns the sealed reply of the program `id`, with its namespace.
    pub(crate) fn reply_of(&self, id: OpId) -> Option<(NamespaceId, Bytes)> {
        match self.table.lock().items.get(&id)? {
            Entry { namespace, content: Content::Reply(reply), .. } => Some((*namespace, reply.clone())),
            Entry { content: Content::Replaced(_), .. } => None,
        }
    }

    /// Drops the entries of a router's operations below `lowest_open`, for which it has received responses.
    pub(crate) fn drop_received(&self, router: RouterId, lowest_open: u64) {
        if self.counts.of(router).load(Relaxed) > 0 {
            self.table.lock().drop_received(&self.counts, router, lowest_open);
        }
    }

    /// Drops the entries that were stored before `since_ms`, which must be further back than any request timeout.
    pub(crate) fn forget_old(&self, since_ms: u64) {
        self.table.lock().forget_old(&self.counts, since_ms);
    }
}

impl Default for Counts {
    fn default() -> Self {
        Self(Box::new([const { AtomicU32::new(0) }; COUNTS]))
    }
}

impl Counts {
    fn of(&self, router: RouterId) -> &AtomicU32 {
        &self.0[router.0 as usize % COUNTS]
    }
}

impl Table {
    fn has_room(&self, namespace: NamespaceId, bytes: u64) -> bool {
        self.bytes + bytes <= KEPT_BYTES_MAX || self.shares.get(&namespace).is_none_or(|own| own + bytes <= SHARE_BYTES)
    }

    fn forget_old(&mut self, counts: &Counts, since_ms: u64) {
        let old: Vec<OpId> = self.items.iter().filter(|(_, kept)| kept.at_ms < since_ms).map(|(id, _)| *id).collect();
        old.into_iter().for_each(|id| self.remove(counts, id));
    }

    fn drop_received(&mut self, counts: &Counts, router: RouterId, lowest_open: u64) {
        let of = |n| OpId { router, n };
        while let Some((&id, _)) = self.items.range(of(0)..of(lowest_open)).next() {
            self.remove(counts, id);
        }
    }

    fn remove(&mut self, counts: &Counts, id: OpId) {
        if let Some(kept) = self.items.remove(&id) {
            counts.of(id.router).fetch_sub(1, Relaxed);
            self.bytes -= kept.bytes;
            let own = self.shares.entry(kept.namespace).or_default();
            *own -= kept.bytes;
            if *own == 0 {
                self.shares.remove(&kept.namespace);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_router_without_entries_does_not_take_the_lock() {
        let replies = StoredReplies::default();
        let [received, abandoned, open] = [1, 2, 3].map(|router| OpId { router: RouterId(router), n: 1 });
        for (id, now_ms) in [(received, 9), (received, 9), (abandoned, 1), (open, 9)] {
            replies.keep_reply(id, 1, NamespaceId(1), Bytes::new(), now_ms);
        }
        replies.drop_received(received.router, 2);
        replies.forget_old(5);
        assert_eq!([received, abandoned, open].map(|id| replies.counts.of(id.router).load(Relaxed)), [0, 0, 1]);
        let table = replies.table.lock();
        replies.drop_received(received.router, 3);
        assert!(table.items.keys().eq([&open]));
    }
}
