//! Moves a record to other addresses, for compaction.

use ringhold_model::structure::Relocator;

use super::{Block, Outside, StoredHead};

impl Block {
    /// Offers the record's allocations to `relocator`. A large structure takes several calls: `from` is 0 at first, and
    /// then the result of the previous call. A block that is shared stays, because a copy would free nothing.
    pub(crate) fn relocate(&mut self, from: u64, relocator: &mut impl Relocator) -> Option<u64> {
        let bytes = self.0.room();
        if from == 0 && relocator.should_move(self.address().addr(), bytes) && self.0.head_mut().is_some() {
            *self = if self.shared().is_some() { self.renewed() } else { self.copied() };
            relocator.note_moved(self.address().addr(), bytes);
        }
        let StoredHead::Outside(held) = self.0.head_mut()? else { return None };
        if from == 0 {
            relocator.visit(held);
        }
        let Outside::Tree(tree) = &mut held.1 else { return None };
        tree.relocate(from, relocator)
    }
}
