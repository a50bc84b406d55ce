//! An RPC client that talks to one node directly. Tests use it to see how a node responds to a router with an outdated
//! view.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use ringhold_model::{
    ClusterId, Epoch, FeatureLevel, NodeId,
    cluster::{ClusterState, Command, Proposal, Reply, RequestId},
    config::Backend,
    ids::RouterId,
    key::DEFAULT_NAMESPACE,
    wire::{
        Action, Channel, Fault, Method, PointOp, PointReply, PointRequest, PointResult, ProposeReply, ProposeRequest,
        WatchReply, WatchRequest, decode,
    },
};
use ringhold_rpc::{CallError, Caller, CallerOptions, Deadline, Hello, TcpConnector};

use super::oracle::options::Placement;

/// The timeout of each call. It is long enough to outlast a pause of the node.
const TIMEOUT: Duration = Duration::from_secs(120);

/// An RPC client for one node that bypasses the node's proxy. It keeps a single data connection.
#[derive(Debug)]
pub struct Direct {
    data: Caller,
    control: Caller,
}

/// A node's response to a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Read {
    /// The value, as JSON text.
    Hit(String),
    /// The key does not exist.
    Miss,
    /// The node refused to serve the key.
    Refused(Fault),
}

impl Direct {
    /// Creates a client for the node at `address`, at the current feature level.
    pub fn to(address: SocketAddr) -> Self {
        Self::at_level(address, FeatureLevel::CURRENT)
    }

    /// Connects as a router of the release with this feature level would.
    pub fn at_level(address: SocketAddr, level: FeatureLevel) -> Self {
        let cluster = ClusterId::default();
        Self::with_hello(address, Hello { channel: Channel::Data, cluster, from: None, target: None, level })
    }

    /// Connects to the member `target` as another node of its cluster would.
    pub fn to_member(address: SocketAddr, cluster: ClusterId, target: NodeId) -> Self {
        let (target, level) = (Some(target), FeatureLevel::CURRENT);
        Self::with_hello(address, Hello { channel: Channel::Data, cluster, from: None, target, level })
    }

    fn with_hello(address: SocketAddr, hello: Hello) -> Self {
        let caller = |channel| {
            let hello = Hello { channel, ..hello };
            let options = CallerOptions {
                // The connection must stay open while the node is paused for a long time.
                silence_max: TIMEOUT,
                idle_probe: TIMEOUT,
                ..CallerOptions::new(address.to_string(), hello)
            };
            Caller::new(options, Arc::new(TcpConnector::default()))
        };
        Self { data: caller(Channel::Data), control: caller(Channel::Control) }
    }

    /// Returns the node's view of the cluster state.
    pub async fn state(&self) -> ClusterState {
        self.state_and_voters().await.0
    }

    /// Returns the node's view of the cluster state, and the voters that it knows.
    pub async fn state_and_voters(&self) -> (ClusterState, Vec<NodeId>) {
        let request = WatchRequest { since: 0, timeout_ms: 1_000 };
        let reply: WatchReply = self
            .control
            .call_typed(Method::Watch, &request, Deadline::after(TIMEOUT))
            .await
            .expect("the node tells its state");
        (*reply.state.expect("there is a state"), reply.status.voters)
    }

    /// Proposes a command, and returns its result.
    pub async fn propose(&self, command: Command) -> Result<Reply, Fault> {
        let request = ProposeRequest {
            proposal: Proposal { request: RequestId::default(), command },
            timeout_ms: 10_000,
            hops: 0,
        };
        let reply =
            self.control.call_typed::<_, ProposeReply>(Method::Propose, &request, Deadline::after(TIMEOUT)).await;
        reply.expect("the node responds").outcome
    }

    /// Reads a key of the default namespace, routed by `state`, which may be outdated. With `any_copy`, the node may
    /// respond even if it is not the primary.
    ///
    /// # Errors
    /// Fails if no response arrives.
    pub async fn read(&self, state: &ClusterState, key: &str, any_copy: bool) -> Result<Read, CallError> {
        let frame = match self.peek(state, key, any_copy).await {
            Err(CallError::Fault(fault)) => return Ok(Read::Refused(fault)),
            frame => frame?,
        };
        let reply: PointReply<'_> = decode(&frame)?;
        Ok(match reply.results.into_iter().next() {
            Some(PointResult::Hit(item)) => Read::Hit(String::from_utf8_lossy(item.value).into_owned()),
            Some(PointResult::Miss) => Read::Miss,
            Some(PointResult::Failed(fault)) => Read::Refused(fault),
            other => panic!("no answer to a read: {other:?}"),
        })
    }

    /// Returns the access count of this node's replica of a key, if the node serves the key. This is not an access.
    pub async fn access_count(&self, state: &ClusterState, key: &str) -> Option<u64> {
        let frame = self.peek(state, key, true).await.ok()?;
        match decode::<PointReply<'_>>(&frame).ok()?.results.first()? {
            PointResult::Hit(item) => Some(item.access_count),
            _ => None,
        }
    }

    async fn peek(&self, state: &ClusterState, key: &str, any_copy: bool) -> Result<Bytes, CallError> {
        self.point(&peeks(state, key, any_copy, 1)).await
    }

    /// Sends `action` on a key of the default namespace, marked as a retry by the router with the id `router`. Returns
    /// what `inspect` makes of the node's result.
    ///
    /// # Errors
    /// Fails if no response arrives.
    pub async fn retry<T>(
        &self,
        state: &ClusterState,
        backend: Backend,
        router: RouterId,
        key: &str,
        action: Action<'_>,
        inspect: impl FnOnce(&PointResult<'_>) -> T,
    ) -> Result<T, CallError> {
        let (hash, epoch, _) = route(state, key);
        let request = PointRequest {
            view: state.applied,
            namespace: state.namespace_id(DEFAULT_NAMESPACE).expect("the default namespace is there"),
            backend,
            router,
            lowest_open: 1,
            retry: true,
            any_copy: false,
            ops: vec![PointOp { hash, epoch, key, action }],
        };
        let frame = self.point(&request).await?;
        let reply: PointReply<'_> = decode(&frame)?;
        Ok(inspect(&reply.results[0]))
    }

    /// Calls any method on the data channel.
    ///
    /// # Errors
    /// Fails if no response arrives or the node rejects the call.
    pub async fn call(&self, method: Method, request: &impl serde::Serialize) -> Result<Bytes, CallError> {
        self.data.call_encoded(method, request, Deadline::after(TIMEOUT)).await
    }

    /// Calls any method on the control channel.
    ///
    /// # Errors
    /// Fails if no response arrives or the node rejects the call.
    pub async fn control(&self, method: Method, request: &impl serde::Serialize) -> Result<Bytes, CallError> {
        self.control.call_encoded(method, request, Deadline::after(TIMEOUT)).await
    }

    /// Like [`Self::call`], with a request that is already encoded.
    ///
    /// # Errors
    /// Fails if no response arrives or the node rejects the call.
    pub async fn call_with_body(&self, method: Method, body: &[u8]) -> Result<Bytes, CallError> {
        self.data.call(method, body, Deadline::after(TIMEOUT)).await
    }

    async fn point(&self, request: &PointRequest<'_>) -> Result<Bytes, CallError> {
        self.data.call_encoded(Method::Point, request, Deadline::after(TIMEOUT)).await
    }
}

/// Returns the hash of a key in the default namespace, and the epoch and primary of its range.
pub fn route(state: &ClusterState, key: &str) -> (u64, Epoch, Option<NodeId>) {
    let namespace = state.namespace_id(DEFAULT_NAMESPACE).expect("the default namespace is there");
    let hash = ringhold_model::key::key_hash(state.hash_seed, namespace, key);
    let record = state.range(state.range_of(hash)).expect("the range exists");
    (hash, record.epoch, record.primary)
}

/// Returns the mapping from the default namespace's keys to ranges.
pub fn placement(state: &ClusterState) -> Placement {
    Placement {
        hash_seed: state.hash_seed,
        namespace: state.namespace_id(DEFAULT_NAMESPACE).expect("the default namespace is there"),
        range_bits: state.range_bits,
    }
}

/// Creates a request that peeks `count` times at a key of the default namespace.
pub fn peeks<'a>(state: &ClusterState, key: &'a str, any_copy: bool, count: usize) -> PointRequest<'a> {
    let (hash, epoch, _) = route(state, key);
    PointRequest {
        view: state.applied,
        namespace: state.namespace_id(DEFAULT_NAMESPACE).expect("the default namespace is there"),
        backend: Backend::Memory,
        router: RouterId(7),
        lowest_open: 1,
        retry: false,
        any_copy,
        ops: vec![PointOp { hash, epoch, key, action: Action::Peek }; count],
    }
}
