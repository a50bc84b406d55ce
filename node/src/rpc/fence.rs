//! Raises and lifts the fences around clears and invalidations (rule O3).

use ringhold_model::wire::Fault;
use ringhold_rpc::{Call, Handled};

use super::many::read;
use crate::node::Node;

/// Handles `Method::Fence` on the connection's task, so that the requests of one router take effect in order.
pub(super) fn call(node: &Node, call: Call<'_>) -> Handled {
    let engine = node.engine().ok_or(Fault::NotFormed);
    let is_free = engine.and_then(|engine| engine.fence(&read(&call.body)?, node.base.clock.now()));
    match is_free.and_then(|is_free| call.reply.write(&is_free).map_err(|_| Fault::Malformed)) {
        Ok(()) => Handled::Replied,
        Err(fault) => Handled::Failed(fault),
    }
}
