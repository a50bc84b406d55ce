//! The in-memory form of a hash, set, sorted set or list.
//!
//! Members are looked up by name. They are ordered by their *place*, a hash of the name, so a scan cursor stays valid
//! while other members change. A sorted set is also ordered by score, and a list only by its [positions](Position).
//!
//! Reading order: `tree` → this file → `packed` → `bulk`, `deadlines`, `relocation`.

mod bulk;
mod deadlines;
mod packed;
mod relocation;
mod size_class;
mod tree;

use std::ops::Range;

use self::tree::{Entry, Key, Tree};
pub use self::{
    deadlines::DeadlineChange,
    packed::{Contents, ContentsRef},
    relocation::Relocator,
    size_class::size_class,
};
pub use crate::value::{position::Position, structure::STRUCTURE_BYTES_MAX};
use crate::{
    members::{self, Member, place},
    value::Kind,
    wire::{Bound, Edit, Found, Pick, Span},
};

/// A hash, set, sorted set or list. Cloning is cheap, and changes do not affect clones.
#[derive(Clone, Debug, Default)]
pub struct Structure {
    /// The members in scan order, which is by the hash of the name ([`place`]) and then by name. A list leaves this
    /// tree empty.
    members: Tree,
    /// A sorted set's members ordered by score and name, without values, a list's elements ordered by position, or
    /// the deadlines of a hash's fields.
    ordered: Tree,
    /// The encoded size, in bytes. The highest bit is set if `ordered` holds deadlines, because a field for that flag
    /// would enlarge every structure.
    size: u64,
}

/// The number of members that an edit added, changed and removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Edited {
    /// The number of new members.
    pub added: u32,
    /// The number of members whose value or deadline changed.
    pub changed: u32,
    /// The number of members that were removed.
    pub removed: u32,
}

/// The size and score of a member that is being replaced or removed.
#[derive(Clone, Copy)]
struct Former {
    bytes: u64,
    score: Option<u64>,
}

impl Former {
    fn of(member: Member<'_>) -> Self {
        Self { bytes: member.bytes() as u64, score: by_score(member).map(|entry| entry.key().0) }
    }
}

/// Returns the member's entry in a sorted set's score index, or `None` if its value does not have the length of a
/// score.
fn by_score(member: Member<'_>) -> Option<Entry<'_>> {
    Some(Entry { order: member.value.try_into().ok()?, member: Member { value: &[], ..member } })
}

/// Returns the key of a member in the tree that holds its value.
#[inline]
fn key(is_list: bool, name: &[u8]) -> Key<'_> {
    (if is_list { name.first_chunk().map_or(0, |counter| u64::from_be_bytes(*counter)) } else { place(name) }, name)
}

/// Returns a predicate that accepts members until they have used up `bytes_max`.
fn within_byte_limit(mut bytes_max: usize) -> impl FnMut(&Option<Member<'_>>) -> bool {
    move |member| {
        let is_in = bytes_max > 0;
        bytes_max = bytes_max.saturating_sub(member.map_or(1, |member| member.bytes()));
        is_in
    }
}

/// Fills `found` with one page of a scan. `placed` yields each member with the hash of its name, which is the scan
/// cursor. So a page never ends between two members with the same hash.
fn take_page<'a>(
    found: &mut Found<'a>,
    placed: impl Iterator<Item = (u64, Member<'a>)>,
    members_max: u64,
    mut bytes_left: usize,
) {
    let mut last = None;
    for (place, member) in placed {
        if last != Some(place) && (found.members.len() as u64 >= members_max || bytes_left == 0) {
            found.next = Some(place);
            return;
        }
        last = Some(place);
        bytes_left = bytes_left.saturating_sub(member.bytes());
        found.members.push(Some(member));
    }
}

impl Structure {
    /// Decodes a structure. Returns `None` if `value` is empty, malformed, or has a member that is invalid for this
    /// kind.
    pub fn read(kind: Kind, value: &[u8]) -> Option<Self> {
        let (value, deadlines) = members::split_deadlines(kind, value);
        let put = members::members(value).map(|member| member.filter(|member| kind.takes(member)));
        let mut structure = Self::default();
        structure.rebuild(&Edit { put: put.collect::<Option<_>>()?, ..Edit::new(kind) });
        structure.index_deadlines(members::deadlines(deadlines).collect::<Option<_>>()?);
        (!structure.is_empty()).then_some(structure)
    }

    /// Returns whether this is a list. The kind is not stored, but only a list leaves `members` empty. An empty
    /// structure also counts as a list, which is harmless.
    #[inline]
    fn is_list(&self) -> bool {
        self.members.len() == 0
    }

    /// Returns the tree that holds the members' values.
    #[inline]
    fn values(&self) -> &Tree {
        if self.is_list() { &self.ordered } else { &self.members }
    }

    fn values_mut(&mut self, kind: Kind) -> &mut Tree {
        if kind == Kind::Sequence { &mut self.ordered } else { &mut self.members }
    }

    /// Returns all members: in list order for a list, and otherwise in scan order.
    pub fn members(&self) -> impl Iterator<Item = Member<'_>> {
        self.values().from(0).map(|entry| entry.member)
    }

    /// Encodes all members, and the deadlines of a hash's fields, as one value.
    pub fn value(&self) -> Vec<u8> {
        let mut value = Vec::with_capacity(self.size() as usize);
        self.members().for_each(|member| members::append(&mut value, member));
        members::append_deadlines(&mut value, self.deadlines());
        value
    }

    /// Returns the encoded size, in bytes.
    #[inline]
    pub const fn size(&self) -> u64 {
        self.size & !deadlines::HAS_DEADLINES
    }

    /// Returns the number of members.
    #[inline]
    pub fn len(&self) -> u64 {
        self.values().len()
    }

    /// Returns whether the structure has no members.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the memory that the members use, in bytes.
    #[inline]
    pub fn bytes(&self) -> u64 {
        self.members.bytes() + self.ordered.bytes()
    }

    /// Returns the value of the member with this name.
    #[inline]
    pub fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.values().get(key(self.is_list(), name))
    }

    /// Applies an edit. The edit's kind must be that of the structure, and its members must be [valid](Kind::takes) for
    /// that kind. A field of a hash that the edit stores loses its deadline.
    pub fn edit(&mut self, edit: &Edit<'_>) -> Edited {
        if self.has_deadlines() {
            return self.edit_expiring(edit);
        }
        if self.is_cheaper_to_rebuild(edit) { self.rebuild(edit) } else { self.edit_each(edit) }
    }

    fn edit_each(&mut self, edit: &Edit<'_>) -> Edited {
        let removed = edit.remove.iter().filter(|name| self.remove(edit.kind, name)).count() as u32;
        let mut edited = Edited { removed, ..Edited::default() };
        edit.put.iter().for_each(|member| self.put(edit.kind, *member, &mut edited));
        edited
    }

    fn put(&mut self, kind: Kind, member: Member<'_>, edited: &mut Edited) {
        let key = key(kind == Kind::Sequence, member.name);
        let current = self.values().get(key);
        if current == Some(member.value) {
            return;
        }
        *if current.is_some() { &mut edited.changed } else { &mut edited.added } += 1;
        if let Some(former) = current.map(|value| Former::of(Member { value, ..member })) {
            self.unindex(kind, member.name, former);
        }
        self.size += member.bytes() as u64;
        if let Some(scored) = by_score(member).filter(|_| kind == Kind::SortedSet) {
            self.ordered.put(scored);
        }
        self.values_mut(kind).put(Entry { order: &key.0.to_be_bytes(), member });
    }

    /// Removes the member with this name, and returns whether it existed.
    fn remove(&mut self, kind: Kind, name: &[u8]) -> bool {
        let key = key(kind == Kind::Sequence, name);
        let Some(value) = self.values().get(key) else { return false };
        self.unindex(kind, name, Former::of(Member { name, value }));
        self.values_mut(kind).remove(key);
        true
    }

    /// Subtracts a member from `size`, and removes it from a sorted set's score index.
    fn unindex(&mut self, kind: Kind, name: &[u8], former: Former) {
        self.size -= former.bytes;
        if let Some(score) = former.score.filter(|_| kind == Kind::SortedSet) {
            self.ordered.remove((score, name));
        }
    }

    /// Returns the members that `pick` selects, stopping after about `bytes_max` bytes.
    pub fn pick<'a>(&'a self, pick: &Pick<'a>, bytes_max: usize) -> Found<'a> {
        let mut found = Found { length: self.len(), ..Found::default() };
        let mut takes = within_byte_limit(bytes_max);
        match pick {
            Pick::Count | Pick::Nothing => {}
            Pick::Ordered { .. } if self.has_deadlines() => {}
            Pick::Named(names) => {
                let named = |name: &&'a [u8]| self.get(name).map(|value| Member { name, value });
                found.members = names.iter().map(named).take_while(&mut takes).collect();
            }
            Pick::At(positions) => {
                let at = |at: &u64| self.values().from(at % self.len().max(1)).next().map(|entry| entry.member);
                found.members = positions.iter().map(at).take_while(&mut takes).collect();
            }
            &Pick::From { place: from, members_max } => {
                let walk = self.values().from(self.values().rank((from, &[][..])));
                take_page(&mut found, walk.map(|entry| (entry.key().0, entry.member)), members_max, bytes_max);
            }
            Pick::Ordered { span, is_reverse, skip, members_max } => {
                let part = self.positions_of(span, *is_reverse);
                (found.matches, found.before) = (part.end - part.start, part.start);
                let count = (found.matches.saturating_sub(*skip)).min(*members_max);
                let part = if *is_reverse {
                    found.before = self.len() - part.end;
                    let end = part.end.saturating_sub(*skip);
                    end - count..end
                } else {
                    let start = part.start + skip.min(&found.matches);
                    start..start + count
                };
                found.members = self.slice(part, *is_reverse).into_iter().map(Some).take_while(&mut takes).collect();
            }
        }
        found
    }

    /// Returns the range of positions that a span covers in a sorted set or list.
    fn positions_of(&self, span: &Span<'_>, is_reverse: bool) -> Range<u64> {
        let length = self.len();
        let part = match span {
            &Span::Positions(first, last) => {
                let position = |at: i64| if at < 0 { length.saturating_add_signed(at) } else { at as u64 };
                let is_before = last < 0 && last.unsigned_abs() > length;
                let (first, after) =
                    (position(first), if is_before { 0 } else { position(last).saturating_add(1).min(length) });
                if is_reverse { length - after..length.saturating_sub(first) } else { first..after }
            }
            Span::Scores(min, max) => {
                let edge = |bound: &Bound<[u8; 8]>, is_max: bool, open: u64| match bound {
                    Bound::Open => open,
                    Bound::Included(score) | Bound::Excluded(score) => {
                        let (score, is_in) = (u64::from_be_bytes(*score), matches!(bound, Bound::Included(_)));
                        let after = if is_in == is_max { score.checked_add(1) } else { Some(score) };
                        after.map_or(length, |score| self.ordered.rank((score, &[][..])))
                    }
                };
                edge(min, false, 0)..edge(max, true, length)
            }
            Span::Names(min, max) => {
                let score_at = |at| self.ordered.from(at).next().map_or(0, |entry| entry.key().0);
                let score = score_at(0);
                if score != score_at(length.saturating_sub(1)) {
                    return self.between(min, max);
                }
                let edge = |bound: &Bound<&[u8]>, is_max: bool, open: u64| match bound {
                    Bound::Open => open,
                    Bound::Included(name) | Bound::Excluded(name) => {
                        let (rank, is_in) = (self.ordered.rank((score, *name)), matches!(bound, Bound::Included(_)));
                        let is_there = self.ordered.get((score, *name)).is_some();
                        rank + u64::from(is_there && is_in == is_max)
                    }
                };
                edge(min, false, 0)..edge(max, true, length)
            }
            Span::Member(name) => {
                let member = self.get(name).map(|value| Member { name, value });
                let at = member.and_then(by_score).map(|member| self.ordered.rank(member.key()));
                at.map_or(0..0, |at| at..at + 1)
            }
        };
        part.start.min(length)..part.end.max(part.start).min(length)
    }

    /// Returns the positions of a range of names in a sorted set whose scores differ, so that its names are not in
    /// order.
    ///
    /// As Redis does for small sets, it scans in score order. The range starts at the first name that is not below
    /// `min`, and ends before the next name above `max`.
    fn between(&self, min: &Bound<&[u8]>, max: &Bound<&[u8]>) -> Range<u64> {
        let is_below = |name: &[u8]| match min {
            Bound::Open => false,
            Bound::Included(min) => name < *min,
            Bound::Excluded(min) => name <= *min,
        };
        let is_above = |name: &[u8]| match max {
            Bound::Open => false,
            Bound::Included(max) => name > *max,
            Bound::Excluded(max) => name >= *max,
        };
        let names = |from| self.ordered.from(from).map(|entry| entry.member.name);
        let start = names(0).take_while(|name| is_below(name)).count() as u64;
        start..start + names(start).take_while(|name| !is_above(name)).count() as u64
    }

    /// Returns the members at these positions of a sorted set or list.
    fn slice(&self, part: Range<u64>, is_reverse: bool) -> Vec<Member<'_>> {
        let walk = self.ordered.from(part.start).take((part.end - part.start) as usize);
        let is_list = self.is_list();
        let members =
            walk.map(|Entry { order, member }| if is_list { member } else { Member { value: order, ..member } });
        let mut members: Vec<_> = members.collect();
        if is_reverse {
            members.reverse();
        }
        members
    }
}
