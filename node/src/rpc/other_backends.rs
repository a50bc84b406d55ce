//! Serves a single-key call, and also reports which other backends hold its keys.
//!
//! A key has the same range on every backend, so its primary finds them in its own index. No backend is contacted, and
//! one that is down therefore delays nothing.

use std::sync::Arc;

use futures_util::TryFutureExt;
use ringhold_engine::RecordLocation;
use ringhold_model::{
    config::Backend,
    wire::{Method, PointRequest, encode},
};
use ringhold_rpc::{Call, Handled};

use super::point;
use crate::node::Node;

/// Handles `Method::PointAndBackends`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (trailer, reply) = (trailer(node, &call.body), call.reply);
    let handled = point::call(node, Call { method: Method::PointWith, reply: &mut *reply, ..call });
    let Some(trailer) = trailer else { return handled };
    match handled {
        Handled::Replied => {
            reply.extend_from_slice(&trailer);
            Handled::Replied
        }
        Handled::Later(response) => Handled::later(response.map_ok(|response| [response, trailer].concat())),
        Handled::Delayed(response) => Handled::delayed(response.map_ok(|response| [response, trailer].concat())),
        Handled::Failed(fault) => Handled::Failed(fault),
    }
}

/// Encodes each pair of a key of the request and another backend that holds it. Returns `None` if there is no such pair.
fn trailer(node: &Node, body: &[u8]) -> Option<Vec<u8>> {
    let (engine, now) = (node.engine()?, node.base.clock.now());
    let (request, _) = PointRequest::read_next(body.get(1..)?).ok()?;
    let is_configured = |backend: Backend| backend == Backend::Memory || node.tiering.stores.get(backend).is_some();
    let mut found = Vec::new();
    for backend in Backend::ALL.iter().copied().filter(|backend| *backend != request.backend && is_configured(*backend))
    {
        let location = |hash| RecordLocation { namespace: request.namespace, backend, hash };
        let held = request.ops.iter().filter(|op| engine.in_tiers(location(op.hash), op.key, now).is_some());
        found.extend(held.map(|op| (op.key, backend)));
    }
    if found.is_empty() { None } else { encode(&found).ok() }
}
