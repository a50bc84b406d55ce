//! The enums that configurations, requests and settings refer to by name.
//!
//! The doc comment of each variant is also its user-facing description, which `about` returns.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $(#[doc = $about:literal] $variant:ident = $text:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum $name { $(#[doc = $about] $variant),+ }

        impl $name {
            /// All variants, in declaration order.
            pub const ALL: &'static [$name] = &[$($name::$variant),+];

            /// A list of all valid names, for error messages.
            pub const ONE_OF: &'static str = {
                let words = concat!("one of ", $($text, ", "),+);
                words.split_at(words.len() - 2).0
            };

            /// Returns a one-sentence description of the variant for users.
            pub const fn about(self) -> &'static str {
                match self { $($name::$variant => $about.trim_ascii_start()),+ }
            }

            /// Returns the variant's name in the API, the settings and the documentation.
            pub const fn as_str(self) -> &'static str {
                match self { $($name::$variant => $text),+ }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result { f.write_str(self.as_str()) }
        }

        impl FromStr for $name {
            type Err = UnknownWord;
            fn from_str(text: &str) -> Result<Self, UnknownWord> {
                match text { $($text => Ok($name::$variant),)+ _ => Err(UnknownWord) }
            }
        }
    };
}

/// The error for a string that does not name any variant of the enum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown word")]
pub struct UnknownWord;

words!(
    /// The store in which items' values are kept.
    Backend {
        /// In the memory of the nodes.
        Memory = "memory",
        /// In a Redis server.
        Redis = "redis",
        /// In memcached servers.
        Memcached = "memcached",
        /// In an SQL database.
        Database = "database",
        /// In files.
        File = "file",
    }
);

words!(
    /// The eviction policy, or how writes reach the backend.
    Strategy {
        /// The least recently used item is evicted first.
        Lru = "lru",
        /// The least frequently used item is evicted first.
        Lfu = "lfu",
        /// The oldest item is evicted first.
        Fifo = "fifo",
        /// The item that expires soonest is evicted first.
        Ttl = "ttl",
        /// Writes reach the backend before they are acknowledged.
        WriteThrough = "write_through",
        /// Writes reach the backend in the background.
        WriteBehind = "write_behind",
        /// New items enter a small queue, and only those that are used there move to the main queue.
        S3Fifo = "s3fifo",
        /// A new item is kept only if its estimated access frequency is higher than that of the item it would replace.
        WTinyLfu = "w_tinylfu",
        /// A pointer moves from old items to new ones, and evicts the first that has not been used since its last pass.
        Sieve = "sieve",
        /// The item with the fewest accesses per byte is evicted first, and older accesses count for less.
        Gdsf = "gdsf",
        /// Each node uses the policy that has had the most hits in its simulation of the recent traffic.
        Auto = "auto",
    }
);

words!(
    /// Whether older accesses count for less with `lfu`.
    LfuAging {
        /// All accesses count equally (exact LFU).
        None = "none",
        /// Recent accesses count for more, so items that are no longer popular are evicted (LFU with dynamic aging).
        Dynamic = "dynamic",
    }
);

words!(
    /// The replica that serves a namespace's reads.
    ReadFrom {
        /// The primary, unless it is slow or down.
        Primary = "primary",
        /// A replica in the router's zone, if there is one and it is known to be up to date.
        Nearest = "nearest",
    }
);

words!(
    /// The point at which a namespace's write-behind writes are acknowledged.
    WriteBehindAck {
        /// When they are on the disks of all replicas.
        Disk = "disk",
        /// When they are in the memory of all replicas, if there are at least two and their disks keep up.
        Memory = "memory",
    }
);

words!(
    /// The way in which a namespace with `compression_enabled` compresses its values in memory.
    CompressionMethod {
        /// LZ4, for each large value on its own.
        Lz4 = "lz4",
        /// Zstandard with a dictionary that is trained on the namespace's values, which also shrinks small ones.
        Dictionary = "dictionary",
    }
);

words!(
    /// The data type that a client declares for a value.
    DataType {
        /// A JSON string.
        String = "string",
        /// Any JSON.
        Json = "json",
        /// Base64 text.
        Binary = "binary",
        /// A JSON number.
        Number = "number",
        /// `true` or `false`.
        Boolean = "boolean",
        /// A JSON array.
        List = "list",
        /// A JSON object.
        Dictionary = "dictionary",
    }
);

words!(
    /// A kind of operation, as a node executes it.
    Operation {
        /// A read of one key.
        Get = "get",
        /// A write of one key.
        Set = "set",
        /// A deletion of one key.
        Delete = "delete",
        /// An increment.
        Increment = "incr",
        /// A write that returns the previous value.
        Swap = "getset",
        /// A change of one key's TTL.
        Touch = "touch",
        /// A node's share of a batch: several operations in one frame.
        Batch = "batch",
        /// A read of one page of records, for a scan or an export.
        Scan = "scan",
        /// A listing of the first matching keys in key order.
        FirstKeys = "keys",
        /// A count of the records that match.
        Count = "count",
        /// A removal by pattern or tags.
        Remove = "invalidate",
        /// The freeing of old records after a clear.
        Purge = "clear",
        /// A scan that summarizes all records by type, prefix and TTL.
        Survey = "survey",
    }
);

impl Strategy {
    /// Returns whether items with this strategy are kept both in memory and in a backend.
    pub const fn is_in_tiers(self) -> bool {
        matches!(self, Self::WriteThrough | Self::WriteBehind)
    }
}
