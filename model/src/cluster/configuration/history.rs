//! The recent revisions of the configuration.
//!
//! A revision stores only what it changed. An earlier configuration is found by undoing the later revisions, so the
//! history needs no full copies and can begin at any time.

use std::{collections::VecDeque, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{Configuration, Desired, Difference};
use crate::cluster::{
    audit::{Caller, oldest_of_busiest},
    state::ClusterState,
};

/// The maximum number of administrators' revisions in the history.
pub const REVISIONS_MAX: usize = 200;
/// The maximum size of the administrators' revisions in the history, in bytes.
pub const HISTORY_BYTES_MAX: usize = 16 << 20;
/// The maximum number of tenants' revisions in the history. They are counted separately, so that they cannot push out
/// those of the administrators.
pub const TENANT_REVISIONS_MAX: usize = 100;
/// The maximum length of a revision's message, in characters.
pub const MESSAGE_CHARS_MAX: usize = 256;
/// The size that a difference is charged, besides the name of its namespace.
const DIFFERENCE_BYTES: usize = 16;

/// One change of the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// The revision's number. The first is 1, and 0 stands for the configuration before it.
    pub number: u64,
    /// The index of the log entry that made the change.
    pub index: u64,
    /// The origin of the request.
    pub caller: Caller,
    /// The name of the action, as in the audit log.
    pub action: String,
    /// The caller's message, or an empty string.
    pub message: String,
    /// The number of the revision that this one applied again, if it is a rollback.
    pub restores: Option<u64>,
    /// The settings that changed, in sorted order.
    pub differences: Vec<Difference>,
    /// Whether a caller without the scope `admin` can make this kind of change.
    pub is_tenant_action: bool,
    /// The values from before the tenants' revisions that directly preceded this one and were dropped. Without them, a
    /// rollback across that gap would be inexact.
    pub before_gap: Desired,
}

/// The recent revisions, oldest first. The newest is never dropped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History(VecDeque<Arc<Revision>>);

/// The configuration at an earlier revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Past {
    /// The values that were set.
    pub configuration: Configuration,
    /// Whether all values are exact. If the revision lies within a gap, tenants' settings are those at its start.
    pub is_exact: bool,
}

impl Past {
    /// Returns the settings that a rollback applies, with pruning.
    pub fn desired(self) -> Desired {
        let lasting = self.configuration.into_iter().filter(|(setting, _)| !setting.field.is_temporary());
        lasting.map(|(setting, value)| (setting, Some(value))).collect()
    }
}

impl Revision {
    /// Returns the approximate size of the revision when it is stored.
    pub fn bytes(&self) -> usize {
        let of_difference = |one: &Difference| DIFFERENCE_BYTES + one.setting.owner.namespace().map_or(0, String::len);
        let texts = [&self.caller.who, &self.caller.request_id, &self.action, &self.message].map(String::len);
        self.differences.iter().map(of_difference).chain(texts).sum()
    }
}

impl History {
    /// Returns the number of the revision that was in force at the log index `index`.
    pub fn number_at(&self, index: u64) -> u64 {
        let in_force = self.newest_first().find(|revision| revision.index <= index);
        in_force.map_or_else(|| self.oldest(), |revision| revision.number)
    }

    /// Returns the lowest revision number whose configuration is still known.
    pub fn oldest(&self) -> u64 {
        self.0.front().map_or(0, |revision| revision.number.saturating_sub(1))
    }

    /// Returns all revisions, newest first.
    pub fn newest_first(&self) -> impl ExactSizeIterator<Item = &Arc<Revision>> {
        self.0.iter().rev()
    }

    /// Returns whether no revision has been recorded.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Gives `revision` the next number and appends it, dropping the revisions that no longer fit.
    pub(in crate::cluster) fn append(&mut self, revision: Revision) {
        self.0.push_back(Arc::new(Revision { number: self.number_at(u64::MAX) + 1, ..revision }));
        self.limit_tenant_revisions();
        let (mut count, mut bytes) = (0, 0);
        let is_excess = |revision: &Arc<Revision>| {
            if revision.is_tenant_action {
                return false;
            }
            (count, bytes) = (count + 1, bytes + revision.bytes());
            count > REVISIONS_MAX || (count > 1 && bytes > HISTORY_BYTES_MAX)
        };
        if let Some(newest_excess) = self.0.iter().rposition(is_excess) {
            self.0.drain(..=newest_excess);
        }
    }

    fn limit_tenant_revisions(&mut self) {
        let callers = || {
            let of_tenants = self.0.iter().enumerate().filter(|(_, revision)| revision.is_tenant_action);
            of_tenants.map(|(at, revision)| (at, &*revision.caller.who))
        };
        let Some(at) = oldest_of_busiest(callers()).filter(|_| callers().count() > TENANT_REVISIONS_MAX) else {
            return;
        };
        let dropped = self.0.remove(at);
        if let Some((dropped, next)) = dropped.zip(self.0.get_mut(at)) {
            let gap = &mut Arc::make_mut(next).before_gap;
            gap.extend(dropped.differences.iter().map(|one| (one.setting.clone(), one.before)));
            gap.extend(dropped.before_gap.clone());
        }
    }
}

impl ClusterState {
    /// Returns the configuration at a revision, or `None` if that revision is too old or does not exist yet.
    pub fn configuration_at(&self, number: u64) -> Option<Past> {
        if !(self.history.oldest()..=self.history.number_at(u64::MAX)).contains(&number) {
            return None;
        }
        let mut configuration = self.configuration();
        for revision in self.history.newest_first().take_while(|revision| revision.number > number) {
            let gap = revision.before_gap.iter().filter(|_| number + 1 < revision.number);
            for (setting, value) in revision.differences.iter().map(|one| (&one.setting, &one.before)).chain(gap) {
                match value {
                    Some(value) => configuration.insert(setting.clone(), *value),
                    None => configuration.remove(setting),
                };
            }
        }
        let is_next_to = |revision: &Arc<Revision>| [number, number + 1].contains(&revision.number);
        Some(Past { configuration, is_exact: self.history.is_empty() || self.history.newest_first().any(is_next_to) })
    }
}
