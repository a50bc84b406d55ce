//! The model's identifiers. Each is one byte, which keeps states small.

use std::{fmt, hash::Hash, marker::PhantomData};

/// Maximum number of nodes in a scenario.
pub const NODES_MAX: usize = 3;
/// Maximum number of keys in a scenario.
pub const KEYS_MAX: usize = 2;
/// Maximum number of operations in a scenario, plus one for the id zero, which means "no operation".
pub(crate) const OPS_MAX: usize = 5;

macro_rules! byte_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u8);

        impl fmt::Display for $name {
            fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(out, "{}", self.0)
            }
        }
    };
}

byte_id!(
    /// A node of the cluster.
    NodeId
);
byte_id!(
    /// A key of the range.
    Key
);
byte_id!(
    /// A period during which the range has the same primary.
    Epoch
);
byte_id!(
    /// An effect's position in the range's history. Effects are numbered without gaps across all epochs (rule S1), and
    /// zero is the position before the first.
    Position
);
byte_id!(
    /// The id of a membership, which is the log index at which the node was added to the range. Zero means no
    /// membership.
    MembershipId
);
byte_id!(
    /// An index of the Raft log.
    Index
);
byte_id!(
    /// The number of times that the space has been cleared.
    Generation
);
byte_id!(
    /// The id of a client's operation. Zero means no operation.
    OpId
);

impl NodeId {
    /// Returns the node's array index.
    pub fn at(self) -> usize {
        usize::from(self.0)
    }
}

impl Key {
    /// Returns the key's array index.
    pub fn at(self) -> usize {
        usize::from(self.0)
    }
}

impl Epoch {
    /// Returns the next epoch.
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl OpId {
    /// Returns the operation's array index.
    pub fn at(self) -> usize {
        usize::from(self.0)
    }

    /// Returns true for the id zero, which marks effects that no client requested.
    pub fn is_none(self) -> bool {
        self.0 == 0
    }
}

impl Generation {
    /// Returns the next generation.
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Position {
    /// Returns the next position.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// The version of a record: the epoch and position of the effect that wrote it. Neither changes when another node
/// resends the effect (rule S3). Zero means that the key was never written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// The epoch of the primary that ordered the effect.
    pub epoch: Epoch,
    /// The effect's position in the range's history.
    pub position: Position,
}

impl Version {
    /// Returns the smallest version above this one.
    pub fn next(self) -> Self {
        Self { epoch: self.epoch, position: self.position.next() }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}.{}", self.epoch, self.position)
    }
}

/// An id that can be stored in a [`Set`].
pub trait Element: Copy {
    /// Returns the element with this number.
    fn numbered(number: u8) -> Self;
    /// Returns the element's number, which is below eight.
    fn number(self) -> u8;
}

impl Element for NodeId {
    fn numbered(number: u8) -> Self {
        Self(number)
    }
    fn number(self) -> u8 {
        self.0
    }
}

impl Element for Key {
    fn numbered(number: u8) -> Self {
        Self(number)
    }
    fn number(self) -> u8 {
        self.0
    }
}

impl Element for OpId {
    fn numbered(number: u8) -> Self {
        Self(number)
    }
    fn number(self) -> u8 {
        self.0
    }
}

/// A bit set of nodes, keys or operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Set<T>(u8, PhantomData<T>);

/// A set of nodes.
pub type NodeSet = Set<NodeId>;
/// A set of keys.
pub type KeySet = Set<Key>;
/// A set of operations.
pub type OpSet = Set<OpId>;

impl<T> Default for Set<T> {
    fn default() -> Self {
        Self(0, PhantomData)
    }
}

impl<T: Element> Set<T> {
    /// Returns the set of the elements numbered below `count`.
    pub fn first(count: u8) -> Self {
        Self((1 << count) - 1, PhantomData)
    }

    /// Returns whether the set contains `element`.
    pub fn has(self, element: T) -> bool {
        self.0 & (1 << element.number()) != 0
    }

    /// Returns the set with `element` added.
    #[must_use]
    pub fn with(self, element: T) -> Self {
        Self(self.0 | 1 << element.number(), PhantomData)
    }

    /// Returns the set with `element` removed.
    #[must_use]
    pub fn without(self, element: T) -> Self {
        Self(self.0 & !(1 << element.number()), PhantomData)
    }

    /// Adds the element.
    pub fn insert(&mut self, element: T) {
        *self = self.with(element);
    }

    /// Removes the element.
    pub fn remove(&mut self, element: T) {
        *self = self.without(element);
    }

    /// Returns the union of the two sets.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self(self.0 | other.0, PhantomData)
    }

    /// Returns the elements of this set that are not in `other`.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self(self.0 & !other.0, PhantomData)
    }

    /// Returns the intersection of the two sets.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self(self.0 & other.0, PhantomData)
    }

    /// Returns whether this set is a subset of `other`.
    pub fn within(self, other: Self) -> bool {
        self.0 & !other.0 == 0
    }

    /// Returns the number of elements.
    pub fn len(self) -> u8 {
        u8::try_from(self.0.count_ones()).expect("at most eight")
    }

    /// Returns whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the smallest element.
    pub fn lowest(self) -> Option<T> {
        (self.0 != 0).then(|| T::numbered(u8::try_from(self.0.trailing_zeros()).expect("below eight")))
    }

    /// Iterates over the elements in ascending order.
    pub fn iter(self) -> impl Iterator<Item = T> {
        (0..8).filter(move |number| self.0 & (1 << number) != 0).map(T::numbered)
    }
}
