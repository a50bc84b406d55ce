//! The parts of responses that a retry needs, and that do not fit into a range's table of results: the record that a swap replaced, and the
//! reply of a program.
//!
//! They are kept in one table per node, with a budget in bytes. Every request says which operations its router has responses to, so the table
//! holds little more than the responses that are on their way.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_model::{NamespaceId, OpId, RouterId, wire::Fault};

use super::outcome::Item;

/// Most bytes kept, as charged, apart from each namespace's own share. A swap beyond it is refused before it is applied:
/// to forget an open one could answer it wrongly.
pub(crate) const KEPT_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Bytes that a namespace can always have kept, whatever the others hold. Its first record is kept whatever its size.
const SHARE_BYTES: u64 = 256 * 1024;

/// How often old ones are looked for to make room: it takes a look at all.
const LOOK_EVERY_MS: u64 = 1_000;
/// Longer than a request takes. What is kept for longer has no caller any more: its router is gone, or sent nothing since.
const OPEN_MAX_MS: u64 = 10_000;

/// Records and replies that are kept to answer retries. Locked within a shard's lock, for the time of a lookup.
#[derive(Debug, Default)]
pub(crate) struct StoredReplies {
    table: Mutex<Table>,
    /// Records in the table, so that frames look into it only when it holds something. Written under the lock.
    kept: AtomicUsize,
}

#[derive(Debug, Default)]
struct Table {
    items: BTreeMap<OpId, Kept>,
    bytes: u64,
    /// The bytes of each namespace that has any.
    shares: BTreeMap<NamespaceId, u64>,
    /// When it was last looked for old ones to make room.
    looked_at_ms: u64,
}

#[derive(Debug)]
struct Kept {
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
    /// Keeps the record that the swap `id` is about to replace.
    ///
    /// # Errors
    /// `Overloaded` when too much is kept for swaps without an answer.
    pub(crate) fn keep(
        &self,
        id: OpId,
        lowest_open: u64,
        namespace: NamespaceId,
        item: Item,
        bytes: u64,
        now_ms: u64,
    ) -> Result<(), Fault> {
        let kept = Kept { namespace, content: Content::Replaced(item), bytes, at_ms: now_ms };
        if self.insert(id, lowest_open, kept) { Ok(()) } else { Err(Fault::Overloaded) }
    }

    /// Keeps the sealed reply of a program if there is room. Without it, a retry learns only that the program was applied.
    pub(crate) fn keep_reply(&self, id: OpId, lowest_open: u64, namespace: NamespaceId, reply: Bytes, now_ms: u64) {
        let bytes = (reply.len() + size_of::<(OpId, Kept)>()) as u64;
        self.insert(id, lowest_open, Kept { namespace, content: Content::Reply(reply), bytes, at_ms: now_ms });
    }

    fn insert(&self, id: OpId, lowest_open: u64, kept: Kept) -> bool {
        let Kept { namespace, bytes, at_ms: now_ms, .. } = kept;
        let mut table = self.table.lock();
        table.answered(id.router, lowest_open);
        table.remove(id);
        if !table.has_room(namespace, bytes) && now_ms >= table.looked_at_ms + LOOK_EVERY_MS {
            table.looked_at_ms = now_ms;
            table.forget_old(now_ms.saturating_sub(OPEN_MAX_MS));
        }
        let fits = table.has_room(namespace, bytes);
        if fits {
            table.bytes += bytes;
            *table.shares.entry(namespace).or_default() += bytes;
            table.items.insert(id, kept);
        }
        self.kept.store(table.items.len(), Relaxed);
        fits
    }

    /// The record that the swap `id` replaced.
    pub(crate) fn replaced_by(&self, id: OpId) -> Option<Item> {
        match &self.table.lock().items.get(&id)?.content {
            Content::Replaced(item) => Some(item.clone()),
            Content::Reply(_) => None,
        }
    }

    /// The sealed reply of the program `id`, with its namespace.
    pub(crate) fn reply_of(&self, id: OpId) -> Option<(NamespaceId, Bytes)> {
        match self.table.lock().items.get(&id)? {
            Kept { namespace, content: Content::Reply(reply), .. } => Some((*namespace, reply.clone())),
            Kept { content: Content::Replaced(_), .. } => None,
        }
    }

    /// The router has the answers to all its operations below `lowest_open`.
    pub(crate) fn answered(&self, router: RouterId, lowest_open: u64) {
        if self.kept.load(Relaxed) > 0 {
            let mut table = self.table.lock();
            table.answered(router, lowest_open);
            self.kept.store(table.items.len(), Relaxed);
        }
    }

    /// Forgets what was kept since before `since_ms`, longer than any deadline.
    pub(crate) fn forget_old(&self, since_ms: u64) {
        let mut table = self.table.lock();
        table.forget_old(since_ms);
        self.kept.store(table.items.len(), Relaxed);
    }
}

impl Table {
    fn has_room(&self, namespace: NamespaceId, bytes: u64) -> bool {
        self.bytes + bytes <= KEPT_BYTES_MAX || self.shares.get(&namespace).is_none_or(|own| own + bytes <= SHARE_BYTES)
    }

    fn forget_old(&mut self, since_ms: u64) {
        let old: Vec<OpId> = self.items.iter().filter(|(_, kept)| kept.at_ms < since_ms).map(|(id, _)| *id).collect();
        old.into_iter().for_each(|id| self.remove(id));
    }

    fn answered(&mut self, router: RouterId, lowest_open: u64) {
        let of = |n| OpId { router, n };
        while let Some((&id, _)) = self.items.range(of(0)..of(lowest_open)).next() {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: OpId) {
        if let Some(kept) = self.items.remove(&id) {
            self.bytes -= kept.bytes;
            let own = self.shares.entry(kept.namespace).or_default();
            *own -= kept.bytes;
            if *own == 0 {
                self.shares.remove(&kept.namespace);
            }
        }
    }
}
