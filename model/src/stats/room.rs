//! Detects a cache that reaches its item limit while most of its memory is free.

use std::fmt;

/// The usage and the limits of a cache. A limit of 0 means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// The number of items, counting every replica.
    pub items: u64,
    /// The bytes charged to the items.
    pub bytes: u64,
    /// The item limit.
    pub max_items: u64,
    /// The memory limit, in bytes.
    pub max_bytes: u64,
}

impl Room {
    /// Returns whether the item limit alone causes evictions or soon will: at least 95 % of it is used, but less than
    /// half of the memory.
    pub const fn is_short_of_items(&self) -> bool {
        self.max_items != 0
            && self.items >= self.max_items - self.max_items / 20
            && (self.max_bytes == 0 || self.bytes < self.max_bytes / 2)
    }
}

impl fmt::Display for Room {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "full by max_items ({} of {} items", self.items, self.max_items)?;
        if self.max_bytes != 0 {
            write!(f, ", {:.1} % of max_memory", self.bytes as f64 * 100.0 / self.max_bytes as f64)?;
        }
        f.write_str(
            "): new items push out others although there is memory for them; raise max_items, or set it to 0 for no limit",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_limit_of_items_that_leaves_memory_empty_is_remarkable() {
        for (items, bytes, max_items, max_bytes, expected) in [
            (10_000, 600, 10_000, 100_000, true),
            (9_500, 600, 10_000, 100_000, true),
            (9_499, 600, 10_000, 100_000, false),
            (10_000, 50_000, 10_000, 100_000, false),
            (10_000, 600, 10_000, 0, true),
            (10_000, 600, 0, 100_000, false),
            (0, 0, 0, 0, false),
            (5, 600, 5, 100_000, true),
        ] {
            let room = Room { items, bytes, max_items, max_bytes };
            assert_eq!(room.is_short_of_items(), expected, "{room:?}");
        }
    }

    #[test]
    fn the_message_shows_the_item_and_memory_usage() {
        let text = Room { items: 9_990, bytes: 600, max_items: 10_000, max_bytes: 100_000 }.to_string();
        assert!(text.starts_with("full by max_items (9990 of 10000 items, 0.6 % of max_memory): "), "{text}");
    }
}
