//! Tells the rows of a table from objects of keys and values: rows repeat the names of the row before them.

use std::collections::HashSet;

use xxhash_rust::xxh3::xxh3_64;

/// Only the first objects of a stream are compared, so that a table is refused before any of it is stored, and a key that is given twice
/// later on is not.
const OBJECTS_MAX: usize = 16;
/// Names that are remembered of one object.
const NAMES_MAX: usize = 1_000;

/// Compares the names of each object with those of its predecessor.
#[derive(Default)]
pub(super) struct RowDetector {
    objects: usize,
    previous: HashSet<u64>,
    current: HashSet<u64>,
}

impl RowDetector {
    /// Notes a raw name of the current object, and returns whether the previous object had it too.
    pub(super) fn is_repeated(&mut self, name: &[u8]) -> bool {
        if self.objects >= OBJECTS_MAX || self.current.len() >= NAMES_MAX {
            return false;
        }
        let hash = xxh3_64(name);
        self.current.insert(hash);
        self.previous.contains(&hash)
    }

    pub(super) fn end_object(&mut self) {
        self.objects += 1;
        self.previous = std::mem::take(&mut self.current);
    }
}
