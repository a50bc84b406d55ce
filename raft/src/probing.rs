//! Probes this node's links to the other members, and responds to the probes of nodes and routers.

use std::sync::Arc;

use ringhold_model::wire::{ProbeReply, RouterReach};
use ringhold_rpc::Probes;

use crate::{leasing::now_ms, shared::Shared};

/// Probes all other members periodically, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let probing = async {
        loop {
            if let Some(me) = shared.me().node.filter(|_| shared.is_member()) {
                let others = shared.book.list().into_iter().map(|known| known.node).filter(|node| *node != me);
                let callers = others.filter_map(|node| Some((node, shared.control_channel(node)?))).collect();
                shared.probes.round(&callers, None).await;
            }
            tokio::time::sleep_until(shared.pace.next_multiple(Probes::INTERVAL)).await;
        }
    };
    shared.cancel.run_until_cancelled(probing).await;
}

pub(crate) fn respond(shared: &Shared, router: Option<RouterReach>) -> ProbeReply {
    let state = shared.view.state();
    let is_primary = |node| state.primaries_of(node).next().is_some();
    let verdict = router.map(|router| shared.routers.lock().judge(router, now_ms(), is_primary));
    ProbeReply { has_lease: shared.leasing.lease.holds_now(), ..verdict.unwrap_or_default() }
}
