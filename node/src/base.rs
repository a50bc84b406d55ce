//! The state that every part of a running node needs: the engine, the control plane and the clocks.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_engine::Engine;
use ringhold_model::wire::{Channel, Fault, LeasesReply, Method, ProgressReply};
use ringhold_raft::Handle;
use ringhold_rpc::{Callers, CallersOptions, Connector, Deadline, Pace, overload::Report};
use tokio::sync::{Notify, watch};

use crate::clock::Clock;

/// Maximum time to wait for a cluster state that a router has already seen. After that, the router retries.
const CATCH_UP_WAIT: Duration = Duration::from_millis(50);
/// The node is idle after this long without a request, a replication message or a new cluster state. This is longer
/// than any failover or transaction hold lasts.
const IDLE_AFTER: Duration = Duration::from_secs(5);
/// The interval at which background tasks, such as the expiry sweep, run on an idle node.
const IDLE_PERIOD: Duration = Duration::from_millis(400);
/// The shortest interval of the tasks that poll for chores, while there are none. It is that of the expiry sweep.
const NO_CHORES_PERIOD: Duration = Duration::from_millis(100);
/// Timeout of a call to the leader, which must confirm its leadership with a possibly distant majority.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// The state on which all parts of a node build. It knows none of them.
pub(crate) struct Base {
    /// Created by the housekeeping thread, once the first cluster state gives the number of ranges.
    engine: OnceLock<Engine>,
    /// The applied index of the engine's cluster state. Only the housekeeping thread writes it, and requests can wait
    /// on it.
    applied_index: watch::Sender<u64>,
    pub(crate) control: Handle,
    pub(crate) clock: Clock,
    /// The timers of the background tasks, which slow down while the node is idle.
    pub(crate) pace: Pace,
    /// Is notified as soon as a replica is found to be late, so that no timer delays its exclusion.
    pub(crate) late_members: Notify,
    pub(crate) overload: Report,
    /// The connector for calls to other nodes. It is set once, when replication starts.
    pub(crate) connector: OnceLock<Arc<dyn Connector>>,
    /// Whether the node has been asked to stop. It is never cleared.
    leaving: AtomicBool,
    /// Whether all planned replicas have been in sync at some point since startup. It is never cleared.
    filled: AtomicBool,
    /// While a node that has just joined may not report ready, the reason why the cluster could not lose another one. It is empty
    /// if the node waits only for its own replicas. Only the housekeeping thread writes it.
    newcomer_obstacle: Mutex<Option<String>>,
}

impl Base {
    pub(crate) fn new(control: Handle) -> Self {
        Self {
            engine: OnceLock::new(),
            applied_index: watch::Sender::new(0),
            clock: Clock::new(control.agreed_time()),
            control,
            pace: Pace::new(IDLE_AFTER, IDLE_PERIOD),
            late_members: Notify::new(),
            overload: Report::default(),
            connector: OnceLock::new(),
            leaving: AtomicBool::new(false),
            filled: AtomicBool::new(false),
            newcomer_obstacle: Mutex::default(),
        }
    }

    /// Returns the engine, or `None` until this incarnation has joined a cluster.
    pub(crate) fn engine(&self) -> Option<&Engine> {
        self.engine.get()
    }

    /// Returns the engine, which the first call takes from `create`.
    pub(crate) fn engine_or_init(&self, create: impl FnOnce() -> Engine) -> &Engine {
        self.engine.get_or_init(create)
    }

    /// Waits for the next run of a task that polls for [chores](Engine::has_chores). Plain requests cause none, so a lightly
    /// used node wakes up less often.
    pub(crate) fn next_poll(&self, period: Duration) -> impl Future<Output = ()> {
        self.pace.next(if self.engine().is_none_or(Engine::has_chores) { period } else { period.max(NO_CHORES_PERIOD) })
    }

    /// Publishes that the engine has applied the state at `index`.
    pub(crate) fn set_applied_index(&self, index: u64) {
        self.pace.note_activity();
        self.applied_index.send_replace(index);
        self.control.set_data_plane_index(index);
    }

    /// Subscribes to the engine's applied index, which is zero until the first state is applied.
    pub(crate) fn applied_index(&self) -> watch::Receiver<u64> {
        self.applied_index.subscribe()
    }

    /// Waits until the engine has applied the state at `index`, for at most [`CATCH_UP_WAIT`] and not beyond
    /// `deadline`.
    ///
    /// # Errors
    /// `Busy` on a timeout, after which the caller retries. `NotFormed` if this incarnation has not joined a cluster.
    pub(crate) async fn caught_up(&self, index: u64, deadline: Deadline) -> Result<&Engine, Fault> {
        let wait = Deadline::after(CATCH_UP_WAIT).earlier(deadline).remaining();
        let mut applied_index = self.applied_index.subscribe();
        let caught_up = tokio::time::timeout(wait, applied_index.wait_for(|reached| *reached >= index)).await;
        match caught_up {
            Ok(Ok(_)) => self.engine().ok_or(Fault::NotFormed),
            _ => Err(Fault::Busy),
        }
    }

    /// Waits, without a timeout, until the engine has applied the state at `index`.
    pub(crate) async fn wait_until_applied(&self, index: u64) {
        // The sender lives in `self`, so the wait cannot fail.
        let _ = self.applied_index.subscribe().wait_for(|reached| *reached >= index).await;
    }

    /// Marks this node as stopping.
    pub(crate) fn set_leaving(&self) {
        self.leaving.store(true, Relaxed);
    }

    /// Returns whether this node is stopping.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Relaxed)
    }

    /// Records that all planned replicas on this node are in sync.
    pub(crate) fn set_filled(&self) {
        self.filled.store(true, Relaxed);
    }

    /// Returns whether all planned replicas have been in sync at some point since startup.
    pub(crate) fn is_filled(&self) -> bool {
        self.filled.load(Relaxed)
    }

    pub(crate) fn set_newcomer_obstacle(&self, obstacle: Option<String>) {
        *self.newcomer_obstacle.lock() = obstacle;
    }

    /// Returns the reason why a node that has just joined may not report ready yet.
    pub(crate) fn newcomer_obstacle(&self) -> Option<String> {
        self.newcomer_obstacle.lock().clone()
    }

    /// Asks the leader for the leases of all nodes. Returns `None` if it does not respond in time.
    pub(crate) async fn leases(&self) -> Option<LeasesReply> {
        let (state, leader) = (self.control.state(), self.control.status().leader?);
        let options = CallersOptions { cluster: state.cluster, from: self.control.node_id() };
        let callers = Callers::new(options, self.connector.get()?.clone());
        let caller = callers.to(&state.nodes.get(&leader)?.addresses.rpc, Channel::Control, Some(leader));
        let response = caller.call_typed(Method::Leases, &(), Deadline::after(LEADER_TIMEOUT)).await;
        callers.close().await;
        response.ok()
    }

    /// Returns the status of the node's replicas and fills, or `None` before it has joined a cluster.
    pub(crate) fn progress(&self) -> Option<ProgressReply> {
        let progress = self.engine()?.progress(self.clock.now());
        Some(ProgressReply { has_lease: self.control.lease().holds_now(), ..progress })
    }
}
