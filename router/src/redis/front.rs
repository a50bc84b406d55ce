//! What the connections of one worker have in common.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use ringhold_model::FeatureLevel;
use ringhold_rpc::Deadline;
use tokio::time::Instant;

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
    /// When a client first found the cluster formed, and its nodes not agreed yet.
    in_sight_since: OnceLock<Instant>,
}

/// For how long after the first client found a cluster the first ones wait until its nodes have agreed that all can keep any bytes.
const LEVEL_WAIT: Duration = Duration::from_secs(3);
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

    /// Lets the first clients wait for a cluster that has just begun. In one that is being upgraded there is nothing to wait for.
    pub(super) async fn await_level(&self) {
        let has_level = || self.shared.view.load().state.level >= FeatureLevel::V2;
        let patience = self.shared.options.request_timeout;
        if has_level() || self.cache.await_view(Deadline::after(patience)).await.is_err() {
            return;
        }
        let end = Deadline::since(*self.common.in_sight_since.get_or_init(Instant::now), LEVEL_WAIT);
        while !has_level() {
            let index = self.shared.view.load().index();
            if !self.shared.view.at_least(index + 1, end).await {
                return;
            }
        }
    }

    /// The front of the worker that has `cache`.
    pub(crate) fn new(shared: Arc<Shared>, cache: Cache, common: Arc<Common>) -> Self {
        Self { cache, shared, common, hub: Arc::default(), throttle: Throttle::default() }
    }
}
