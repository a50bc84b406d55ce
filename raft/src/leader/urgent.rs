//! The leader's loop for the handovers and exclusions that requests are waiting for. It proposes them concurrently and
//! separately from the routine commands, because one commit can take hundreds of milliseconds on a high-latency
//! network.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use ringhold_model::cluster::Reply;
use tokio::{task::JoinSet, time::sleep};

use super::{Facts, Handovers, urgent, work};
use crate::{leasing::now_ms, propose::propose_as_leader, shared::Shared};

/// The interval at which the loop checks for urgent commands.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// The most commands that this loop tracks at once: those in flight, and those that had no effect and must not be
/// repeated yet. The limit exceeds the number of nodes that are likely to fail together.
const PROPOSED_MAX: usize = 256;

/// Proposes urgent commands whenever this node is the leader, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let (mut proposed, mut names) = (JoinSet::new(), BTreeSet::new());
    let mut handovers = Handovers::default();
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
        let Some((lead, leases)) = shared.leases().filter(|_| shared.published_status().has_leader) else {
            handovers = Handovers::default();
            continue;
        };
        let state = shared.view.state();
        let facts = Facts { state: &state, leases: &leases, now_ms: now_ms(), may_plan: false };
        for command in handovers.admit(urgent(&facts), &facts, |node| shared.control_channel(node)) {
            let name = (lead.term, work::digest(&command));
            if proposed.len() >= PROPOSED_MAX || !names.insert(name) {
                continue;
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
