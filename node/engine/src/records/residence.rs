//! Queries on where a record's value is stored: in memory, in a backend, or in both.

use ringhold_model::value::{Form, Stub, Tier};

use super::{
    block::Block,
    stub::{TIERS, read},
};

impl Block {
    /// Returns the stub that refers to the record's row, whether or not the value is also in memory.
    #[inline]
    pub fn stub(&self) -> Option<Stub> {
        if self.has_row() { read(self.data_type(), self.stored()) } else { None }
    }

    /// Returns the stub only if the value is not in memory.
    pub fn absent(&self) -> Option<Stub> {
        self.stub().filter(|_| !self.has_value())
    }

    /// Whether the value or the members are in memory.
    #[inline]
    fn has_value(&self) -> bool {
        !self.value().is_empty() || self.structure().is_some()
    }

    #[inline]
    fn tier(&self) -> Option<Tier> {
        self.has_row().then(|| self.tier_of_row())
    }

    #[inline(never)]
    fn tier_of_row(&self) -> Tier {
        TIERS[usize::from(self.stored()[0])]
    }

    /// Whether the item is written through or behind, so that memory caches a value that a backend stores. The value
    /// need not be cached now.
    #[inline]
    pub fn is_in_tiers(&self) -> bool {
        self.tier().is_some_and(|tier| tier != Tier::Backend)
    }

    /// Whether the item is written behind and its backend does not have it yet.
    #[inline]
    pub fn is_dirty(&self) -> bool {
        self.tier() == Some(Tier::Dirty)
    }

    /// Whether the value is in memory only until it has been written to this node's disk.
    #[inline]
    pub(crate) fn is_passing(&self) -> bool {
        self.tier() == Some(Tier::Passing)
    }

    /// Whether this is a write-through or write-behind item whose value is only in the backend.
    #[inline]
    pub fn is_uncached(&self) -> bool {
        self.is_in_tiers() && !self.has_value()
    }

    /// Whether this is a write-through or write-behind item whose value is also in memory.
    pub(crate) fn is_cached(&self) -> bool {
        self.is_in_tiers() && self.has_value()
    }

    /// Returns a copy of the record whose stub names another tier.
    pub(crate) fn in_tier(&self, tier: Tier) -> Self {
        self.clone().with_stub(self.stub().map(|stub| Stub { tier, ..stub }))
    }

    /// Returns a copy of the record without its in-memory value.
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
            let stub = Stub { stamp: Version { epoch: Epoch(3), seq: 7 }, size: 1, tier, field_deadline_ms: 0 };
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
