//! Reports this process's cache settings to the cluster, which applies those that have changed since the node's previous start.

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    FeatureLevel, NodeId,
    cluster::{Command, NodeState, StartSettings},
};

use crate::{clock_check, propose::propose_own, shared::Shared};

/// The timeout of one proposal.
const ATTEMPT_MAX: Duration = Duration::from_secs(2);
/// The pause between attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Reports the settings if that is due. Returns false if the caller must retry. The encryption keys must be reported first.
pub(crate) async fn report(shared: &Shared, node: NodeId) -> bool {
    if !is_due(shared, node) {
        return true;
    }
    let me = shared.me();
    let start = StartSettings { boot: me.boot, values: shared.settings.cache.clone() };
    let command = Command::NoteSettings { node, birth: me.birth, start, at_ms: clock_check::agreed_ms(shared) };
    let result = propose_own(shared, command, ATTEMPT_MAX).await;
    if let Err(error) = &result {
        tracing::debug!(%error, "the cluster does not know this node's cache settings yet");
    }
    result.is_ok()
}

/// Reports the settings whenever that becomes due after the start: when the feature level rises, and when the removal of a
/// node lets encryption begin.
pub(crate) async fn keep_reported(shared: Arc<Shared>) {
    let mut states = shared.view.subscribe_own();
    let reporting = async {
        loop {
            let node = shared.me().node.filter(|_| shared.incarnation().is_some());
            match node {
                Some(node) if !report(&shared, node).await => tokio::time::sleep(PAUSE).await,
                // The wait cannot fail, because `shared` holds the sender.
                _ => drop(states.changed().await),
            }
        }
    };
    shared.cancel.run_until_cancelled(reporting).await;
}

fn is_due(shared: &Shared, node: NodeId) -> bool {
    // A state that was fetched from another node is newer, but lacks the settings.
    let (level, state) = (shared.view.state().level, shared.view.own_state());
    let is_recorded = state.environment.starts.get(&node).is_some_and(|start| start.boot >= shared.me().boot);
    let is_gone = state.nodes.get(&node).is_some_and(|node| node.state == NodeState::Gone);
    level >= FeatureLevel::NODE_SETTINGS && !is_gone && (!is_recorded || state.can_begin_encryption())
}
