//! The tags that were invalidated while claims were open. A claim's value is refused if it has one of them.
//!
//! Each space with claims has one log of tag hashes, and a claim keeps its position in it. A hash collision or an
//! overflow can refuse a valid value, but never admits an outdated one.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

/// The number of tags in a full segment. It is a power of two.
const SEGMENT_TAGS: usize = 4_096;
/// The low bits of an entry, which hold its position in the segment. The other bits are those of the tag's hash.
const OFFSET_MASK: u64 = SEGMENT_TAGS as u64 - 1;
/// The most full segments on a node. They hold two million tags in 16 MiB.
const FULL_SEGMENTS_MAX: usize = 512;

/// The logs of a node.
#[derive(Debug, Default)]
pub(crate) struct Invalidations(Mutex<Logs>);

#[derive(Debug, Default)]
struct Logs {
    /// The segments of each space, oldest first. All but the last are full.
    spaces: BTreeMap<u16, VecDeque<Segment>>,
    /// The number of claims whose positions were dropped to make room.
    overflows: u64,
}

#[derive(Debug, Default)]
struct Segment {
    /// The segment's identity, which all positions in it share.
    id: Arc<()>,
    /// The entries are sorted, so that a check under a shard's lock need not read them all.
    entries: Vec<u64>,
}

/// The end of a space's log at the time when a claim began. The later tags are kept until it is dropped.
#[derive(Debug)]
pub(crate) struct LogPosition {
    segment: Arc<()>,
    offset: u64,
}

impl Invalidations {
    /// Returns the current end of a space's log, which this starts if necessary.
    pub(crate) fn position(&self, space: u16) -> LogPosition {
        let mut logs = self.0.lock();
        let log = logs.spaces.entry(space).or_insert_with(|| [Segment::default()].into());
        let last = log.back().expect("no log is empty");
        LogPosition { segment: last.id.clone(), offset: last.entries.len() as u64 }
    }

    /// Logs invalidated tags. This must precede the removal of their records, so that a concurrent write with a claim
    /// is either refused or removed.
    pub(crate) fn record(&self, space: u16, tags: &[&str]) {
        let mut logs = self.0.lock();
        for tag in tags {
            let Some(log) = logs.spaces.get_mut(&space) else { return };
            let entries = &mut log.back_mut().expect("no log is empty").entries;
            let entry = hash(tag) | entries.len() as u64;
            entries.insert(entries.partition_point(|other| *other < entry), entry);
            if entries.len() == SEGMENT_TAGS {
                log.push_back(Segment::default());
                logs.make_room();
            }
        }
    }

    /// Returns whether any of the tags may have been invalidated since `position`.
    pub(crate) fn has_any(&self, space: u16, position: &LogPosition, tags: &[&str]) -> bool {
        if tags.is_empty() {
            return false;
        }
        let hashes: Vec<u64> = tags.iter().copied().map(hash).collect();
        let logs = self.0.lock();
        for segment in logs.spaces.get(&space).into_iter().flatten().rev() {
            let is_first = Arc::ptr_eq(&segment.id, &position.segment);
            let from = if is_first { position.offset } else { 0 };
            let is_found = hashes.iter().any(|hash| segment.has(*hash, from));
            if is_found || is_first {
                return is_found;
            }
        }
        true
    }

    /// Returns whether a space has a log, which it does while it has claims.
    pub(crate) fn is_kept(&self, space: u16) -> bool {
        self.0.lock().spaces.contains_key(&space)
    }

    /// Frees the segments that no claim needs.
    pub(crate) fn trim(&self) {
        self.0.lock().trim();
    }

    /// Returns the number of claims that have lost their positions.
    pub(crate) fn overflows(&self) -> u64 {
        self.0.lock().overflows
    }
}

impl Logs {
    fn trim(&mut self) {
        self.spaces.retain(|_, log| {
            while log.front().is_some_and(|segment| segment.claims() == 0) {
                log.pop_front();
            }
            !log.is_empty()
        });
    }

    /// Shortens the longest log if the node is over its limit, so that a busy namespace does not harm the others.
    fn make_room(&mut self) {
        self.trim();
        if self.spaces.values().map(|log| log.len() - 1).sum::<usize>() > FULL_SEGMENTS_MAX {
            let dropped = self.spaces.values_mut().max_by_key(|log| log.len()).and_then(VecDeque::pop_front);
            self.overflows += dropped.map_or(0, |segment| segment.claims());
        }
    }
}

impl Segment {
    fn claims(&self) -> u64 {
        Arc::strong_count(&self.id) as u64 - 1
    }

    fn has(&self, hash: u64, from: u64) -> bool {
        let at = self.entries.partition_point(|entry| *entry < hash | from);
        self.entries.get(at).is_some_and(|entry| entry & !OFFSET_MASK == hash)
    }
}

fn hash(tag: &str) -> u64 {
    xxh3_64(tag.as_bytes()) & !OFFSET_MASK
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_sees_exactly_the_later_tags_of_its_space() {
        let logs = Invalidations::default();
        let other = logs.position(2);
        let tags: Vec<String> = (0..2 * SEGMENT_TAGS + 2).map(|n| n.to_string()).collect();
        let mut positions = Vec::new();
        for tag in &tags {
            positions.push(logs.position(1));
            logs.record(1, &[tag]);
        }
        for (tag, around) in tags.iter().zip(positions.windows(2)) {
            assert!(logs.has_any(1, &positions[0], &["never", tag]) && logs.has_any(1, &around[0], &[tag]), "{tag}");
            assert!(!logs.has_any(1, &around[1], &[tag]) && !logs.has_any(2, &other, &[tag]), "{tag}");
        }
        drop((positions, other));
        logs.trim();
        logs.record(1, &["without a claim"]);
        assert!(logs.0.lock().spaces.is_empty());
    }

    #[test]
    fn an_overflow_refuses_only_the_oldest_tagged_values_of_the_busiest_space() {
        let logs = Invalidations::default();
        let (quiet, oldest) = (logs.position(1), logs.position(2));
        let segment = vec!["unrelated"; SEGMENT_TAGS];
        (2..=FULL_SEGMENTS_MAX).for_each(|_| logs.record(2, &segment));
        let recent = logs.position(2);
        logs.record(1, &segment);
        assert!(!logs.has_any(2, &oldest, &["own"]));
        logs.record(1, &segment);
        assert!(logs.has_any(2, &oldest, &["own"]) && !logs.has_any(2, &oldest, &[]));
        assert!(!logs.has_any(1, &quiet, &["own"]) && !logs.has_any(2, &recent, &["own"]));
        assert_eq!(logs.overflows(), 1);
    }
}
