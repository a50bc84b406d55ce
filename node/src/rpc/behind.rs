//! Reports the write-behind queues, and lists, retries or drops their dead letters.

use std::sync::Arc;

use ringhold_model::wire::{BehindReply, BehindRequest, Fault, Letters, decode, encode};
use ringhold_rpc::{Call, Handled};

use crate::{
    node::Node,
    tiering::behind::{drop_dead_letters, queues},
};

/// Maximum number of dead letters (write-behind items that a backend has rejected) in one response.
const LETTERS_MAX: usize = 10_000;

/// Handles `Method::Behind`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (node, body, deadline) = (node.clone(), call.body, call.deadline);
    Handled::later(async move {
        let BehindRequest { namespace, letters } = decode(&body).map_err(|_| Fault::Malformed)?;
        let engine = node.engine().ok_or(Fault::NotFormed)?;
        let (dead_letters, mut reply) = (&node.tiering.stores.behind.dead_letters, BehindReply::default());
        match letters {
            Letters::Leave => {}
            Letters::List { max } => {
                reply.letters = dead_letters.list(engine, namespace, LETTERS_MAX.min(max as usize));
            }
            Letters::Replay { key } => reply.done = dead_letters.replay(engine, namespace, key.as_deref()),
            Letters::Drop { key } => {
                reply.done = drop_dead_letters(&node.tiering, engine, (namespace, key.as_deref()), deadline).await?;
            }
        }
        reply.queues = queues(&node.tiering);
        encode(&reply).map_err(|_| Fault::Malformed)
    })
}
