//! Serves a single-key call, and also reports which other backends may hold its keys, so that the router deletes them there.
//!
//! A key has the same range on every backend, so its primary knows. It looks after the call has ended, when it has caught
//! up with the router and a warm-up can no longer read what the call has deleted.

use std::sync::Arc;

use futures_util::TryFutureExt;
use ringhold_engine::{Engine, RecordLocation};
use ringhold_model::{
    config::Backend,
    key::OWN_NAMESPACE,
    wire::{Method, PointFrame, PointRequest, encode},
};
use ringhold_rpc::{Call, Handled};

use super::point;
use crate::node::Node;

/// Handles `Method::PointAndBackends`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (body, reply) = (may_use_others(node, &call.body).then(|| call.body.clone()), call.reply);
    let handled = point::call(node, Call { method: Method::PointWith, reply: &mut *reply, ..call });
    let Some(body) = body else { return handled };
    let node = node.clone();
    let trailer = move || trailer(&node, &body).unwrap_or_default();
    match handled {
        Handled::Replied => {
            reply.extend_from_slice(&trailer());
            Handled::Replied
        }
        Handled::Later(response) => Handled::later(response.map_ok(move |response| [response, trailer()].concat())),
        Handled::Delayed(response) => Handled::delayed(response.map_ok(move |response| [response, trailer()].concat())),
        Handled::Failed(fault) => Handled::Failed(fault),
    }
}

/// Returns whether the request's namespace may use another backend. A node that is behind the router cannot tell yet.
fn may_use_others(node: &Node, body: &[u8]) -> bool {
    let Some(Ok((head, _))) = body.get(1..).map(PointFrame::read_head) else { return false };
    let engine = node.engine().filter(|engine| head.view <= engine.applied_index());
    engine.is_none_or(|engine| others(node, engine, &head).next().is_some())
}

fn others<O>(node: &Node, engine: &Engine, frame: &PointFrame<O>) -> impl Iterator<Item = Backend> {
    let others =
        Backend::ALL.iter().copied().filter(|other| *other != frame.backend && frame.namespace != OWN_NAMESPACE);
    others.filter(|other| node.tiering.may_have_keys(engine, frame.namespace, *other))
}

/// Encodes each pair of a key of the request and another backend that may hold it. Returns `None` if there is no such pair.
fn trailer(node: &Node, body: &[u8]) -> Option<Vec<u8>> {
    let (engine, (request, _)) = (node.engine()?, PointRequest::read_next(body.get(1..)?).ok()?);
    let mut found = Vec::new();
    for backend in others(node, engine, &request) {
        let location = |hash| RecordLocation { namespace: request.namespace, backend, hash };
        let held = request.ops.iter().filter(|op| node.tiering.may_have_key(engine, location(op.hash), op.key));
        found.extend(held.map(|op| (op.key, backend)));
    }
    if found.is_empty() { None } else { encode(&found).ok() }
}
