//! Raises and lifts the fences around clears and invalidations (rule O3).

use ringhold_model::{
    config::Backend,
    wire::{Fault, Method, SharedFenceReply, SharedFenceRequest},
};
use ringhold_rpc::{Call, Handled};

use super::many::read;
use crate::node::Node;

/// Handles `Method::Fence` and `Method::SharedFence` on the connection's task, so that the requests of one router take
/// effect in order.
pub(super) fn call(node: &Node, call: Call<'_>) -> Handled {
    respond(node, call).map_or_else(Handled::Failed, |()| Handled::Replied)
}

fn respond(node: &Node, call: Call<'_>) -> Result<(), Fault> {
    let (engine, now) = (node.engine().ok_or(Fault::NotFormed)?, node.base.clock.now());
    if call.method == Method::Fence {
        return call.reply.write(&engine.fence(&read(&call.body)?, now)?).map_err(|_| Fault::Malformed);
    }
    let request: SharedFenceRequest<'_> = read(&call.body)?;
    // A node that is behind the router does not know yet which ranges it leads, or whether they were reset.
    let is_behind = engine.applied_index() < request.view;
    let can_matter = |backend: &Backend| is_behind || node.tiering.may_have_items(engine, request.namespace, *backend);
    let reply = SharedFenceReply {
        is_held: engine.shared_fence(&request, now)?,
        backends: Backend::ALL.iter().copied().filter(can_matter).collect(),
    };
    call.reply.write(&reply).map_err(|_| Fault::Malformed)
}
