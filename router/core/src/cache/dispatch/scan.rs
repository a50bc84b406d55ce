//! Requests over many keys: scans in hash order, key listings in key order, counts and removals.

use bytes::Bytes;
use ringhold_model::{
    NodeId,
    wire::{
        Attribution, CountReply, FirstKeysReply, FirstKeysRequest, Method, RemoveReply, RemoveRequest, ScanContent,
        ScanNote, ScanReply, ScanRequest, TaggedKeysRequest, decode, decode_next,
    },
};
use ringhold_rpc::{CallError, Deadline};

use super::{
    attribution::{Attributed, append_attribution},
    coverage::Coverage,
    dispatcher::Dispatcher,
    fan_out::{Filter, Gathered, NodeResult},
};
use crate::cache::{Failure, Item};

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

/// The first matching keys in key order.
#[derive(Debug)]
pub struct FirstKeys {
    /// The keys, in ascending order.
    pub keys: Vec<String>,
    /// The total number of matching keys.
    pub total: u64,
    /// The nodes and ranges that contributed.
    pub coverage: Coverage,
}

/// Selects the items that carry at least one of the tags.
#[derive(Clone, Copy, Debug)]
pub struct Tagged<'a> {
    /// The tags to match.
    pub tags: &'a [&'a str],
    /// Whether an item matches if it has a tag *or* matches the pattern. Otherwise it must do both.
    pub is_union: bool,
}

/// A count of records over all ranges.
#[derive(Debug)]
pub struct Total {
    /// The number of records that were counted or removed.
    pub count: u64,
    /// The nodes and ranges that contributed.
    pub coverage: Coverage,
}

impl Dispatcher {
    /// Returns one page of a scan in hash order. A key that exists throughout the scan is returned exactly once, even
    /// if ranges move, because the cursor is a position in the hash space and not on a node.
    pub(crate) async fn page(&self, request: PageRequest<'_>, deadline: Deadline) -> Result<Page, Failure> {
        let share = self.page_share(request.records_max);
        let PageRequest { filter, from_hash, content, .. } = request;
        let ask =
            |selection| ScanRequest { selection, from_hash, records_max: share, bytes_max: PAGE_BYTES_MAX, content };
        let gathered = self.gather((Method::Scan, from_hash), filter, ask, read_page, deadline).await?;
        let next = gathered.parts.iter().filter_map(|(_, next)| *next).min();
        let mut entries: Vec<Entry> = gathered.parts.into_iter().flat_map(|(entries, _)| entries).collect();
        entries.sort_unstable_by(|a, b| (a.hash, &a.key).cmp(&(b.hash, &b.key)));
        let next_hash = cut(&mut entries, request.records_max, next);
        Ok(Page { entries, next_hash, coverage: gathered.coverage })
    }

    /// Returns the number of records to request from each node for a page: an even share plus some slack.
    fn page_share(&self, records_max: usize) -> u32 {
        let nodes = self.view.load().holders().max(1);
        (records_max.div_ceil(nodes) * 5 / 4 + 8).min(records_max.max(1)) as u32
    }

    /// Returns the first `keys_max` matching keys in key order.
    pub(crate) async fn first_keys(
        &self,
        filter: Filter<'_>,
        keys_max: usize,
        deadline: Deadline,
    ) -> Result<FirstKeys, Failure> {
        let ask = |selection| FirstKeysRequest { selection, keys_max: keys_max as u32 };
        let gathered = self.gather((Method::FirstKeys, 0), filter, ask, read_keys, deadline).await?;
        Ok(FirstKeys::of(gathered, keys_max))
    }

    /// Returns the first `keys_max` keys that match the tags and the filter, in key order.
    pub(crate) async fn tagged_keys(
        &self,
        filter: Filter<'_>,
        Tagged { tags, is_union }: Tagged<'_>,
        keys_max: usize,
        deadline: Deadline,
    ) -> Result<FirstKeys, Failure> {
        let ask = |selection| TaggedKeysRequest { selection, tags: tags.to_vec(), is_union, keys_max: keys_max as u32 };
        let gathered = self.gather((Method::TaggedKeys, 0), filter, ask, read_keys, deadline).await?;
        Ok(FirstKeys::of(gathered, keys_max))
    }

    /// Counts the matching records.
    pub(crate) async fn count(&self, filter: Filter<'_>, deadline: Deadline) -> Result<Total, Failure> {
        let read = |_, frame: &Bytes| {
            let CountReply { view, total, done } = decode(frame)?;
            Ok(NodeResult { value: total, done, view })
        };
        self.gather((Method::Count, 0), filter, |selection| selection, read, deadline).await.map(Total::of)
    }

    /// Removes the records that match the filter's pattern or carry one of `tags`. Safe to retry.
    pub(crate) async fn remove(&self, filter: Filter<'_>, tags: &[&str], deadline: Deadline) -> Result<Total, Failure> {
        let read = |_, frame: &Bytes| {
            let RemoveReply { view, removed, done } = decode(frame)?;
            Ok(NodeResult { value: removed, done, view })
        };
        let mut attribution = Vec::new();
        append_attribution(&self.view.load(), &[(0, 0, None)], &mut attribution);
        let attribution: Option<Attribution<'_>> = decode(&attribution).ok();
        let ask = |selection| Attributed(RemoveRequest { selection, tags: tags.to_vec() }, attribution.as_ref());
        self.gather((Method::Remove, 0), filter, ask, read, deadline).await.map(Total::of)
    }
}

impl FirstKeys {
    fn of(Gathered { parts, coverage }: Gathered<KeysPart>, keys_max: usize) -> Self {
        let total = parts.iter().map(|(_, total)| total).sum();
        let mut keys: Vec<String> = parts.into_iter().flat_map(|(keys, _)| keys).collect();
        keys.sort_unstable();
        keys.truncate(keys_max);
        Self { keys, total, coverage }
    }
}

impl Total {
    fn of(Gathered { parts, coverage }: Gathered<u64>) -> Self {
        Self { count: parts.iter().sum(), coverage }
    }
}

/// One node's first keys, and its total number of matching keys.
type KeysPart = (Vec<String>, u64);

fn read_keys(_: NodeId, frame: &Bytes) -> Result<NodeResult<KeysPart>, CallError> {
    let reply: FirstKeysReply<'_> = decode(frame)?;
    let keys = reply.keys.into_iter().map(str::to_owned).collect();
    Ok(NodeResult { value: (keys, reply.total), done: reply.done, view: reply.view })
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
