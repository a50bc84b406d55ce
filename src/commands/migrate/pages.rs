//! Chooses the page size for reading a large structure, so that replies stay small.

use ringhold_model::value::Kind;

/// The target maximum size of one round trip's replies, in bytes.
pub(super) const REPLY_BYTES: u64 = 1 << 20;
/// The maximum number of members in one page.
pub(super) const PAGE_MEMBERS: u64 = 1_000;
/// The number of members in a page whose size in bytes cannot be predicted.
const CAUTIOUS_MEMBERS: u64 = 16;
/// The maximum overhead of a list element in Redis, in bytes.
const ELEMENT_OVERHEAD: u64 = 11;
/// The number of bytes by which the unread part of a list may exceed the size predicted from the last page. Beyond
/// that, large elements may follow, so the list is read in small pages.
const UNEXPLAINED_BYTES_MAX: u64 = 8 << 20;

/// The size of a structure.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) members: u64,
    /// The result of `MEMORY USAGE`, or `None` if the source refuses that command.
    pub(super) bytes: Option<u64>,
}

impl Size {
    /// Returns whether the whole structure can be read with one command.
    pub(super) fn is_small(self) -> bool {
        self.members <= self.average_page()
    }

    /// Returns the number of average-sized members that fit into one reply.
    fn average_page(self) -> u64 {
        self.bytes.map_or(CAUTIOUS_MEMBERS, |bytes| members_that_fit(bytes, self.members))
    }
}

fn members_that_fit(bytes: u64, members: u64) -> u64 {
    (REPLY_BYTES / (bytes / members.max(1)).max(1)).clamp(1, PAGE_MEMBERS)
}

/// Adapts the page size for one structure to the members read so far.
///
/// Hashes and sets are scanned in hash order, so one page is a fair sample of the next. A list, however, can have all
/// its large elements in one place. They are expected when `MEMORY USAGE` is much higher than the elements read so far
/// suggest.
#[derive(Debug)]
pub(super) struct Pager {
    is_list: bool,
    whole: Size,
    unread: Size,
    /// The number of members to request in the next page.
    pub(super) count: u64,
}

impl Pager {
    pub(super) fn new(kind: Kind, size: Size) -> Self {
        Self {
            is_list: kind == Kind::Sequence,
            whole: size,
            unread: size,
            count: size.average_page().min(CAUTIOUS_MEMBERS),
        }
    }

    /// Records a page with this many members and bytes, and computes the size of the next one.
    pub(super) fn advance(&mut self, members: u64, bytes: u64) {
        if members == 0 {
            return;
        }
        let unread = Size {
            members: self.unread.members.saturating_sub(members),
            bytes: self.unread.bytes.map(|unread| unread.saturating_sub(bytes)),
        };
        let explained = unread.members.saturating_mul(bytes / members + ELEMENT_OVERHEAD);
        let limit = match unread.bytes {
            None if !self.is_list => PAGE_MEMBERS,
            Some(left) if self.is_list && left.saturating_sub(explained) > UNEXPLAINED_BYTES_MAX => {
                self.whole.average_page().min(CAUTIOUS_MEMBERS)
            }
            _ => self.whole.average_page(),
        };
        self.count = members_that_fit(bytes, members).min(limit).min(self.count * 2);
        self.unread = unread;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates reading a list and returns the bytes of each page. `runs` describes the list as (element count,
    /// element size) pairs.
    fn pages(runs: &[(usize, u64)], is_measured: bool) -> Vec<u64> {
        let elements: Vec<u64> = runs.iter().flat_map(|&(count, bytes)| vec![bytes; count]).collect();
        let bytes = is_measured.then(|| elements.iter().map(|bytes| bytes + 2).sum());
        let mut pager = Pager::new(Kind::Sequence, Size { members: elements.len() as u64, bytes });
        let (mut unread, mut pages) = (&elements[..], Vec::new());
        while !unread.is_empty() {
            let page = unread.split_off(..unread.len().min(pager.count as usize)).unwrap();
            pages.push(page.iter().sum());
            pager.advance(page.len() as u64, page.iter().sum());
        }
        pages
    }

    #[test]
    fn pages_are_large_for_even_lists_and_stay_small_where_large_elements_hide() {
        assert!(pages(&[(100_000, 200)], true).len() < 110);
        for runs in [&[(500, 100), (100, 1 << 20)][..], &[(200_000, 10), (100, 1 << 20)], &[(30, 1 << 20), (9_000, 1)]]
        {
            for is_measured in [true, false] {
                assert!(pages(runs, is_measured).iter().all(|bytes| *bytes <= 16 << 20), "{runs:?}");
            }
        }
    }
}
