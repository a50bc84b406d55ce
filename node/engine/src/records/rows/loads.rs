//! Values that are read from this node's disk for copies.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use parking_lot::Mutex;
use ringhold_model::{NodeId, RangeId, Version};

use super::RecordLocation;
use crate::records::block::Block;

/// Ranges whose next chunk may be loaded at the same time: so many chunks are in memory twice.
const RANGES_MAX: usize = 8;
/// What nobody fetched for so long is let go: the copy is none any more.
const KEPT_MS: u64 = 10_000;

/// A record whose value is wanted.
#[derive(Clone, Debug)]
pub struct WantedRow {
    /// Where it is.
    pub location: RecordLocation,
    /// The record, with the stub that names the row.
    pub block: Block,
}

/// Disk reads of values that replicas need.
///
/// Locked under shards' locks, or alone.
#[derive(Debug, Default)]
pub(crate) struct Loads(Mutex<Open>);

#[derive(Debug, Default)]
struct Open {
    ranges: BTreeMap<RangeId, Load>,
    /// Nodes for whose copies there was no place.
    waiting: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct Load {
    to: NodeId,
    since_ms: u64,
    /// Not given to anybody yet.
    wanted: Vec<WantedRow>,
    is_reading: bool,
    values: Values,
}

/// Whole records by their rows.
pub(crate) type Values = HashMap<Version, Block>;

impl Loads {
    /// Whether the values of a chunk are here; else they are wanted from now on.
    pub(crate) fn are_here(&self, range: RangeId, to: NodeId, rows: Vec<(Version, WantedRow)>, now_ms: u64) -> bool {
        let mut open = self.0.lock();
        open.ranges.retain(|_, load| now_ms < load.since_ms + KEPT_MS);
        if !open.ranges.contains_key(&range) && open.ranges.len() >= RANGES_MAX {
            open.waiting.insert(to);
            return false;
        }
        let new = || Load { to, since_ms: 0, wanted: Vec::new(), is_reading: false, values: HashMap::new() };
        let load = open.ranges.entry(range).or_insert_with(new);
        (load.to, load.since_ms) = (to, now_ms);
        let missing = rows.into_iter().filter(|(row, _)| !load.values.contains_key(row));
        load.wanted = missing.map(|(_, wanted)| wanted).collect();
        load.wanted.is_empty()
    }

    pub(crate) fn is_reading(&self, range: RangeId) -> bool {
        self.0.lock().ranges.get(&range).is_some_and(|load| load.is_reading)
    }

    /// The values for a chunk that is made now. `wake` is told of nodes for whose copies there is a place again.
    pub(crate) fn take(&self, range: RangeId, wake: impl Fn(NodeId)) -> Values {
        let mut open = self.0.lock();
        let load = open.ranges.remove(&range);
        let waiting = std::mem::take(&mut open.waiting);
        drop(open);
        waiting.into_iter().for_each(wake);
        load.map(|load| load.values).unwrap_or_default()
    }

    /// Rows that nobody reads yet, of one range.
    pub(crate) fn begin_reading(&self) -> Option<(RangeId, Vec<WantedRow>)> {
        let mut open = self.0.lock();
        let (range, load) = open.ranges.iter_mut().find(|(_, load)| !load.is_reading && !load.wanted.is_empty())?;
        load.is_reading = true;
        Some((*range, std::mem::take(&mut load.wanted)))
    }

    /// Takes what was read; says for whose copy.
    pub(crate) fn add(&self, range: RangeId, records: Vec<(Version, Block)>) -> Option<NodeId> {
        let mut open = self.0.lock();
        let load = open.ranges.get_mut(&range)?;
        load.is_reading = false;
        load.values.extend(records);
        Some(load.to)
    }
}
