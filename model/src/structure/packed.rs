//! The two forms in which a node stores a structure.
//!
//! A small hash or set is *packed*: its members are stored contiguously, in scan order, inside the record's own
//! allocation. Any other structure is a tree, which needs three more allocations that would outweigh a few short
//! members. A hash with deadlines is always a tree.

use super::{DeadlineChange, Edited, Structure};
use crate::{
    members::{self, Member, place},
    value::Kind,
    wire::{Edit, Found, Pick},
};

/// The maximum size of a packed structure, in bytes. It is small because every change copies the whole structure and
/// every lookup scans it.
const PACKED_BYTES_MAX: usize = 512;
/// The maximum number of member changes in an edit that is applied directly to the packed bytes. For a larger edit, the
/// members are unpacked into a tree, edited, and packed again if they still fit.
const CHANGES_MAX: usize = 16;

/// The members of a stored structure, either packed into one byte string or in a tree.
#[derive(Clone, Debug)]
pub enum Contents {
    /// The members of a small hash or set, encoded as [`members::append`] does and ordered as in a tree.
    Packed(Vec<u8>),
    /// A sorted set, a list, a hash with deadlines, or a hash or set that is too large to pack.
    Tree(Structure),
}

/// Borrowed [`Contents`].
#[derive(Clone, Copy, Debug)]
pub enum ContentsRef<'a> {
    /// The bytes of [`Contents::Packed`].
    Packed(&'a [u8]),
    /// The structure of [`Contents::Tree`].
    Tree(&'a Structure),
}

const fn can_pack(kind: Kind, size: u64) -> bool {
    matches!(kind, Kind::Hash | Kind::Set) && size <= PACKED_BYTES_MAX as u64
}

impl Contents {
    /// Packs the structure if it is a small hash or set. The choice depends only on the members, so all replicas make
    /// the same one.
    fn new(kind: Kind, structure: Structure) -> Self {
        let is_packed = can_pack(kind, structure.size()) && !structure.has_deadlines();
        if is_packed { Self::Packed(structure.value()) } else { Self::Tree(structure) }
    }

    /// Decodes a whole structure, as [`Structure::read`] does.
    pub fn read(kind: Kind, value: &[u8]) -> Option<Self> {
        Some(Self::new(kind, Structure::read(kind, value)?))
    }

    /// Borrows the members.
    #[inline]
    pub fn as_ref(&self) -> ContentsRef<'_> {
        match self {
            Self::Packed(bytes) => ContentsRef::Packed(bytes),
            Self::Tree(structure) => ContentsRef::Tree(structure),
        }
    }
}

impl<'a> ContentsRef<'a> {
    /// An empty structure, which is valid for any kind.
    pub const EMPTY: Self = Self::Packed(&[]);

    /// Returns all members, in the order of [`Structure::members`].
    pub fn members(self) -> impl Iterator<Item = Member<'a>> {
        let (packed, tree) = match self {
            Self::Packed(bytes) => (bytes, None),
            Self::Tree(structure) => (&[][..], Some(structure.members())),
        };
        unpack(packed).chain(tree.into_iter().flatten())
    }

    /// Encodes all members as one value.
    pub fn value(self) -> Vec<u8> {
        match self {
            Self::Packed(bytes) => bytes.to_vec(),
            Self::Tree(structure) => structure.value(),
        }
    }

    /// Returns the encoded size, in bytes.
    #[inline]
    pub const fn size(self) -> u64 {
        match self {
            Self::Packed(bytes) => bytes.len() as u64,
            Self::Tree(structure) => structure.size(),
        }
    }

    /// Returns the number of members.
    pub fn len(self) -> u64 {
        match self {
            Self::Packed(bytes) => unpack(bytes).count() as u64,
            Self::Tree(structure) => structure.len(),
        }
    }

    /// Returns whether there are no members.
    #[inline]
    pub const fn is_empty(self) -> bool {
        self.size() == 0
    }

    /// Returns the value of the member with this name.
    pub fn get(self, name: &[u8]) -> Option<&'a [u8]> {
        match self {
            Self::Packed(bytes) => unpack(bytes).find(|member| member.name == name).map(|member| member.value),
            Self::Tree(structure) => structure.get(name),
        }
    }

    /// Reads members, as [`Structure::pick`] does.
    pub fn pick(self, pick: &Pick<'a>, bytes_max: usize) -> Found<'a> {
        let bytes = match self {
            Self::Packed(bytes) => bytes,
            Self::Tree(structure) => return structure.pick(pick, bytes_max),
        };
        let length = self.len();
        let (mut found, takes) = (Found { length, ..Found::default() }, super::within_byte_limit(bytes_max));
        match *pick {
            Pick::Count | Pick::Nothing | Pick::Ordered { .. } => {}
            Pick::Named(ref names) => {
                let named = |name: &&'a [u8]| self.get(name).map(|value| Member { name, value });
                found.members = names.iter().map(named).take_while(takes).collect();
            }
            Pick::At(ref positions) => {
                let at = |at: &u64| unpack(bytes).nth((at % length.max(1)) as usize);
                found.members = positions.iter().map(at).take_while(takes).collect();
            }
            Pick::From { place: 0, members_max } if members_max >= length && bytes_max >= bytes.len() => {
                found.members.reserve_exact(length as usize);
                found.members.extend(unpack(bytes).map(Some));
            }
            Pick::From { place: from, members_max } => {
                let placed = unpack(bytes).map(|member| (place(member.name), member));
                super::take_page(&mut found, placed.skip_while(|(place, _)| *place < from), members_max, bytes_max);
            }
        }
        found
    }

    /// Returns the members after an edit. The edit's kind must be that of the structure, and its members must be
    /// [valid](Kind::takes) for that kind.
    pub fn edited(self, edit: &Edit<'_>) -> (Contents, Edited) {
        let mut structure = match self {
            Self::Packed(bytes) => match edit_packed(bytes, edit) {
                Some((bytes, edited)) => return (Contents::Packed(bytes), edited),
                None => Structure::read(edit.kind, bytes).unwrap_or_default(),
            },
            Self::Tree(structure) => structure.clone(),
        };
        let edited = structure.edit(edit);
        (Contents::new(edit.kind, structure), edited)
    }

    /// Like [`ContentsRef::edited`], and then changes deadlines as [`Structure::edit_with_deadlines`] does.
    #[inline]
    pub fn edited_with_deadlines(self, edit: &Edit<'_>, deadlines: &[DeadlineChange<'_>]) -> (Contents, Edited) {
        let mut structure = match self {
            _ if deadlines.is_empty() => return self.edited(edit),
            Self::Packed(bytes) => Structure::read(edit.kind, bytes).unwrap_or_default(),
            Self::Tree(structure) => structure.clone(),
        };
        let edited = structure.edit_with_deadlines(edit, deadlines);
        (Contents::new(edit.kind, structure), edited)
    }
}

fn unpack(mut bytes: &[u8]) -> impl Iterator<Item = Member<'_>> {
    std::iter::from_fn(move || members::next(&mut bytes))
}

/// Applies an edit directly to packed members. Returns `None` if the edit is large or its result cannot be packed.
fn edit_packed(bytes: &[u8], edit: &Edit<'_>) -> Option<(Vec<u8>, Edited)> {
    if edit.remove.len() + edit.put.len() > CHANGES_MAX || !can_pack(edit.kind, 0) {
        return None;
    }
    let (mut all, mut edited) = (Vec::with_capacity(2 * CHANGES_MAX), Edited::default());
    all.extend(unpack(bytes));
    let before = all.len();
    all.retain(|member| !edit.remove.contains(&member.name));
    edited.removed = (before - all.len()) as u32;
    for member in &edit.put {
        if let Some(former) = all.iter_mut().find(|former| former.name == member.name) {
            edited.changed += u32::from(former.value != member.value);
            *former = *member;
        } else {
            let key = (place(member.name), member.name);
            all.insert(all.partition_point(|other| (place(other.name), other.name) < key), *member);
            edited.added += 1;
        }
    }
    let size: usize = all.iter().map(Member::bytes).sum();
    can_pack(edit.kind, size as u64).then(|| {
        let mut packed = Vec::with_capacity(size);
        all.into_iter().for_each(|member| members::append(&mut packed, member));
        (packed, edited)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn both_forms_behave_like_a_tree(
            kind in prop::sample::select(vec![Kind::Hash, Kind::Set]),
            edits in prop::collection::vec(prop::collection::vec((0..24_u8, prop::option::of(0..90_usize)), 0..20), 1..12),
            (from, members_max, bytes_max) in (0..24_u8, 0..30_u64, 0..700_usize),
        ) {
            let names: Vec<Vec<u8>> = (0..24).map(|name| vec![name; usize::from(name) * 3]).collect();
            let (mut contents, mut tree) = (Contents::Packed(Vec::new()), Structure::default());
            for changes in edits {
                let mut edit = Edit::new(kind);
                for (name, length) in changes {
                    let name = &names[usize::from(name)];
                    match length.map(|length| if kind == Kind::Set { 0 } else { length }) {
                        Some(length) => edit.put.push(Member { name, value: &[7; 90][..length] }),
                        None => edit.remove.push(name),
                    }
                }
                let edited;
                (contents, edited) = contents.as_ref().edited(&edit);
                prop_assert_eq!(edited, tree.edit(&edit));
                let contents = contents.as_ref();
                prop_assert_eq!(matches!(contents, ContentsRef::Packed(_)), tree.size() <= PACKED_BYTES_MAX as u64);
                prop_assert_eq!((contents.value(), contents.len()), (tree.value(), tree.len()));
                for pick in [
                    Pick::Named(names.iter().map(Vec::as_slice).collect()),
                    Pick::At(vec![0, members_max, u64::MAX]),
                    Pick::From { place: 0, members_max },
                    Pick::From { place: place(&names[usize::from(from)]), members_max },
                ] {
                    prop_assert_eq!(contents.pick(&pick, bytes_max), tree.pick(&pick, bytes_max));
                }
            }
        }
    }
}
