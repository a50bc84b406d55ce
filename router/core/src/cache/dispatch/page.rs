//! Pages of a scan in hash order.
//!
//! A page asks only the primaries of the next few ranges, its *window*. Routers keep no state for a cursor, so the first
//! window is one range. Hashes are uniform, so the records found so far tell how wide the next window must be.

use std::ops::RangeInclusive;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ringhold_model::{
    NodeId,
    wire::{Method, ScanContent, ScanNote, ScanReply, ScanRequest, Selection, decode, decode_next},
};
use ringhold_rpc::{CallError, Deadline};

use super::{
    attribution::WithTrailer,
    coverage::Coverage,
    dispatcher::Dispatcher,
    fan_out::{FanOut, Filter, NodeResult},
};
use crate::cache::{Failure, Item, Reason};

/// The records by which a window and each node's share of it exceed the estimate, so that chance costs few round trips.
const SPARE_RECORDS: usize = 8;
/// The maximum number of bytes of records that one node returns for one page.
pub(crate) const PAGE_BYTES_MAX: u32 = 4 * 1024 * 1024;

/// A request for one page of a scan in hash order.
#[derive(Clone, Copy, Debug)]
pub struct PageRequest<'a> {
    /// The records to scan.
    pub filter: Filter<'a>,
    /// The key hash at which the page starts. The first page starts at 0.
    pub from_hash: u64,
    /// The maximum number of records in the page.
    pub records_max: usize,
    /// The parts of each record to return.
    pub content: ScanContent,
}

/// One record in a page.
#[derive(Clone, Debug)]
pub struct Entry {
    hash: u64,
    key: Bytes,
    /// The item's value and metadata.
    pub item: Item,
    /// How long the item is kept as stale after its TTL, in milliseconds. It is 0 unless the [`ScanContent`] includes it.
    pub stale_ms: u64,
    /// The node's note on the record, if the [`ScanContent`] asks for notes.
    pub note: Option<ScanNote>,
}

impl Entry {
    /// Returns the key.
    pub fn key(&self) -> &str {
        std::str::from_utf8(&self.key).unwrap_or_default()
    }

    /// Returns the key's hash, which is the same in all backends.
    pub const fn hash(&self) -> u64 {
        self.hash
    }

    fn bytes(&self) -> usize {
        self.key.len() + self.item.value.len() + self.item.metadata.as_ref().map_or(0, Bytes::len)
    }

    /// Returns why the value could not be read, in which case `item` has none.
    pub fn unreadable(&self) -> Option<&str> {
        if let Some(ScanNote::Unreadable(why)) = &self.note { Some(why) } else { None }
    }
}

/// One page of a scan.
#[derive(Debug)]
pub struct Page {
    /// The records, in hash order.
    pub entries: Vec<Entry>,
    /// The key hash at which the next page starts, or `None` if this is the last page.
    pub next_hash: Option<u64>,
    /// The nodes and ranges that contributed.
    pub coverage: Coverage,
}

/// The room that is left in a page.
#[derive(Clone, Copy, Debug)]
struct Room {
    records: usize,
    bytes: usize,
}

impl Dispatcher {
    /// Returns one page of a scan in hash order. A key that exists throughout the scan is returned exactly once, even
    /// if ranges move, because the cursor is a position in the hash space and not on a node.
    pub(crate) fn page<'s>(
        &'s self,
        request: PageRequest<'s>,
        tag: Option<&'s str>,
        deadline: Deadline,
    ) -> BoxFuture<'s, Result<Page, Failure>> {
        Box::pin(async move {
            let within_range = u64::MAX >> self.view.load().state.range_bits;
            // Each window has time for a failover, and leaves time to ask the other nodes instead.
            let [enough_at, window_deadline] = [1, 8].map(|tenths| Deadline::after(deadline.remaining() / 10 * tenths));
            // One more record tells whether this is the last page.
            let mut room = Room { records: request.records_max.saturating_add(1), bytes: PAGE_BYTES_MAX as usize };
            let (mut entries, mut from, mut last) = (Vec::new(), request.from_hash, request.from_hash | within_range);
            loop {
                let own_deadline = if last == u64::MAX { deadline } else { window_deadline };
                let part = match self.window(request, tag, from..=last, room, own_deadline).await {
                    // The window's nodes are gone. The scan goes on with the other nodes, and reports what it lacks.
                    Err(failure) if failure.reason == Reason::NoAnswer && last < u64::MAX => {
                        last = u64::MAX;
                        continue;
                    }
                    // A slow failover may still end in the time that is left.
                    Ok(part) if !part.coverage.is_complete() && last < u64::MAX => {
                        last = u64::MAX;
                        continue;
                    }
                    // The last ranges of the scan are missing. Earlier windows have contributed, so the page is incomplete.
                    Err(failure) if failure.reason == Reason::NoAnswer && from > request.from_hash => {
                        let lost = std::iter::successors(Some(from), |hash| (hash | within_range).checked_add(1));
                        Page {
                            entries: Vec::new(),
                            next_hash: None,
                            coverage: Coverage::without(&self.view.load(), lost),
                        }
                    }
                    part => part?,
                };
                room.records = room.records.saturating_sub(part.entries.len());
                room.bytes = room.bytes.saturating_sub(part.entries.iter().map(Entry::bytes).sum());
                entries.extend(part.entries);
                let wants_more =
                    room.records > 0 && room.bytes > 0 && part.coverage.is_complete() && !enough_at.has_passed();
                // A node that has stopped within the window has reached its limit of records, bytes or time.
                let Some(next) = part.next_hash.filter(|next| wants_more && *next > last) else {
                    let next_hash = cut(&mut entries, request.records_max, part.next_hash);
                    return Ok(Page { entries, next_hash, coverage: part.coverage });
                };
                let width = room.hashes_to_fill(entries.len(), next - request.from_hash);
                // Round down to whole ranges, because records beyond the page would be read again for the next one.
                (from, last) = (next, next.saturating_add(width.saturating_sub(within_range)) | within_range);
            }
        })
    }

    /// Returns the first records with these hashes, of which the last must be the end of a range.
    async fn window<'f>(
        &self,
        PageRequest { filter, content, .. }: PageRequest<'f>,
        tag: Option<&str>,
        hashes: RangeInclusive<u64>,
        room: Room,
        deadline: Deadline,
    ) -> Result<Page, Failure> {
        let (from_hash, mut next) = (*hashes.start(), hashes.end().checked_add(1));
        let mut entries = Vec::<Entry>::new();
        let shift = 64 - u32::from(self.view.load().state.range_bits.max(1));
        let ranges = ((hashes.end() - from_hash) >> shift) as usize + 1;
        let ask = |selection: Selection<'f>| {
            let share = room.records.saturating_mul(2 * selection.ranges.len()) / ranges;
            let records_max = share.saturating_add(SPARE_RECORDS).min(room.records).try_into().unwrap_or(u32::MAX);
            WithTrailer(ScanRequest { selection, from_hash, records_max, bytes_max: room.bytes as u32, content }, tag)
        };
        let merge = |(more, stopped_at): PagePart| {
            entries.extend(more);
            next = next.into_iter().chain(stopped_at).min();
            0
        };
        let fan_out = FanOut { method: Method::Scan, filter, hashes };
        let coverage = self.gather(fan_out, ask, read_page, merge, deadline).await?;
        // Entries are large, and this sort moves each only once.
        entries.sort_by_cached_key(|entry| entry.hash);
        entries.chunk_by_mut(|a, b| a.hash == b.hash).for_each(|same| same.sort_unstable_by(|a, b| a.key.cmp(&b.key)));
        Ok(Page { entries, next_hash: next, coverage })
    }
}

impl Room {
    /// Estimates the number of hashes whose records fill the room, if `found` records were among `searched` hashes.
    fn hashes_to_fill(self, found: usize, searched: u64) -> u64 {
        let by_records = (self.records as f64 + SPARE_RECORDS as f64) / (found as f64).max(0.5);
        let by_bytes = self.bytes as f64 / (PAGE_BYTES_MAX as usize - self.bytes).max(1) as f64;
        (searched as f64 * by_records.min(by_bytes)) as u64
    }
}

type PagePart = (Vec<Entry>, Option<u64>);

fn read_page(_: NodeId, frame: &Bytes) -> Result<NodeResult<PagePart>, CallError> {
    let (reply, rest): (ScanReply<'_>, _) = decode_next(frame)?;
    let (stale_times, rest): (Vec<u64>, _) = if rest.is_empty() { (Vec::new(), rest) } else { decode_next(rest)? };
    let mut notes: Vec<Option<ScanNote>> = if rest.is_empty() { Vec::new() } else { decode(rest)? };
    let entries = reply.entries.iter().enumerate().map(|(at, entry)| Entry {
        stale_ms: stale_times.get(at).copied().unwrap_or(0),
        note: notes.get_mut(at).and_then(Option::take),
        hash: entry.hash,
        key: frame.slice_ref(entry.key.as_bytes()),
        item: entry.item.map(|bytes| frame.slice_ref(bytes)),
    });
    Ok(NodeResult { value: (entries.collect(), reply.next_hash), done: reply.done, view: reply.view })
}

/// Truncates a page that was merged from the nodes' pages, and returns the hash at which the next page starts. `next`
/// is the lowest hash at which any node stopped, so only the records below it are complete and are kept. At most
/// `records_max` records are kept, except that records with the same hash are never split across pages.
fn cut(entries: &mut Vec<Entry>, records_max: usize, next: Option<u64>) -> Option<u64> {
    let mut next = next;
    if entries.len() > records_max {
        let boundary = entries[records_max].hash;
        if next.is_none_or(|next| boundary < next) && entries[0].hash < boundary {
            next = Some(boundary);
        }
    }
    if let Some(next) = next {
        entries.truncate(entries.partition_point(|entry| entry.hash < next));
    }
    next
}
