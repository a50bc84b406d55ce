//! The operator actions that the director injects: drains, joins, graceful restarts and changes of settings.

use std::collections::BTreeSet;

use rand::RngExt as _;
use ringhold_model::{
    NodeId,
    cluster::{Addresses, Command, NodeState, SettingsPatch},
};
use tokio::sync::oneshot;

use super::{Director, Ending, LONG_MS};
use crate::{
    control::RETRY_MS, convergence::convergence_problems, determinism::now_ms, hosts::HostId, machines::address,
    scenario::Trouble, world::World,
};

/// A node that is started once its registration appears in the cluster state.
#[derive(Clone)]
pub(super) struct Newcomer {
    pub(super) host: HostId,
    pub(super) address: String,
    pub(super) birth: u64,
}

impl Director {
    pub(super) fn drain(&mut self, world: &mut World) {
        let state = world.state();
        let leaving: BTreeSet<NodeId> =
            state.nodes.iter().filter(|(_, node)| node.state == NodeState::Leaving).map(|(id, _)| *id).collect();
        let command = match leaving.first() {
            Some(node) => Command::Drain { node: *node, cancel: true },
            None => Command::Drain { node: self.any_node(world), cancel: false },
        };
        world.submit(command);
    }

    pub(super) fn join(&mut self, world: &mut World) {
        if self.joining.is_none() && world.nodes.len() < world.scenario.nodes_max {
            let host = world.hosts.add();
            self.joining = Some(Newcomer { host, address: address(host), birth: 900 + world.nodes.len() as u64 });
        }
    }

    /// Repeats operator commands that may have been lost on their way to the leader: the registration of a joining node
    /// and, after healing, the resumption of range moves.
    pub(crate) fn repeat_commands(&mut self, world: &mut World, is_healed: bool) {
        self.replace_folder(world, is_healed);
        if !now_ms().is_multiple_of(RETRY_MS) {
            return;
        }
        let state = world.state();
        if is_healed && state.settings.moves_paused {
            let patch = SettingsPatch { moves_paused: Some(false), ..SettingsPatch::default() };
            world.submit(Command::PatchSettings { patch });
        }
        let Some(Newcomer { host, address, birth }) = self.joining.clone() else { return };
        match state.nodes.iter().find(|(_, node)| node.birth == birth) {
            Some((id, _)) => {
                self.joining = None;
                world.add_node(host, address, *id, birth);
            }
            None => {
                let addresses = Addresses { rpc: address, health: String::new() };
                world.submit(Command::Register {
                    birth,
                    addresses,
                    zone: world.scenario.zone(world.nodes.len()),
                    weight: 100,
                });
            }
        }
    }

    /// Shuts a random node down gracefully. It is restarted some time after its handover has finished.
    pub(super) fn leave(&mut self, world: &mut World) {
        let at = self.random.random_range(0..world.nodes.len());
        self.stop(world, at);
    }

    /// Shuts all nodes down gracefully: at once, in quick succession, or one after another.
    pub(super) fn stop_all(&mut self, world: &World) {
        if self.has_leaving_node() || world.nodes.iter().any(|machine| machine.process.is_none()) {
            return;
        }
        let spread_ms = [0, 100, 2_000][self.random.random_range(0..3)];
        (0..world.nodes.len()).for_each(|at| self.later((0, spread_ms), Ending::Stop(at)));
    }

    pub(super) fn stop(&mut self, world: &mut World, at: usize) {
        let machine = &world.nodes[at];
        let Some(process) = machine.process.clone() else { return };
        // In a scenario without faults, behave like a careful operator: skip the restart if another node is still
        // shutting down or the cluster has not converged.
        let is_careless =
            world.scenario.is_faultless && (self.has_leaving_node() || !convergence_problems(world, false).is_empty());
        if is_careless || self.leaving.iter().any(|(leaving, _)| *leaving == at) {
            return;
        }
        let (done, waiting) = oneshot::channel();
        world.hosts.spawn(machine.host, async move {
            process.node.leave().await;
            // The receiver is gone if the director has crashed the node meanwhile.
            let _ = done.send(());
        });
        self.leaving.push((at, waiting));
    }

    /// May give a node that is about to start the address of another node that is down, and the reverse.
    pub(super) fn exchange_address(&mut self, world: &mut World, at: usize) {
        let other = (0..world.nodes.len()).find(|other| *other != at && world.nodes[*other].process.is_none());
        if let Some(other) = other
            && world.scenario.troubles.contains(&Trouble::Exchange)
            && self.random.random_bool(0.5)
            && let Ok([one, other]) = world.nodes.get_disjoint_mut([at, other])
        {
            std::mem::swap(&mut one.address, &mut other.address);
            world.trace.log(now_ms(), "exchange addresses", &(one.id, other.id));
        }
    }

    pub(crate) fn has_leaving_node(&self) -> bool {
        !self.leaving.is_empty()
    }

    pub(crate) fn finish_leaving(&mut self, world: &mut World) {
        for (at, mut waiting) in std::mem::take(&mut self.leaving) {
            match waiting.try_recv() {
                Ok(()) => {
                    let is_cut = world.scenario.persists && !world.scenario.is_lossless && self.random.random_bool(0.1);
                    world.stop_node(at, if is_cut { self.random.random() } else { 1.0 });
                    if world.scenario.troubles.contains(&Trouble::Restore) && self.random.random_bool(0.7) {
                        world.nodes[at].copy_folder();
                    }
                    // A restart would bring back the vote of a node that has exited too early, and so hide the fault.
                    if !world.scenario.troubles.contains(&Trouble::BareMajority) {
                        self.later(LONG_MS, Ending::Start(at));
                    }
                }
                Err(oneshot::error::TryRecvError::Empty) => self.leaving.push((at, waiting)),
                Err(oneshot::error::TryRecvError::Closed) => {}
            }
        }
    }

    pub(super) fn settings(&mut self, world: &mut World) {
        let mut patch = SettingsPatch::default();
        match self.random.random_range(0..4) {
            0 => patch.moves_paused = Some(self.random.random_bool(0.3)),
            1 => patch.replication_factor = Some(self.random.random_range(1..=3)),
            2 => patch.fill_bytes_per_s = Some([0, 500, 5_000][self.random.random_range(0..3)]),
            _ => {
                world.submit(Command::CancelMoves);
                return;
            }
        }
        world.submit(Command::PatchSettings { patch });
    }
}
