//! The deadlines of a hash's fields.
//!
//! A hash needs no second order for its members, so it keeps its deadlines in the tree that a sorted set uses for scores.
//! Each deadline has two entries there. One is ordered by time, to find the fields that are due. The other follows all of
//! those and is ordered by name, to find the deadline of a field.
//!
//! A structure has no clock. It returns a field that is due until its owner removes that field.

use std::collections::HashSet;

use super::{
    Edited, Structure,
    tree::{Entry, Key, Tree},
};
use crate::{
    members::{DEADLINES_MARK, Deadline, Member, place},
    value::Kind,
    wire::Edit,
};

/// The flag in `Structure::size` that marks a hash with deadlines.
pub(super) const HAS_DEADLINES: u64 = 1 << 63;
/// The lowest sort key of the entries that are ordered by name.
const BY_NAME: u64 = Deadline::MAX_MS + 1;

/// The name of a field with its new deadline as a Unix time in milliseconds, or with `None` to remove its deadline.
pub type DeadlineChange<'a> = (&'a [u8], Option<u64>);

fn by_name(name: &[u8]) -> Key<'_> {
    (BY_NAME | place(name), name)
}

/// Returns the bytes that a field's deadline adds to the encoded hash.
fn encoded_bytes(name: &[u8]) -> u64 {
    Member { name, value: &[0; 8] }.bytes() as u64
}

impl Structure {
    /// Returns whether this is a hash in which some field has a deadline.
    #[inline]
    pub const fn has_deadlines(&self) -> bool {
        self.size & HAS_DEADLINES != 0
    }

    /// Returns the Unix time in milliseconds at which a field expires, if it has a deadline.
    pub fn deadline(&self, name: &[u8]) -> Option<u64> {
        let value = self.has_deadlines().then(|| self.ordered.get(by_name(name)))??;
        value.try_into().ok().map(u64::from_be_bytes)
    }

    /// Returns the earliest deadline.
    pub fn next_deadline(&self) -> Option<u64> {
        self.ordered.first().filter(|_| self.has_deadlines()).map(|(at_ms, _)| at_ms)
    }

    /// Returns all deadlines, the earliest first.
    pub fn deadlines(&self) -> impl Iterator<Item = Deadline<'_>> {
        let keys = self.has_deadlines().then(|| self.ordered.from(0)).into_iter().flatten().map(|entry| entry.key());
        keys.take_while(|(order, _)| *order < BY_NAME).map(|(at_ms, name)| Deadline { name, at_ms })
    }

    /// Returns the number of fields that have expired at the Unix time `now_ms`, in logarithmic time.
    pub fn due_count(&self, now_ms: u64) -> u64 {
        match self.next_deadline() {
            Some(next_ms) if next_ms <= now_ms => self.ordered.rank((now_ms.min(Deadline::MAX_MS) + 1, &[][..])),
            _ => 0,
        }
    }

    /// Returns the edit that removes the fields that have expired at the Unix time `now_ms`. If there are more than
    /// `fields_max`, it removes the earliest ones.
    pub fn removal_of_due(&self, now_ms: u64, fields_max: usize) -> Edit<'_> {
        let due = self.deadlines().take_while(|deadline| deadline.at_ms <= now_ms).take(fields_max);
        Edit { remove: due.map(|deadline| deadline.name).collect(), ..Edit::new(Kind::Hash) }
    }

    /// Applies an edit, and then changes the deadlines of fields. Fields that do not exist are skipped, and so is every
    /// member of a structure that is not a hash.
    pub fn edit_with_deadlines(&mut self, edit: &Edit<'_>, deadlines: &[DeadlineChange<'_>]) -> Edited {
        let mut edited = self.edit(edit);
        for &(name, at_ms) in deadlines.iter().filter(|_| edit.kind == Kind::Hash) {
            let had_deadline = self.clear_deadline(name);
            let at_ms = at_ms.filter(|_| self.get(name).is_some());
            at_ms.into_iter().for_each(|at_ms| self.add_deadline(name, at_ms.min(Deadline::MAX_MS)));
            edited.changed += u32::from(had_deadline || at_ms.is_some());
        }
        edited
    }

    /// Applies an edit to a hash with deadlines.
    pub(super) fn edit_expiring(&mut self, edit: &Edit<'_>) -> Edited {
        let only_loses_deadline =
            |member: &&Member<'_>| self.deadline(member.name).is_some() && self.get(member.name) == Some(member.value);
        let persisted = edit.put.iter().filter(only_loses_deadline).count() as u32;
        let names = edit.remove.iter().copied().chain(edit.put.iter().map(|member| member.name));
        let edited = if self.is_cheaper_to_rebuild(edit) {
            let (former, names) = (self.clone(), names.collect::<HashSet<_>>());
            (self.ordered, self.size) = (Tree::default(), self.members().map(|member| member.bytes() as u64).sum());
            let edited = self.rebuild(edit);
            self.index_deadlines(former.deadlines().filter(|deadline| !names.contains(deadline.name)).collect());
            edited
        } else {
            names.for_each(|name| _ = self.clear_deadline(name));
            self.edit_each(edit)
        };
        Edited { changed: edited.changed + persisted, ..edited }
    }

    /// Gives deadlines to a hash that has none, in one pass. Those of missing fields are skipped.
    pub(super) fn index_deadlines(&mut self, deadlines: Vec<Deadline<'_>>) {
        if deadlines.is_empty() {
            return;
        }
        let mut placed: Vec<_> = deadlines.into_iter().map(|one| ((place(one.name), one.name), one.at_ms)).collect();
        placed.sort_unstable();
        // The members are in the same order, so one walk finds out which of the fields exist.
        let mut fields = self.members.from(0).map(|entry| entry.key()).peekable();
        placed.retain(|(key, _)| {
            while fields.next_if(|field| field < key).is_some() {}
            fields.next_if_eq(key).is_some()
        });
        if placed.is_empty() {
            return;
        }
        let time = |at_ms: u64| at_ms.min(Deadline::MAX_MS).to_be_bytes();
        let named: Vec<_> =
            placed.iter().map(|&((place, name), at_ms)| (time(at_ms), name, (BY_NAME | place).to_be_bytes())).collect();
        let mut timed: Vec<_> = named.iter().collect();
        timed.sort_unstable();
        let timed = timed.into_iter().map(|(order, name, _)| Entry { order, member: Member { name, value: &[] } });
        let named = named.iter().map(|(value, name, order)| Entry { order, member: Member { name, value } });
        self.ordered = Tree::of(timed.chain(named));
        let bytes: u64 = placed.iter().map(|((_, name), _)| encoded_bytes(name)).sum();
        self.size += HAS_DEADLINES + DEADLINES_MARK.len() as u64 + bytes;
    }

    /// Gives a deadline to a field that has none.
    fn add_deadline(&mut self, name: &[u8], at_ms: u64) {
        if !self.has_deadlines() {
            self.size += HAS_DEADLINES + DEADLINES_MARK.len() as u64;
        }
        self.size += encoded_bytes(name);
        let time = at_ms.to_be_bytes();
        self.ordered.put(Entry { order: &time, member: Member { name, value: &[] } });
        self.ordered.put(Entry { order: &by_name(name).0.to_be_bytes(), member: Member { name, value: &time } });
    }

    /// Removes a field's deadline, and returns whether it had one.
    fn clear_deadline(&mut self, name: &[u8]) -> bool {
        let Some(at_ms) = self.deadline(name) else { return false };
        self.ordered.remove((at_ms, name));
        self.ordered.remove(by_name(name));
        self.size -= encoded_bytes(name);
        if self.ordered.len() == 0 {
            self.size -= HAS_DEADLINES + DEADLINES_MARK.len() as u64;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{collection::vec, option, prelude::*};

    use super::*;
    use crate::{
        members::members,
        structure::{Contents, ContentsRef},
    };

    proptest! {
        #[test]
        fn deadlines_follow_their_fields_through_edits_and_the_encoding(
            steps in vec((vec((0..150_u8, option::of(0..2_u8)), 0..120), vec((0..150_u8, option::of(1..50_u64)), 0..90)), 1..6),
            now_ms in 0..50_u64,
        ) {
            let names: Vec<_> = (0..150).map(|name| [name; 20]).collect();
            let (mut contents, mut model) = (Contents::Packed(Vec::new()), BTreeMap::new());
            for (changes, deadlines) in steps {
                let mut edit = Edit::new(Kind::Hash);
                for (name, value) in changes {
                    let name = &names[usize::from(name)][..];
                    match value {
                        Some(value) => edit.put.push(Member { name, value: &names[usize::from(value)] }),
                        None => edit.remove.push(name),
                    }
                }
                edit.remove.iter().for_each(|name| _ = model.remove(name));
                model.extend(edit.put.iter().map(|member| (member.name, None)));
                let deadlines: Vec<_> = deadlines.into_iter().map(|(name, at)| (&names[usize::from(name)][..], at)).collect();
                deadlines.iter().for_each(|(name, at_ms)| _ = model.entry(name).and_modify(|known| *known = *at_ms));
                contents = contents.as_ref().edited_with_deadlines(&edit, &deadlines).0;

                let value = contents.as_ref().value();
                prop_assert_eq!(value.len() as u64, contents.as_ref().size());
                prop_assert_eq!(members(&value).flatten().count(), model.len());
                let read = Structure::read(Kind::Hash, &value).unwrap_or_default();
                prop_assert_eq!((read.value(), read.size()), (value.clone(), value.len() as u64));
                let edited = if let ContentsRef::Tree(tree) = contents.as_ref() { tree } else { &read };
                for hash in [&read, edited] {
                    prop_assert!(names.iter().all(|name| hash.deadline(name) == model.get(&name[..]).copied().flatten()));
                    prop_assert_eq!(hash.next_deadline(), model.values().flatten().min().copied());
                    let due = model.values().flatten().filter(|at_ms| **at_ms <= now_ms).count();
                    prop_assert_eq!(hash.due_count(now_ms), due as u64);
                    prop_assert_eq!(hash.removal_of_due(now_ms, usize::MAX).remove.len(), due);
                }
            }
        }
    }

    #[test]
    fn storing_the_same_value_changes_a_field_that_has_a_deadline() {
        let edit = Edit { put: vec![Member { name: b"a", value: b"1" }], ..Edit::new(Kind::Hash) };
        let (expiring, _) = ContentsRef::EMPTY.edited_with_deadlines(&edit, &[(b"a", Some(5))]);
        let (lasting, edited) = expiring.as_ref().edited(&edit);
        assert_eq!(edited, Edited { changed: 1, ..Edited::default() });
        assert!(matches!(lasting, Contents::Packed(_)), "a small hash without deadlines is packed again");
    }

    #[test]
    fn only_a_hash_can_have_deadlines() {
        let value = [&b"\x01a\x00"[..], &DEADLINES_MARK, b"\x01a\x08\0\0\0\0\0\0\0\x07"].concat();
        assert_eq!(Structure::read(Kind::Hash, &value).unwrap().deadline(b"a"), Some(7));
        assert!(Structure::read(Kind::Set, &value).is_none());
        assert!(Structure::read(Kind::Hash, &value[..value.len() - 1]).is_none());
    }
}
