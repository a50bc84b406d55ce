//! Members of a structure in an order, as a persistent tree: a change copies the way from the root to one leaf and leaves all else, the tree
//! before it included, as it was. So what readers and a range's history hold stays whole, and costs a few nodes each.
//!
//! It is a B+ tree. A leaf is its members' bytes, one after the other, and what is above has the first key of each child in the same form:
//! small members cost little more than their bytes, and a leaf is copied at once.
//!
//! ```text
//! | order 8 | name | value |   names and values as `crate::members` writes them
//! ```

use std::{cmp::Ordering, ops::Range};

use triomphe::Arc;

use super::size_class::size_class;
use crate::members::{Member, append, next};

/// Most bytes of a leaf that has more than one member.
const LEAF_BYTES_MAX: usize = 1_024;
/// Most children of a node.
const CHILDREN_MAX: usize = 16;
/// What has less than this part of the most joins a neighbour.
const SMALL_PART: usize = 4;
const ORDER_BYTES: usize = 8;

/// What a tree is ordered by: a number, and for those of one number the name.
pub(crate) type Key<'a> = (u64, &'a [u8]);

/// A persistent B+ tree of members. Cloning counts a reference.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tree(Option<Arc<Node>>);

#[derive(Clone, Debug)]
struct Node {
    members: u64,
    /// What it takes with all below it, as the allocator rounds it.
    bytes: u64,
    /// A leaf's members; else the first key of each child.
    entries: Box<[u8]>,
    /// None: it is a leaf.
    children: Box<[Arc<Node>]>,
}

/// A member and what it is ordered by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry<'a> {
    /// The number, highest byte first.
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

/// Entries one after the other.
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
    /// A tree of members whose keys ascend.
    pub(crate) fn of<'a>(members: impl Iterator<Item = Entry<'a>>) -> Self {
        let (mut leaves, mut entries) = (Vec::new(), Vec::new());
        for entry in members {
            if entries.len() >= LEAF_BYTES_MAX / 2 {
                leaves.extend(Node::made(std::mem::take(&mut entries), Vec::new()));
            }
            entry.append(&mut entries);
        }
        leaves.extend(Node::made(entries, Vec::new()));
        Self::grown(leaves)
    }

    /// How many members there are.
    pub(crate) fn len(&self) -> u64 {
        self.0.as_ref().map_or(0, |root| root.members)
    }

    /// What it takes in memory.
    pub(crate) fn bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |root| root.bytes)
    }

    /// The value of a member.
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

    /// How many members come before a key.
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

    /// The members from this position on.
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

    /// Puts a member in its place, where one of its key may be.
    pub(crate) fn put(&mut self, entry: Entry<'_>) {
        match self.0 {
            None => *self = Self::of(std::iter::once(entry)),
            Some(_) => self.change(entry.key(), Some(entry)),
        }
    }

    /// Removes the member of a key, if there is one.
    pub(crate) fn remove(&mut self, key: Key<'_>) {
        self.change(key, None);
    }

    fn change(&mut self, key: Key<'_>, entry: Option<Entry<'_>>) {
        if let Some(nodes) = self.0.as_mut().and_then(|root| Node::change(root, key, entry)) {
            *self = Self::grown(nodes);
        }
    }

    /// The tree of nodes of one level.
    fn grown(mut nodes: Vec<Arc<Node>>) -> Self {
        while nodes.len() > 1 {
            nodes = Node::above(nodes.iter().map(|node| (node.first(), node)));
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

    /// The child that a key belongs to: the last that does not begin behind it, or the first.
    fn child_of(&self, key: Key<'_>) -> usize {
        self.entries().skip(1).take_while(|entry| entry.key() <= key).count()
    }

    /// Adds, replaces or removes a member, and copies the nodes on its path that other trees share. Returns the nodes that must replace this
    /// one, or `None` if it has been updated and its parent's keys still hold, which is the usual case.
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

    /// The nodes that replace this one when `new` replaces one of its children.
    fn with_child_replaced(&self, at: usize, mut new: Vec<Arc<Self>>) -> Vec<Arc<Self>> {
        let mut replaced = at..at + 1;
        if let [only] = &new[..]
            && only.is_small()
        {
            let neighbour = if at > 0 { at - 1 } else { at + 1 };
            if let Some(joined) = self.children.get(neighbour).and_then(|other| only.joined(other, neighbour < at)) {
                replaced = at.min(neighbour)..at.max(neighbour) + 1;
                new = vec![joined];
            }
        }
        let old = || self.entries().map(|entry| entry.key()).zip(&self.children);
        let new = new.iter().map(|node| (node.first(), node));
        Self::above(old().take(replaced.start).chain(new).chain(old().skip(replaced.end)))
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
        if !keeps_first_key || !(LEAF_BYTES_MAX / SMALL_PART..=LEAF_BYTES_MAX).contains(&entries.len()) {
            return Some(Self::made(entries, Vec::new()));
        }
        *leaf = Self::leaf(entries.into(), leaf.members + u64::from(is_added) - u64::from(is_removed));
        None
    }

    /// Where a leaf has the member of a key, or the empty range where it would be inserted.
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

    /// The nodes above others of one level.
    fn above<'a>(children: impl Iterator<Item = (Key<'a>, &'a Arc<Self>)>) -> Vec<Arc<Self>> {
        let (mut entries, mut nodes) = (Vec::new(), Vec::with_capacity(CHILDREN_MAX + 1));
        for ((order, name), node) in children {
            Entry { order: &order.to_be_bytes(), member: Member { name, value: &[] } }.append(&mut entries);
            nodes.push(node.clone());
        }
        Self::made(entries, nodes)
    }

    /// The nodes of these entries and children: one, or as many as it takes.
    fn made(entries: Vec<u8>, mut children: Vec<Arc<Self>>) -> Vec<Arc<Self>> {
        let is_leaf = children.is_empty();
        let is_full = if is_leaf { entries.len() > LEAF_BYTES_MAX } else { children.len() > CHILDREN_MAX };
        if entries.is_empty() {
            return Vec::new();
        }
        let Some((at, count)) = is_full.then(|| middle(&entries, (!is_leaf).then_some(children.len() / 2))).flatten()
        else {
            return vec![Self::new(entries.into(), children.into())];
        };
        let after = children.split_off(if is_leaf { 0 } else { count });
        let mut nodes = Self::made(entries[..at].to_vec(), children);
        nodes.extend(Self::made(entries[at..].to_vec(), after));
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

    /// The memory that a node and its entries take.
    fn own_bytes(entries: &[u8]) -> u64 {
        size_class((size_of::<Self>() + size_of::<usize>()) as u64) + size_class(entries.len() as u64)
    }

    fn is_small(&self) -> bool {
        match self.children.len() {
            0 => self.entries.len() < LEAF_BYTES_MAX / SMALL_PART,
            children => children < CHILDREN_MAX / SMALL_PART,
        }
    }

    /// One node of this and its neighbour, if they fit.
    fn joined(&self, other: &Self, is_other_first: bool) -> Option<Arc<Self>> {
        let (first, second) = if is_other_first { (other, self) } else { (self, other) };
        let entries = [&*first.entries, &*second.entries].concat();
        let children = [&*first.children, &*second.children].concat();
        let fits = if children.is_empty() { entries.len() <= LEAF_BYTES_MAX } else { children.len() <= CHILDREN_MAX };
        fits.then(|| Self::new(entries.into(), children.into()))
    }
}

/// Where to cut entries in two, in bytes and in entries: after so many, or near the middle of their bytes. `None`: there is only one.
fn middle(entries: &[u8], count: Option<usize>) -> Option<(usize, usize)> {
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

/// Members in their order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Walk<'a> {
    entries: Entries<'a>,
    /// What comes after them, the nearest last.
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
