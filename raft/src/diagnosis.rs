//! Explains to operators why a node is not in the cluster that its settings name.
//!
//! The diagnosis appears in `/health` and `ringhold doctor`, because operators check those before they read the log.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use ringhold_rpc::{names, tls::connection_warnings};

use crate::{
    bootstrap::{Responses, Wait},
    level_floor::RefusedPeers,
};

/// The latest reasons why this node is not in its configured cluster. Each field is replaced as a whole.
#[derive(Default)]
pub(crate) struct Diagnosis {
    /// The reason why the node's last attempt to form or join a cluster failed. Written by the lifecycle.
    pub(crate) obstacle: Mutex<Option<String>>,
    /// The seeds or addresses to join that belong to another cluster. Written by the announcing task.
    pub(crate) foreign_peers: Mutex<Vec<String>>,
    /// The peers whose secret or certificate does not match this node's, with the explanations. Written by each round of
    /// announcements.
    pub(crate) mismatches: Mutex<BTreeMap<String, String>>,
    /// The warnings about other nodes, while this node is the leader. Written by the leader's routine loop.
    pub(crate) leader_warnings: Mutex<Vec<String>>,
    /// The peers whose release is too old. Written by the handshakes.
    pub(crate) refused_peers: RefusedPeers,
}

impl Diagnosis {
    /// Records the mismatches of a round of announcements, and logs them if they have changed and `is_cut_off`.
    pub(crate) fn record_mismatches(&self, mismatches: BTreeMap<String, String>, is_cut_off: bool) {
        let former = std::mem::replace(&mut *self.mismatches.lock(), mismatches.clone());
        if is_cut_off && former != mismatches {
            connection_warnings(&mismatches).iter().for_each(|warning| tracing::warn!("{warning}"));
        }
    }

    /// Records the leader's current warnings, and logs the new ones.
    pub(crate) fn record_leader_warnings(&self, warnings: Vec<String>) {
        let mut known = self.leader_warnings.lock();
        warnings.iter().filter(|warning| !known.contains(warning)).for_each(|warning| tracing::warn!("{warning}"));
        *known = warnings;
    }

    /// Explains what the node is waiting for. A peer that refuses this node is not one that has to be started.
    pub(crate) fn obstacle_of(&self, wait: &Wait, responses: &Responses) -> String {
        let mismatches = connection_warnings(&self.mismatches.lock());
        if mismatches.is_empty() || matches!(wait, Wait::Split(_)) {
            let silent = responses.iter().filter(|(_, reply)| reply.is_none());
            let lookups = silent.filter_map(|(address, _)| names::trouble(address));
            lookups.fold(describe(wait, responses), |text, trouble| format!("{text}; {trouble}"))
        } else {
            mismatches.join("; ")
        }
    }
}

/// Explains to an operator what the node is waiting for. `responses` come from the other seeds or from the join
/// addresses.
fn describe(wait: &Wait, responses: &Responses) -> String {
    let silent: Vec<&str> =
        responses.iter().filter(|(_, reply)| reply.is_none()).map(|(address, _)| address.as_str()).collect();
    match wait {
        Wait::Seeds(_) | Wait::Proposer(_) if !silent.is_empty() => format!(
            "a new cluster forms only when all its seeds run, and there is no response from {}; start what is missing, or correct \
             RINGHOLD_SEEDS on every node",
            silent.join(", ")
        ),
        Wait::Proposer(seed) => format!("all seeds respond, and the seed {seed} has yet to form the cluster"),
        Wait::Seeds(_) | Wait::Founding => "the cluster is being formed".to_owned(),
        Wait::Members(addresses) => format!(
            "no member of a running cluster responds at {}; start that cluster, or correct RINGHOLD_JOIN",
            addresses.join(", ")
        ),
        Wait::Split(clusters) => {
            format!("the given nodes belong to {} different clusters; name the nodes of only one", clusters.len())
        }
    }
}

/// Describes a seed whose list of seeds differs from this node's.
pub(crate) fn describe_mismatch(seed: &str, theirs: &[String], own: &[String]) -> String {
    format!(
        "RINGHOLD_SEEDS must be the same on every seed, but it is \"{}\" on this node and \"{}\" on {seed}",
        own.join(","),
        theirs.join(",")
    )
}
