//! One worker's connections to the nodes.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_model::{
    ClusterId, Incarnation, NodeId,
    wire::{Channel, Method},
};
use ringhold_rpc::{CallError, Caller, Callers, CallersOptions, Deadline};
use serde::Serialize;
use tokio::time::Instant;

use super::health::Health;
use crate::view::View;

/// Caches the data connection to each node by node id, so that a call needs no lookup by address.
#[derive(Debug)]
pub(crate) struct Nodes {
    callers: Callers,
    /// The cached connections. Only this worker's tasks take the lock, and never across an `await`.
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    cluster: ClusterId,
    data: BTreeMap<NodeId, Arc<NodeConnection>>,
}

/// The connection to one incarnation of a node.
#[derive(Debug)]
pub(super) struct NodeConnection {
    /// The node's id.
    pub(super) node: NodeId,
    /// The data connection.
    pub(super) data: Caller,
    /// A second data connection, for the calls that wait for keys or claims. It is opened on first use.
    pub(super) waits: Caller,
    /// The node's health, as this worker has observed it.
    pub(super) health: Health,
    incarnation: Option<Incarnation>,
}

impl Nodes {
    /// Creates an empty cache that opens connections on demand through `callers`.
    pub(crate) fn new(callers: Callers) -> Self {
        Self { callers, known: Mutex::default() }
    }

    /// Calls a node on its data connection.
    pub(crate) async fn call<Req: Serialize + ?Sized>(
        &self,
        view: &View,
        node: NodeId,
        method: Method,
        request: &Req,
        deadline: Deadline,
    ) -> Result<Bytes, CallError> {
        self.connection(view, node)?.data.call_encoded(method, request, deadline).await
    }

    /// Returns the control connection to a node.
    pub(crate) fn control(&self, view: &View, node: NodeId) -> Result<Caller, CallError> {
        let address = address(view, node)?;
        self.identify(&mut self.known.lock(), view.state.cluster);
        Ok(self.callers.to(address, Channel::Control, Some(node)))
    }

    /// Returns the data connection to the node's current incarnation.
    pub(super) fn connection(&self, view: &View, node: NodeId) -> Result<Arc<NodeConnection>, CallError> {
        let address = address(view, node)?;
        let incarnation = view.incarnation(node);
        let mut known = self.known.lock();
        self.identify(&mut known, view.state.cluster);
        match known.data.get(&node) {
            // The cached connection is also used if it leads to a newer incarnation than the request's view knows.
            Some(connection) if connection.incarnation >= incarnation => Ok(Arc::clone(connection)),
            former => {
                // A restarted node appears in the view only once it is listening. So discard the connection to its
                // previous incarnation, whose reconnect backoff would only delay the first call.
                former.into_iter().for_each(|former| self.callers.forget_target(former.data.address(), Some(node)));
                let data = self.callers.to(address, Channel::Data, Some(node));
                let waits = self.callers.for_waiting(address, node);
                let connection = Arc::new(NodeConnection { node, data, waits, health: Health::default(), incarnation });
                known.data.insert(node, Arc::clone(&connection));
                Ok(connection)
            }
        }
    }

    /// Returns whether the data connection to a node is open and the node has not failed since its last response.
    pub(crate) fn seems_alive(&self, view: &View, node: NodeId) -> bool {
        self.connection(view, node)
            .is_ok_and(|connection| connection.data.is_connected() && !connection.health.has_failed())
    }

    /// Returns the nodes that reads should currently avoid. With `only_stalled`, a node that is merely a few
    /// milliseconds late is not avoided.
    pub(super) fn avoidance(&self, now: Instant, only_stalled: bool) -> Avoidance {
        let known = self.known.lock();
        let is_troubled = |health: &Health| health.is_troubled() && (!only_stalled || health.has_stalled());
        let troubled = known.data.values().filter(|connection| is_troubled(&connection.health));
        Avoidance { now, troubled: troubled.map(|connection| (Arc::clone(connection), None)).collect() }
    }

    fn identify(&self, known: &mut Known, cluster: ClusterId) {
        if known.cluster != cluster {
            *known = Known { cluster, data: BTreeMap::new() };
            self.callers.identify(CallersOptions { cluster, from: None });
        }
    }
}

/// The nodes that one request's reads avoid. The decision for a node is made on first use and then cached.
#[derive(Debug)]
pub(super) struct Avoidance {
    now: Instant,
    troubled: Vec<(Arc<NodeConnection>, Option<bool>)>,
}

impl Avoidance {
    /// Returns whether reads should avoid the node.
    pub(super) fn avoids(&mut self, node: NodeId) -> bool {
        let troubled = self.troubled.iter_mut().find(|(connection, _)| connection.node == node);
        troubled
            .is_some_and(|(connection, avoids)| *avoids.get_or_insert_with(|| connection.health.is_avoided(self.now)))
    }
}

fn address(view: &View, node: NodeId) -> Result<&str, CallError> {
    view.address(node).ok_or_else(|| CallError::Unreachable(format!("node {node} is not known")))
}
