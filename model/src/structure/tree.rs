//! A persistent (copy-on-write) B+ tree that holds a structure's members in order.
//!
//! A change copies only the shared nodes on the path from the root to one leaf. Older versions, which readers and a
//! range's tail may hold, stay intact and cost only a few nodes each.
//!
//! A leaf stores its entries contiguously, and an inner node stores each child's first key in the same encoding. So
//! small members have little overhead, and a leaf is copied in one step.
//!
//! ```text
//! | order (8 bytes) | name | value |   the name and value are encoded as in `crate::members`
//! ```

use std::{cmp::Ordering, ops::Range};

use triomphe::Arc;

use super::{relocation::Relocator, size_class::size_class};
use crate::members::{Member, append, next};

/// The maximum size of a leaf, in bytes. A leaf with a single member may be larger.
const LEAF_BYTES_MAX: usize = 1_024;
/// The maximum number of children of an inner node.
const CHILDREN_MAX: usize = 16;
/// The threshold for merging tree nodes. A node whose size is below its maximum divided by this number is merged with a
/// neighbour, if the two fit into one node.
const MERGE_DIVISOR: usize = 4;
const ORDER_BYTES: usize = 8;
/// The size of a node with its reference count.
const NODE_BYTES: usize = size_of::<Node>() + size_of::<usize>();

/// The sort key of an entry: a number, and then the member's name. The number is the hash of the name, the score, or
/// the integer part of a list position.
pub(crate) type Key<'a> = (u64, &'a [u8]);

/// A persistent B+ tree of members. Cloning only increments a reference count.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tree(Option<Arc<Node>>);

#[derive(Clone, Debug, Default)]
struct Node {
    members: u64,
    /// The memory of this node and all its descendants, rounded to the allocator's size classes.
    bytes: u64,
    /// The encoded members of a leaf, or the first key of each child of an inner node.
    entries: Box<[u8]>,
    /// The children of an inner node. This is empty for a leaf.
    children: Box<[Arc<Node>]>,
}

/// A member with the numeric part of its sort key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry<'a> {
    /// The numeric part of the sort key, in big-endian order.
    pub(crate) order: &'a [u8; ORDER_BYTES],
    pub(crate) member: Member<'a>,
}

impl<'a> Entry<'a> {
    pub(crate) const fn key(&self) -> Key<'a> {
        (u64::from_be_bytes(*self.order), self.member.name)
    }

    fn append(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.order);
        append(out, self.member);
    }
}

/// An iterator that decodes the contiguous entries of a node.
#[derive(Clone, Debug, Default)]
struct Entries<'a>(&'a [u8]);

impl<'a> Iterator for Entries<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        let order = self.0.split_off(..ORDER_BYTES)?.first_chunk()?;
        Some(Entry { order, member: next(&mut self.0)? })
    }
}

impl Tree {
    /// Builds a tree from entries in ascending key order.
    pub(crate) fn of<'a>(members: impl Iterator<Item = Entry<'a>>) -> Self {
        let (mut leaves, mut entries) = (Vec::new(), Vec::new());
        for entry in members {
            if entries.len() >= LEAF_BYTES_MAX / 2 {
                leaves.extend(Node::split_to_fit(std::mem::take(&mut entries), Vec::new()));
            }
            entry.append(&mut entries);
        }
        leaves.extend(Node::split_to_fit(entries, Vec::new()));
        Self::from_level(leaves)
    }

    /// Returns the number of members.
    pub(crate) fn len(&self) -> u64 {
        self.0.as_ref().map_or(0, |root| root.members)
    }

    /// Returns the memory that the tree uses, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |root| root.bytes)
    }

    /// Returns the lowest key.
    pub(crate) fn first(&self) -> Option<Key<'_>> {
        self.0.as_ref().map(|root| root.first())
    }

    /// Returns the value of the member with this key.
    pub(crate) fn get(&self, key: Key<'_>) -> Option<&[u8]> {
        let mut node = self.0.as_ref()?;
        while !node.children.is_empty() {
            node = &node.children[node.child_of(key)];
        }
        node.entries()
            .find(|entry| entry.key() >= key)
            .filter(|entry| entry.key() == key)
            .map(|entry| entry.member.value)
    }

    /// Returns the number of members whose key is less than `key`.
    pub(crate) fn rank(&self, key: Key<'_>) -> u64 {
        let Some(mut node) = self.0.as_ref() else { return 0 };
        let mut before = 0;
        while !node.children.is_empty() {
            let at = node.child_of(key);
            before += node.children[..at].iter().map(|child| child.members).sum::<u64>();
            node = &node.children[at];
        }
        before + node.entries().take_while(|entry| entry.key() < key).count() as u64
    }

    /// Iterates over the members in order, starting at the zero-based `position`.
    pub(crate) fn from(&self, mut position: u64) -> Walk<'_> {
        let mut walk = Walk::default();
        let mut next = self.0.as_deref().filter(|root| position < root.members);
        while let Some(node) = next {
            let mut ahead = node.children.iter().map(|child| &**child);
            next = ahead.find(|child| {
                let is_behind = position >= child.members;
                position -= if is_behind { child.members } else { 0 };
                !is_behind
            });
            if next.is_none() {
                walk.entries = node.entries();
                for _ in 0..position {
                    walk.entries.next();
                }
            }
            walk.ahead.extend(ahead.rev());
        }
        walk
    }

    /// Inserts a member, replacing any member with the same key.
    pub(crate) fn put(&mut self, entry: Entry<'_>) {
        match self.0 {
            None => *self = Self::of(std::iter::once(entry)),
            Some(_) => self.change(entry.key(), Some(entry)),
        }
    }

    /// Removes the member with this key, if there is one.
    pub(crate) fn remove(&mut self, key: Key<'_>) {
        self.change(key, None);
    }

    /// Offers `relocator` the nodes that start at or after the member at position `from`. Returns the position at which
    /// to continue, or `None` at the end.
    pub(crate) fn relocate(&mut self, from: u64, relocator: &mut impl Relocator) -> Option<u64> {
        Node::relocate(self.0.as_mut()?, 0, from, relocator)
    }

    fn change(&mut self, key: Key<'_>, entry: Option<Entry<'_>>) {
        if let Some(nodes) = self.0.as_mut().and_then(|root| Node::change(root, key, entry)) {
            *self = Self::from_level(nodes);
        }
    }

    /// Builds a tree over nodes of equal height, adding parent levels until one root remains. Roots with a single child
    /// are dropped.
    fn from_level(mut nodes: Vec<Arc<Node>>) -> Self {
        while nodes.len() > 1 {
            nodes = Node::parents_of(nodes.iter().map(|node| (node.first(), node)));
        }
        let mut root = nodes.pop();
        while let Some(only) = root.as_ref().filter(|root| root.children.len() == 1) {
            root = Some(only.children[0].clone());
        }
        Self(root)
    }
}

impl Node {
    fn entries(&self) -> Entries<'_> {
        Entries(&self.entries)
    }

    fn first(&self) -> Key<'_> {
        self.entries().next().map_or((0, &[][..]), |entry| entry.key())
    }

    /// Returns the index of the child that covers `key`: the last one whose first key is not greater, or else the first
    /// child.
    fn child_of(&self, key: Key<'_>) -> usize {
        self.entries().skip(1).take_while(|entry| entry.key() <= key).count()
    }

    /// Adds, replaces or removes a member, first copying any node on the path that another tree shares.
    ///
    /// Returns `None` in the usual case that `node` was updated in place and its parent's keys are still correct.
    /// Otherwise it returns the nodes that must replace `node`.
    fn change(node: &mut Arc<Self>, key: Key<'_>, entry: Option<Entry<'_>>) -> Option<Vec<Arc<Self>>> {
        if node.children.is_empty() {
            return Self::change_leaf(node, key, entry);
        }
        let node = Arc::make_mut(node);
        let at = node.child_of(key);
        let child = &mut node.children[at];
        let (other_members, other_bytes) = (node.members - child.members, node.bytes - child.bytes);
        if let Some(new) = Self::change(child, key, entry) {
            return Some(node.with_child_replaced(at, new));
        }
        (node.members, node.bytes) = (other_members + child.members, other_bytes + child.bytes);
        None
    }

    /// Returns the nodes that replace this one when `new` replaces the child at index `at`.
    fn with_child_replaced(&self, at: usize, mut new: Vec<Arc<Self>>) -> Vec<Arc<Self>> {
        let mut replaced = at..at + 1;
        if let [only] = &new[..]
            && only.is_small()
        {
            let neighbour = if at > 0 { at - 1 } else { at + 1 };
            if let Some(merged) = self.children.get(neighbour).and_then(|other| only.merged(other, neighbour < at)) {
                replaced = at.min(neighbour)..at.max(neighbour) + 1;
                new = vec![merged];
            }
        }
        let old = || self.entries().map(|entry| entry.key()).zip(&self.children);
        let new = new.iter().map(|node| (node.first(), node));
        Self::parents_of(old().take(replaced.start).chain(new).chain(old().skip(replaced.end)))
    }

    fn change_leaf(leaf: &mut Arc<Self>, key: Key<'_>, entry: Option<Entry<'_>>) -> Option<Vec<Arc<Self>>> {
        let Range { start, end } = leaf.bytes_of(key);
        let more = entry.map_or(0, |entry| ORDER_BYTES + entry.member.bytes());
        let mut entries = Vec::with_capacity(leaf.entries.len() - (end - start) + more);
        entries.extend_from_slice(&leaf.entries[..start]);
        entry.into_iter().for_each(|entry| entry.append(&mut entries));
        entries.extend_from_slice(&leaf.entries[end..]);
        let (is_removed, is_added) = (start < end, entry.is_some());
        let keeps_first_key = start > 0 || is_removed == is_added;
        if !keeps_first_key || !(LEAF_BYTES_MAX / MERGE_DIVISOR..=LEAF_BYTES_MAX).contains(&entries.len()) {
            return Some(Self::split_to_fit(entries, Vec::new()));
        }
        *leaf = Self::leaf(entries.into(), leaf.members + u64::from(is_added) - u64::from(is_removed));
        None
    }

    /// Returns the byte range of the leaf's entry with this key, or the empty range where it would be inserted.
    fn bytes_of(&self, key: Key<'_>) -> Range<usize> {
        let (mut rest, mut start) = (self.entries(), 0);
        while let Some(entry) = rest.next() {
            let end = self.entries.len() - rest.0.len();
            match entry.key().cmp(&key) {
                Ordering::Less => start = end,
                Ordering::Equal => return start..end,
                Ordering::Greater => break,
            }
        }
        start..start
    }

    /// Builds the parent nodes of `children`, which must have equal height.
    fn parents_of<'a>(children: impl Iterator<Item = (Key<'a>, &'a Arc<Self>)>) -> Vec<Arc<Self>> {
        let (mut entries, mut nodes) = (Vec::new(), Vec::with_capacity(CHILDREN_MAX + 1));
        for ((order, name), node) in children {
            Entry { order: &order.to_be_bytes(), member: Member { name, value: &[] } }.append(&mut entries);
            nodes.push(node.clone());
        }
        Self::split_to_fit(entries, nodes)
    }

    /// Builds a node from these entries and children, splitting it into several if it is too large.
    fn split_to_fit(entries: Vec<u8>, mut children: Vec<Arc<Self>>) -> Vec<Arc<Self>> {
        let is_leaf = children.is_empty();
        let is_full = if is_leaf { entries.len() > LEAF_BYTES_MAX } else { children.len() > CHILDREN_MAX };
        if entries.is_empty() {
            return Vec::new();
        }
        let Some((at, count)) =
            is_full.then(|| split_point(&entries, (!is_leaf).then_some(children.len() / 2))).flatten()
        else {
            return vec![Self::new(entries.into(), children.into())];
        };
        let after = children.split_off(if is_leaf { 0 } else { count });
        let mut nodes = Self::split_to_fit(entries[..at].to_vec(), children);
        nodes.extend(Self::split_to_fit(entries[at..].to_vec(), after));
        nodes
    }

    fn new(entries: Box<[u8]>, children: Box<[Arc<Self>]>) -> Arc<Self> {
        if children.is_empty() {
            let members = Entries(&entries).count() as u64;
            return Self::leaf(entries, members);
        }
        let own = Self::own_bytes(&entries) + size_class(size_of_val(&*children) as u64);
        let (members, bytes) =
            children.iter().fold((0, own), |(members, bytes), child| (members + child.members, bytes + child.bytes));
        Arc::new(Self { members, bytes, entries, children })
    }

    fn leaf(entries: Box<[u8]>, members: u64) -> Arc<Self> {
        Arc::new(Self { members, bytes: Self::own_bytes(&entries), entries, children: Box::default() })
    }

    /// Returns the memory of a node and its entries, without its children.
    fn own_bytes(entries: &[u8]) -> u64 {
        size_class(NODE_BYTES as u64) + size_class(entries.len() as u64)
    }

    /// Does the work of [`Tree::relocate`] for a subtree whose first member is at position `start`.
    fn relocate(node: &mut Arc<Self>, mut start: u64, from: u64, relocator: &mut impl Relocator) -> Option<u64> {
        let end = start + node.members;
        let own = Arc::get_mut(node).filter(|_| from < end)?;
        if start >= from {
            relocator.visit(&mut own.entries);
            relocator.visit(&mut own.children);
            if relocator.should_move((&raw const *own).addr(), NODE_BYTES) {
                *node = Arc::new(std::mem::take(own));
                relocator.note_moved((&raw const **node).addr(), NODE_BYTES);
            }
        }
        for child in &mut Arc::get_mut(node)?.children {
            if let Some(next) = Self::relocate(child, start, from, relocator) {
                return Some(next);
            }
            start += child.members;
        }
        relocator.is_spent().then_some(end)
    }

    fn is_small(&self) -> bool {
        match self.children.len() {
            0 => self.entries.len() < LEAF_BYTES_MAX / MERGE_DIVISOR,
            children => children < CHILDREN_MAX / MERGE_DIVISOR,
        }
    }

    /// Merges this node with a neighbour, if the result fits into one node.
    fn merged(&self, other: &Self, is_other_first: bool) -> Option<Arc<Self>> {
        let (first, second) = if is_other_first { (other, self) } else { (self, other) };
        let entries = [&*first.entries, &*second.entries].concat();
        let children = [&*first.children, &*second.children].concat();
        let fits = if children.is_empty() { entries.len() <= LEAF_BYTES_MAX } else { children.len() <= CHILDREN_MAX };
        fits.then(|| Self::new(entries.into(), children.into()))
    }
}

/// Returns where to split `entries`, as a byte offset and the number of entries before that offset. The split is after
/// `count` entries if `count` is given, and otherwise near the middle of the bytes. Returns `None` if there is only one
/// entry.
fn split_point(entries: &[u8], count: Option<usize>) -> Option<(usize, usize)> {
    let (mut rest, mut before, mut cut) = (Entries(entries), 0, None);
    while rest.next().is_some() && !rest.0.is_empty() {
        before += 1;
        let at = entries.len() - rest.0.len();
        cut = Some((at, before));
        if count.map_or(at * 2 >= entries.len(), |count| before == count) {
            break;
        }
    }
    cut
}

/// An iterator over a tree's members in key order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Walk<'a> {
    entries: Entries<'a>,
    /// A stack of the subtrees that follow the current leaf, with the next one on top.
    ahead: Vec<&'a Node>,
}

impl<'a> Iterator for Walk<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        loop {
            if let Some(entry) = self.entries.next() {
                return Some(entry);
            }
            let node = self.ahead.pop()?;
            match &*node.children {
                [] => self.entries = node.entries(),
                children => self.ahead.extend(children.iter().rev().map(|child| &**child)),
            }
        }
    }
}

#[cfg(test)]
mod tests;
