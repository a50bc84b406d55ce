//! Announces this process's start to the cluster: until it is applied, the node takes no role.

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    FeatureLevel, NodeId,
    cluster::{Command, Rejection, ValueKeys},
};

use crate::{handle::ProposeError, propose::propose_own, shared::Shared};

/// One attempt.
const ATTEMPT_MAX: Duration = Duration::from_secs(2);
/// Between looks and attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Proposes `NodeStart` until it is applied here. Returns the id when the cluster refused it for good.
pub(crate) async fn announce_start(shared: Arc<Shared>) -> Option<NodeId> {
    let mut told = None;
    while shared.incarnation().is_none() {
        tokio::select! {
            () = shared.cancel.cancelled() => return None,
            () = tokio::time::sleep(PAUSE) => {}
        }
        let me = shared.me();
        let (Some(node), true) = (me.node, shared.is_member()) else { continue };
        let settings = &shared.settings;
        // Where older releases serve, the keys are told after they were upgraded; nothing is encrypted until then.
        let state = shared.view.state();
        let is_mixed = state.level < FeatureLevel::V1 && state.nodes.values().any(|node| node.incarnation.is_some());
        if !is_mixed && !tell_keys(&shared, node).await {
            continue;
        }
        let command = Command::NodeStart {
            node,
            birth: me.birth,
            boot: me.boot,
            addresses: shared.addresses.clone(),
            zone: settings.zone.clone(),
            weight: settings.weight,
        };
        match propose_own(&shared, command, ATTEMPT_MAX).await {
            Ok(_) | Err(ProposeError::Rejected(Rejection::NotFormed)) => {}
            Err(ProposeError::Rejected(rejection)) => {
                let is_final =
                    matches!(rejection, Rejection::NodeGone(_) | Rejection::UnknownNode(_) | Rejection::OldStart(_));
                // It is asked again, because what is wrong may be elsewhere; said once is enough.
                if told.as_ref() != Some(&rejection) {
                    tracing::error!(node.id = node.0, %rejection, "the cluster refuses this node's start");
                }
                if is_final {
                    shared.cancel.run_until_cancelled(pass_vote_on(&shared)).await;
                    return Some(node);
                }
                told = Some(rejection);
            }
            Err(error) => tracing::debug!(%error, "this node's start is not applied yet"),
        }
    }
    let node = shared.me().node?;
    let mut states = shared.view.watch();
    while !has_told(&shared, node) && !shared.cancel.is_cancelled() {
        tokio::select! {
            () = shared.cancel.cancelled() => {}
            // The state itself is not held while the keys are told.
            true = async { states.wait_for(|state| state.level >= FeatureLevel::V1).await.is_ok() } => {
                if !tell_keys(&shared, node).await {
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
    None
}

/// A node that was removed and then stopped may still have a vote that the others need. If it leads, it stays until it has passed that on.
async fn pass_vote_on(shared: &Shared) {
    while !shared.pass_vote_on().await && shared.has_leaders_seat() {
        tokio::time::sleep(PAUSE).await;
    }
}

/// Tells the cluster by which keys this process encrypts, if it has any. False: it has to be tried again.
async fn tell_keys(shared: &Shared, node: NodeId) -> bool {
    if has_told(shared, node) {
        return true;
    }
    let me = shared.me();
    let keys = ValueKeys { boot: me.boot, keys: shared.settings.value_keys.clone() };
    let said = propose_own(shared, Command::NoteValueKeys { node, birth: me.birth, keys }, ATTEMPT_MAX).await;
    if let Err(error) = &said {
        tracing::debug!(%error, "the cluster does not know this node's encryption keys yet");
    }
    said.is_ok()
}

/// Whether the cluster knows the keys of this process, or there are none to know.
fn has_told(shared: &Shared, node: NodeId) -> bool {
    let state = shared.view.state();
    shared.settings.value_keys.is_empty()
        || state.value_keys.get(&node).is_some_and(|told| told.boot == shared.me().boot)
}
