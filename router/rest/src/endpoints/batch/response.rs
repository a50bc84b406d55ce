//! The responses of the batch endpoints and of `warm`. Each result is the body that the single-item endpoint would return.

use bytes::Bytes;
use ringhold_model::{config::Backend, wire::ItemRef};

use crate::{
    endpoints::{
        delete::response::deleted,
        get::response::{Loader, hit, miss},
        set::response::{Stored, stored},
    },
    rest::{
        coverage::Coverage,
        fault::ApiError,
        render::splice::{number, optional_string, raw},
    },
};

/// Room for what stands before the results: its counts are known only after them.
const HEAD_BYTES: usize = 320;
/// Room for a result without its key, value and metadata: of one that was stored or has nothing to show, and of an item.
const RESULT_BYTES: usize = 256;
const ITEM_BYTES: usize = 416;
/// Most bytes that are reserved by what the first result takes.
const RESERVE_MAX: usize = 1024 * 1024;

/// The results of a batch, written as they come.
#[derive(Debug)]
pub struct Results {
    out: Vec<u8>,
    expected: usize,
    /// How many there are, and of them those that were stored or found, and those that failed.
    total: usize,
    successful: usize,
    failed: usize,
}

impl Results {
    /// None yet, of so many.
    pub fn new(expected: usize) -> Self {
        Self { out: vec![b' '; HEAD_BYTES], expected, total: 0, successful: 0, failed: 0 }
    }

    /// An item was stored.
    pub fn stored(&mut self, key: &str, outcome: &Stored) {
        self.begin(Some(key), RESULT_BYTES, ",\"success\":true,\"result\":");
        self.successful += 1;
        stored(&mut self.out, key, outcome);
        self.out.push(b'}');
    }

    /// An item was found. `at`: where, and what the wall clock says.
    pub fn hit(&mut self, key: &str, item: &ItemRef<'_>, at: (Backend, u64), loader: Loader) {
        let bytes = ITEM_BYTES + item.value.len() + item.metadata.map_or(0, <[u8]>::len);
        self.begin(Some(key), bytes, ",\"success\":true,\"result\":");
        self.successful += 1;
        hit(&mut self.out, key, item, at, loader);
        self.out.push(b'}');
    }

    /// There is no such item.
    pub fn miss(&mut self, key: &str, loader: Loader) {
        self.begin(Some(key), RESULT_BYTES, ",\"success\":true,\"result\":");
        miss(&mut self.out, key, loader);
        self.out.push(b'}');
    }

    /// An item was removed, or there was none.
    pub fn deleted(&mut self, key: &str, found: bool) {
        self.begin(Some(key), RESULT_BYTES, ",\"success\":true,\"result\":");
        self.successful += usize::from(found);
        deleted(&mut self.out, key, found);
        self.out.push(b'}');
    }

    /// Nothing was stored or found, or nobody knows. `key`: `None` where the item had none.
    pub fn failed(&mut self, key: Option<&str>, error: &ApiError) {
        self.begin(key, RESULT_BYTES, ",\"success\":false,\"error\":");
        self.failed += 1;
        error.write_item(&mut self.out);
        self.out.push(b'}');
    }

    /// The answer of set-batch and of warm.
    pub fn into_writes(self, coverage: &Coverage) -> Bytes {
        let (total, successful) = (self.total as u64, self.successful as u64);
        let mut head = Vec::with_capacity(HEAD_BYTES);
        number(&mut head, "{\"success\":true,\"message\":\"Stored ", successful);
        number(&mut head, " of ", total);
        number(&mut head, " items\",\"total_items\":", total);
        number(&mut head, ",\"successful_count\":", successful);
        number(&mut head, ",\"failed_count\":", self.failed as u64);
        self.finish(head, coverage)
    }

    /// The answer of get-batch.
    pub fn into_reads(self, coverage: &Coverage) -> Bytes {
        self.into_keys(("Found", "found"), coverage)
    }

    /// The answer of delete-batch.
    pub fn into_deletes(self, coverage: &Coverage) -> Bytes {
        self.into_keys(("Deleted", "deleted"), coverage)
    }

    fn into_keys(self, (verb, done): (&str, &str), coverage: &Coverage) -> Bytes {
        let (total, found, failed) = (self.total as u64, self.successful as u64, self.failed as u64);
        let mut head = Vec::with_capacity(HEAD_BYTES);
        number(&mut head, &format!("{{\"success\":true,\"message\":\"{verb} "), found);
        number(&mut head, " of ", total);
        number(&mut head, " keys\",\"total_keys\":", total);
        number(&mut head, &format!(",\"{done}_count\":"), found);
        number(&mut head, ",\"not_found_count\":", total - found - failed);
        number(&mut head, ",\"failed_count\":", failed);
        self.finish(head, coverage)
    }

    fn begin(&mut self, key: Option<&str>, bytes: usize, then: &str) {
        if self.total == 0 {
            // The others will be about as long.
            let each = bytes + 2 * key.map_or(0, str::len);
            self.out.reserve((each * self.expected).min(RESERVE_MAX));
        }
        optional_string(&mut self.out, if self.total > 0 { ",{\"key\":" } else { "{\"key\":" }, key);
        raw(&mut self.out, then);
        self.total += 1;
    }

    fn finish(mut self, mut head: Vec<u8>, coverage: &Coverage) -> Bytes {
        raw(&mut head, ",\"results\":[");
        self.out.push(b']');
        coverage.write_members(&mut self.out);
        self.out.push(b'}');
        // Six numbers of at most 20 digits fit into the room, and the words between them.
        let start = HEAD_BYTES - head.len();
        self.out[start..HEAD_BYTES].copy_from_slice(&head);
        Bytes::from(self.out).slice(start..)
    }
}
