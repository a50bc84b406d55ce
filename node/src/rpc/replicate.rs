//! Handles replication calls from other nodes. A primary's messages are applied immediately, on the connection's task.

use std::sync::Arc;

use bytes::Bytes;
use ringhold_engine::replica::message::{Reply, Request};
use ringhold_model::{ClusterId, wire::Fault};
use ringhold_rpc::{Call, Handled, Hello, ReplyBuffer};

use super::Node;
use crate::tiering::local;

/// Handles `Method::Replicate`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    if !is_peer(call.hello, node.control.cluster_id()) {
        return Handled::Failed(Fault::WrongPeer);
    }
    let Ok(request) = Request::read(&call.body) else { return Handled::Failed(Fault::Malformed) };
    match node.engine() {
        Some(engine) if request.view <= engine.applied_index() => {
            let written = engine.follow(&request, node.clock.now(), |reply| reply.write(call.reply.end()));
            request.recycle();
            written.map_or(Handled::Failed(Fault::Malformed), |()| Handled::Replied)
        }
        _ => late(node.clone(), request.view, call.body.clone()),
    }
}

/// Applies a request from a primary with a newer view, once this node has caught up with it. Later calls on the
/// connection may overtake this one; the engine rejects out-of-order effects, and the primary sends them again (rule
/// S1).
fn late(node: Arc<Node>, view: u64, body: Bytes) -> Handled {
    Handled::later(async move {
        node.wait_until_applied(view).await;
        let engine = node.engine().ok_or(Fault::NotFormed)?;
        let request = Request::read(&body).map_err(|_| Fault::Malformed)?;
        let mut encoded = Vec::new();
        let write = |reply: &Reply<'_>| reply.write(&mut encoded);
        engine.follow(&request, node.clock.now(), write).map_err(|_| Fault::Malformed)?;
        Ok(encoded)
    })
}

/// Handles `Method::Settle`.
pub(super) fn settle(node: &Arc<Node>, call: Call<'_>) -> Handled {
    if !is_peer(call.hello, node.control.cluster_id()) {
        return Handled::Failed(Fault::WrongPeer);
    }
    let (node, body, deadline) = (node.clone(), call.body.clone(), call.deadline);
    Handled::later(async move { local::serve(&node, &body, deadline).await })
}

/// Returns whether the caller is a node of this cluster. Both sides must already know their cluster id.
fn is_peer(hello: &Hello, own: ClusterId) -> bool {
    hello.from.is_some() && own != ClusterId::default() && hello.cluster == own
}

/// Handles `Method::Progress`.
pub(super) fn progress(node: &Node, reply: &mut ReplyBuffer) -> Handled {
    let Some(progress) = node.progress() else { return Handled::Failed(Fault::NotFormed) };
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
