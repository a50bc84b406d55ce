//! A node for simulations: engine, data service, links and housekeeping as in a real one, on the runtime that polls them, over
//! any network, under a control plane that the simulation brings.

use std::sync::Arc;

use ringhold_engine::{Engine, Outcome};
use ringhold_model::{
    Epoch, NamespaceId, RouterId, Version,
    config::Backend,
    wire::{Action, PointOp, PointRequest},
};
use ringhold_raft::Handle;
use ringhold_rpc::{Connector, Service};
use tokio::runtime;
use tokio_util::sync::CancellationToken;

use crate::{
    housekeeping, leaving, replication,
    rpc::{self, DataService},
    tiering::Stores,
};

/// One process of a node.
#[derive(Clone, Debug)]
pub struct Simulated {
    node: Arc<rpc::Node>,
}

impl Simulated {
    /// A node that does nothing yet. `chunk_bytes`: how much a copy is sent at once while it is being filled.
    pub fn new(control: Handle, chunk_bytes: usize) -> Self {
        let mut node = rpc::Node::new(control, Stores::default(), Arc::default(), false, false);
        (node.is_single_threaded, node.chunk_bytes) = (true, chunk_bytes);
        Self { node: Arc::new(node) }
    }

    /// The service of the data channel.
    pub fn service(&self) -> Arc<dyn Service> {
        Arc::new(DataService(self.node.clone()))
    }

    /// The engine, once this process is part of the cluster.
    pub fn engine(&self) -> Option<&Engine> {
        self.node.engine()
    }

    /// What this process would answer at this moment to a read that any copy may answer; the inner `None`: there is no record. `hash` is the
    /// key's, `epoch` its range's.
    pub fn shows(
        &self,
        namespace: NamespaceId,
        key: &str,
        (hash, epoch): (u64, Epoch),
    ) -> Option<Option<(Vec<u8>, Version)>> {
        let request = PointRequest {
            view: 0,
            namespace,
            backend: Backend::Memory,
            router: RouterId(0),
            lowest_open: 0,
            retry: false,
            any_copy: true,
            ops: vec![PointOp { hash, epoch, key, action: Action::Peek }],
        };
        match self.node.engine()?.execute(&request, self.node.clock.now()).outcomes.pop()? {
            Outcome::Hit(item) => Some(Some((item.full().value.to_vec(), item.full().version))),
            Outcome::Miss => Some(None),
            _ => None,
        }
    }

    /// Returns the transaction attempt that holds a key with this hash here: its router, and that router's number for it.
    pub fn holder(&self, hash: u64) -> Option<(RouterId, u64)> {
        self.node.engine()?.holder(hash, self.node.clock.now())
    }

    /// Links and housekeeping, until `cancel`.
    pub async fn run(&self, connector: Arc<dyn Connector>, cancel: &CancellationToken) {
        let here = [runtime::Handle::current()];
        let speaking = replication::speak(self.node.clone(), connector, &here, cancel);
        tokio::join!(housekeeping::keep(&self.node, cancel), speaking);
    }

    /// Hands over what it holds, as a node does that is asked to stop.
    pub async fn leave(&self) {
        leaving::leave(&self.node, &CancellationToken::new()).await;
    }
}
