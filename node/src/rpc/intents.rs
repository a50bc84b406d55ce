//! Tells other nodes about the decisions and the intents in the ranges that this node serves (rule S9).

use ringhold_model::wire::{Fault, Method};
use ringhold_rpc::{Call, Handled};

use super::many::read;
use crate::node::Node;

/// Handles `Method::Decision` and `Method::Intents`.
pub(super) fn call(node: &Node, call: Call<'_>) -> Handled {
    respond(node, call).map_or_else(Handled::Failed, |()| Handled::Replied)
}

fn respond(node: &Node, call: Call<'_>) -> Result<(), Fault> {
    let engine = node.engine().ok_or(Fault::NotFormed)?;
    let written = match call.method {
        Method::Decision => call.reply.write(&engine.decision(read(&call.body)?, node.base.clock.now())),
        _ => call.reply.write(&engine.intents()),
    };
    written.map_err(|_| Fault::Malformed)
}
