//! Tracks the values that must be read from this node's disk in order to fill another replica.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use parking_lot::Mutex;
use ringhold_model::{NodeId, RangeId, Version};

use super::RecordLocation;
use crate::records::block::Block;

/// The maximum number of ranges whose next chunk is loaded at once. Each loaded chunk takes extra memory.
const RANGES_MAX: usize = 8;
/// Loaded values are dropped if no chunk uses them for this long, because the replica that was being filled has
/// probably left the range.
const KEPT_MS: u64 = 10_000;

/// A record whose value must be read from disk.
#[derive(Clone, Debug)]
pub struct WantedRow {
    /// The record's location.
    pub location: RecordLocation,
    /// The stub's block, which identifies the row to read.
    pub block: Block,
}

/// The disk reads in progress for fills.
#[derive(Debug, Default)]
pub(crate) struct Loads(Mutex<InProgress>);

#[derive(Debug, Default)]
struct InProgress {
    ranges: BTreeMap<RangeId, Load>,
    /// The nodes whose fills must wait, because values are already being loaded for `RANGES_MAX` other ranges, or
    /// because their own load was dropped.
    waiting: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct Load {
    to: NodeId,
    since_ms: u64,
    /// The rows that the next chunk needs and whose disk reads have not started yet.
    wanted: Vec<WantedRow>,
    is_reading: bool,
    values: Values,
}

/// Records with their values, by their row's stamp and their version. A stamp alone does not identify a record, because
/// write-through items and the items of local backends take theirs from different counters.
pub(crate) type Values = HashMap<(Version, Version), Block>;

impl Loads {
    /// Returns whether all values for a chunk have been loaded, and otherwise requests the missing ones.
    pub(crate) fn request_or_ready(
        &self,
        range: RangeId,
        to: NodeId,
        rows: Vec<(Version, WantedRow)>,
        now_ms: u64,
    ) -> bool {
        let mut open = self.0.lock();
        let InProgress { ranges, waiting } = &mut *open;
        ranges.retain(|_, load| {
            let is_kept = now_ms < load.since_ms + KEPT_MS;
            waiting.extend((!is_kept).then_some(load.to));
            is_kept
        });
        if !open.ranges.contains_key(&range) && open.ranges.len() >= RANGES_MAX {
            open.waiting.insert(to);
            return false;
        }
        let new = || Load { to, since_ms: 0, wanted: Vec::new(), is_reading: false, values: HashMap::new() };
        let load = open.ranges.entry(range).or_insert_with(new);
        (load.to, load.since_ms) = (to, now_ms);
        let missing = rows.into_iter().filter(|(stamp, row)| !load.values.contains_key(&(*stamp, row.block.version())));
        load.wanted = missing.map(|(_, wanted)| wanted).collect();
        load.wanted.is_empty()
    }

    pub(crate) fn is_reading(&self, range: RangeId) -> bool {
        self.0.lock().ranges.get(&range).is_some_and(|load| load.is_reading)
    }

    /// Takes the values that were loaded for a range's next chunk. Another range may then be loaded, so it calls `wake`
    /// for each node whose fill had to wait.
    pub(crate) fn take(&self, range: RangeId, wake: impl Fn(NodeId)) -> Values {
        let load = self.0.lock().ranges.remove(&range);
        self.wake_waiting(wake);
        load.map(|load| load.values).unwrap_or_default()
    }

    /// Calls `wake` for each node whose fill had to wait. It must be called periodically, because no chunk ever takes the
    /// values of an abandoned fill.
    pub(crate) fn wake_waiting(&self, wake: impl FnMut(NodeId)) {
        let waiting = std::mem::take(&mut self.0.lock().waiting);
        waiting.into_iter().for_each(wake);
    }

    /// Returns one range's requested rows, and marks that range as being read.
    pub(crate) fn begin_reading(&self) -> Option<(RangeId, Vec<WantedRow>)> {
        let mut open = self.0.lock();
        let (range, load) = open.ranges.iter_mut().find(|(_, load)| !load.is_reading && !load.wanted.is_empty())?;
        load.is_reading = true;
        Some((*range, std::mem::take(&mut load.wanted)))
    }

    /// Keeps the records that were read from disk for the range's next chunk. Returns the node whose replica is being
    /// filled, or `None` if the load has been dropped meanwhile.
    pub(crate) fn add(&self, range: RangeId, records: Vec<(Version, Block)>) -> Option<NodeId> {
        let mut open = self.0.lock();
        let load = open.ranges.get_mut(&range)?;
        load.is_reading = false;
        load.values.extend(records.into_iter().map(|(stamp, block)| ((stamp, block.version()), block)));
        Some(load.to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fill_is_woken_until_abandoned_loads_have_made_way() {
        let (loads, absent, waiting) = (Loads::default(), NodeId(1), NodeId(2));
        for range in 1..=RANGES_MAX as u16 {
            assert!(loads.request_or_ready(RangeId(range), absent, Vec::new(), 0));
        }
        for (now_ms, is_ready, expected) in [(1, false, waiting), (KEPT_MS, true, absent)] {
            assert_eq!(loads.request_or_ready(RangeId(0), waiting, Vec::new(), now_ms), is_ready);
            let mut woken = Vec::new();
            loads.wake_waiting(|node| woken.push(node));
            assert_eq!(woken, [expected]);
        }
    }
}
