//! A node for simulations. It runs the real engine, data service, replication and housekeeping on the caller's runtime,
//! while the simulation provides the network and the control plane.

use std::sync::Arc;

use ringhold_backends::Driver;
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
    housekeeping, leaving,
    node::{Node, Settings},
    persist, replication,
    rpc::DataService,
    tiering::Stores,
};

/// One incarnation of a simulated node.
#[derive(Clone, Debug)]
pub struct Simulated {
    node: Arc<Node>,
    service: Arc<DataService>,
}

impl Simulated {
    /// Creates a node that is not running yet. `chunk_bytes` is the size of a fill chunk.
    /// With `persists`, the node stops like one that saves its ranges.
    pub fn new(control: Handle, chunk_bytes: usize, persists: bool) -> Self {
        Self::with_stores(control, (chunk_bytes, persists), Stores::default())
    }

    /// Like [`Self::new`], for a node that writes through to `store`. A shared store needs a `journal`.
    pub fn storing(
        control: Handle,
        (chunk_bytes, persists): (usize, bool),
        store: Box<dyn Driver>,
        journal: Option<Box<dyn Driver>>,
    ) -> Self {
        Self::with_stores(control, (chunk_bytes, persists), Stores::simulated(store, journal))
    }

    fn with_stores(control: Handle, (chunk_bytes, persists): (usize, bool), stores: Stores) -> Self {
        let settings = Settings { is_single_threaded: true, chunk_bytes, persists, ..Settings::default() };
        let node = Arc::new(Node::new(control, stores, Arc::default(), settings));
        Self { service: Arc::new(DataService::new(node.clone())), node }
    }

    /// Returns the file that the node would write if it stopped now, if any.
    pub fn save(&self) -> Option<Vec<u8>> {
        persist::save(&self.node.persistence, || Ok(Vec::new())).ok().flatten().map(|(file, _)| file)
    }

    /// Loads a file from [`Self::save`] before the node runs. Returns whether it could be read.
    pub fn load(&self, file: &[u8]) -> bool {
        persist::load(&self.node.persistence, file, |range_bits| self.node.new_engine(range_bits)).is_ok()
    }

    /// Reads the rows of the previous incarnation, before the control plane runs.
    ///
    /// # Errors
    /// A store cannot be read.
    pub async fn read_disks(&self) -> Result<(), String> {
        self.node.tiering.read_disks(false).await
    }

    /// Returns the service of the data channel.
    pub fn service(&self) -> Arc<dyn Service> {
        self.service.clone()
    }

    /// Returns the engine, or `None` until this incarnation has joined the cluster.
    pub fn engine(&self) -> Option<&Engine> {
        self.node.engine()
    }

    /// Reads a key from this node's replica, whether or not it is the primary. Returns `None` if the read fails, and
    /// `Some(None)` for a miss. `hash` is the key's hash, and `epoch` is the epoch of the key's range.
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
        match self.node.engine()?.execute(&request, self.node.base.clock.now()).outcomes.pop()? {
            Outcome::Hit(item) => Some(Some((item.full().value.to_vec(), item.full().version))),
            Outcome::Miss => Some(None),
            _ => None,
        }
    }

    /// Identifies the transaction attempt that holds the key with this hash on this node, by its router's id and its
    /// attempt number.
    pub fn holder(&self, hash: u64) -> Option<(RouterId, u64)> {
        self.node.engine()?.holder(hash, self.node.base.clock.now())
    }

    /// Runs replication and housekeeping until `cancel`.
    pub async fn run(&self, connector: Arc<dyn Connector>, cancel: &CancellationToken) {
        let (_, here) = tokio::sync::watch::channel(vec![runtime::Handle::current()]);
        let replicating = replication::replicate(self.node.replication.clone(), connector, here, cancel);
        tokio::join!(housekeeping::run_tasks(&self.node, cancel), replicating);
    }

    /// Hands over the node's ranges, as in a graceful shutdown.
    pub async fn leave(&self) {
        leaving::leave(&self.node, &CancellationToken::new()).await;
    }
}
