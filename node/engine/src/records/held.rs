//! Where the value of a record is: in memory, in a backend, or in both.

use ringhold_model::value::{Form, Stub, Tier};

use super::{
    block::Block,
    stub::{TIERS, read},
};

impl Block {
    /// The row that a backend has of the value, whether memory has it too or not.
    #[inline]
    pub fn stub(&self) -> Option<Stub> {
        if self.has_row() { read(self.stored()) } else { None }
    }

    /// The same where memory lacks the value.
    pub fn absent(&self) -> Option<Stub> {
        self.stub().filter(|_| self.value().is_empty())
    }

    #[inline]
    fn tier(&self) -> Option<Tier> {
        self.has_row().then(|| self.tier_of_row())
    }

    #[inline(never)]
    fn tier_of_row(&self) -> Tier {
        TIERS[usize::from(self.stored()[0])]
    }

    /// Whether the record is in two tiers, with its value or without.
    #[inline]
    pub fn is_in_tiers(&self) -> bool {
        self.tier().is_some_and(|tier| tier != Tier::Backend)
    }

    /// Whether its row is not written yet.
    #[inline]
    pub fn is_dirty(&self) -> bool {
        self.tier() == Some(Tier::Dirty)
    }

    /// Whether its value is in memory only until this node's disk has taken it.
    #[inline]
    pub(crate) fn is_passing(&self) -> bool {
        self.tier() == Some(Tier::Passing)
    }

    /// Whether only the backend has the value of a record in two tiers.
    #[inline]
    pub fn is_uncached(&self) -> bool {
        self.is_in_tiers() && self.value().is_empty()
    }

    /// Whether memory has it too.
    pub(crate) fn is_cached(&self) -> bool {
        self.is_in_tiers() && !self.value().is_empty()
    }

    /// The same record, now that another tier has the value.
    pub(crate) fn in_tier(&self, tier: Tier) -> Self {
        let stub = self.stub().map(|stub| Stub { tier, ..stub });
        self.with(Form { stub, is_sealed: self.is_sealed() }, self.value())
    }

    /// The same record without what memory has of its value.
    pub(crate) fn without_value(&self) -> Self {
        self.with(Form { stub: self.stub(), is_sealed: false }, &[])
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{Epoch, Version};

    use super::*;

    #[test]
    fn a_record_names_its_row_with_its_value_and_without() {
        for tier in TIERS {
            let stub = Stub { stamp: Version { epoch: Epoch(3), seq: 7 }, size: 1, tier };
            let (with, without) = (Block::any().with(stub.into(), b"1"), Block::any().with(stub.into(), b""));
            assert_eq!((with.stub(), without.stub()), (Some(stub), Some(stub)));
            assert_eq!((with.absent(), without.absent()), (None, Some(stub)));
            assert_eq!((with.value(), without.value()), (&b"1"[..], &b""[..]));
            let in_tiers = tier != Tier::Backend;
            assert_eq!((with.is_cached(), with.is_uncached()), (in_tiers, false));
            assert_eq!((without.is_cached(), without.is_uncached()), (false, in_tiers));
            assert_eq!(with.without_value().payload(), without.payload());
            assert!(with.in_tier(Tier::Dirty).is_dirty() && with.in_tier(Tier::Dirty).value() == b"1");
        }
    }
}
