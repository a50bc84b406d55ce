//! Undoes the experiments that would keep the local cluster from serving at its next start.
//!
//! | found in the data folders | remedy |
//! | --- | --- |
//! | A local node was removed. | Its files are set aside, so it joins as a new node. |
//! | Another member does not respond. | It is removed, because its ranges would otherwise wait for it. |
//! | Such members had the majority. | The local node with the newest log takes all votes. |
//! | No member is left. | A new cluster begins with the old configuration. |
//!
//! Except in the last case the cluster keeps its id, so the items on disks and in backends stay valid.

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use anyhow::Context;
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Command, Member, NodeState},
};
use ringhold_node::Handle;
use ringhold_raft::{ProposeError, RecoveryError, Survivor};
use ringhold_rpc::Deadline;
use tokio::runtime::{Builder, Runtime};
use tokio_util::sync::CancellationToken;

use super::local_disks::has_items;
use crate::{settings::NodeSettings, terminal::print_note};

/// The timeout of the removals. It is long because the nodes first read the items on their disks.
const REMOVALS_MAX: Duration = Duration::from_secs(600);
const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// The membership changes that remain after the data folders have been prepared.
#[derive(Default)]
pub(super) struct Regrouping {
    /// The addresses through which the local nodes must join, if none of them is a member any more.
    pub(super) join: Option<Vec<String>>,
    commands: Vec<Command>,
    /// The position among the local nodes of a member that can propose the commands.
    proposer: usize,
}

impl Regrouping {
    /// Prepares the folders of the local nodes, which must not have bound their ports yet. Returns `None` if `cancel` has
    /// interrupted it, which leaves the folders unchanged. Nothing is repaired while a member is among the `unstarted`.
    pub(super) fn prepare(
        folders: &[PathBuf],
        unstarted: &[PathBuf],
        settings: &NodeSettings,
        cancel: &CancellationToken,
    ) -> anyhow::Result<Option<Self>> {
        let opened = open(folders).unwrap_or_default();
        let Some((_, newest)) = opened.last() else { return Ok(Some(Self::default())) };
        let state = newest.state().clone();
        if unstarted.iter().any(|folder| Survivor::open(folder).is_ok_and(|own| !is_gone(&state, own.node()))) {
            return Ok(Some(Self::default()));
        }
        let local: BTreeSet<_> = opened.iter().map(|(_, own)| own.node()).filter(|id| !is_gone(&state, *id)).collect();
        let probing = running_members(newest, &local, has_items(folders, settings));
        let Some(running) = runtime()?.block_on(cancel.run_until_cancelled(probing)) else { return Ok(None) };
        let present = local.iter().copied().chain(running.iter().map(|(id, _)| *id)).collect();
        let (staying, removed): (Vec<_>, Vec<_>) = opened.into_iter().partition(|(_, own)| local.contains(&own.node()));
        for (at, own) in removed {
            let id = own.node();
            drop(own);
            let aside = ringhold_raft::set_aside(&folders[at], state.cluster, id)?;
            print_note(&format!(
                "Node {id} was removed, so a new node takes its place. Its files are in {}.",
                aside.display()
            ));
        }
        let (places, mut staying): (Vec<_>, Vec<_>) = staying.into_iter().unzip();
        let (Some(&proposer), Some(newest)) = (places.last(), staying.pop()) else {
            if running.is_empty() {
                print_note("No node of the last run is left, so a new cluster begins with its configuration.");
                ringhold_raft::restore(&folders[0], settings.store, state)?;
            }
            let join = (!running.is_empty()).then(|| running.into_iter().map(|(_, address)| address).collect());
            return Ok(Some(Self { join, ..Self::default() }));
        };
        let has_majority = newest.is_majority(&present);
        // A running member may have a newer log, and in maintenance mode all nodes are expected back.
        if !has_majority && (!running.is_empty() || state.maintenance.is_some()) {
            tracing::warn!(
                "a majority of this cluster's Raft voters is not running, and nothing is served until it is; start the missing nodes"
            );
            return Ok(Some(Self::default()));
        }
        let commands = if state.maintenance.is_some() { Vec::new() } else { removals(newest.state(), &present) };
        commands.iter().filter_map(describe).for_each(|note| print_note(&note));
        if has_majority {
            return Ok(Some(Self { join: None, commands, proposer }));
        }
        newest.take_all_votes(&staying, commands)?;
        Ok(Some(Self::default()))
    }

    /// Removes the absent members through the running local `nodes`, unless `cancel` is triggered first.
    pub(super) fn finish(self, nodes: &[Handle], cancel: &CancellationToken) -> anyhow::Result<()> {
        let proposing = async {
            let deadline = Deadline::after(REMOVALS_MAX);
            for command in self.commands {
                match nodes[self.proposer].propose(command, deadline).await {
                    Ok(_) | Err(ProposeError::ShuttingDown) => {}
                    // For example, a new node at the same address has replaced the absent one meanwhile.
                    Err(ProposeError::Rejected(rejection)) => {
                        tracing::info!(%rejection, "the cluster rejected the removal of a node that is not running")
                    }
                    Err(error) => return Err(error).context("the nodes that are not running cannot be removed"),
                }
            }
            Ok(())
        };
        runtime()?.block_on(cancel.run_until_cancelled(proposing)).unwrap_or(Ok(()))
    }
}

fn runtime() -> std::io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

/// Returns the folders of members with their positions, the newest last. Returns `None` if one cannot be read or belongs to
/// another cluster, which its node then repairs or reports.
fn open(folders: &[PathBuf]) -> Option<Vec<(usize, Survivor)>> {
    let mut opened = Vec::new();
    for (at, folder) in folders.iter().enumerate() {
        match Survivor::open(folder) {
            Ok(own) => opened.push((at, own)),
            Err(RecoveryError::NotAMember(_)) => {}
            Err(_) => return None,
        }
    }
    opened.sort_by_key(|(_, own)| own.log_end());
    opened.windows(2).all(|pair| pair[0].1.cluster() == pair[1].1.cluster()).then_some(opened)
}

/// Returns the members beside the `local` ones that respond. If the rest may have the only copies of stored items, they get
/// as much time to return as a running cluster would give them.
async fn running_members(
    newest: &Survivor,
    local: &BTreeSet<NodeId>,
    has_stored_items: impl Future<Output = bool>,
) -> Vec<(NodeId, String)> {
    let state = newest.state();
    if absent(state, local).is_empty() {
        return Vec::new();
    }
    let lacks_ranges = |running: &[(NodeId, String)]| {
        let is_up = |member: &Member| local.contains(&member.node) || running.iter().any(|(id, _)| *id == member.node);
        state.ranges.iter().any(|record| !record.in_sync.is_empty() && !record.in_sync.iter().any(is_up))
    };
    let mut running = newest.answering().await;
    if state.maintenance.is_none() && lacks_ranges(&running) && has_stored_items.await {
        let seconds = state.settings.reset_after_s;
        print_note(&format!(
            "Some items on disk may exist only on nodes that are not running. To keep them, start those nodes within {seconds} s \
             (reset_after_s), or press Ctrl-C."
        ));
        let deadline = Deadline::after(Duration::from_secs(seconds.into()));
        // Wait for all of them, so that the second one that the user starts is not removed.
        while running.len() < absent(state, local).len() && !deadline.has_passed() {
            tokio::time::sleep(PROBE_INTERVAL).await;
            running = newest.answering().await;
        }
    }
    running
}

fn is_gone(state: &ClusterState, id: NodeId) -> bool {
    state.nodes.get(&id).is_some_and(|node| node.state == NodeState::Gone)
}

fn absent(state: &ClusterState, present: &BTreeSet<NodeId>) -> Vec<NodeId> {
    state.nodes.keys().copied().filter(|id| !present.contains(id) && !is_gone(state, *id)).collect()
}

/// Returns the commands that remove all members but the `present` ones. If too few of those take ranges, their drains and
/// weights of zero are undone first.
fn removals(state: &ClusterState, present: &BTreeSet<NodeId>) -> Vec<Command> {
    let (absent, mut commands) = (absent(state, present), Vec::new());
    let staying = || state.nodes.iter().filter(|(id, _)| present.contains(id));
    let owners = staying().filter(|(_, node)| node.state == NodeState::Active && node.weight() > 0).count();
    if !absent.is_empty() && owners < usize::from(state.settings.replication_factor) {
        for (&node, record) in staying() {
            commands.extend((record.state == NodeState::Leaving).then_some(Command::Drain { node, cancel: true }));
            commands.extend((record.set_weight == Some(0)).then_some(Command::SetWeight { node, weight: None }));
        }
    }
    commands.extend(absent.into_iter().map(|node| Command::RemoveNode { node, force: true }));
    commands
}

fn describe(command: &Command) -> Option<String> {
    match command {
        Command::RemoveNode { node, .. } => {
            Some(format!("Node {node} is not running, so it is removed from the cluster."))
        }
        Command::Drain { node, .. } | Command::SetWeight { node, .. } => {
            Some(format!("Node {node} takes ranges again, because too few other nodes are left."))
        }
        _ => None,
    }
}
