//! Merges the scans of several backends into one in hash order, so that the items of one key are neighbours.
//!
//! Each backend buffers at most one page. An item is passed on once all scans have passed its hash.

use std::collections::VecDeque;

use ringhold_model::config::Backend;
use ringhold_router_core::cache::{Entry, Page};

use super::response::Source;

/// The scans of an export. If several have a key, the one that was added first passes it on first.
#[derive(Default)]
pub(super) struct Merge(Vec<Scan>);

struct Scan {
    backend: Backend,
    /// The hash at which the next page starts, or `None` after the last page.
    next_hash: Option<u64>,
    entries: VecDeque<(Entry, Source)>,
}

impl Merge {
    /// Adds a scan from the first hash on for each backend that has none.
    pub(super) fn include(&mut self, backends: impl IntoIterator<Item = Backend>) {
        for backend in backends {
            if self.0.iter().all(|scan| scan.backend != backend) {
                self.0.push(Scan { backend, next_hash: Some(0), entries: VecDeque::new() });
            }
        }
    }

    /// Returns the backend and the first hash of the page that is needed next, or `None` if all scans have ended.
    pub(super) fn next_page(&self) -> Option<(Backend, u64)> {
        self.0.iter().filter_map(|scan| Some((scan.backend, scan.next_hash?))).min_by_key(|(_, hash)| *hash)
    }

    /// Takes the page that [`Merge::next_page`] has asked for.
    pub(super) fn add(&mut self, source: Source, page: Page) {
        let Some(scan) = self.0.iter_mut().find(|scan| scan.backend == source.backend) else { return };
        scan.next_hash = page.next_hash;
        scan.entries.extend(page.entries.into_iter().map(|entry| (entry, source)));
    }

    /// Removes and returns the items that all scans have passed.
    pub(super) fn take(&mut self) -> Vec<(Entry, Source)> {
        let (end, mut passed) = (self.next_page().map(|(_, hash)| hash), Vec::new());
        for Scan { entries, .. } in &mut self.0 {
            let count = entries.partition_point(|(entry, _)| end.is_none_or(|end| entry.hash() < end));
            passed.extend(entries.drain(..count));
        }
        passed.sort_by(|(one, _), (other, _)| one.hash().cmp(&other.hash()).then_with(|| one.key().cmp(other.key())));
        passed
    }
}
