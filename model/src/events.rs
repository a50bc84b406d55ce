//! The vocabulary of change events: their kinds, their names in Redis, and the flags of `notify-keyspace-events`.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The kind of change that an event reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// The item was stored, or its value or TTL changed.
    Set,
    /// A client deleted the item.
    Delete,
    /// The item's TTL expired.
    Expire,
    /// The item was evicted to free capacity.
    Evict,
    /// All items of the namespace on one backend were removed.
    Clear,
}

impl EventKind {
    /// All kinds of events.
    pub const ALL: [Self; 5] = [Self::Set, Self::Delete, Self::Expire, Self::Evict, Self::Clear];

    /// Returns the kind's name in the REST API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Set => "set",
            Self::Delete => "delete",
            Self::Expire => "expire",
            Self::Evict => "evict",
            Self::Clear => "clear",
        }
    }
}

macro_rules! event_names {
    ($($class:literal: $($variant:ident $name:literal),+;)+) => {
        /// The name of a Redis keyspace notification. Variants are encoded by position, so new ones must be appended.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum EventName {
            $($(#[doc = concat!("`", $name, "`")] $variant,)+)+
        }

        impl EventName {
            /// Returns the name as Redis spells it.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $($(Self::$variant => $name,)+)+
                }
            }

            /// Returns the flag of `notify-keyspace-events` that enables this notification.
            pub const fn class(self) -> char {
                match self {
                    $($(Self::$variant)|+ => $class,)+
                }
            }
        }
    };
}

event_names! {
    'g': Del "del", Expire "expire", Persist "persist", RenameFrom "rename_from", RenameTo "rename_to", CopyTo "copy_to";
    '$': Set "set", SetRange "setrange", SetBit "setbit", IncrBy "incrby", IncrByFloat "incrbyfloat", Append "append";
    'l': LPush "lpush", RPush "rpush", LPop "lpop", RPop "rpop", LInsert "linsert", LSet "lset", LRem "lrem", LTrim "ltrim";
    's': SAdd "sadd", SRem "srem", SPop "spop", SInterStore "sinterstore", SUnionStore "sunionstore", SDiffStore "sdiffstore";
    'h': HSet "hset", HDel "hdel", HIncrBy "hincrby", HIncrByFloat "hincrbyfloat";
    'z': ZAdd "zadd", ZIncr "zincr", ZRem "zrem", ZPopMin "zpopmin", ZPopMax "zpopmax", ZRemRangeByScore "zremrangebyscore",
        ZRemRangeByRank "zremrangebyrank", ZRemRangeByLex "zremrangebylex", ZInterStore "zinterstore", ZUnionStore "zunionstore",
        ZDiffStore "zdiffstore", ZRangeStore "zrangestore";
    'x': Expired "expired";
    'e': Evicted "evicted";
    'n': New "new";
    'h': HExpire "hexpire", HPersist "hpersist", HExpired "hexpired";
}

/// The keyspace notifications of one change, in order.
///
/// All writes of a transaction or script to one key form a single change. A repeated name is kept only at its last
/// position, and only the last eight names are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventNames([Option<EventName>; 8]);

impl EventNames {
    /// Returns the names in order.
    pub fn iter(self) -> impl Iterator<Item = EventName> {
        self.0.into_iter().flatten()
    }

    /// Returns whether the list is empty.
    pub const fn is_empty(self) -> bool {
        self.0[0].is_none()
    }

    /// Returns this list with `name` appended.
    #[must_use]
    pub fn and(mut self, name: EventName) -> Self {
        let length = self.iter().count();
        let repeated = self.iter().position(|known| known == name);
        match repeated.or((length == self.0.len()).then_some(0)) {
            Some(dropped) => {
                self.0[dropped..length].rotate_left(1);
                self.0[length - 1] = Some(name);
            }
            None => self.0[length] = Some(name),
        }
        self
    }

    /// Returns this list with all names of `later` appended.
    #[must_use]
    pub fn then(self, later: Self) -> Self {
        later.iter().fold(self, Self::and)
    }
}

impl From<EventName> for EventNames {
    fn from(name: EventName) -> Self {
        Self::default().and(name)
    }
}

/// The value of `notify-keyspace-events`: one bit for each of [`FLAGS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotifyFlags(u16);

/// The flags in the order in which Redis prints them. The bits are stored in the Raft log, so the order is fixed.
const FLAGS: &str = "g$lshzxetdnKEm";
/// The bits that the flag `A` sets, which are the first ten of [`FLAGS`].
const ALL_CLASSES: u16 = (1 << 10) - 1;

/// The error for a character that is not a flag of `notify-keyspace-events`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")]
pub struct UnknownFlag;

impl NotifyFlags {
    /// All flags together.
    pub(crate) const ALL: Self = Self((1 << FLAGS.len()) - 1);

    pub(crate) const fn from_bits(bits: u16) -> Self {
        Self(bits)
    }

    pub(crate) const fn bits(self) -> u16 {
        self.0
    }

    /// Returns whether `flag` is set.
    pub fn has(self, flag: char) -> bool {
        FLAGS.find(flag).is_some_and(|bit| self.0 & (1 << bit) != 0)
    }

    /// Returns whether any notifications are published, which requires the flag `K` or `E`.
    pub fn is_on(self) -> bool {
        self.has('K') || self.has('E')
    }
}

impl FromStr for NotifyFlags {
    type Err = UnknownFlag;

    fn from_str(text: &str) -> Result<Self, UnknownFlag> {
        let bits = |flag| if flag == 'A' { Some(ALL_CLASSES) } else { FLAGS.find(flag).map(|bit| 1 << bit) };
        text.chars().try_fold(0, |all, flag| Some(all | bits(flag)?)).map(Self).ok_or(UnknownFlag)
    }
}

impl fmt::Display for NotifyFlags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_all = self.0 & ALL_CLASSES == ALL_CLASSES;
        let rest = if has_all { Self(self.0 & !ALL_CLASSES) } else { *self };
        let flags: String = FLAGS.chars().filter(|flag| rest.has(*flag)).collect();
        write!(f, "{}{flags}", if has_all { "A" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::{EventName::*, *};

    #[test]
    fn flags_are_printed_in_the_order_of_redis() {
        for (given, shown) in [("", ""), ("Egx", "gxE"), ("KEA", "AKE"), ("nAK", "AnK"), ("dtexzhsl$gE", "AE")] {
            assert_eq!(given.parse::<NotifyFlags>().unwrap().to_string(), shown);
        }
        assert_eq!("Eq".parse::<NotifyFlags>(), Err(UnknownFlag));
    }

    #[test]
    fn a_repeated_name_moves_to_the_end_and_the_oldest_makes_room() {
        let of = |names: &[EventName]| {
            names.iter().copied().fold(EventNames::default(), EventNames::and).iter().collect::<Vec<_>>()
        };
        assert_eq!(of(&[Set, Del, Set]), [Del, Set]);
        let nine = [Set, Expire, Persist, Del, HSet, HDel, SAdd, SRem, ZAdd];
        assert_eq!(of(&nine), nine[1..]);
    }
}
