//! The state that Redis connections share, per worker and per router.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use ringhold_model::NamespaceId;
use ringhold_router_core::{Shared, cache::Cache};
use ringhold_rpc::Deadline;

use super::{
    blocking::Queues,
    changes::Listeners,
    clients::Clients,
    commands::Scripts,
    pubsub::{Hub, Throttle},
    settable::Settable,
};

/// The Redis front end of one worker.
#[derive(Debug)]
pub struct Redis {
    pub(super) cache: Cache,
    pub(super) shared: Arc<Shared>,
    pub(super) common: Arc<Common>,
    /// The pub/sub subscriptions of this worker's connections.
    pub(super) hub: Arc<Hub>,
    /// Listens to the change feed for tracking clients and for subscribers of keyspace notifications.
    pub(super) listeners: Listeners,
    /// Slows down the publishers of large messages.
    pub(super) throttle: Throttle,
}

/// The state that all workers of a router share.
#[derive(Debug, Default)]
pub struct Common {
    pub(super) clients: Clients,
    /// The clients that wait in blocking commands.
    pub(super) blocked: Queues,
    pub(super) settable: Settable,
    pub(super) scripts: Scripts,
    /// The highest memory use that `INFO` has seen in each namespace, in bytes. It is per namespace because callers see only their own.
    pub(super) memory_peaks: Mutex<BTreeMap<NamespaceId, u64>>,
}

/// The longest time that `PING` waits for a Raft leader. It is longer than an election, so that an election does not
/// fail clients' health checks.
const LEADER_WAIT: Duration = Duration::from_secs(3);
/// The interval at which `PING` checks for a leader while it waits.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Redis {
    /// Returns whether the cluster is formed and has a leader, waiting up to [`LEADER_WAIT`] for that.
    pub(super) async fn has_cluster(&self, deadline: Deadline) -> bool {
        let (view, end) = (&self.shared.view, Deadline::after(LEADER_WAIT).earlier(deadline));
        while !view.load().state.is_formed() || view.status().leader.is_none() {
            if end.has_passed() {
                return false;
            }
            tokio::time::sleep(LEADER_POLL_INTERVAL).await;
        }
        true
    }

    /// Delays a new connection until the cluster is open, because the way in which commands run depends on its state.
    pub(super) async fn await_cluster(&self) {
        // A timeout is ignored here, because each command then reports that the cluster is unavailable.
        drop(self.cache.await_open(Deadline::after(self.shared.options.request_timeout)).await);
    }

    /// Creates the front end for the worker that owns `cache`.
    pub fn new(shared: Arc<Shared>, cache: Cache, common: Arc<Common>) -> Self {
        let hub = Arc::<Hub>::default();
        let listeners = Listeners::new(cache.clone(), shared.view.clone(), hub.clone());
        Self { cache, shared, common, hub, listeners, throttle: Throttle::default() }
    }
}
