//! Records why each configured node has not provided a cluster state, so that the router's health check can name the
//! cause.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use ringhold_model::{
    ClusterId,
    wire::{Channel, Method},
};
use ringhold_rpc::{CallError, Callers, Deadline};

const EXPLANATION_TIMEOUT: Duration = Duration::from_millis(500);

/// The latest problem of each configured node, by address. Only the state poll writes it, and only until the first
/// state arrives.
#[derive(Debug, Default)]
pub(crate) struct NodeTroubles {
    nodes: Mutex<BTreeMap<String, String>>,
    /// The description of the clusters to which the nodes belong, if there are several.
    conflict: Mutex<Option<String>>,
    /// The reason why this release cannot serve the cluster, if its feature level is too low.
    upgrade_obstacle: Mutex<Option<String>>,
}

impl NodeTroubles {
    /// Records the outcome of a poll that returned no state. If the node responded, asks it why it has not joined a
    /// cluster.
    pub(crate) async fn record(&self, callers: &Callers, address: &str, error: Option<&CallError>) {
        let trouble = match error {
            Some(CallError::Unreachable(cause)) => format!("is unreachable ({cause})"),
            Some(error) => format!("does not respond ({error})"),
            None => {
                let (caller, deadline) =
                    (callers.to(address, Channel::Control, None), Deadline::after(EXPLANATION_TIMEOUT));
                match caller.call_typed::<_, Option<String>>(Method::JoinObstacle, &(), deadline).await {
                    Ok(Some(obstacle)) => format!("is in no cluster yet ({obstacle})"),
                    Ok(None) | Err(_) => "responds, but knows no leader".to_owned(),
                }
            }
        };
        self.nodes.lock().insert(address.to_owned(), trouble);
    }

    /// Records the clusters of the configured nodes, and logs an error when there are several.
    pub(crate) fn record_clusters(&self, clusters: &BTreeMap<ClusterId, Vec<&str>>) {
        let named: Vec<_> =
            clusters.iter().map(|(id, addresses)| format!("{:016x} at {}", id.0, addresses.join(", "))).collect();
        let conflict = (named.len() > 1).then(|| format!(
"RINGHOLD_NODES leads to several clusters ({}), so this router serves none of them; stop the nodes of the wrong \
                 cluster, or name only those of the right one", named.join(" and ")));
        let mut known = self.conflict.lock();
        if let Some(text) = conflict.as_ref().filter(|_| *known != conflict) {
            tracing::error!("{text}");
        }
        *known = conflict;
    }

    /// Records whether the cluster's feature level is too low, and logs a new reason.
    pub(crate) fn record_upgrade_obstacle(&self, obstacle: Option<String>) {
        let mut known = self.upgrade_obstacle.lock();
        if let Some(text) = obstacle.as_ref().filter(|_| *known != obstacle) {
            tracing::warn!("this router serves nothing yet: {text}");
        }
        *known = obstacle;
    }

    /// Returns one sentence per problem, which names all nodes that have that problem.
    pub(super) fn sentences(&self) -> Vec<String> {
        if let Some(reason) = self.conflict.lock().clone().or_else(|| self.upgrade_obstacle.lock().clone()) {
            return vec![reason];
        }
        let troubles = self.nodes.lock();
        let mut addresses_by_trouble: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (address, trouble) in troubles.iter() {
            addresses_by_trouble.entry(trouble).or_default().push(address);
        }
        let sentence = |(trouble, addresses): (&str, Vec<&str>)| match addresses.as_slice() {
            [address] => format!("the node at {address} {trouble}"),
            several => format!("each of the nodes at {} {trouble}", several.join(", ")),
        };
        addresses_by_trouble.into_iter().map(sentence).collect()
    }
}
