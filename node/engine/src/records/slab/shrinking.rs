//! Frees the chunks of a slab that has far more slots than items, and moves the others, for compaction.

use ringhold_model::structure::Relocator;

use super::{CHUNK_SLOTS, Chunk, NIL, Slab};

/// A slab keeps one free slot for this many items, because their number varies.
const ITEMS_PER_SPARE_SLOT: usize = 64;

impl Slab {
    /// Returns the number of slots, in use or not.
    pub(crate) fn capacity(&self) -> usize {
        self.chunks.len() * CHUNK_SLOTS
    }

    /// Moves the items of the last chunk to other slots, and returns that chunk. Returns `None` if too few slots are
    /// free. All items must have blocks.
    ///
    /// `renumber` gets each item's old and new slot, and must update all references to it. Both slots then have the
    /// item's state and links, and the new one has its block.
    pub(crate) fn shrink(&mut self, mut renumber: impl FnMut(&mut Self, u32, u32)) -> Option<Chunk> {
        let kept = self.capacity().checked_sub(CHUNK_SLOTS)?;
        if kept < self.live + self.live / ITEMS_PER_SPARE_SLOT {
            return None;
        }
        let last = kept as u32..self.capacity() as u32;
        for at in last.clone() {
            if self.live(at).is_none() {
                self.take_free(at);
            }
        }
        for from in last {
            let Some(block) = self.get_mut(from).block.take() else { continue };
            let to = self.free;
            self.take_free(to);
            *self.get_mut(to) = self.get(from).clone();
            *self.links_mut(to) = *self.links(from);
            self.get_mut(to).block = Some(block);
            renumber(self, from, to);
        }
        self.chunks.pop()
    }

    /// Offers a slot's record to `relocator`, as `Block::relocate` does. A chunk is offered with its first slot.
    pub(crate) fn relocate(&mut self, at: u32, from: u64, relocator: &mut impl Relocator) -> Option<u64> {
        if from == 0 && (at as usize).is_multiple_of(CHUNK_SLOTS) {
            let chunk = &mut self.chunks[at as usize / CHUNK_SLOTS];
            relocator.visit(&mut chunk.slots);
            relocator.visit(&mut chunk.links);
        }
        self.get_mut(at).block.as_mut()?.relocate(from, relocator)
    }

    /// Removes a slot from the free list.
    fn take_free(&mut self, at: u32) {
        let (prev, next) = (self.list_prev(at), self.chain(at));
        if at == self.free {
            self.free = next;
            return;
        }
        self.set_chain(prev, next);
        if next != NIL {
            self.set_list_prev(next, prev);
        }
    }
}
