//! What the connections of one worker have in common.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use ringhold_model::{FeatureLevel, NamespaceId};
use ringhold_router_core::{Shared, cache::Cache};
use ringhold_rpc::Deadline;

use super::{
    blocking::Queues,
    changes::Watches,
    clients::Clients,
    commands::Scripts,
    pubsub::{Hub, Throttle},
    settable::Settable,
};

/// The Redis front of one worker.
#[derive(Debug)]
pub struct Redis {
    pub(super) cache: Cache,
    pub(super) shared: Arc<Shared>,
    pub(super) common: Arc<Common>,
    /// Who has subscribed to what.
    pub(super) hub: Arc<Hub>,
    /// Listens to the change feed for tracking clients and for subscribers of keyspace notifications.
    pub(super) watches: Watches,
    /// Slows down the publishers of large messages.
    pub(super) throttle: Throttle,
}

/// What the workers of a router have in common.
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

/// Longest time for which `PING` waits for a leader. An election is shorter, and must not fail the health checks of clients.
const LEADER_WAIT: Duration = Duration::from_secs(3);
/// How often it looks for one meanwhile.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Redis {
    /// Whether the router sees a formed cluster with a leader, now or after a short wait.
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

    /// Lets a new connection wait for a cluster that is still forming, whose nodes would refuse binary values.
    pub(super) async fn await_level(&self) {
        // If there is no cluster by then, each command says so.
        drop(self.cache.supports(FeatureLevel::V2, Deadline::after(self.shared.options.request_timeout)).await);
    }

    /// The front of the worker that has `cache`.
    pub fn new(shared: Arc<Shared>, cache: Cache, common: Arc<Common>) -> Self {
        let hub = Arc::<Hub>::default();
        let watches = Watches::new(cache.clone(), shared.view.clone(), hub.clone());
        Self { cache, shared, common, hub, watches, throttle: Throttle::default() }
    }
}
