//! Remembers which namespaces have rows in a subfolder.
//!
//! A file's name does not tell its namespace, so a scan must read every file. Without this, a restart would read all files once
//! for each namespace, even for those that have never used the backend.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64;

/// The namespaces in one subfolder, as hashes. It may name some whose rows are gone.
#[derive(Debug, Default)]
pub(super) struct Contents {
    namespaces: BTreeSet<u64>,
    /// Whether the subfolder has been read since the contents were last forgotten.
    is_complete: bool,
    /// How often they were forgotten.
    generation: u64,
}

impl Contents {
    /// Returns whether the subfolder must be read to find a namespace's rows.
    pub(super) fn may_have(&self, namespace: &str) -> bool {
        !self.is_complete || self.namespaces.contains(&xxh3_64(namespace.as_bytes()))
    }

    /// Notes a row. It must have been written already, so that a later reading finds it if this note is forgotten.
    pub(super) fn note(&mut self, namespace: &str) {
        self.namespaces.insert(xxh3_64(namespace.as_bytes()));
    }

    /// Returns an empty list, in which a reading of the subfolder notes the rows that it finds.
    pub(super) fn begin_reading(&self) -> Self {
        Self { generation: self.generation, ..Self::default() }
    }

    /// Adds the result of a complete reading, unless it has missed notes that were forgotten meanwhile.
    pub(super) fn end_reading(&mut self, found: Self) {
        if found.generation == self.generation {
            self.namespaces.extend(found.namespaces);
            self.is_complete = true;
        }
    }

    /// Makes the next scan read the subfolder, whatever its namespace.
    pub(super) fn forget(&mut self) {
        *self = Self { generation: self.generation + 1, ..Self::default() };
    }
}
