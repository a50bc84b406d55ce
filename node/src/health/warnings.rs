//! Problems with a node's machine and settings that do not stop it from serving.

use ringhold_model::{config::Backend, key::DEFAULT_NAMESPACE};
use ringhold_raft::Handle;
use ringhold_rpc::tls::certificate_warnings;

use crate::options::{IgnoredSettings, MachineWarnings};

/// The warning callbacks that the embedding program provides.
#[derive(Clone)]
pub(crate) struct Warnings {
    pub(crate) machine: MachineWarnings,
    pub(crate) settings: IgnoredSettings,
}

impl Warnings {
    /// Returns all warnings that currently apply.
    pub(super) fn current(&self, control: &Handle) -> Vec<String> {
        let state = control.state();
        let (config, _) = state.config_of(state.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default(), Backend::Memory);
        let foreign = control.foreign_peers().into_iter().map(|address| {
            format!(
                "{address} in RINGHOLD_SEEDS or RINGHOLD_JOIN is ignored, because it belongs to another cluster than this node's data \
                 folder. To join that cluster, start this node with an empty data folder"
            )
        });
        let settings = self.ignored_settings(control).unwrap_or_default();
        [(self.machine)(config.max_memory), certificate_warnings(), settings, foreign.collect()].concat()
    }

    /// Waits until the node has joined its cluster, and logs the node's settings that the cluster's state overrides.
    pub(super) async fn log_ignored_settings(&self, control: &Handle) {
        let mut states = control.watch();
        loop {
            if let Some(warnings) = self.ignored_settings(control) {
                return warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
            }
            if states.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the warnings about ignored settings, or `None` until the node has applied its own start. Before that, it
    /// may still be replaying outdated configurations from its log.
    fn ignored_settings(&self, control: &Handle) -> Option<Vec<String>> {
        control.incarnation()?;
        Some((self.settings)(&control.state(), control.node_id()?))
    }
}
