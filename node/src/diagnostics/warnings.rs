//! Problems with a node's machine and settings that do not stop it from serving.

use std::sync::Arc;

use ringhold_model::{
    cluster::{ClusterState, NodeState},
    config::Backend,
    key::DEFAULT_NAMESPACE,
};
use ringhold_rpc::tls::{Tls, certificate_warnings, connection_warnings};

use super::{resident, volume::Volume};
use crate::{
    base::Base,
    memory::ProcessMemory,
    options::{IgnoredSettings, MachineWarnings},
    persist,
    stop_timeout::StopTimeout,
    tiering::Tiering,
};

/// The sources of a node's warnings and notes, which the embedding program provides.
#[derive(Clone)]
pub(crate) struct Warnings {
    pub(crate) machine: MachineWarnings,
    pub(crate) settings: IgnoredSettings,
    /// The folder in which the node will save its ranges, if it does.
    pub(crate) saved: Option<persist::Folder>,
    pub(crate) volume: Arc<Volume>,
    pub(crate) memory: Option<Arc<ProcessMemory>>,
    pub(crate) stop_timeout: Option<StopTimeout>,
    pub(crate) tls: Option<Arc<Tls>>,
    /// The notes that hold for as long as the node runs.
    pub(crate) fixed_notes: Vec<String>,
}

impl Warnings {
    /// Returns all warnings that currently apply.
    pub(crate) fn current(&self, base: &Base, tiering: &Tiering) -> Vec<String> {
        let control = &base.control;
        let foreign = control.foreign_peers().into_iter().map(|address| about_foreign_peer(base, &address));
        let settings = self.about_settings(base).unwrap_or_default();
        let mut machine = (self.machine)(max_memory(&control.state()));
        machine.extend(self.memory.as_deref().and_then(resident::warning));
        machine.extend(self.volume.warning());
        machine.extend(tiering.disk_warnings());
        machine.extend(base.overload.warnings());
        machine.extend(control.clock_warning());
        machine.extend(control.peer_warnings());
        machine.extend(control.standby_warning());
        machine.extend(control.probes().dns_warning());
        machine.extend(base.engine().and_then(super::accounting::accounting_warning));
        [machine, certificate_warnings(), self.about_tls(base), settings, foreign.collect()].concat()
    }

    /// Returns the warnings about this node's certificate, and about peers with which it cannot connect.
    fn about_tls(&self, base: &Base) -> Vec<String> {
        let mut failures = self.tls.as_deref().map(Tls::failed_checks).unwrap_or_default();
        // A node that is no member yet names these peers in its check `member`.
        if base.control.join_obstacle().is_none() {
            failures.extend(base.control.mismatched_peers());
        }
        self.tls.as_deref().and_then(Tls::warning).into_iter().chain(connection_warnings(&failures)).collect()
    }

    /// Returns the findings that may need no action.
    pub(crate) fn notes(&self, base: &Base) -> Vec<String> {
        let Some(engine) = base.engine() else { return self.fixed_notes.clone() };
        let resident = self.memory.as_deref().and_then(|memory| resident::note(memory, engine));
        let (bytes, fill_rate) =
            (engine.limits().1.max(engine.occupancy().1), base.control.state().settings.fill_bytes_per_s);
        let stop = self.stop_timeout.and_then(|timeout| timeout.note(bytes, self.saved.is_some(), fill_rate));
        resident.into_iter().chain(stop).chain(self.fixed_notes.iter().cloned()).collect()
    }

    /// Waits until the node has joined its cluster, and logs the warnings about its settings and its machine. The latter
    /// are logged again whenever `max_memory` changes.
    pub(crate) async fn log(&self, base: &Base) {
        let (mut states, mut logged_limit) = (base.control.watch(), None);
        loop {
            let limit = max_memory(&base.control.state());
            if logged_limit != Some(limit)
                && let Some(settings) = self.about_settings(base)
            {
                let settings = if logged_limit.replace(limit).is_none() { settings } else { Vec::new() };
                (self.machine)(limit).iter().chain(&settings).for_each(|warning| tracing::warn!("{warning}"));
            }
            if states.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the warnings about ignored settings and about the disk space for saving, or `None` until the node has
    /// applied its own start. Before that, it may still be replaying outdated configurations from its log.
    fn about_settings(&self, base: &Base) -> Option<Vec<String>> {
        let state = base.control.own_state();
        base.control.incarnation().filter(|start| start.0 <= state.applied)?;
        let mut warnings = (self.settings)(&state, base.control.node_id()?);
        let bytes = max_memory(&state).max(base.engine().map_or(0, |engine| engine.occupancy().1));
        warnings.extend(self.saved.as_ref().and_then(|saved| saved.space_warning(bytes)));
        Some(warnings)
    }
}

/// Returns a node's memory limit for items, in bytes. 0 means no limit.
fn max_memory(state: &ClusterState) -> u64 {
    state.config_of(state.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default(), Backend::Memory).0.max_memory
}

/// Describes a configured address that leads to another cluster. The advice is to empty this node's folder only if that
/// loses no item, because the other cluster may be the accidental one.
fn about_foreign_peer(base: &Base, address: &str) -> String {
    let state = base.control.state();
    let is_alone = state.nodes.values().filter(|node| node.state != NodeState::Gone).count() == 1;
    let advice = if state.nodes.values().any(|node| node.addresses.rpc == address) {
        "The node at that address was a member here, and has probably lost its data folder and formed a new cluster. If so, \
         start that node afresh with RINGHOLD_JOIN set to this one. Keep this node's folder"
    } else if is_alone && base.engine().is_some_and(|engine| engine.occupancy().0 == 0) {
        "This node is alone and holds no items. To join that cluster, start this node with an empty data folder"
    } else {
        "Correct the setting, and keep this node's folder. `ringhold backup` and `restore` move items between clusters"
    };
    format!(
        "{address} in RINGHOLD_SEEDS or RINGHOLD_JOIN is ignored, because it belongs to another cluster than this node's data \
         folder. {advice}"
    )
}
