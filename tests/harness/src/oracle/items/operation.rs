//! What a request does to one key, and what its response says about that key, whatever the protocol.

use std::{fmt, time::Duration};

/// How far a deadline may move, because replicas and rows get a remaining TTL that is already a little old.
pub(super) const EXPIRY_SLACK: Duration = Duration::from_secs(2);
/// The same for a reported TTL, in which the delays of all the moves in an item's life add up.
const TTL_SLACK: Duration = Duration::from_secs(30);

/// One request on one key.
#[derive(Clone, Debug)]
pub struct Operation {
    /// When the request was sent.
    pub begin: Duration,
    /// When the response arrived.
    pub end: Duration,
    /// The response's facts about the key before the change.
    pub before: Vec<Fact>,
    /// The change. A write that was refused, or whose condition did not hold, changes nothing.
    pub change: Change,
    /// The response's facts about the key after the change.
    pub after: Vec<Fact>,
    /// Whether it is unknown if the change was applied.
    pub is_in_doubt: bool,
}

/// The effect of a request on a key.
#[derive(Clone, Debug)]
pub enum Change {
    /// Leaves the key as it is.
    Nothing,
    /// Replaces the whole item.
    Set(Written),
    /// Edits the value, or creates an item without a TTL, in a namespace with this strategy.
    Edit(Edit, Strategy),
    /// Replaces the item with one of these, which are the possible states of another key.
    Copy(Vec<Item>, Strategy),
    /// Changes the TTL of an existing item, in a namespace with this strategy.
    Expire(Ttl, Strategy),
    /// Deletes the item.
    Delete,
    /// Deletes the item if it has this tag.
    Invalidate(String),
}

/// An item as a client sends it.
#[derive(Clone, Debug)]
pub struct Written {
    /// The value, as a Redis client would read it.
    pub value: Vec<u8>,
    /// The TTL.
    pub ttl: Ttl,
    /// The item's only tag.
    pub tag: Option<String>,
    /// The strategy of the request, or else of the namespace.
    pub strategy: Strategy,
}

/// A change that depends on the old value.
#[derive(Clone, Debug)]
pub enum Edit {
    /// Adds to an integer.
    Add(i64),
    /// Appends bytes.
    Append(Vec<u8>),
    /// Overwrites the first bytes.
    Overwrite(Vec<u8>),
    /// Replaces all bytes.
    Replace(Vec<u8>),
    /// Sets the highest bit of the first byte.
    SetFirstBit,
}

/// The TTL that a request asks for.
#[derive(Clone, Copy, Debug)]
pub enum Ttl {
    /// The deadline of the existing item, or none if the item is new.
    Keep,
    /// This many seconds from now. 0 means that the item never expires.
    Seconds(u64),
}

/// How an item reaches its backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strategy {
    /// An eviction policy: the item is only in its own backend.
    Plain,
    /// `write_through`.
    Through,
    /// `write_behind`.
    Behind,
}

impl Strategy {
    /// All strategies.
    pub const ALL: [Self; 3] = [Self::Plain, Self::Through, Self::Behind];

    /// Returns the name in the REST API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "lru",
            Self::Through => "write_through",
            Self::Behind => "write_behind",
        }
    }
}

/// Something that a response says about a key.
#[derive(Clone, Debug)]
pub enum Fact {
    /// Whether there is an item.
    Exists(bool),
    /// The item's value.
    Value(Vec<u8>),
    /// The length of the value, which is 0 for a missing item.
    Length(usize),
    /// The item's remaining seconds, or `None` if it never expires.
    Ttl(Option<u64>),
    /// The item's tag.
    Tag(Option<String>),
    /// The item's strategy.
    Strategy(Strategy),
}

/// An item that a key may hold.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    value: Vec<u8>,
    /// The earliest and the latest time at which the TTL can end.
    pub(super) deadline: Option<(Duration, Duration)>,
    pub(super) tag: Option<String>,
    pub(super) strategy: Strategy,
}

impl fmt::Debug for Item {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { value, deadline, tag, strategy } = self;
        let (start, length) = (value[..value.len().min(24)].escape_ascii(), value.len());
        let deadline = deadline.map(|(_, latest)| latest);
        write!(formatter, "`{start}` ({length} bytes, until {deadline:.1?}, tag {tag:?}, {})", strategy.name())
    }
}

impl Operation {
    /// Returns whether all `facts` can be true of a key with this item.
    pub(super) fn agrees(&self, facts: &[Fact], item: Option<&Item>) -> bool {
        facts.iter().all(|fact| match (fact, item) {
            (Fact::Exists(exists), _) => *exists == item.is_some(),
            (Fact::Length(length), _) => *length == item.map_or(0, |item| item.value.len()),
            (_, None) => false,
            (Fact::Value(value), Some(item)) => *value == item.value,
            (Fact::Tag(tag), Some(item)) => *tag == item.tag,
            (Fact::Strategy(strategy), Some(item)) => *strategy == item.strategy,
            (Fact::Ttl(None), Some(item)) => item.deadline.is_none(),
            (Fact::Ttl(Some(seconds)), Some(item)) => item.deadline.is_some_and(|(earliest, latest)| {
                let ttl = Duration::from_secs(*seconds);
                earliest <= self.end + ttl + TTL_SLACK && self.begin + ttl <= latest + TTL_SLACK
            }),
        })
    }

    /// Returns what the change can make of `old`, or `None` if it writes nothing.
    pub(super) fn results(&self, old: Option<&Item>) -> Option<Vec<Option<Item>>> {
        let deadline = |ttl| match ttl {
            Ttl::Keep => old.and_then(|old| old.deadline),
            Ttl::Seconds(0) => None,
            Ttl::Seconds(ttl) => Some((self.begin + Duration::from_secs(ttl), self.end + Duration::from_secs(ttl))),
        };
        let with_either = |item: Item, strategy| [Some(Item { strategy, ..item.clone() }), Some(item)];
        Some(match self.change.clone() {
            Change::Nothing => return None,
            Change::Set(Written { value, ttl, tag, strategy }) => {
                vec![Some(Item { value, deadline: deadline(ttl), tag, strategy })]
            }
            Change::Edit(edit, strategy) => {
                let old = old.cloned().unwrap_or(Item { value: Vec::new(), deadline: None, tag: None, strategy });
                with_either(Item { value: edit.apply(&old.value), ..old }, strategy).into()
            }
            Change::Copy(items, strategy) => items.into_iter().flat_map(|item| with_either(item, strategy)).collect(),
            Change::Expire(ttl, strategy) => {
                with_either(Item { deadline: deadline(ttl), ..old?.clone() }, strategy).into()
            }
            Change::Invalidate(tag) if old?.tag.as_ref() != Some(&tag) => return None,
            Change::Delete | Change::Invalidate(_) => vec![None],
        })
    }
}

impl Edit {
    fn apply(&self, old: &[u8]) -> Vec<u8> {
        let from = |at: usize| old.get(at..).unwrap_or_default();
        match self {
            Self::Add(by) => (String::from_utf8_lossy(old).parse().unwrap_or(0_i64) + by).to_string().into(),
            Self::Append(end) => [old, end].concat(),
            Self::Overwrite(start) => [start, from(start.len())].concat(),
            Self::Replace(new) => new.clone(),
            Self::SetFirstBit => [&[old.first().unwrap_or(&0) | 0x80], from(1)].concat(),
        }
    }
}
