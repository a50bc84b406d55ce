//! Raises a cluster to [`FeatureLevel::OLDEST`], below which this release starts no node and changes nothing.
//!
//! A new cluster is below that level, and so is one whose nodes were all stopped for an upgrade from a release before the
//! previous one. But the earlier release may still be running, as when a rollout begins on a cluster that is held at a lower
//! level. That cluster must keep its level, so a leader of this release then steps down.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_model::{
    FeatureLevel, NodeId,
    cluster::{ClusterState, Command, NodeState},
    wire::{Channel, Method, WatchReply, WatchRequest},
};
use ringhold_rpc::{CallError, Deadline};
use tokio::task::JoinSet;

use crate::{
    borrow::fetch_state,
    leasing::{LeadershipId, now_ms},
    propose::propose_as_leader,
    runtime::CALL_MAX,
    shared::Shared,
};

/// The interval at which a node checks whether it leads a cluster below the level.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout of the command that raises the level.
const COMMAND_MAX: Duration = Duration::from_secs(5);
/// The milliseconds after its start for which a node does not log the obstacle, which ends by itself if all nodes are upgraded.
const QUIET_MS: u64 = 5_000;
/// The milliseconds after its last handshake for which a refused peer is reported.
const REPORTED_MS: u64 = 30_000;

/// Raises the level whenever this node leads, until the cluster has reached it.
pub(crate) async fn run(shared: Arc<Shared>) {
    let raising = async {
        while shared.view.state().level < FeatureLevel::OLDEST {
            // A leader knows the leases only when it has applied its whole log, so the level is then not that of a replay.
            if let Some((lead, _)) = shared.leases() {
                raise(&shared, lead).await;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    };
    shared.cancel.run_until_cancelled(raising).await;
}

/// Raises the level if a majority of the voters runs this release and no node runs another one. Dead nodes are not awaited.
async fn raise(shared: &Shared, lead: LeadershipId) {
    let state = shared.view.state();
    if !state.is_formed() || state.level >= FeatureLevel::OLDEST {
        return;
    }
    match upgraded_nodes(shared, &state).await {
        Err(node) => {
            tracing::info!(
                node.id = node.0,
                "this node steps down as Raft leader, because another runs an earlier release"
            );
            shared.step_down().await;
        }
        Ok(upgraded) if shared.has_majority_with(&upgraded) => {
            let command = Command::RaiseLevel { level: FeatureLevel::OLDEST, nodes: state.started_nodes() };
            match propose_as_leader(shared, lead, command, COMMAND_MAX).await {
                Ok((index, _)) => tracing::info!(index, "the feature level is raised to {}", FeatureLevel::OLDEST),
                Err(error) => tracing::debug!(%error, "the feature level is not raised yet"),
            }
        }
        Ok(_) => {}
    }
}

/// Returns the other nodes that show that they run this release, or fails with one that responds and does not.
async fn upgraded_nodes(shared: &Shared, state: &ClusterState) -> Result<BTreeSet<NodeId>, NodeId> {
    let mut calls = JoinSet::new();
    for (&id, _) in
        state.nodes.iter().filter(|(id, node)| node.state != NodeState::Gone && Some(**id) != shared.me().node)
    {
        let Some(caller) = shared.control_channel(id) else { continue };
        calls.spawn(async move { (id, caller.call(Method::ProveRelease, [], Deadline::after(CALL_MAX)).await) });
    }
    let mut upgraded = BTreeSet::new();
    while let Some(Ok((id, response))) = calls.join_next().await {
        match response {
            Ok(_) => drop(upgraded.insert(id)),
            Err(CallError::Fault(_)) => return Err(id),
            Err(_) => {}
        }
    }
    Ok(upgraded)
}

/// Returns whether the cluster has reached the level, so that this node may propose its start. Otherwise it records the obstacle.
pub(crate) async fn allows_start(shared: &Shared, is_logged: &mut bool) -> bool {
    // A node that was removed before it got the log learns that only from the state of another.
    if !shared.view.state().is_formed() && !shared.hears_leader() {
        fetch_state(shared).await;
    }
    let state = shared.view.state();
    if let Some(obstacle) = state.upgrade_obstacle()
        && now_ms() >= shared.began_ms + QUIET_MS
        && !std::mem::replace(is_logged, true)
    {
        tracing::warn!("this node does not start: {obstacle}");
    }
    state.level >= FeatureLevel::OLDEST
}

/// Returns the reason why this node must not join the cluster of the members at `addresses`, if its level is too low.
pub(crate) async fn join_obstacle(shared: &Shared, addresses: &[String]) -> Option<String> {
    let request = WatchRequest { since: 0, timeout_ms: 0 };
    for address in addresses {
        let caller = shared.anonymous_peers.to(address, Channel::Control, None);
        if let Ok(WatchReply { state: Some(state), .. }) =
            caller.call_typed(Method::Watch, &request, Deadline::after(CALL_MAX)).await
        {
            return state.upgrade_obstacle();
        }
    }
    None
}

/// The peers that the handshake has refused for their level, each with a warning and the time at which that ends.
#[derive(Default)]
pub(crate) struct RefusedPeers(Mutex<BTreeMap<IpAddr, (String, u64)>>);

impl RefusedPeers {
    /// Records a handshake from `host`, and logs a new refusal. The peer's own log can say only that the protocols differ.
    pub(crate) fn note(&self, host: IpAddr, level: FeatureLevel) {
        if level >= FeatureLevel::OLDEST {
            return;
        }
        let warning = format!(
            "a node or router at {host} is refused, because it runs at feature level {level}, and this release needs level {}; \
             upgrade it to 0.6.0 or later, without a lower RINGHOLD_FEATURE_LEVEL",
            FeatureLevel::OLDEST
        );
        let mut refused = self.0.lock();
        refused.retain(|_, (_, until_ms)| now_ms() < *until_ms);
        if refused.insert(host, (warning.clone(), now_ms() + REPORTED_MS)).is_none() {
            tracing::warn!("{warning}");
        }
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let refused = self.0.lock();
        refused.values().filter(|(_, until_ms)| now_ms() < *until_ms).map(|(warning, _)| warning.clone()).collect()
    }
}
