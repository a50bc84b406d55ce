//! Runs the leader's periodic duties in the authority (the stand-in for Raft), and proposes the cluster commands that
//! they produce, one at a time.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use ringhold_model::{
    cluster::{Command, Proposal, Reply, RequestId},
    wire::{self, Channel},
};
use ringhold_raft::{Facts, urgent};
use ringhold_rpc::{Callers, CallersOptions, Connector};
use tokio::time::sleep;

use super::{AUTHORITY, Authority, CLUSTER};
use crate::determinism::{lease_clock_ms, now_ms};

/// The interval at which the duties are evaluated.
const INTERVAL: Duration = Duration::from_millis(25);
/// A command that had no effect is not proposed again for this long.
const FUTILE_PAUSE_MS: u64 = 1_000;

pub(super) async fn run(authority: Authority, connector: Arc<dyn Connector>) {
    let nodes = Callers::new(CallersOptions { cluster: CLUSTER, from: Some(AUTHORITY) }, connector);
    let mut futile: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
    loop {
        sleep(INTERVAL).await;
        let (term, commands) = due(&authority, &nodes);
        futile.retain(|_, at_ms| now_ms() < *at_ms + FUTILE_PAUSE_MS);
        for command in commands {
            let name = wire::encode(&command).unwrap_or_default();
            if futile.contains_key(&name) {
                continue;
            }
            let proposal = Proposal { request: RequestId::default(), command };
            let Ok(waiting) = authority.core.lock().propose(proposal, Some(term)) else { break };
            match waiting.await {
                Ok((_, Ok(Reply::Moved(0) | Reply::Ranges { touched: 0, .. }) | Err(_))) => {
                    futile.insert(name, now_ms());
                }
                Ok(_) => {}
                Err(_) => break,
            }
        }
    }
}

fn due(authority: &Authority, nodes: &Callers) -> (u64, Vec<Command>) {
    let mut core = authority.core.lock();
    core.tick();
    let (_, state) = core.leadership.seen(&core.state);
    let clock = lease_clock_ms();
    let hears_responders = core.delays.hears_responders;
    let leadership = &mut core.leadership;
    if !leadership.book.is_caught_up() || !state.is_formed() {
        return (leadership.term, Vec::new());
    }
    let leases = leadership.book.leases(clock);
    let facts = Facts { state: &state, leases: &leases, now_ms: clock, may_plan: true };
    let others = if hears_responders {
        leadership.duties.due_without_probes(&facts, &leadership.book)
    } else {
        leadership.duties.due(&facts)
    };
    let due = urgent(&facts).into_iter().chain(others).collect();
    let connect = |id| Some(nodes.to(&state.nodes.get(&id)?.addresses.rpc, Channel::Control, Some(id)));
    (leadership.term, leadership.handovers.admit(due, &facts, connect))
}
