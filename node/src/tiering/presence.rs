//! Decides which backends a removal that names none has to reach.
//!
//! Only this node's memory is read, so a backend that is down delays nothing. The answers err on the side of yes: besides
//! the indexed items, they cover every row from which a restart or an index rebuild could restore one.

use ringhold_engine::{Engine, RecordLocation};
use ringhold_model::{NamespaceId, config::Backend};

use super::{
    Tiering,
    index_rebuild::{self, Index},
};

impl Tiering {
    /// Returns whether a removal from a space can have an effect in the ranges that this node leads.
    pub(crate) fn may_have_items(&self, engine: &Engine, namespace: NamespaceId, backend: Backend) -> bool {
        (backend == Backend::Memory && engine.has_records(namespace, backend))
            || engine.has_used(namespace, backend)
            || (self.may_lack_stubs(backend) && !index_rebuild::is_complete(self, backend))
    }

    /// Returns whether [`Tiering::may_have_key`] can be true for any key of a space. It is cheap enough for every request.
    pub(crate) fn may_have_keys(&self, engine: &Engine, namespace: NamespaceId, backend: Backend) -> bool {
        backend == Backend::Memory
            || (self.stores.get(backend).is_some()
                && (engine.has_used(namespace, backend) || self.rebuilt_index(engine, backend).is_some()))
    }

    /// Returns whether a delete of a key can have an effect. This node must lead the key's range.
    pub(crate) fn may_have_key(&self, engine: &Engine, location: RecordLocation, key: &str) -> bool {
        engine.has_record_or_claim(location, key, self.base.clock.now())
            || engine.has_outdated_row(location)
            || self.rebuilt_index(engine, location.backend).is_some_and(|index| index.may_lack(location.hash))
            || self.may_have_untracked_row(engine, location)
    }

    /// Returns whether the row of a removed item may be left where this node does not see it: on a replica's disk, or among
    /// those that its deletion queue has lost. That could be any key, so it counts only while the store works.
    fn may_have_untracked_row(&self, engine: &Engine, location: RecordLocation) -> bool {
        let RecordLocation { namespace, backend, hash } = location;
        let store = self.stores.get(backend).filter(|_| engine.has_had_rows(namespace, backend));
        store.is_some_and(|store| {
            let is_possible = !store.is_shared()
                || engine.lost_rows(backend).is_some()
                || (store.setbacks.has_forgotten_rows() && store.stats().trouble.is_none())
                || self.follows_removal(engine, (namespace, backend), hash);
            is_possible && store.check_available().is_ok()
        })
    }

    /// Returns the index of a backend, unless it cannot lack any item.
    fn rebuilt_index<'a>(&'a self, engine: &'a Engine, backend: Backend) -> Option<Index<'a>> {
        Index::of(self, engine, backend).filter(|index| self.may_lack_stubs(backend) && !index.has_no_rows())
    }

    fn may_lack_stubs(&self, backend: Backend) -> bool {
        backend != Backend::Memory || self.stores.may_lack_items()
    }
}
