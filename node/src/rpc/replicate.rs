//! Handles replication calls from other nodes. A primary's messages are charged to their namespaces, but
//! never wait for a turn. They are applied on the connection's task, unless they contain a large structure.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_engine::replica::message::{Body, Message, Reply, Request};
use ringhold_model::{
    ClusterId, NodeId, RangeId,
    wire::{Fault, ReadNote, decode},
};
use ringhold_rpc::{Call, Handled, Hello, ReplyBuffer, fair::Share};
use tokio::{sync::Mutex as FairMutex, time::Instant};

use crate::{base::Base, execution::threads::charged, node::Node, tiering::local};

/// The size in bytes of the structures in one request above which building them would block a worker for milliseconds.
const WORKER_STRUCTURE_BYTES_MAX: usize = 256 << 10;

/// A queue for each peer that has a request on a blocking thread. The peer's later requests for the same ranges wait in
/// it, because a range's effects must be applied in order (rule S1).
#[derive(Debug, Default)]
pub(super) struct Lanes(Mutex<BTreeMap<Option<NodeId>, Lane>>);

#[derive(Debug)]
struct Lane {
    queue: Weak<FairMutex<()>>,
    /// The ranges of all requests that have entered the queue since it was last empty.
    ranges: BTreeSet<RangeId>,
}

impl Lanes {
    /// Returns the queue in which a request for `ranges` must wait, if any. A large request always gets one.
    fn of(
        &self,
        peer: Option<NodeId>,
        ranges: impl Iterator<Item = RangeId> + Clone,
        is_large: bool,
    ) -> Option<Arc<FairMutex<()>>> {
        let mut lanes = self.0.lock();
        if let Some((queue, lane)) = lanes.get_mut(&peer).and_then(|lane| Some((lane.queue.upgrade()?, lane))) {
            let must_wait = is_large || ranges.clone().any(|range| lane.ranges.contains(&range));
            lane.ranges.extend(ranges.filter(|_| must_wait));
            return must_wait.then_some(queue);
        }
        let queue = is_large.then(Arc::<FairMutex<()>>::default)?;
        lanes.retain(|_, lane| lane.queue.strong_count() > 0);
        lanes.insert(peer, Lane { queue: Arc::downgrade(&queue), ranges: ranges.collect() });
        Some(queue)
    }
}

/// Handles `Method::Replicate`.
pub(super) fn call(node: &Arc<Node>, lanes: &Lanes, call: Call<'_>) -> Handled {
    if !is_peer(call.hello, node.base.control.cluster_id()) {
        return Handled::Failed(Fault::WrongPeer);
    }
    let start = Instant::now();
    let Ok(request) = Request::read(&call.body) else { return Handled::Failed(Fault::Malformed) };
    let is_large =
        call.body.len() > WORKER_STRUCTURE_BYTES_MAX && request.structure_bytes() > WORKER_STRUCTURE_BYTES_MAX;
    let lane = lanes.of(call.hello.from, request.messages.iter().map(|message| message.range), is_large);
    match (node.engine(), lane) {
        (Some(engine), None) if request.view <= engine.applied_index() => {
            let written = engine.follow(&request, node.base.clock.at(start), |reply| reply.write(call.reply.end()));
            charge(&request, start.elapsed());
            request.recycle();
            written.map_or(Handled::Failed(Fault::Malformed), |()| Handled::Replied)
        }
        (_, lane) => Handled::later(late(node.clone(), call.body.clone(), lane, is_large)),
    }
}

/// Divides the time of a request among the namespaces of its effects.
fn charge(request: &Request<'_>, time: Duration) {
    let each = time / request.messages.len().max(1) as u32;
    for run in request.messages.chunk_by(|one, other| share_of(one) == share_of(other)) {
        share_of(&run[0]).into_iter().for_each(|share| share.charge(each * run.len() as u32));
    }
}

fn share_of(message: &Message<'_>) -> Option<Share> {
    if let Body::Append { effect, .. } = &message.body { Some(effect.namespace.into()) } else { None }
}

/// Applies a request once this node has caught up with the primary's view, and after the earlier requests in its lane.
/// Without a lane, later calls on the connection may overtake this one; the engine rejects out-of-order effects, and the
/// primary sends them again (rule S1).
async fn late(
    node: Arc<Node>,
    body: Bytes,
    lane: Option<Arc<FairMutex<()>>>,
    is_large: bool,
) -> Result<Vec<u8>, Fault> {
    let head = match lane {
        Some(lane) => Some(lane.lock_owned().await),
        None => None,
    };
    let (view, share) = {
        let request = Request::read(&body).map_err(|_| Fault::Malformed)?;
        (request.view, request.messages.iter().rev().find_map(share_of).unwrap_or(Share::NO_NAMESPACE))
    };
    node.base.wait_until_applied(view).await;
    let apply = move |base: &Base| {
        // The lane stays locked until the request is applied, even if the call times out first.
        let _head = head;
        let engine = base.engine().ok_or(Fault::NotFormed)?;
        let request = Request::read(&body).map_err(|_| Fault::Malformed)?;
        let mut encoded = Vec::new();
        let write = |reply: &Reply<'_>| reply.write(&mut encoded);
        engine.follow(&request, base.clock.now(), write).map_err(|_| Fault::Malformed)?;
        Ok(encoded)
    };
    if is_large {
        charged(&node.executor, share, apply).await
    } else {
        share.measure(async { apply(&node.base) }).await
    }
}

/// Handles `Method::Settle`.
pub(super) fn settle(node: &Arc<Node>, call: Call<'_>) -> Handled {
    if !is_peer(call.hello, node.base.control.cluster_id()) {
        return Handled::Failed(Fault::WrongPeer);
    }
    let (node, body, deadline) = (node.clone(), call.body.clone(), call.deadline);
    Handled::later(async move { local::serve(&node.tiering, &body, deadline).await })
}

/// Returns whether the caller is a node of this cluster. Both sides must already know their cluster id.
fn is_peer(hello: &Hello, own: ClusterId) -> bool {
    hello.from.is_some() && own != ClusterId::default() && hello.cluster == own
}

/// Handles `Method::ReadNotes`.
pub(super) fn read_notes(node: &Node, call: &Call<'_>) -> Handled {
    if !is_peer(call.hello, node.base.control.cluster_id()) {
        return Handled::Failed(Fault::WrongPeer);
    }
    let Ok(notes) = decode::<Vec<ReadNote>>(&call.body) else { return Handled::Failed(Fault::Malformed) };
    node.engine().into_iter().for_each(|engine| engine.apply_read_notes(&notes, node.base.clock.now()));
    Handled::Replied
}

/// Handles `Method::Progress`.
pub(super) fn progress(node: &Node, reply: &mut ReplyBuffer) -> Handled {
    let Some(progress) = node.base.progress() else { return Handled::Failed(Fault::NotFormed) };
    match reply.write(&progress) {
        Ok(()) => Handled::Replied,
        Err(_) => Handled::Failed(Fault::Malformed),
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{FeatureLevel, NodeId, wire::Channel};

    use super::*;

    #[test]
    fn a_request_waits_only_behind_requests_for_its_ranges() {
        let lanes = Lanes::default();
        let of = |peer, ranges: &[u16], is_large| {
            lanes.of(Some(NodeId(peer)), ranges.iter().copied().map(RangeId), is_large)
        };
        let large = of(1, &[7], true);
        assert!(of(1, &[8], false).is_none() && of(2, &[7], false).is_none());
        let behind = of(1, &[7, 8], false);
        assert!(large.is_some() && behind.is_some());
        drop(large);
        assert!(of(1, &[8], false).is_some(), "it must not overtake the request that still waits");
        drop(behind);
        assert!(of(1, &[7, 8], false).is_none());
    }

    #[test]
    fn only_nodes_of_the_same_cluster_are_peers() {
        let hello = |cluster, from: Option<u64>| Hello {
            channel: Channel::Data,
            cluster: ClusterId(cluster),
            from: from.map(NodeId),
            target: None,
            level: FeatureLevel::CURRENT,
        };
        assert!(is_peer(&hello(7, Some(2)), ClusterId(7)));
        for (stranger, own) in
            [(hello(7, None), 7), (hello(8, Some(2)), 7), (hello(0, Some(2)), 7), (hello(0, Some(2)), 0)]
        {
            assert!(!is_peer(&stranger, ClusterId(own)), "{stranger:?} at {own}");
        }
    }
}
