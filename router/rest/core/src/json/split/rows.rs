//! Distinguishes the rows of a table from objects of keys and values: each row repeats the names of the previous row.

use std::collections::HashSet;

use xxhash_rust::xxh3::xxh3_64;

/// The number of objects at the start of a stream that are compared. A table is thus rejected before any of it is
/// stored, while a key that is repeated later is accepted.
const OBJECTS_MAX: usize = 16;
/// The maximum number of names that are remembered per object.
const NAMES_MAX: usize = 1_000;

/// Compares the names of each object with those of its predecessor.
#[derive(Default)]
pub(super) struct RowDetector {
    objects: usize,
    previous: HashSet<u64>,
    current: HashSet<u64>,
}

impl RowDetector {
    /// Records a raw name of the current object, and returns whether the previous object had it too.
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
