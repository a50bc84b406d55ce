//! Decides how many members of a large structure the next command asks for.

use ringhold_model::value::Kind;

/// The size that the replies of one round trip should not exceed.
pub(super) const REPLY_BYTES: u64 = 1 << 20;
/// The most members that one command asks for.
pub(super) const PAGE_MEMBERS: u64 = 1_000;
/// The members of a page whose size cannot be predicted.
const CAUTIOUS_MEMBERS: u64 = 16;
/// The bytes that Redis needs for a list element besides its content, at most.
const ELEMENT_OVERHEAD: u64 = 11;
/// A list gets cautious pages while this many of its unread bytes are not explained by the size of the elements that were just read.
const UNEXPLAINED_BYTES_MAX: u64 = 8 << 20;

/// The size of a structure.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) members: u64,
    /// The result of `MEMORY USAGE`, or `None` if the source refuses that command.
    pub(super) bytes: Option<u64>,
}

impl Size {
    /// Whether one command may read the whole structure.
    pub(super) fn is_small(self) -> bool {
        self.members <= self.average_page()
    }

    /// The members that fill a reply, if they all have the same size.
    fn average_page(self) -> u64 {
        self.bytes.map_or(CAUTIOUS_MEMBERS, |bytes| members_that_fit(bytes, self.members))
    }
}

fn members_that_fit(bytes: u64, members: u64) -> u64 {
    (REPLY_BYTES / (bytes / members.max(1)).max(1)).clamp(1, PAGE_MEMBERS)
}

/// Adapts the pages of one structure to the members that have been read.
///
/// A scan returns members in the order of their hashes, so each page predicts the next. A list can have all its large elements in one
/// place. They show as bytes of `MEMORY USAGE` that the elements so far do not explain.
#[derive(Debug)]
pub(super) struct Pager {
    is_list: bool,
    whole: Size,
    unread: Size,
    /// The members of the next page.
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

    /// Takes note of a page with so many members and bytes.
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

    /// Returns the bytes of each page of a list that consists of runs of so many elements with so many bytes.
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
