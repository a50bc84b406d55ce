//! Moves a structure's allocations to other addresses, so that a node can empty the sparse pages of its allocator.

use super::Structure;

/// Decides which allocations move, and limits the work that is done at once.
pub trait Relocator {
    /// Returns whether the allocation of `bytes` that contains `address` should move.
    fn should_move(&mut self, address: usize, bytes: usize) -> bool;

    /// Records the new address of an allocation that has moved.
    fn note_moved(&mut self, address: usize, bytes: usize);

    /// Returns whether the work should pause.
    fn is_spent(&self) -> bool;

    /// Moves the contents of a box, if they should move.
    fn visit<T: ?Sized>(&mut self, boxed: &mut Box<T>)
    where
        Box<T>: Clone,
    {
        let bytes = size_of_val::<T>(boxed);
        if bytes > 0 && self.should_move((&raw const **boxed).addr(), bytes) {
            *boxed = Box::clone(boxed);
            self.note_moved((&raw const **boxed).addr(), bytes);
        }
    }
}

impl Structure {
    /// Offers the structure's allocations to `relocator`, starting at the position `from`, which is 0 at first. Returns
    /// the position at which to continue, or `None` at the end. Parts that a clone shares are skipped.
    pub fn relocate(&mut self, from: u64, relocator: &mut impl Relocator) -> Option<u64> {
        let members = self.members.len();
        let next = self.members.relocate(from, relocator);
        next.or_else(|| Some(members + self.ordered.relocate(from.saturating_sub(members), relocator)?))
    }
}
