//! A task for every other node that runs, and the ticks.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, NodeState},
};
use ringhold_rpc::{
    Callers, CallersOptions, Connector,
    tls::{Tls, connector},
};
use tokio::{
    runtime,
    sync::watch,
    task::{JoinHandle, JoinSet},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::{
    bucket::Bucket,
    peer::{Peer, Target},
};
use crate::rpc::Node;

/// How often the engine looks for what nobody announces, and filling goes on that had to wait.
const TICK: Duration = Duration::from_millis(50);

/// What the tasks have in common.
pub(super) struct Shared {
    pub(super) node: Arc<Node>,
    pub(super) callers: Callers,
    /// Shared by all peers: the bound is the node's.
    bucket: Mutex<Bucket>,
    /// Bytes a second for filling; written when the state changes.
    fill_rate: AtomicU64,
    /// A peer had to wait with filling; the next tick wakes it.
    has_waiting: AtomicBool,
}

impl Shared {
    /// Bytes that may be sent now to fill copies.
    pub(super) fn may_fill(&self, now: Instant) -> usize {
        let allowance = self.bucket.lock().allowance(self.fill_rate.load(Relaxed), now);
        if allowance == 0 {
            self.has_waiting.store(true, Relaxed);
        }
        allowance
    }

    /// Notes bytes that were sent to fill copies.
    pub(super) fn note_filled(&self, bytes: u64) {
        if bytes > 0 {
            self.bucket.lock().take(bytes);
        }
    }

    /// Whether it is of interest which peers are there at all.
    pub(super) fn asks_all(&self) -> bool {
        self.node.is_leaving()
    }
}

/// The running tasks.
#[derive(Debug)]
pub(crate) struct Links {
    task: JoinHandle<()>,
    cancel: CancellationToken,
}

impl Links {
    /// Starts them on the runtimes of those who write: what one frame has written is then sent without waking a thread, and all of it
    /// together.
    pub(crate) fn spawn(node: Arc<Node>, tls: Option<Arc<Tls>>, runtimes: Vec<runtime::Handle>) -> Self {
        let cancel = CancellationToken::new();
        let stop = cancel.clone();
        let first = runtimes[0].clone();
        let task = first.spawn(async move { speak(node, connector(tls), &runtimes, &stop).await });
        Self { task, cancel }
    }

    /// Ends them; what is in flight is given up.
    pub(crate) async fn stop(self) -> io::Result<()> {
        self.cancel.cancel();
        self.task.await.map_err(io::Error::other)
    }
}

/// Serves all peers until `cancel`, each on one of the runtimes.
pub(crate) async fn speak(
    node: Arc<Node>,
    connector: Arc<dyn Connector>,
    runtimes: &[runtime::Handle],
    cancel: &CancellationToken,
) {
    // A second call would bring the same one.
    let _ = node.connector.set(connector.clone());
    let callers = Callers::new(CallersOptions::default(), connector);
    let shared = Arc::new(Shared {
        node,
        callers,
        bucket: Mutex::new(Bucket::new(Instant::now())),
        fill_rate: AtomicU64::new(0),
        has_waiting: AtomicBool::new(false),
    });
    tokio::join!(follow(&shared, runtimes, cancel), tick(&shared, cancel));
    shared.callers.close().await;
}

/// Has a task for each peer that the engine may want to speak to.
async fn follow(shared: &Arc<Shared>, runtimes: &[runtime::Handle], cancel: &CancellationToken) {
    let node = &shared.node;
    let mut tasks = JoinSet::new();
    let mut peers: BTreeMap<NodeId, watch::Sender<Target>> = BTreeMap::new();
    let mut applied_index = node.applied_index();
    loop {
        if *applied_index.borrow_and_update() > 0 {
            let state = node.control.state();
            shared.fill_rate.store(state.settings.fill_bytes_per_s, Relaxed);
            let me = node.control.node_id();
            // Only the first call changes anything: neither the cluster nor the id of a node that acts ever changes.
            shared.callers.identify(CallersOptions { cluster: state.cluster, from: me });
            meet_peers(shared, (&state, me), runtimes, &mut peers, &mut tasks);
        }
        tokio::select! {
            () = cancel.cancelled() => break,
            Some(_) = tasks.join_next() => {}
            changed = applied_index.changed() => if changed.is_err() { break },
        }
    }
    drop(peers);
    while tasks.join_next().await.is_some() {}
}

fn meet_peers(
    shared: &Arc<Shared>,
    (state, me): (&ClusterState, Option<NodeId>),
    runtimes: &[runtime::Handle],
    peers: &mut BTreeMap<NodeId, watch::Sender<Target>>,
    tasks: &mut JoinSet<()>,
) {
    let targets = targets(state, me);
    peers.retain(|id, _| {
        let stays = targets.contains_key(id);
        if !stays {
            shared.node.wakes.dismiss(*id);
        }
        stays
    });
    for (id, target) in targets {
        match peers.get(&id) {
            Some(known) => {
                known.send_if_modified(|known| {
                    let is_news = *known != target;
                    *known = target;
                    is_news
                });
            }
            None => {
                let (sender, receiver) = watch::channel(target);
                let wake = shared.node.wakes.enroll(id);
                let runtime = &runtimes[id.0 as usize % runtimes.len()];
                tasks.spawn_on(Peer::new(id, shared.clone(), wake, receiver).run(), runtime);
                peers.insert(id, sender);
            }
        }
    }
}

/// The other nodes that have started and are not gone, and where they are.
fn targets(state: &ClusterState, me: Option<NodeId>) -> BTreeMap<NodeId, Target> {
    let others = state.nodes.iter().filter(|(id, node)| Some(**id) != me && node.state != NodeState::Gone);
    let target = |(id, node): (&NodeId, &ringhold_model::cluster::Node)| {
        Some((*id, Target { incarnation: node.incarnation?, address: node.addresses.rpc.clone() }))
    };
    others.filter_map(target).collect()
}

async fn tick(shared: &Arc<Shared>, cancel: &CancellationToken) {
    loop {
        tokio::select! {
            () = cancel.cancelled() => return,
            () = shared.node.pace.next(TICK) => {}
        }
        if let Some(engine) = shared.node.engine() {
            engine.nudge();
        }
        if shared.has_waiting.swap(false, Relaxed) || shared.asks_all() {
            shared.node.pace.note_activity();
            shared.node.wakes.wake_all();
        }
    }
}
