//! The leader's loop for the handovers and exclusions that requests are waiting for. It proposes them concurrently and
//! separately from the routine commands, because one commit can take hundreds of milliseconds on a high-latency
//! network.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use ringhold_model::{
    FeatureLevel,
    cluster::{Command, Reply},
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{Facts, Handovers, urgent, work};
use crate::{leasing::now_ms, propose::propose_as_leader, shared::Shared};

/// The interval at which the loop checks for urgent commands.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// The most commands that this loop tracks at once: those in flight, and those that had no effect and must not be
/// repeated yet. The limit exceeds the number of nodes that are likely to fail together.
const PROPOSED_MAX: usize = 256;
/// The pause between exclusions, for each node of the cluster. Every node must apply each entry, so a large cluster collects more
/// ranges in one. Up to twelve nodes, the pause is shorter than [`CHECK_INTERVAL`].
const EXCLUSION_PAUSE_PER_NODE: Duration = Duration::from_millis(2);
const EXCLUSION_PAUSE_MAX: Duration = Duration::from_millis(200);

fn may_act(shared: &Shared) -> bool {
    shared.published_status().has_leader && shared.view.state().level >= FeatureLevel::OLDEST
}

/// Proposes urgent commands whenever this node is the leader, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let (mut proposed, mut names) = (JoinSet::new(), BTreeSet::new());
    let (mut handovers, mut exclude_at) = (Handovers::default(), Instant::now());
    loop {
        tokio::select! {
            () = shared.cancel.cancelled() => break,
            () = shared.pace.next(CHECK_INTERVAL) => {}
            () = handovers.prepared() => {}
            Some(Ok(name)) = proposed.join_next() => {
                names.remove(&name);
                continue;
            }
        }
        let Some((lead, leases)) = shared.leases().filter(|_| may_act(&shared)) else {
            handovers = Handovers::default();
            continue;
        };
        let state = shared.view.state();
        let facts = Facts { state: &state, leases: &leases, now_ms: now_ms(), may_plan: false };
        let may_exclude = Instant::now() >= exclude_at;
        for command in handovers.admit(urgent(&facts), &facts, |node| shared.control_channel(node)) {
            let name = (lead.term, work::digest(&command));
            let is_exclusion = matches!(command, Command::Exclude { .. });
            if (is_exclusion && !may_exclude) || proposed.len() >= PROPOSED_MAX || !names.insert(name) {
                continue;
            }
            if is_exclusion {
                exclude_at =
                    Instant::now() + EXCLUSION_PAUSE_MAX.min(EXCLUSION_PAUSE_PER_NODE * leases.nodes.len() as u32);
            }
            let shared = Arc::clone(&shared);
            proposed.spawn(async move {
                let what = work::name(&command);
                match propose_as_leader(&shared, lead, command, work::COMMAND_MAX).await {
                    Ok((index, reply)) if reply != Reply::Moved(0) => {
                        tracing::info!(index, ?reply, "the leader's command was applied: {what}")
                    }
                    outcome => {
                        tracing::debug!(?outcome, "the leader's command had no effect: {what}");
                        sleep(work::FUTILE_PAUSE).await;
                    }
                }
                name
            });
        }
    }
}
