//! Serves reads, and also reports how long ago a transaction last wrote one of their keys (rule S10).

use std::sync::Arc;

use futures_util::TryFutureExt;
use ringhold_model::wire::{Method, PointRequest};
use ringhold_rpc::{Call, Handled};

use super::point;
use crate::node::Node;

/// Handles `Method::PointAndAge`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (body, reply) = (call.body.clone(), call.reply);
    let handled = point::call(node, Call { method: Method::PointWith, reply: &mut *reply, ..call });
    let append = || {
        let (node, body) = (node.clone(), body.clone());
        move |mut response: Vec<u8>| {
            response.extend(age(&node, &body));
            response
        }
    };
    match handled {
        Handled::Replied => {
            reply.extend_from_slice(&age(node, &body));
            Handled::Replied
        }
        Handled::Later(response) => Handled::later(response.map_ok(append())),
        Handled::Delayed(response) => Handled::delayed(response.map_ok(append())),
        Handled::Failed(fault) => Handled::Failed(fault),
    }
}

fn age(node: &Node, body: &[u8]) -> [u8; 4] {
    let request = || PointRequest::read_next(body.get(1..)?).ok();
    let hashes = || request().into_iter().flat_map(|(request, _)| request.ops).map(|op| op.hash);
    let age_ms = node.engine().map_or(0, |engine| engine.commit_age_ms(hashes, node.base.clock.now()));
    u32::try_from(age_ms).unwrap_or(u32::MAX).to_le_bytes()
}
