//! Calls over many keys: pages in hash order, first keys in key order, counts, removals.

use bytes::Bytes;
use ringhold_model::{
    NodeId,
    wire::{
        CountReply, FirstKeysReply, FirstKeysRequest, Method, RemoveReply, RemoveRequest, ScanContent, ScanReply,
        ScanRequest, TaggedKeysRequest, decode, decode_next,
    },
};
use ringhold_rpc::{CallError, Deadline};

use super::{
    coverage::Coverage,
    dispatcher::Dispatcher,
    fan_out::{Filter, Gathered, Part},
};
use crate::cache::{Failure, Item};

/// Most bytes of records that one node returns for one page.
const PAGE_BYTES_MAX: u32 = 4 * 1024 * 1024;

/// A page of the walk in hash order.
#[derive(Clone, Copy, Debug)]
pub struct PageRequest<'a> {
    /// Which records.
    pub filter: Filter<'a>,
    /// Where to go on; zero: at the start.
    pub from_hash: u64,
    /// Most records.
    pub records_max: usize,
    /// What to return of each.
    pub content: ScanContent,
}

/// A record of a page.
#[derive(Clone, Debug)]
pub struct Entry {
    hash: u64,
    key: Bytes,
    /// The record.
    pub item: Item,
    /// How many milliseconds it is kept as a stale item after its TTL. Known only with [`ScanContent::Exported`], and otherwise 0.
    pub stale_ms: u64,
}

impl Entry {
    /// The key.
    pub fn key(&self) -> &str {
        std::str::from_utf8(&self.key).unwrap_or_default()
    }
}

/// Records in hash order.
#[derive(Debug)]
pub struct Page {
    /// The records.
    pub entries: Vec<Entry>,
    /// Where the next page begins; `None`: this was the last.
    pub next_hash: Option<u64>,
    /// Who contributed.
    pub coverage: Coverage,
}

/// Keys in key order.
#[derive(Debug)]
pub struct FirstKeys {
    /// Ascending.
    pub keys: Vec<String>,
    /// How many match in all.
    pub total: u64,
    /// Who contributed.
    pub coverage: Coverage,
}

/// What carries any of some tags.
#[derive(Clone, Copy, Debug)]
pub struct Tagged<'a> {
    /// The tags.
    pub tags: &'a [&'a str],
    /// Whether what matches the pattern is meant without a tag too; else both must hold.
    pub is_union: bool,
}

/// A count over all ranges.
#[derive(Debug)]
pub struct Total {
    /// Records counted or removed.
    pub count: u64,
    /// Who contributed.
    pub coverage: Coverage,
}

impl Dispatcher {
    /// One page of the walk in hash order. A key that stays is met exactly once however the layout moves, because the
    /// position is a place in the hash space and not on a node.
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

    /// How many records to ask of each node that holds ranges for a page: its even share and some slack.
    fn page_share(&self, records_max: usize) -> u32 {
        let nodes = self.view.load().holders().max(1);
        (records_max.div_ceil(nodes) * 5 / 4 + 8).min(records_max.max(1)) as u32
    }

    /// The first keys in key order.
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

    /// The same of records with tags.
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

    /// How many records match.
    pub(crate) async fn count(&self, filter: Filter<'_>, deadline: Deadline) -> Result<Total, Failure> {
        let read = |_, frame: &Bytes| {
            let CountReply { view, total, done } = decode(frame)?;
            Ok(Part { value: total, done, view })
        };
        self.gather((Method::Count, 0), filter, |selection| selection, read, deadline).await.map(Total::of)
    }

    /// Removes what matches the filter's pattern or carries one of `tags`. Safe to repeat.
    pub(crate) async fn remove(&self, filter: Filter<'_>, tags: &[&str], deadline: Deadline) -> Result<Total, Failure> {
        let read = |_, frame: &Bytes| {
            let RemoveReply { view, removed, done } = decode(frame)?;
            Ok(Part { value: removed, done, view })
        };
        let ask = |selection| RemoveRequest { selection, tags: tags.to_vec() };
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

/// The first keys of a node, and how many there are in all.
type KeysPart = (Vec<String>, u64);

fn read_keys(_: NodeId, frame: &Bytes) -> Result<Part<KeysPart>, CallError> {
    let reply: FirstKeysReply<'_> = decode(frame)?;
    let keys = reply.keys.into_iter().map(str::to_owned).collect();
    Ok(Part { value: (keys, reply.total), done: reply.done, view: reply.view })
}

type PagePart = (Vec<Entry>, Option<u64>);

fn read_page(_: NodeId, frame: &Bytes) -> Result<Part<PagePart>, CallError> {
    let (reply, rest): (ScanReply<'_>, _) = decode_next(frame)?;
    let stale_times: Vec<u64> = if rest.is_empty() { Vec::new() } else { decode(rest)? };
    let entries = reply.entries.iter().enumerate().map(|(at, entry)| Entry {
        stale_ms: stale_times.get(at).copied().unwrap_or(0),
        hash: entry.hash,
        key: frame.slice_ref(entry.key.as_bytes()),
        item: entry.item.map(|bytes| frame.slice_ref(bytes)),
    });
    Ok(Part { value: (entries.collect(), reply.next_hash), done: reply.done, view: reply.view })
}

/// Drops what lies at or beyond `next` (where some node stopped) or `records_max`; answers where to go on. Records of one
/// hash stay together, even if that passes `records_max`.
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
