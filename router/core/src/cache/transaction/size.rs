//! Rejects a transaction that can never fit, before it has evicted anything.
//!
//! Owners evict to make room for each write as it is staged. Once an attempt is large compared with a node's limits,
//! its writes therefore stay in the router's buffer until the commit. Their sizes are then known, and are compared with
//! the limits before any is staged.

use std::collections::BTreeMap;

use ringhold_model::{
    NamespaceId,
    config::Backend,
    key::DEFAULT_NAMESPACE,
    wire::{Allotted, Fault, Step},
};

use super::{Abort, ISOLATED_KEYS_MAX, KeyIndex, Transaction};
use crate::cache::{Capacity, Failure, Footprint, Limit, LimitScope};

/// An attempt counts as large if it may write more than 1/64 of a limit.
const LARGE_DIVISOR: u64 = 64;

impl Transaction<'_> {
    /// Returns whether the transaction is large compared with a node's limits: `bytes` compared with `max_memory`, or
    /// its number of keys compared with `max_items`.
    pub(super) fn is_large(&self, bytes: usize) -> bool {
        let view = self.cache.dispatcher.view.load();
        let is_large_for = |namespace: NamespaceId| {
            let config = view.state.config_of(namespace, Backend::Memory).0;
            let may_lack_items = (1..ISOLATED_KEYS_MAX as u64).contains(&config.max_items);
            (config.max_memory != 0 && bytes as u64 > config.max_memory / LARGE_DIVISOR)
                || (may_lack_items && self.keys.all.len() as u64 > (config.max_items / LARGE_DIVISOR).max(2))
        };
        // Check the default namespace too, because its limits apply to the whole node.
        let mut namespaces =
            self.keys.namespaces.iter().filter_map(|it| it.id).chain(view.namespace(DEFAULT_NAMESPACE));
        self.is_write && namespaces.any(is_large_for)
    }

    /// Fails if the items that these steps store would not fit at their primaries even if those were empty. Replicas
    /// are not checked, because they accept every write that their primaries have accepted.
    pub(super) fn check_fit(&self, steps: &[(KeyIndex, Step<'_>)]) -> Result<(), Abort> {
        let view = self.cache.dispatcher.view.load_full();
        for (at, namespace) in self.keys.namespaces.iter().enumerate() {
            let Some(id) = namespace.id else { continue };
            let mut capacity = Capacity::of_empty_nodes(view.clone(), id);
            let mut footprints = BTreeMap::new();
            for (key, step) in steps.iter().filter(|(key, _)| self.keys.get(*key).namespace == at) {
                match step {
                    Step::Set(record) => {
                        _ = footprints.insert(*key, capacity.footprint(&self.keys.get(*key).text, record))
                    }
                    Step::Edit(edit) if !edit.put.is_empty() => {
                        let bytes = edit.put.iter().map(|member| (member.name.len() + member.value.len()) as u64).sum();
                        footprints.insert(*key, Footprint::of_members(bytes));
                    }
                    Step::Edit(_) | Step::Delete(_) | Step::Run(_) => _ = footprints.remove(key),
                    _ => {}
                }
            }
            footprints
                .into_iter()
                .for_each(|(key, footprint)| capacity.charge_primary(&self.keys.get(key).text, footprint));
            let mut limits = capacity.limits().iter().filter(|limit| limit.counts_items || !capacity.is_compressed());
            if let Some(fault) = limits.find_map(refusal) {
                return Err(Abort::Failed(Failure::refused(fault)));
            }
        }
        Ok(())
    }
}

fn refusal(limit: &Limit) -> Option<Fault> {
    let what = if limit.counts_items { Allotted::Items } else { Allotted::Memory };
    match limit.scope {
        LimitScope::Quota => (limit.needed > limit.usable).then_some(Fault::OverQuota(what)),
        LimitScope::Node | LimitScope::Namespace => (limit.needed > limit.setting)
            .then_some(Fault::TransactionTooLarge { what, needed: limit.needed, max: limit.setting }),
    }
}
