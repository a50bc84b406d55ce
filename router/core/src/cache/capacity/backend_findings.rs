//! Finds backends whose configuration their users probably take for that of another backend.
//!
//! The findings name no namespace, because the health report is public.

use std::collections::BTreeSet;

use ringhold_model::{
    NodeId,
    cluster::ClusterState,
    config::Backend,
    wire::{NodeStats, SpaceStats},
};

use crate::cache::Cache;

impl Cache {
    /// Returns the warnings and the notes about backends that hold items without encryption beside an encrypted one, or
    /// that have evicted items under other limits than the default backend's.
    #[doc(hidden)]
    pub fn backend_findings(&self, nodes: &[(NodeId, Option<NodeStats>)]) -> (Vec<String>, Vec<String>) {
        let view = self.dispatcher.view.load();
        let reports = || nodes.iter().filter_map(|(_, stats)| stats.as_ref());
        let stores = reports().flat_map(|stats| &stats.backends).map(|store| store.backend);
        let configured: BTreeSet<Backend> = stores.chain([Backend::Memory]).collect();
        let (mut warnings, mut notes) = (BTreeSet::new(), BTreeSet::new());
        let spaces = reports().flat_map(|stats| &stats.spaces);
        for space in spaces.filter(|space| view.state.namespaces.contains_key(&space.namespace)) {
            // Encrypting only what leaves the nodes' memory is a common choice.
            let findings = if space.backend == Backend::Memory { &mut notes } else { &mut warnings };
            findings.extend(unencrypted(&view.state, space, &configured));
            notes.extend(other_limits(&view.state, space, view.default_backend()));
        }
        (warnings.into_iter().collect(), notes.into_iter().collect())
    }
}

fn unencrypted(state: &ClusterState, space: &SpaceStats, configured: &BTreeSet<Backend>) -> Option<String> {
    let is_encrypted = |backend: Backend| state.config_of(space.namespace, backend).0.encryption_enabled;
    let backend = Some(space.backend).filter(|backend| space.items > 0 && !is_encrypted(*backend))?;
    let other = configured.iter().find(|other| is_encrypted(**other))?;
    Some(format!(
        "backend {backend} holds unencrypted items of a namespace that encrypts those in {other}. To encrypt its new values, run \
         `ringhold config set encryption_enabled=true --backend {backend}`, with -n for a namespace that has its own setting. \
         Existing items stay unencrypted until they are written again"
    ))
}

fn other_limits(state: &ClusterState, space: &SpaceStats, default: Backend) -> Option<String> {
    let backend = Some(space.backend).filter(|_| space.evictions > 0)?;
    let [own, usual] = [backend, default].map(|backend| state.config_of(space.namespace, backend).0);
    ((own.max_items, own.max_memory) != (usual.max_items, usual.max_memory)).then(|| {
        format!(
            "backend {backend} has evicted items under its own max_items and max_memory, which differ from those of the default \
             backend {default}. To change one, run `ringhold config set max_items=NUMBER --backend {backend}`"
        )
    })
}
