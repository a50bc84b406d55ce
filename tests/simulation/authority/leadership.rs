//! The leader's state in the authority, which stands in for Raft. It covers the current leader, and a deposed leader
//! that does not yet know that it has been replaced.

use std::{collections::BTreeSet, sync::Arc};

use ringhold_model::{NodeId, cluster::ClusterState};
use ringhold_raft::{
    Duties, Handovers,
    lease::{Beginning, LeaseBook},
    simulated::voters,
};

use super::{AUTHORITY, Delays};
use crate::determinism::lease_clock_ms;

/// A leader's state during one term.
pub(super) struct Leadership {
    pub(super) term: u64,
    pub(super) book: LeaseBook,
    pub(super) duties: Duties,
    pub(super) handovers: Handovers,
    /// The start of the last heartbeat round that a majority confirmed, on the lease clock.
    pub(super) confirmed_ms: u64,
    /// The time at which the previous leader's last confirmed heartbeat round started, on the lease clock.
    predecessor_ms: u64,
    /// While the leader lags behind the log: the time at which it catches up, and the outdated state that it sees until
    /// then.
    behind: Option<(u64, Arc<ClusterState>)>,
}

impl Leadership {
    pub(super) fn first(delays: &Delays) -> Self {
        let now = lease_clock_ms();
        let book = open(delays, 0, now);
        Self {
            term: 1,
            book,
            duties: Duties::default(),
            handovers: Handovers::default(),
            confirmed_ms: now,
            predecessor_ms: now,
            behind: None,
        }
    }

    /// Creates the state of the next term's leader.
    pub(super) fn successor(
        &self,
        delays: &Delays,
        log_end: u64,
        now: u64,
        behind: Option<(u64, Arc<ClusterState>)>,
    ) -> Self {
        Self {
            term: self.term + 1,
            book: open(delays, log_end, now),
            duties: Duties::default(),
            handovers: Handovers::default(),
            confirmed_ms: now,
            predecessor_ms: self.confirmed_ms,
            behind,
        }
    }

    /// Tells the new leader's lease book how long ago a majority last confirmed the previous leader. The book needs
    /// this to know when that leader's leases have expired (rule L6).
    pub(super) fn hear_itself(&mut self, now: u64) {
        self.book.heard(AUTHORITY, now, now.saturating_sub(self.predecessor_ms));
    }

    pub(super) fn tick(&mut self, now_ms: u64, clock: u64, newest: &Arc<ClusterState>) {
        if self.behind.as_ref().is_some_and(|(until_ms, _)| now_ms >= *until_ms) {
            self.behind = None;
        }
        let (applied, state) = self.seen(newest);
        self.book.look(clock, applied, &state);
    }

    /// Returns the applied index and the state that this leader sees.
    pub(super) fn seen(&self, newest: &Arc<ClusterState>) -> (u64, Arc<ClusterState>) {
        let state = self.behind.as_ref().map_or(newest, |(_, state)| state);
        (state.applied, Arc::clone(state))
    }
}

/// A leader that has been replaced, and that no majority confirms any more.
pub(super) struct Deposed {
    pub(super) leadership: Leadership,
    state: Arc<ClusterState>,
    pub(super) until_ms: u64,
    /// The nodes that still send it their lease renewals.
    pub(super) nodes: BTreeSet<NodeId>,
}

impl Deposed {
    pub(super) fn new(
        leadership: Leadership,
        state: Arc<ClusterState>,
        until_ms: u64,
        nodes: BTreeSet<NodeId>,
    ) -> Self {
        Self { leadership, state, until_ms, nodes }
    }

    pub(super) fn tick(&mut self, clock: u64) {
        self.leadership.book.look(clock, self.state.applied, &self.state);
    }

    pub(super) fn state(&self) -> Arc<ClusterState> {
        Arc::clone(&self.state)
    }
}

fn open(delays: &Delays, log_end: u64, now_ms: u64) -> LeaseBook {
    let beginning = Beginning { me: AUTHORITY, voters: voters(AUTHORITY), log_end, now_ms, lost: None };
    LeaseBook::open(delays.lease_ms, beginning)
}
