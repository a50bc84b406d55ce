//! Applies a large edit by rebuilding the structure in one pass over its members.

use super::{
    Edited, Structure, by_score, key,
    tree::{Entry, Key, Tree},
};
use crate::{members::Member, value::Kind, wire::Edit};

/// The minimum number of changes for a rebuild. Smaller edits change members one by one, so that the new structure
/// shares most of its memory with the old one.
const CHANGES_MIN: usize = 64;
/// The estimated cost of changing one member, expressed as the number of bytes that a rebuild processes in the same
/// time.
const BYTES_PER_CHANGE: usize = 256;

/// A member with its big-endian sort key in the tree.
type Placed<'a> = ([u8; 8], Member<'a>);

/// The removal or the new value of one member.
struct Change<'a> {
    key: Key<'a>,
    value: Option<&'a [u8]>,
}

impl Structure {
    pub(super) fn is_cheaper_to_rebuild(&self, edit: &Edit<'_>) -> bool {
        let changes = edit.remove.len() + edit.put.len();
        changes >= CHANGES_MIN && changes.saturating_mul(BYTES_PER_CHANGE) as u64 >= self.size()
    }

    /// Applies an edit by merging it with the existing members into a new tree. The result is the same as that of
    /// changing the members one by one.
    pub(super) fn rebuild(&mut self, edit: &Edit<'_>) -> Edited {
        let change = |name, value| Change { key: key(edit.kind == Kind::Sequence, name), value };
        let removals = edit.remove.iter().map(|name| change(*name, None));
        let mut changes: Vec<_> =
            removals.chain(edit.put.iter().map(|member| change(member.name, Some(member.value)))).collect();
        // The sort is stable, so the changes of one member stay in their order.
        changes.sort_by_key(|change| change.key);

        let (mut edited, mut merged) = (Edited::default(), Vec::with_capacity(self.len() as usize + edit.put.len()));
        let mut existing = self.values().from(0).peekable();
        for changes in changes.chunk_by(|one, other| one.key == other.key) {
            let key @ (order, name) = changes[0].key;
            while let Some(entry) = existing.next_if(|entry| entry.key() < key) {
                merged.push((*entry.order, entry.member));
            }
            let mut value = existing.next_if(|entry| entry.key() == key).map(|entry| entry.member.value);
            for change in changes {
                match (value, change.value) {
                    (None, Some(_)) => edited.added += 1,
                    (Some(_), None) => edited.removed += 1,
                    (before, after) => edited.changed += u32::from(before != after),
                }
                value = change.value;
            }
            merged.extend(value.map(|value| (order.to_be_bytes(), Member { name, value })));
        }
        if edited != Edited::default() {
            merged.extend(existing.map(|entry| (*entry.order, entry.member)));
            *self = Self::from_ordered(edit.kind, merged);
        }
        edited
    }

    fn from_ordered(kind: Kind, mut all: Vec<Placed<'_>>) -> Self {
        let size = all.iter().map(|(_, member)| member.bytes() as u64).sum();
        let members = Tree::of(all.iter().map(|(order, member)| Entry { order, member: *member }));
        if kind == Kind::Sequence {
            return Self { members: Tree::default(), ordered: members, size };
        }
        let mut ordered = Tree::default();
        if kind == Kind::SortedSet {
            all.sort_unstable_by_key(|(_, member)| (member.value, member.name));
            ordered = Tree::of(all.iter().filter_map(|(_, member)| by_score(*member)));
        }
        Self { members, ordered, size }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{
        members::Score,
        wire::{Pick, Span},
    };

    proptest! {
        #[test]
        fn rebuilding_has_the_result_of_single_changes(
            kind in prop::sample::select(vec![Kind::Hash, Kind::Set, Kind::SortedSet, Kind::Sequence]),
            edits in prop::collection::vec(prop::collection::vec((0..60_u64, prop::option::of(0..3_u8)), 0..80), 1..4),
        ) {
            let (mut bulk, mut single) = (Structure::default(), Structure::default());
            for changes in edits {
                let score = |score| Score::new(f64::from(score)).unwrap().to_bytes();
                let changes: Vec<_> = changes.iter().map(|(name, value)| (name.to_be_bytes(), value.map(score))).collect();
                let mut edit = Edit::new(kind);
                for (name, value) in &changes {
                    match value {
                        Some(value) => edit.put.push(Member { name, value: if kind == Kind::Set { &[] } else { value } }),
                        None => edit.remove.push(name),
                    }
                }
                prop_assert_eq!(bulk.rebuild(&edit), single.edit_each(&edit));
                prop_assert_eq!((bulk.value(), bulk.size()), (single.value(), single.size()));
                let ordered = Pick::Ordered { span: Span::Positions(0, -1), is_reverse: false, skip: 0, members_max: 99 };
                prop_assert_eq!(bulk.pick(&ordered, usize::MAX), single.pick(&ordered, usize::MAX));
            }
        }
    }

    #[test]
    fn only_an_edit_that_is_large_for_its_structure_rebuilds_it() {
        let names: Vec<_> = (0..20_000_u64).map(u64::to_be_bytes).collect();
        let add = |count| Edit {
            put: names[..count].iter().map(|name| Member { name, value: &[] }).collect(),
            ..Edit::new(Kind::Set)
        };
        let mut set = Structure::default();
        assert!(!set.is_cheaper_to_rebuild(&add(1)) && set.is_cheaper_to_rebuild(&add(100)));
        assert_eq!(set.edit(&add(20_000)).added, 20_000);
        assert!(!set.is_cheaper_to_rebuild(&add(100)) && set.is_cheaper_to_rebuild(&add(2_000)));
    }
}
