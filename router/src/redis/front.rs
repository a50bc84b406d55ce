//! What the connections of one worker have in common.

use std::{sync::Arc, time::Duration};

use ringhold_model::FeatureLevel;
use ringhold_rpc::Deadline;

use super::{
    clients::Clients,
    pubsub::{Hub, Throttle},
    settable::Settable,
};
use crate::{api::Shared, cache::Cache};

/// The version of Redis whose commands and words these are. Clients choose what they send by it.
pub(super) const VERSION: &str = "7.2.4";

/// The Redis front of one worker.
#[derive(Debug)]
pub(crate) struct Redis {
    pub(super) cache: Cache,
    pub(super) shared: Arc<Shared>,
    pub(super) common: Arc<Common>,
    /// Who has subscribed to what.
    pub(super) hub: Arc<Hub>,
    /// Slows down the publishers of large messages.
    pub(super) throttle: Throttle,
}

/// What the workers of a router have in common.
#[derive(Debug, Default)]
pub(crate) struct Common {
    pub(super) clients: Clients,
    pub(super) settable: Settable,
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
    pub(crate) fn new(shared: Arc<Shared>, cache: Cache, common: Arc<Common>) -> Self {
        Self { cache, shared, common, hub: Arc::default(), throttle: Throttle::default() }
    }
}
