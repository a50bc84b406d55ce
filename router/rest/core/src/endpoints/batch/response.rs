//! The responses of the batch endpoints and of `warm`. Each result is the body that the single-item endpoint would
//! return.

use bytes::Bytes;
use ringhold_model::{config::Backend, wire::ItemRef};
use ringhold_router_core::cache::Evicted;

use crate::{
    coverage::Coverage,
    endpoints::{
        delete::response::deleted,
        get::{
            fields::Fields,
            response::{Loader, hit, miss},
        },
        set::response::{Stored, stored},
    },
    error::ApiError,
    respond::splice::{number, optional_string, raw},
};

/// The bytes reserved at the start of the buffer for the summary, whose counts are known only after all results are
/// written.
const HEAD_BYTES: usize = 448;
/// The estimated bytes of a result without an item, and of one with an item. Keys, values and metadata are not
/// included.
const RESULT_BYTES: usize = 256;
const ITEM_BYTES: usize = 416;
/// The maximum number of bytes to preallocate by extrapolating from the first result.
const RESERVE_MAX: usize = 1024 * 1024;

/// Returns the clause with which the message of a bulk write reports evictions.
pub(crate) fn eviction_remark(Evicted { count, by, limit }: Evicted) -> String {
    let limit = limit.map(|limit| format!(" is {limit} for each node")).unwrap_or_default();
    format!("; {count} were evicted meanwhile, because the cache is full ({by}{limit})")
}

/// The response of a batch, written one result at a time.
#[derive(Debug)]
pub(crate) struct Results {
    out: Vec<u8>,
    expected: usize,
    /// With these, the result of a read is only an object with the item's selected members, a null, or an error.
    fields: Option<Fields>,
    /// The numbers of results so far: all of them, those that were stored, found or deleted, and those that failed.
    total: usize,
    successful: usize,
    failed: usize,
}

impl Results {
    /// Starts a response for `expected` results.
    pub(crate) fn new(expected: usize) -> Self {
        Self { out: vec![b' '; HEAD_BYTES], expected, fields: None, total: 0, successful: 0, failed: 0 }
    }

    /// Cuts the results of reads down to `fields`, if there are any.
    pub(crate) fn selecting(self, fields: Option<Fields>) -> Self {
        Self { fields, ..self }
    }

    /// Appends the result of an item that was stored.
    pub(crate) fn stored(&mut self, key: &str, outcome: &Stored) {
        self.begin(Some(key), RESULT_BYTES, ",\"success\":true,\"result\":");
        self.successful += 1;
        stored(&mut self.out, key, outcome);
        self.out.push(b'}');
    }

    /// Appends the result of an item that was found. `at` holds its backend and the time of the read, in Unix
    /// milliseconds.
    pub(crate) fn hit(&mut self, key: &str, item: &ItemRef<'_>, at: (Backend, u64), loader: Loader) {
        if let Some(fields) = self.fields {
            self.separate(fields.bytes_of(item));
            return fields.write_object(&mut self.out, item, at.0);
        }
        let bytes = ITEM_BYTES + item.value.len() + item.metadata.map_or(0, <[u8]>::len);
        self.begin(Some(key), bytes, ",\"success\":true,\"result\":");
        self.successful += 1;
        hit(&mut self.out, key, item, at, loader);
        self.out.push(b'}');
    }

    /// Appends the result of a key that was not found.
    pub(crate) fn miss(&mut self, key: &str, loader: Loader) {
        if self.fields.is_some() {
            self.separate(RESULT_BYTES);
            return raw(&mut self.out, "null");
        }
        self.begin(Some(key), RESULT_BYTES, ",\"success\":true,\"result\":");
        miss(&mut self.out, key, loader);
        self.out.push(b'}');
    }

    /// Appends the result of a delete. `found` is whether the item existed.
    pub(crate) fn deleted(&mut self, key: &str, found: bool) {
        self.begin(Some(key), RESULT_BYTES, ",\"success\":true,\"result\":");
        self.successful += usize::from(found);
        deleted(&mut self.out, key, found);
        self.out.push(b'}');
    }

    /// Appends the error of an item that failed or whose outcome is unknown. `key` is `None` if the item had no usable
    /// key.
    pub(crate) fn failed(&mut self, key: Option<&str>, error: &ApiError) {
        if self.fields.is_some() {
            self.separate(RESULT_BYTES);
            raw(&mut self.out, "{\"error\":");
        } else {
            self.begin(key, RESULT_BYTES, ",\"success\":false,\"error\":");
        }
        self.failed += 1;
        error.write_item(&mut self.out);
        self.out.push(b'}');
    }

    /// Finishes the response of `set-batch` or `warm`.
    pub(crate) fn into_writes(self, coverage: &Coverage) -> Bytes {
        let head = self.write_summary("");
        self.finish(head, coverage)
    }

    /// Finishes the response of `warm`.
    pub(crate) fn into_warmed(self, evicted: Option<Evicted>, coverage: &Coverage) -> Bytes {
        let mut head = self.write_summary(&evicted.map(eviction_remark).unwrap_or_default());
        number(&mut head, ",\"evicted_count\":", evicted.map_or(0, |evicted| evicted.count));
        optional_string(&mut head, ",\"evicted_by\":", evicted.map(|evicted| evicted.by));
        self.finish(head, coverage)
    }

    /// Returns the summary of writes. `remark` continues its message, and must need no escaping.
    fn write_summary(&self, remark: &str) -> Vec<u8> {
        let (total, successful) = (self.total as u64, self.successful as u64);
        let mut head = Vec::with_capacity(HEAD_BYTES);
        number(&mut head, "{\"success\":true,\"message\":\"Stored ", successful);
        number(&mut head, " of ", total);
        raw(&mut head, " items");
        raw(&mut head, remark);
        number(&mut head, "\",\"total_items\":", total);
        number(&mut head, ",\"successful_count\":", successful);
        number(&mut head, ",\"failed_count\":", self.failed as u64);
        head
    }

    /// Finishes the response of `get-batch`.
    pub(crate) fn into_reads(self, coverage: &Coverage) -> Bytes {
        if self.fields.is_some() {
            return self.close(b"{\"items\":[", coverage);
        }
        self.into_keys(("Found", "found"), coverage)
    }

    /// Finishes the response of `delete-batch`.
    pub(crate) fn into_deletes(self, coverage: &Coverage) -> Bytes {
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
        self.separate(bytes + 2 * key.map_or(0, str::len));
        optional_string(&mut self.out, "{\"key\":", key);
        raw(&mut self.out, then);
    }

    /// Prepares for the next result, of about `bytes` bytes.
    #[inline]
    fn separate(&mut self, bytes: usize) {
        if self.total == 0 {
            // Assume that the other results are about as long as the first.
            self.out.reserve((bytes * self.expected).min(RESERVE_MAX));
        } else {
            self.out.push(b',');
        }
        self.total += 1;
    }

    fn finish(self, mut head: Vec<u8>, coverage: &Coverage) -> Bytes {
        raw(&mut head, ",\"results\":[");
        self.close(&head, coverage)
    }

    /// Puts `head` before the results, and the coverage after them.
    fn close(mut self, head: &[u8], coverage: &Coverage) -> Bytes {
        self.out.push(b']');
        coverage.write_members(&mut self.out);
        self.out.push(b'}');
        // The summary always fits, because `HEAD_BYTES` covers its text and eight numbers of 20 digits.
        let start = HEAD_BYTES - head.len();
        self.out[start..HEAD_BYTES].copy_from_slice(head);
        Bytes::from(self.out).slice(start..)
    }
}
