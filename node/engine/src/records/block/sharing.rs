//! Lets the versions of a large record share its bytes, so that a new TTL or an append costs no copy of the value.
//!
//! A record moves into [`SharedBytes`] at its first such change. They take the size class that it is charged for anyway.

use std::ptr;

use ringhold_model::{Version, structure::size_class};

use super::{Allocation, Block, Head, Outside, StoredHead};
use crate::records::{BLOCK_HEAD_BYTES, shared_bytes::SharedBytes};

/// The size from which bytes are shared. Their buffer then has pages of its own, so that compaction need not move it.
const SHARED_BYTES_MIN: usize = if cfg!(test) { 16 << 10 } else { 80 << 10 };

impl Block {
    /// Returns the same record in a block that can be given another version.
    pub(crate) fn renewed(&self) -> Self {
        self.shared_with(&[]).map_or_else(|| self.copied(), |bytes| Self::sharing(self.head(), bytes))
    }

    /// Sets the version, on a copy of the block if it is shared.
    pub(crate) fn set_version_or_copy(&mut self, version: Version) {
        if self.0.head_mut().is_none() {
            *self = self.renewed();
        }
        self.set_version(version);
    }

    /// Returns whether the block is the result of [`Block::renewed`] for `former`, and means the same on every replica.
    pub(crate) fn is_renewal_of(&self, former: &Self) -> bool {
        let head = |block: &Self| block.head().with_version(Version::default()).0;
        let (own, others) = (self.0.bytes(), former.0.bytes());
        !self.has_row() && head(self) == head(former) && (ptr::eq(own, others) || own == others)
    }

    /// Returns whether the block's bytes are shared, and take no memory beyond those of `former`, if there is one.
    pub(crate) fn shares_bytes_with(&self, former: Option<&Self>) -> bool {
        self.shared().is_some() && former.is_none_or(|former| former.0.bytes().as_ptr() == self.0.bytes().as_ptr())
    }

    /// Returns the record's bytes followed by `more`, or `None` if such a record is not shared.
    pub(super) fn shared_with(&self, more: &[u8]) -> Option<SharedBytes> {
        match self.shared() {
            Some(shared) if more.is_empty() => return Some(shared.clone()),
            Some(shared) if let Some(longer) = shared.appended(more) => return Some(longer),
            _ => {}
        }
        let bytes = self.0.bytes();
        (bytes.len() >= SHARED_BYTES_MIN && self.structure().is_none() && self.dictionary().is_none()).then(|| {
            let charged = size_class((BLOCK_HEAD_BYTES + bytes.len() + more.len()) as u64);
            SharedBytes::new(&[bytes, more], charged as usize - BLOCK_HEAD_BYTES)
        })
    }

    pub(super) fn sharing(head: Head, bytes: SharedBytes) -> Self {
        Self(Allocation::new(StoredHead::Outside(Box::new((head, Outside::Bytes(bytes)))), []))
    }

    pub(super) fn shared(&self) -> Option<&SharedBytes> {
        if let Outside::Bytes(shared) = self.0.head().outside()? { Some(shared) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{
        Epoch,
        value::Kind,
        wire::{NewRecord, Ttl},
    };

    use super::*;
    use crate::records::charge;

    fn block(value: &[u8]) -> Block {
        let (ttl, tags) = (Ttl::ThenStale { ttl_ms: None, stale_ms: 500 }, vec!["tag"]);
        Block::build("k", &NewRecord { ttl, tags, ..NewRecord::new(value, Kind::of(value).0) }, 7).unwrap()
    }

    fn assert_same(shared: &Block, plain: &Block) {
        assert!(shared.payload() == plain.payload() && shared.value() == plain.value());
        assert_eq!((shared.head_words(), charge::full(shared)), (plain.head_words(), charge::full(plain)));
    }

    #[test]
    fn a_large_record_is_copied_only_at_its_first_renewal() {
        let plain = block(&[b'v'; 100_000]);
        let first = plain.renewed();
        let mut second = first.renewed();
        assert_same(&second, &plain);
        assert!(second.shares_bytes_with(Some(&first)) && !first.shares_bytes_with(Some(&plain)));
        second.set_version(Version { epoch: Epoch(3), seq: 4 });
        assert_eq!(first.version(), plain.version());
        assert!(second.is_renewal_of(&plain) && !second.is_renewal_of(&block(&[b'w'; 100_000])));
        assert_same(&first.with_shorter_stale_window(100), &plain.with_shorter_stale_window(100));
    }

    #[test]
    fn appends_rarely_copy_and_change_no_earlier_version() {
        let mut value = vec![b'v'; SHARED_BYTES_MIN];
        let mut versions = vec![block(&value)];
        for more in [&b"0123456789".repeat(10)[..], b"\xc3", b"\xa9"].into_iter().cycle().take(600) {
            let last = versions.last().unwrap();
            versions.push(last.patched(value.len(), more).unwrap());
            value.extend(more);
        }
        assert!(versions.array_windows().filter(|[old, new]| !new.shares_bytes_with(Some(old))).count() < 8);
        // A second append to one version must not overwrite the first.
        let length = versions[300].value().len();
        assert_eq!(versions[300].patched(length, b"other").unwrap().value()[length..], *b"other");
        versions.iter().for_each(|version| assert_same(version, &block(&value[..version.value().len()])));
    }
}
