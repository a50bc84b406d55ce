//! A cluster of scripted nodes over the in-memory network, for tests.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_model::{
    ClusterId, Epoch, FeatureLevel, Incarnation, MembershipId, NamespaceId, NodeId, RouterId, Version,
    cluster::{Addresses, ClusterState, Member, Namespace, Node, NodeState, RangeRecord},
    config::{Backend, Strategy},
    key::key_hash,
    value::Kind,
    wire::{
        Action, Fault, ItemRef, Method, NodeStatus, PointOp, PointOptions, PointReply, PointRequest, PointResult,
        encode,
    },
};
use ringhold_rpc::{
    Call, Callers, CallersOptions, Deadline, Handled, Hello, ServeOptions, Service, Welcome, memory::MemoryNetwork,
    serve_listener,
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{
    counters::Counters,
    dispatcher::{Dispatcher, Scope},
    nodes::Nodes,
    pending::Reads,
};
use crate::{
    cache::{Access, Admission, Cache, Operation, OwnedOutcome, Request, Subject, copy_outcome},
    view::{View, ViewCell},
};

const CLUSTER: ClusterId = ClusterId(1);
/// The namespace and backend that all mock operations use.
pub const SPACE: (NamespaceId, Backend) = (NamespaceId(7), Backend::Memory);
/// The number of nodes in a mock cluster. Node ids start at 1.
pub(crate) const NODES: u64 = 4;

/// Builds a cluster state from the epoch and the members of each range. The first member is the primary.
pub fn state(applied: u64, ranges: &[(u64, &[u64])]) -> ClusterState {
    let member = |node: &u64| Member { node: NodeId(*node), membership: MembershipId(1) };
    let record = |(epoch, members): &(u64, &[u64])| RangeRecord {
        epoch: Epoch(*epoch),
        primary: members.first().copied().map(NodeId),
        in_sync: members.iter().map(member).collect(),
        ..RangeRecord::default()
    };
    let node = |id: u64| Node {
        birth: id,
        boot: 1,
        incarnation: Some(Incarnation(1)),
        addresses: Addresses { rpc: address(id), health: String::new() },
        zone: String::new(),
        weight: 100,
        state: NodeState::Active,
        touched_at: 1,
        set_weight: None,
    };
    let mut state = ClusterState::default();
    (state.cluster, state.applied, state.range_bits) = (CLUSTER, applied, ranges.len().ilog2() as u8);
    state.level = FeatureLevel::CURRENT;
    let (generations, silent, quota) = Default::default();
    let namespace = Namespace { name: "default".to_owned(), generations, silent, quota };
    state.namespaces.insert(SPACE.0, namespace);
    state.nodes = (1..=NODES).map(|id| (NodeId(id), node(id))).collect();
    state.ranges = ranges.iter().map(record).collect();
    state
}

/// Builds a cluster state of two ranges that have the same epoch and members.
pub fn alike(applied: u64, epoch: u64, members: &[u64]) -> ClusterState {
    state(applied, &[(epoch, members), (epoch, members)])
}

/// Returns a view of two ranges: one on node 1 with replicas on nodes 3 and 4, and one on node 2 alone.
pub fn view() -> View {
    View::new(state(9, &[(3, &[1, 3, 4]), (4, &[2])]))
}

fn address(node: u64) -> String {
    format!("n{node}")
}

/// A mock node's response to one call.
pub enum Answer {
    /// The node responds at once.
    Now(Vec<u8>),
    /// The node responds after a pause.
    After(Duration, Vec<u8>),
    /// Like `After`, but the node reports the call as delayed.
    Delayed(Duration, Vec<u8>),
    /// The node fails the call.
    Fault(Fault),
    /// The node never responds.
    Never,
}

/// A call that a mock node has received.
#[derive(Clone, Debug)]
pub struct Asked {
    /// The method of the call.
    pub method: Method,
    /// The encoded request.
    pub body: Bytes,
    /// The options of a point request.
    pub options: PointOptions,
}

impl Asked {
    /// Decodes the call as a point request.
    pub fn point(&self) -> PointRequest<'_> {
        PointRequest::read_next(&self.body).expect("a point request").0
    }
}

type Script = Box<dyn FnMut(&Asked) -> Answer + Send>;

/// A mock node, with its script and the calls that it has received.
struct Actor {
    node: NodeId,
    script: Mutex<Script>,
    asked: Mutex<Vec<Asked>>,
}

impl Service for Actor {
    fn call(&self, call: Call<'_>) -> Handled {
        let asked = match call.method {
            method if method.has_point_options() => Asked {
                method: Method::Point,
                body: call.body.slice(1..),
                options: PointOptions::from_byte(call.body[0]),
            },
            Method::PointWait => Asked {
                method: Method::Point,
                body: call.body,
                options: PointOptions { waits: true, ..PointOptions::default() },
            },
            method => Asked { method, body: call.body, options: PointOptions::default() },
        };
        self.asked.lock().push(asked.clone());
        match (self.script.lock())(&asked) {
            Answer::Now(bytes) => {
                call.reply.extend_from_slice(&bytes);
                Handled::Replied
            }
            Answer::After(pause, bytes) => Handled::later(async move {
                tokio::time::sleep(pause).await;
                Ok(bytes)
            }),
            Answer::Delayed(pause, bytes) => Handled::delayed(async move {
                tokio::time::sleep(pause).await;
                Ok(bytes)
            }),
            Answer::Fault(fault) => Handled::Failed(fault),
            Answer::Never => Handled::later(std::future::pending()),
        }
    }
}

/// A cluster of mock nodes, and a dispatcher that is connected to them.
pub struct MockCluster {
    pub(crate) network: MemoryNetwork,
    /// The router's view.
    pub view: ViewCell,
    pub(crate) dispatcher: Arc<Dispatcher>,
    /// The counters of the dispatcher.
    pub counters: Counters,
    actors: BTreeMap<u64, Arc<Actor>>,
    serving: Mutex<BTreeMap<u64, AbortOnDropHandle<()>>>,
}

impl MockCluster {
    /// Starts all nodes. Until a node is given a script, every point operation on it succeeds.
    pub fn start(state: ClusterState) -> Self {
        Self::start_in_zone(state, "")
    }

    /// Like [`Self::start`], with the router in this zone.
    pub fn start_in_zone(state: ClusterState, zone: &str) -> Self {
        let (network, view, counters) = (MemoryNetwork::default(), ViewCell::in_zone(zone), Counters::default());
        view.set_status(NodeStatus { leader: Some(NodeId(NODES)), ..NodeStatus::default() });
        assert!(view.offer(state));
        let callers = Callers::new(CallersOptions::default(), network.connector("router"));
        let dispatcher = Dispatcher::new(view.clone(), Nodes::new(callers), RouterId(5), counters.clone());
        let dispatcher = Arc::new(dispatcher);
        let (actors, serving) = (BTreeMap::new(), Mutex::default());
        let mut mock = Self { network, view, dispatcher, counters, actors, serving };
        (1..=NODES).for_each(|node| mock.boot(node));
        mock
    }

    /// Returns a cache that uses these nodes and requires no authentication.
    pub fn cache(&self) -> Cache {
        Cache {
            dispatcher: self.dispatcher.clone(),
            admission: Arc::new(Admission::new(None, 0, Duration::ZERO)),
            feeds: Arc::default(),
            removals: Default::default(),
        }
    }

    fn boot(&mut self, node: u64) {
        let actor = Actor { node: NodeId(node), script: Mutex::new(Box::new(succeed)), asked: Mutex::default() };
        let actor = self.actors.entry(node).or_insert_with(|| Arc::new(actor));
        let (me, service) = (actor.node, Arc::clone(actor) as Arc<dyn Service>);
        let welcome = move |hello: &Hello| {
            let welcome = Welcome { cluster: CLUSTER, node: Some(me) };
            welcome.check(hello).map(|()| welcome)
        };
        let listener = self.network.bind(&address(node));
        let serving = serve_listener(listener, welcome, service, ServeOptions::default(), CancellationToken::new());
        #[expect(clippy::disallowed_methods, reason = "the handle ends it")]
        let task = AbortOnDropHandle::new(tokio::spawn(serving));
        self.serving.lock().insert(node, task);
    }

    /// Crashes the node: its connections break, and new connections are refused.
    pub fn kill(&self, node: u64) {
        self.serving.lock().remove(&node);
    }

    /// Replaces the function that computes the node's responses.
    pub fn script(&self, node: u64, script: impl FnMut(&Asked) -> Answer + Send + 'static) {
        *self.actors[&node].script.lock() = Box::new(script);
    }

    /// Makes the node fail every point operation with `fault`.
    pub fn refuse(&self, node: u64, fault: &Fault) {
        let fault = fault.clone();
        self.script(node, move |asked| Answer::Now(each(asked, |_| PointResult::Failed(fault.clone()))));
    }

    /// Returns the calls of `method` that the node has received.
    pub fn asked(&self, node: u64, method: Method) -> Vec<Asked> {
        self.actors[&node].asked.lock().iter().filter(|asked| asked.method == method).cloned().collect()
    }

    /// Returns the number of point calls that the node has received.
    pub fn points(&self, node: u64) -> usize {
        self.asked(node, Method::Point).len()
    }

    /// Executes `ops` and returns their outcomes in order.
    pub async fn run(&self, ops: Vec<Op>, reads: Reads, deadline: Deadline) -> Vec<OwnedOutcome> {
        let (scope, mut outcomes) = (Scope { namespace: SPACE.0, reads, deadline }, Vec::new());
        let mut on_outcome = |at: usize, outcome: crate::cache::Outcome<'_>| {
            assert_eq!(at, outcomes.len(), "outcomes come in order");
            outcomes.push(copy_outcome(&outcome));
        };
        self.dispatcher.execute(scope, &Request::new(&&ops[..]), &mut on_outcome).await;
        assert_eq!(outcomes.len(), ops.len());
        outcomes
    }

    /// Reads one key.
    pub async fn get(&self, hash: u64, reads: Reads) -> OwnedOutcome {
        self.run(vec![get(hash)], reads, soon()).await.remove(0)
    }

    /// Deletes one key.
    pub async fn delete(&self, hash: u64) -> OwnedOutcome {
        self.run(vec![delete(hash)], Reads::Fresh, soon()).await.remove(0)
    }
}

/// A test operation on one key.
#[derive(Clone, Debug)]
pub struct Op {
    key: String,
    action: Action<'static>,
}

impl Operation for Op {
    fn subject(&self) -> Option<Subject<'_>> {
        Some(Subject::new(&self.key, Some(SPACE.1), Access::of(&self.action)))
    }

    fn action(&self) -> Option<Action<'_>> {
        Some(self.action.clone())
    }
}

/// Returns a key whose hash is routed like `hash`: it falls into the same half of the hash space, and reads try the
/// replicas in the same order.
fn key_like(hash: u64) -> String {
    let is_like = |own: u64| (own >> 63, own % 12) == (hash >> 63, hash % 12);
    let mut keys = (0..).map(|n| format!("{hash}-{n}"));
    keys.find(|key| is_like(key_hash(0, SPACE.0, key))).expect("every 24th is one")
}

/// Returns the deadline for a request that starts now.
pub fn soon() -> Deadline {
    Deadline::after(Duration::from_secs(5))
}

/// Returns a read of a key that is routed like `hash`.
pub fn get(hash: u64) -> Op {
    Op { key: key_like(hash), action: Action::Get }
}

/// Returns a delete of a key that is routed like `hash`.
pub fn delete(hash: u64) -> Op {
    Op { key: key_like(hash), action: Action::Delete { n: 0, when: Vec::new() } }
}

/// Encodes the response to a point call, using `result` to compute the result of each operation.
pub fn each<'a>(asked: &'a Asked, result: impl Fn(&PointOp<'a>) -> PointResult<'static>) -> Vec<u8> {
    let request = asked.point();
    let results = request.ops.iter().map(result).collect();
    encode(&PointReply { view: request.view, results }).expect("plain data is written")
}

/// Returns a successful result for the operation: a hit for a read, and a deletion for a write.
pub fn success(op: &PointOp<'_>) -> PointResult<'static> {
    if op.action.is_read() { hit("1") } else { PointResult::Deleted { found: true } }
}

pub(crate) fn succeed(asked: &Asked) -> Answer {
    match asked.method {
        Method::Point => Answer::Now(each(asked, success)),
        _ => Answer::Fault(Fault::Malformed),
    }
}

/// Returns a hit with this value.
pub fn hit(value: &'static str) -> PointResult<'static> {
    PointResult::Hit(ItemRef {
        value: value.as_bytes(),
        size: value.len() as u64,
        metadata: None,
        data_type: Kind::Number,
        strategy: Strategy::Lru,
        ttl_ms: None,
        created_at_ms: 0,
        accessed_at_ms: 0,
        access_count: 1,
        version: Version::default(),
    })
}

/// Returns the value of a hit, and panics on any other outcome.
#[track_caller]
pub fn value(outcome: &OwnedOutcome) -> &str {
    let OwnedOutcome::Hit(item) = outcome else { panic!("no hit: {outcome:?}") };
    std::str::from_utf8(&item.value).expect("text")
}
