//! Keeps out the nodes whose release is below the cluster's feature level, as after a late rollback.
//!
//! The others refuse such a node's start, lease requests and candidacy. They also send it no heartbeats. It then reports no
//! leader, and routers do not rely on its state, which may be stuck.
//!
//! Such a node runs only on an empty folder, because it cannot read the log of any other.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use ringhold_model::{
    FeatureLevel,
    cluster::{Command, Rejection},
    wire::{LevelReport, Method},
};

use crate::{
    leasing::now_ms,
    shared::Shared,
    types::{Raft, Vote},
};

/// The milliseconds after its last message for which a refused node is assumed to be running.
const REMEMBERED_MS: u64 = 5_000;

/// The refused nodes, by RPC address.
#[derive(Default)]
pub(crate) struct OldReleases(Mutex<BTreeMap<String, Sighting>>);

struct Sighting {
    level: FeatureLevel,
    until_ms: u64,
}

impl OldReleases {
    pub(crate) fn is_refused(&self, address: &str) -> bool {
        self.0.lock().get(address).is_some_and(|seen| now_ms() < seen.until_ms)
    }
}

impl Shared {
    /// Returns whether a caller at this feature level is refused a call with which it would lead or serve.
    pub(crate) fn refuses_call(&self, method: Method, level: FeatureLevel) -> bool {
        use Method::{PreVote, RaftSnapshot, RaftVote, RenewLease};
        matches!(method, PreVote | RaftVote | RaftSnapshot | RenewLease) && level < self.view.state().level
    }

    /// Returns whether a leader at this feature level is ignored. Once it has a successor, openraft may respond, so that
    /// it learns that it no longer leads.
    pub(crate) fn refuses_leader(&self, raft: &Raft, vote: &Vote, level: FeatureLevel) -> bool {
        level < self.view.state().level && vote.leader_id().term >= raft.metrics().borrow().current_term
    }

    /// Returns the rejection of a registration or start that comes from too old a release. That release logs it.
    pub(crate) fn start_refusal(&self, command: &Command, level: FeatureLevel) -> Option<Rejection> {
        let needed = self.view.state().level;
        match command {
            _ if level >= needed => return None,
            // A node without an id does not announce its address.
            Command::Register { addresses, .. } => self.note_release(&addresses.rpc, level),
            Command::NodeStart { .. }
            | Command::NodeResume { .. }
            | Command::NodeReturn { .. }
            | Command::NoteValueKeys { .. } => {}
            _ => return None,
        }
        Some(Rejection::BadNode(format!(
            "its release supports feature level {level}, but the cluster is at level {needed}; start it with the newer release"
        )))
    }

    /// Records the feature level of the node at `address`.
    pub(crate) fn note_release(&self, address: &str, level: FeatureLevel) {
        let mut refused = self.old_releases.0.lock();
        refused.retain(|_, seen| now_ms() < seen.until_ms);
        if level >= self.view.state().level {
            refused.remove(address);
        } else if refused.insert(address.to_owned(), Sighting { level, until_ms: now_ms() + REMEMBERED_MS }).is_none() {
            tracing::warn!(
                address,
                "a node is refused, because its release is below the cluster's feature level; upgrade that node"
            );
        }
    }

    /// Returns the feature level to which this node lets the cluster rise. A limit cannot lower the cluster's level.
    pub(crate) fn offered_level(&self) -> FeatureLevel {
        (*self.leasing.level_max.lock()).max(self.view.state().level).min(FeatureLevel::CURRENT)
    }

    pub(crate) fn level_report(&self) -> LevelReport {
        let (mut report, offered) = (LevelReport::default(), self.offered_level());
        report.holds_level = offered < FeatureLevel::CURRENT && offered == self.view.state().level;
        let refused = self.old_releases.0.lock();
        let running = refused.iter().filter(|(_, seen)| now_ms() < seen.until_ms);
        report.refused.extend(running.map(|(address, seen)| (address.clone(), seen.level)));
        report
    }
}
