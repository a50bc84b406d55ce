//! A sorted array that divides the keys into intervals. It is one level of a prefix index.
//!
//! A search avoids the bounds themselves, because each would be a CPU cache miss. It skips their common prefix, and
//! compares the next eight bytes as integers, which lie side by side.

use std::cmp::Ordering;

use super::prefetch::prefetch_lines;

/// Maps consecutive intervals of keys to children. It is never empty.
#[derive(Debug)]
pub(super) struct Directory<T> {
    /// A prefix of all bounds but the first.
    common: Box<[u8]>,
    /// For each bound but the first, its eight bytes after `common`.
    heads: Vec<u64>,
    /// The children in ascending order, each with the lowest key that it may hold.
    entries: Vec<(Box<[u8]>, T)>,
}

impl<T> Directory<T> {
    /// The bytes that a child takes here, without its bound.
    pub(super) const ENTRY_BYTES: usize = size_of::<(Box<[u8]>, T)>() + size_of::<u64>();

    /// Creates a directory whose only child holds all keys.
    pub(super) fn new(child: T) -> Self {
        Self::of(vec![(Box::default(), child)])
    }

    fn of(mut entries: Vec<(Box<[u8]>, T)>) -> Self {
        entries.shrink_to_fit();
        let last = &entries[entries.len() - 1].0;
        let skipped = entries.get(1).map_or(0, |(second, _)| common_length(second, last));
        let heads = entries[1..].iter().map(|(bound, _)| head(&bound[skipped..])).collect();
        Self { common: last[..skipped].into(), heads, entries }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn child(&self, at: usize) -> &T {
        &self.entries[at].1
    }

    pub(super) fn child_mut(&mut self, at: usize) -> &mut T {
        &mut self.entries[at].1
    }

    /// Returns the lowest key that a child may hold, or `None` after the last child.
    pub(super) fn bound(&self, at: usize) -> Option<&[u8]> {
        self.entries.get(at).map(|(bound, _)| &**bound)
    }

    /// Prefetches the memory that [`Directory::position`] reads.
    pub(super) fn prefetch(&self) {
        prefetch_lines(self.common.as_ptr(), 1);
        prefetch_lines(self.heads.as_ptr().cast(), self.heads.len().div_ceil(8));
    }

    /// Returns the position of the child whose interval contains `key`.
    pub(super) fn position(&self, key: &[u8]) -> usize {
        let (start, rest) = key.split_at(self.common.len().min(key.len()));
        match start.iter().cmp(&self.common) {
            Ordering::Less => return 0,
            Ordering::Greater => return self.heads.len(),
            Ordering::Equal => {}
        }
        let own = head(rest);
        let below = self.heads.partition_point(|head| *head < own);
        if self.heads.get(below) != Some(&own) {
            return below;
        }
        let ties = self.heads[below..].partition_point(|head| *head == own);
        below + self.entries[below + 1..][..ties].partition_point(|(bound, _)| **bound <= *key)
    }

    /// Adds a child that takes over the keys from `bound` on from the child at `at`.
    pub(super) fn insert_after(&mut self, at: usize, bound: Box<[u8]>, child: T) {
        let own = bound.strip_prefix(&*self.common).filter(|_| !self.heads.is_empty()).map(head);
        self.entries.reserve_exact(1);
        self.entries.insert(at + 1, (bound, child));
        let Some(own) = own else { return *self = Self::of(std::mem::take(&mut self.entries)) };
        self.heads.reserve_exact(1);
        self.heads.insert(at, own);
    }

    /// Removes the child after `at`, whose interval goes to the child at `at`.
    pub(super) fn remove_after(&mut self, at: usize) -> (Box<[u8]>, T) {
        self.heads.remove(at);
        let removed = self.entries.remove(at + 1);
        self.heads.shrink_to_fit();
        self.entries.shrink_to_fit();
        removed
    }

    /// Removes the upper half of the children, and returns it with its bound.
    pub(super) fn split(&mut self) -> (Box<[u8]>, Self) {
        let upper = self.entries.split_off(self.entries.len() / 2);
        *self = Self::of(std::mem::take(&mut self.entries));
        (upper[0].0.clone(), Self::of(upper))
    }

    /// Adds the children of the directory for the following keys.
    pub(super) fn append(&mut self, next: Self) {
        self.entries.extend(next.entries);
        *self = Self::of(std::mem::take(&mut self.entries));
    }

    /// If the child at `at` is small and fits together with a neighbour, returns the position of the first of the two.
    /// The result of a merge is well below `max`, so that it is not split again at once.
    pub(super) fn pair_to_merge(&self, at: usize, max: usize, size: impl Fn(&T) -> usize) -> Option<usize> {
        let own = size(self.child(at));
        if own > max * 3 / 8 {
            return None;
        }
        let fits =
            |other: &usize| self.entries.get(*other).is_some_and(|it| own == 0 || own + size(&it.1) <= max * 3 / 4);
        [at.wrapping_sub(1), at + 1].into_iter().find(fits).map(|other| other.min(at))
    }
}

/// Returns the length of the longest common prefix.
pub(super) fn common_length(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// Returns the first eight bytes as a number, padded with zeros. A lower number means a lower text.
pub(super) fn head(text: &[u8]) -> u64 {
    match text.first_chunk() {
        Some(bytes) => u64::from_be_bytes(*bytes),
        None => text.iter().enumerate().fold(0, |head, (at, byte)| head | u64::from(*byte) << (56 - 8 * at)),
    }
}
