//! Keeps one replication task running for each other node, and drives the replication timer.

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
    wire::Channel,
};
use ringhold_rpc::{
    Callers, CallersOptions, Connector, Placement,
    tls::{Tls, connector},
};
use tokio::{runtime, sync::watch, task::JoinHandle, time::Instant};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    Replication,
    bucket::Bucket,
    peer::{Peer, Target},
    read_notes::ReadNotes,
};

/// Interval at which the engine checks for time-based work, throttled fills resume, and notes about reads are sent.
const TICK: Duration = Duration::from_millis(50);

/// The runtimes of the active workers.
type Runtimes = watch::Receiver<Vec<runtime::Handle>>;

/// The handles of one peer's task.
struct PeerTask {
    target: watch::Sender<Target>,
    placement: Placement,
}

/// The state shared by all peer tasks.
pub(super) struct Shared {
    pub(super) replication: Arc<Replication>,
    pub(super) callers: Callers,
    /// The rate limiter for fills. All peers share it, because the limit applies per node.
    bucket: Mutex<Bucket>,
    /// The fill rate in bytes per second, updated with each new cluster state.
    fill_rate: AtomicU64,
    /// Set when the rate limit has held back a fill, so that the replication timer wakes the peer tasks to resume it.
    has_waiting: AtomicBool,
}

impl Shared {
    /// Returns how many bytes of fill traffic may be sent now.
    pub(super) fn may_fill(&self, now: Instant) -> usize {
        let allowance = self.bucket.lock().allowance(self.fill_rate.load(Relaxed), now);
        if allowance == 0 {
            self.has_waiting.store(true, Relaxed);
        }
        allowance
    }

    /// Charges sent fill traffic to the rate limiter.
    pub(super) fn note_filled(&self, bytes: u64) {
        if bytes > 0 {
            self.bucket.lock().take(bytes);
        }
    }

    /// Returns whether idle peers should be probed too. A stopping node needs to know which of them are reachable.
    pub(super) fn probes_idle_peers(&self) -> bool {
        self.replication.base.is_leaving()
    }
}

/// The handle of the running replication tasks.
#[derive(Debug)]
pub(crate) struct ReplicationTasks {
    task: JoinHandle<()>,
    cancel: CancellationToken,
}

impl ReplicationTasks {
    /// Starts the tasks on the workers' runtimes, so that the writes of a request are sent together and without waking
    /// another thread.
    pub(crate) fn spawn(replication: Arc<Replication>, tls: Option<Arc<Tls>>, runtimes: Runtimes) -> Self {
        let cancel = CancellationToken::new();
        let stop = cancel.clone();
        let first = runtimes.borrow()[0].clone();
        let task = first.spawn(async move { replicate(replication, connector(tls), runtimes, &stop).await });
        Self { task, cancel }
    }

    /// Stops the tasks and abandons the requests in flight.
    pub(crate) async fn stop(self) -> io::Result<()> {
        self.cancel.cancel();
        self.task.await.map_err(io::Error::other)
    }
}

/// Replicates to all peers until `cancel`, spreading their tasks over `runtimes`.
pub(crate) async fn replicate(
    replication: Arc<Replication>,
    connector: Arc<dyn Connector>,
    runtimes: Runtimes,
    cancel: &CancellationToken,
) {
    // Share the connector with the rest of the node. If it is already set, it is this same connector, so the error is
    // ignored.
    let _ = replication.base.connector.set(connector.clone());
    let callers = Callers::new(CallersOptions::default(), connector);
    let shared = Arc::new(Shared {
        replication,
        callers,
        bucket: Mutex::new(Bucket::new(Instant::now())),
        fill_rate: AtomicU64::new(0),
        has_waiting: AtomicBool::new(false),
    });
    tokio::join!(follow(&shared, runtimes, cancel), tick(&shared, cancel));
    shared.callers.close().await;
}

/// Starts and stops peer tasks as the cluster state changes, and moves them as the active workers do.
async fn follow(shared: &Arc<Shared>, mut runtimes: Runtimes, cancel: &CancellationToken) {
    let base = &shared.replication.base;
    let tasks = TaskTracker::new();
    let mut peers: BTreeMap<NodeId, PeerTask> = BTreeMap::new();
    let mut applied_index = base.applied_index();
    loop {
        if *applied_index.borrow_and_update() > 0 {
            let state = base.control.state();
            shared.fill_rate.store(state.settings.fill_bytes_per_s, Relaxed);
            let me = base.control.node_id();
            // Tell the connections which cluster and node they call from. Repeating this for each new state is
            // harmless, because only the first call has an effect and neither id ever changes.
            shared.callers.identify(CallersOptions { cluster: state.cluster, from: me });
            update_peers(shared, (&state, me), &runtimes.borrow(), &mut peers, &tasks);
        }
        tokio::select! {
            () = cancel.cancelled() => break,
            Ok(()) = runtimes.changed() => move_peers(shared, &runtimes.borrow(), &peers),
            changed = applied_index.changed() => if changed.is_err() { break },
        }
    }
    drop(peers);
    tasks.close();
    tasks.wait().await;
}

fn runtime_of(peer: NodeId, runtimes: &[runtime::Handle]) -> &runtime::Handle {
    &runtimes[peer.0 as usize % runtimes.len()]
}

/// Moves each peer's task, and that of its connection, to the worker that is now to run them.
fn move_peers(shared: &Shared, runtimes: &[runtime::Handle], peers: &BTreeMap<NodeId, PeerTask>) {
    for (&id, peer) in peers {
        peer.placement.move_to(runtime_of(id, runtimes));
        shared.callers.to(&peer.target.borrow().address, Channel::Data, Some(id)).move_to(runtime_of(id, runtimes));
    }
}

fn update_peers(
    shared: &Arc<Shared>,
    (state, me): (&ClusterState, Option<NodeId>),
    runtimes: &[runtime::Handle],
    peers: &mut BTreeMap<NodeId, PeerTask>,
    tasks: &TaskTracker,
) {
    let targets = targets(state, me);
    peers.retain(|id, _| {
        let stays = targets.contains_key(id);
        if !stays {
            shared.replication.wakes.unregister(*id);
        }
        stays
    });
    for (id, target) in targets {
        match peers.get(&id) {
            Some(known) => {
                known.target.send_if_modified(|known| {
                    let is_changed = *known != target;
                    *known = target;
                    is_changed
                });
            }
            None => {
                let (sender, receiver) = watch::channel(target);
                let wake = shared.replication.wakes.register(id);
                let (placement, peer) = (Placement::default(), Peer::new(id, shared.clone(), wake, receiver));
                placement.move_to(runtime_of(id, runtimes));
                placement.spawn(Box::pin(tasks.track_future(peer.run())));
                peers.insert(id, PeerTask { target: sender, placement });
            }
        }
    }
}

/// Returns the incarnation and address of every other node that has started and has not been removed.
fn targets(state: &ClusterState, me: Option<NodeId>) -> BTreeMap<NodeId, Target> {
    let others = state.nodes.iter().filter(|(id, node)| Some(**id) != me && node.state != NodeState::Gone);
    let target = |(id, node): (&NodeId, &ringhold_model::cluster::Node)| {
        Some((*id, Target { incarnation: node.incarnation?, address: node.addresses.rpc.clone() }))
    };
    others.filter_map(target).collect()
}

async fn tick(shared: &Arc<Shared>, cancel: &CancellationToken) {
    let mut read_notes = ReadNotes::default();
    loop {
        tokio::select! {
            () = cancel.cancelled() => return,
            () = shared.replication.base.pace.next(TICK) => {}
        }
        if let Some(engine) = shared.replication.base.engine() {
            engine.nudge();
            if engine.has_late_members() {
                shared.replication.base.late_members.notify_one();
            }
        }
        read_notes.send(&shared.replication.base, &shared.callers);
        if shared.has_waiting.swap(false, Relaxed) || shared.probes_idle_peers() {
            shared.replication.base.pace.note_activity();
            shared.replication.wakes.wake_all();
        }
    }
}
