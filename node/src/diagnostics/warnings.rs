//! Problems with a node's machine and settings that do not stop it from serving.

use ringhold_model::{cluster::ClusterState, config::Backend, key::DEFAULT_NAMESPACE};
use ringhold_rpc::tls::certificate_warnings;

use crate::{
    base::Base,
    options::{IgnoredSettings, MachineWarnings},
    persist,
};

/// The warning callbacks that the embedding program provides.
#[derive(Clone)]
pub(crate) struct Warnings {
    pub(crate) machine: MachineWarnings,
    pub(crate) settings: IgnoredSettings,
    /// The folder in which the node will save its ranges, if it does.
    pub(crate) saved: Option<persist::Folder>,
}

impl Warnings {
    /// Returns all warnings that currently apply.
    pub(crate) fn current(&self, base: &Base) -> Vec<String> {
        let control = &base.control;
        let foreign = control.foreign_peers().into_iter().map(|address| {
            format!(
                "{address} in RINGHOLD_SEEDS or RINGHOLD_JOIN is ignored, because it belongs to another cluster than this node's data \
                 folder. To join that cluster, start this node with an empty data folder"
            )
        });
        let settings = self.about_settings(base).unwrap_or_default();
        [(self.machine)(max_memory(&control.state())), certificate_warnings(), settings, foreign.collect()].concat()
    }

    /// Waits until the node has joined its cluster, and logs the warnings about its settings and its machine.
    pub(crate) async fn log_at_start(&self, base: &Base) {
        let mut states = base.control.watch();
        loop {
            if let Some(warnings) = self.about_settings(base) {
                let machine = (self.machine)(max_memory(&base.control.state()));
                return machine.iter().chain(&warnings).for_each(|warning| tracing::warn!("{warning}"));
            }
            if states.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the warnings about ignored settings and about the disk space for saving, or `None` until the node has
    /// applied its own start. Before that, it may still be replaying outdated configurations from its log.
    fn about_settings(&self, base: &Base) -> Option<Vec<String>> {
        base.control.incarnation()?;
        let state = base.control.state();
        let mut warnings = (self.settings)(&state, base.control.node_id()?);
        let bytes = max_memory(&state).max(base.engine().map_or(0, |engine| engine.held().1));
        warnings.extend(self.saved.as_ref().and_then(|saved| saved.space_warning(bytes)));
        Some(warnings)
    }
}

/// Returns a node's memory limit for items, in bytes. 0 means no limit.
fn max_memory(state: &ClusterState) -> u64 {
    state.config_of(state.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default(), Backend::Memory).0.max_memory
}
