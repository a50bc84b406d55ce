//! The tag index of one space in one shard. It is updated with every write, so it is always exact. Its
//! collections grow in small steps, so no write waits for all tags or slots to be rehashed.

use std::collections::BTreeSet;

use super::{block::Block, split_map::SplitMap};

/// Maps each tag to the slots that carry it.
#[derive(Debug, Default)]
pub(crate) struct Tags {
    sets: SplitMap<Set>,
}

/// The slots of one tag. Many tags belong to a single item, so that case needs no allocation.
#[derive(Debug)]
#[expect(clippy::box_collection, reason = "keeps the entry of a tag at 16 bytes; most have one slot")]
enum Set {
    One(u32),
    Many(Box<BTreeSet<u32>>),
}

impl Tags {
    /// Adds a slot under the tags of its block.
    pub(crate) fn insert(&mut self, at: u32, block: &Block) {
        if !block.is_tagged() {
            return;
        }
        for tag in block.tags() {
            match self.sets.get_mut(tag) {
                Some(Set::Many(set)) => {
                    set.insert(at);
                }
                Some(set @ Set::One(_)) => {
                    let Set::One(first) = *set else { unreachable!("matched above") };
                    if first != at {
                        *set = Set::Many(Box::new(BTreeSet::from([first, at])));
                    }
                }
                None => {
                    self.sets.insert(tag.into(), Set::One(at));
                }
            }
        }
    }

    /// Removes a slot from the tags of its block.
    pub(crate) fn remove(&mut self, at: u32, block: &Block) {
        if !block.is_tagged() {
            return;
        }
        for tag in block.tags() {
            let is_empty = match self.sets.get_mut(tag) {
                Some(Set::Many(set)) => {
                    set.remove(&at);
                    set.is_empty()
                }
                Some(Set::One(first)) => *first == at,
                None => false,
            };
            if is_empty {
                self.sets.remove(tag);
            }
        }
    }

    /// Updates the index when a slot's block is replaced. Usually the tags are unchanged and nothing happens.
    pub(crate) fn replace(&mut self, at: u32, old: &Block, new: &Block) {
        if (old.is_tagged() || new.is_tagged()) && old.tag_bytes() != new.tag_bytes() {
            self.remove(at, old);
            self.insert(at, new);
        }
    }

    /// Iterates over the slots that carry a tag, in ascending order from the slot `from`.
    pub(crate) fn slots(&self, tag: &str, from: u32) -> impl Iterator<Item = u32> {
        let (one, many) = match self.sets.get(tag) {
            Some(Set::One(at)) => ((*at >= from).then_some(at), None),
            Some(Set::Many(set)) => (None, Some(set.range(from..))),
            None => (None, None),
        };
        one.into_iter().chain(many.into_iter().flatten()).copied()
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.sets.is_empty()
    }
}
