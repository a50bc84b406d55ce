//! The leader's side of leases: grants them, and tracks when each one has certainly ended.
//!
//! A request passes through three calls: [`LeaseBook::take_word`] records the node's reports, [`LeaseBook::admit`]
//! checks the request, and [`LeaseBook::renew`] grants it once a majority has confirmed the leader. A removal begins
//! with [`LeaseBook::take_from`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Node, NodeState},
    fail_point::FailPoint,
    wire::{LeaseRefusal, LeaseRequest, RenewReply, RenewRequest},
};

use super::{
    account::{Account, Accounts},
    margin::leader_duration_ms,
    partition_arbiter::PartitionArbiter,
    standing::{Leases, Standing},
    succession::Succession,
};

/// The longest normal gap between two calls of [`LeaseBook::look`], in milliseconds. After a longer gap the leader
/// assumes that it was paused itself, and has missed renewals that the nodes did send.
const GAP_MAX_MS: u64 = 500;
/// The number of samples of the applied index that are kept per lease duration.
const HISTORY_PARTS: u64 = 32;

/// The facts that a leader knows when it takes office.
#[derive(Clone, Debug)]
pub struct Beginning {
    /// The leader's own id.
    pub me: NodeId,
    /// The voters: one set, or two during joint consensus.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// The index of the last log entry when this process first saw itself as the leader (rule L3). The term cannot mark
    /// that point, because openraft lets a restarted leader continue in the same term.
    pub log_end: u64,
    /// The time at which the leadership began.
    pub now_ms: u64,
    /// The previous leader, if it fell silent instead of stepping down.
    pub lost: Option<NodeId>,
}

/// A lease request that has passed the first checks, and waits for a majority to confirm the leader (rule L2). From its
/// arrival on, the leader assumes that the node may hold a lease.
#[derive(Clone, Copy, Debug)]
pub struct Admission {
    arrived_ms: u64,
    /// Whether rule L5 was checked on arrival. If the leader had not caught up then (rule L3), the check is made at the
    /// grant.
    is_checked: bool,
}

/// Identifies an in-flight log entry that removes nodes from their ranges. Those nodes get no lease until it is applied
/// (rule L4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Taking(u64);

/// The lease state of one leadership. It is created when the node becomes the leader, and dropped when the node is
/// deposed.
///
/// The book has no clock. Callers pass the time, from a monotonic clock that keeps running while the machine is
/// suspended. They must call [`look`](Self::look) several times per second, and before each query.
#[derive(Clone, Debug)]
pub struct LeaseBook {
    lease_ms: u64,
    beginning: Beginning,
    succession: Succession,
    /// The index of the last applied log entry, including Raft's own entries.
    log_applied: u64,
    updated_ms: u64,
    /// The time at which the leadership began, the leader last resumed from a pause, or maintenance mode ended.
    /// Downtime is counted from here at the earliest.
    restarted_ms: u64,
    /// Whether maintenance mode was on at the last update.
    is_in_maintenance: bool,
    accounts: Accounts,
    arbiter: PartitionArbiter,
    takings: BTreeMap<Taking, (BTreeSet<NodeId>, Option<u64>)>,
    takings_begun: u64,
    /// Samples of (time, applied index of the cluster state) that reach back a little more than one lease.
    history: VecDeque<(u64, u64)>,
}

impl LeaseBook {
    /// Creates the book for a new leadership.
    pub fn open(lease_ms: u64, beginning: Beginning) -> Self {
        let Beginning { me, voters, now_ms, .. } = beginning.clone();
        Self {
            lease_ms,
            succession: Succession::new(me, voters, now_ms, lease_ms),
            log_applied: 0,
            updated_ms: now_ms,
            restarted_ms: now_ms,
            is_in_maintenance: false,
            beginning,
            accounts: Accounts::new(),
            arbiter: PartitionArbiter::default(),
            takings: BTreeMap::new(),
            takings_begun: 0,
            history: VecDeque::new(),
        }
    }

    /// Records for how long a voter, possibly this node, has not heard from the leader of any earlier term (rule L6).
    /// The voter must have been in this leader's term or a later one when it reported that.
    pub fn heard(&mut self, voter: NodeId, now_ms: u64, silent_ms: u64) {
        self.succession.heard(voter, now_ms, silent_ms);
    }

    /// Records the index of the blank entry that Raft appends when a leadership begins. A new leader must apply its
    /// whole initial log before it grants leases (rule L3), but if that log ends with this entry, it need not wait for
    /// it. The entry changes nothing, and committing it takes a round trip to a majority.
    pub fn begins_with(&mut self, index: u64) {
        if self.beginning.log_end == index {
            self.beginning.log_end = index.saturating_sub(1);
        }
    }

    /// Returns the voters that have yet to report on earlier leaders. The set is empty once the wait of rule L6 is
    /// over.
    pub fn unheard(&self, now_ms: u64) -> BTreeSet<NodeId> {
        if now_ms < self.succession_ends_ms() { self.succession.unheard() } else { BTreeSet::new() }
    }

    /// Advances the book to `now_ms`. `log_applied` is the index of the last applied log entry, and `state` is the
    /// resulting cluster state.
    ///
    /// This detects pauses of the leader, forgets removals that were applied, opens accounts for new incarnations, and
    /// runs the partition arbiter.
    pub fn look(&mut self, now_ms: u64, log_applied: u64, state: &ClusterState) {
        let gap_ms = now_ms.saturating_sub(self.updated_ms);
        if gap_ms > GAP_MAX_MS.min(self.lease_ms / 2) && !FailPoint::IgnoreStandstill.is_set() {
            tracing::warn!(
                gap_ms,
                "the leader was paused, so it restarts its lease timers instead of marking nodes as down; check this machine for CPU starvation or swapping"
            );
            self.restart_timers(now_ms);
        }
        if self.is_in_maintenance && state.maintenance.is_none() {
            self.restarted_ms = now_ms;
        }
        self.is_in_maintenance = state.maintenance.is_some();
        self.updated_ms = now_ms;
        self.log_applied = self.log_applied.max(log_applied);
        self.takings.retain(|_, (_, index)| index.is_none_or(|index| index > log_applied));
        self.sample_applied(now_ms, state.applied);
        self.sync_accounts(now_ms, state);
        self.arbiter.update(&self.accounts, state, now_ms, self.lease_ms);
    }

    /// Records the reports that a lease request carries. Call it before [`admit`](Self::admit).
    ///
    /// If the node has given up another lease since its last report, its lease ends now (rule L10). A node that has not
    /// heard from the leader for half a lease is refused: the grant would not reach it, and would only delay the
    /// failover of its ranges.
    pub fn take_word(&mut self, request: &LeaseRequest, now_ms: u64) -> Result<(), LeaseRefusal> {
        let renewal = &request.renewal;
        let account = self.accounts.get_mut(&renewal.node).filter(|account| account.incarnation == renewal.incarnation);
        if let Some(account) = account {
            let is_new = request.given_up > account.given_up;
            if is_new || (request.given_up > 0 && FailPoint::EndLaterLeases.is_set()) {
                (account.granted_until_ms, account.presumed_until_ms) = (now_ms, now_ms);
                account.given_up = request.given_up;
            }
            account.waits_for.clone_from(&request.waits_for);
            account.has_asked = true;
        }
        let is_heard = request.unheard_ms <= self.lease_ms / 2 || FailPoint::GrantUnheard.is_set();
        if !is_heard { Err(LeaseRefusal::Unheard) } else { Ok(()) }
    }

    /// Checks a lease request on arrival (rules L4 and L5). An admitted request must then wait for a heartbeat round
    /// that begins after this call and confirms the leader (rule L2).
    pub fn admit(
        &mut self,
        request: &RenewRequest,
        now_ms: u64,
        state: &ClusterState,
    ) -> Result<Admission, LeaseRefusal> {
        if self.current_node(request, state).is_err() {
            // The node may have started since the last call of `look`.
            self.sync_accounts(now_ms, state);
        }
        let node = self.current_node(request, state)?;
        if let Some(account) = self.accounts.get_mut(&request.node) {
            account.is_stopping = request.is_stopping;
            account.unreachable = request.unreachable.iter().copied().collect();
            account.reported_ms = now_ms;
            if account.is_set_aside {
                return Err(LeaseRefusal::Leaving);
            }
            if account.is_kept_away && !account.holds(now_ms) {
                account.kept_away_ms = now_ms;
                return Err(LeaseRefusal::Leaving);
            }
        }
        self.check_not_leaving(request.node, now_ms)?;
        let is_checked = self.is_caught_up();
        if is_checked {
            self.check_applied_index(request, node, now_ms, state)?;
            let presumed_until_ms = now_ms + self.lease_ms / 2;
            if let Some(account) =
                self.accounts.get_mut(&request.node).filter(|_| !FailPoint::ForgetAdmissions.is_set())
            {
                account.presumed_until_ms = account.presumed_until_ms.max(presumed_until_ms);
            }
        }
        Ok(Admission { arrived_ms: now_ms, is_checked })
    }

    /// Grants or refuses an admitted request, after a majority has confirmed the leader in a round that began at
    /// `round_ms` (rule L2). The lease is counted from the request's arrival, so a late grant is safe.
    pub fn renew(
        &mut self,
        request: &RenewRequest,
        admission: Admission,
        (round_ms, now_ms): (u64, u64),
        state: &ClusterState,
    ) -> RenewReply {
        match self.grant(request, admission, (round_ms, now_ms), state) {
            Ok(()) => RenewReply::Granted { lease_ms: u32::try_from(self.lease_ms).unwrap_or(u32::MAX) },
            Err(refusal) => RenewReply::Refused(refusal),
        }
    }

    /// Begins a removal, just before its entry is passed to Raft. From now on `nodes` get no lease (rule L4).
    ///
    /// Fails with the first of the nodes that may still hold a lease (rule L1).
    pub fn take_from(&mut self, nodes: BTreeSet<NodeId>, now_ms: u64) -> Result<Taking, NodeId> {
        if let Some(holder) = nodes.iter().find(|id| self.may_hold(**id, now_ms)) {
            return Err(*holder);
        }
        self.takings_begun += 1;
        let taking = Taking(self.takings_begun);
        if !FailPoint::RenewWhileTaking.is_set() {
            self.takings.insert(taking, (nodes, None));
        }
        Ok(taking)
    }

    /// Records that the removal's entry is in the log, at `index` or before. Its nodes can get leases again once
    /// `index` is applied.
    pub fn placed(&mut self, taking: Taking, index: u64) {
        if let Some((_, place)) = self.takings.get_mut(&taking) {
            *place = Some(index);
        }
    }

    /// Cancels a removal whose entry will certainly never be in the log.
    pub fn given_up(&mut self, taking: Taking) {
        self.takings.remove(&taking);
    }

    /// Refuses a node's renewals for a little more than one lease, so that its lease expires and the node can be
    /// removed.
    pub fn turn_away(&mut self, node: NodeId, now_ms: u64) {
        if let Some(account) = self.accounts.get_mut(&node) {
            account.refused_until_ms = now_ms + self.lease_ms * 5 / 4;
        }
    }

    pub(crate) fn keep_away(&mut self, nodes: &BTreeSet<NodeId>) {
        self.accounts.iter_mut().for_each(|(id, account)| account.is_kept_away = nodes.contains(id));
    }

    /// Refuses all renewals of the node with a sick disk, until another call names a different one or none.
    pub(crate) fn set_aside(&mut self, sick: Option<NodeId>) {
        self.accounts.iter_mut().for_each(|(id, account)| account.is_set_aside = sick == Some(*id));
    }

    pub(crate) fn asking(&self, now_ms: u64) -> impl Iterator<Item = NodeId> {
        self.accounts.iter().filter(move |(_, account)| now_ms < account.reported_ms + self.lease_ms).map(|(id, _)| *id)
    }

    /// Returns whether the leader has applied the whole log that it started with. Until then it may not grant or
    /// propose anything (rule L3).
    pub fn is_caught_up(&self) -> bool {
        self.log_applied >= self.beginning.log_end || FailPoint::LeadBeforeCaughtUp.is_set()
    }

    /// Returns whether `node` may hold a lease from this leader or an earlier one (rules L1 and L6).
    pub fn may_hold(&self, node: NodeId, now_ms: u64) -> bool {
        let presumed = self.accounts.get(&node).map_or(0, |account| account.presumed_until_ms);
        now_ms < presumed.max(self.succession_ends_ms())
    }

    /// Returns the lease status of every node at `now_ms`.
    pub fn leases(&self, now_ms: u64) -> Leases {
        let standing_of = |(id, account): (&NodeId, &Account)| {
            let may_hold = self.may_hold(*id, now_ms);
            let ended_ms = account.presumed_until_ms.max(self.succession_ends_ms()).max(self.restarted_ms);
            let standing = Standing {
                incarnation: account.incarnation,
                holds: account.holds(now_ms),
                may_hold,
                is_stopping: account.is_stopping,
                down_ms: if may_hold { None } else { Some(now_ms.saturating_sub(ended_ms.max(account.kept_away_ms))) },
                since_ms: now_ms.saturating_sub(account.renewed_ms.unwrap_or(self.beginning.now_ms)),
                unreachable: account.unreachable.clone(),
                waits_for: account.waits_for.clone(),
                has_asked: account.has_asked,
                is_cut_off: self.arbiter.is_victim(*id),
            };
            (*id, standing)
        };
        let has_asked = |id: &NodeId| self.accounts.get(id).is_some_and(|account| account.has_asked);
        let (may_remove, has_had_time) =
            (now_ms >= self.succession_ends_ms(), now_ms >= self.beginning.now_ms + self.lease_ms / 10);
        Leases {
            nodes: self.accounts.iter().map(standing_of).collect(),
            may_remove,
            missing: self.beginning.lost.filter(|id| !may_remove && has_had_time && !has_asked(id)),
            led_ms: now_ms.saturating_sub(self.restarted_ms),
        }
    }

    fn grant(
        &mut self,
        request: &RenewRequest,
        admission: Admission,
        (round_ms, now_ms): (u64, u64),
        state: &ClusterState,
    ) -> Result<(), LeaseRefusal> {
        let node = self.current_node(request, state)?;
        let arrived_ms = admission.arrived_ms;
        if !self.is_caught_up() || (round_ms < arrived_ms && !FailPoint::GrantUnconfirmed.is_set()) {
            return Err(LeaseRefusal::NoMajority);
        }
        self.check_not_leaving(request.node, now_ms)?;
        if !admission.is_checked {
            self.check_applied_index(request, node, now_ms, state)?;
        }
        if let Some(account) = self.accounts.get_mut(&request.node) {
            // The applied index was checked when the request arrived (rule L5). That check is still valid only if the
            // node has counted as a possible lease holder ever since. Otherwise a removal or a clear may have completed
            // without waiting for the node.
            let was_possible_holder = now_ms < account.presumed_until_ms || FailPoint::ForgetAdmissions.is_set();
            if admission.is_checked && !was_possible_holder {
                return Err(LeaseRefusal::NoMajority);
            }
            if FailPoint::CountLastAnswer.is_set() {
                (account.granted_until_ms, account.presumed_until_ms) = (0, 0);
            }
            // Overlapping renewals may be granted in any order, so a grant never shortens the lease.
            account.granted_until_ms = account.granted_until_ms.max(arrived_ms + leader_duration_ms(self.lease_ms));
            account.presumed_until_ms = account.presumed_until_ms.max(account.granted_until_ms);
            account.renewed_ms = Some(arrived_ms);
        }
        Ok(())
    }

    /// Returns the requesting node, unless it was removed from the cluster or the request is not from its current
    /// incarnation.
    fn current_node<'a>(&self, request: &RenewRequest, state: &'a ClusterState) -> Result<&'a Node, LeaseRefusal> {
        let is_current = |node: &&Node| {
            let account = self.accounts.get(&request.node).map(|account| account.incarnation);
            let runs = Some(request.incarnation);
            node.state != NodeState::Gone && node.incarnation == runs && account == runs
        };
        state.nodes.get(&request.node).filter(is_current).ok_or(LeaseRefusal::NotCurrent)
    }

    /// Refuses a node whose removal is waiting or in flight (rule L4), or that the partition arbiter has chosen.
    fn check_not_leaving(&self, node: NodeId, now_ms: u64) -> Result<(), LeaseRefusal> {
        let is_refused = self.accounts.get(&node).is_some_and(|account| now_ms < account.refused_until_ms);
        let is_taken_from = self.takings.values().any(|(nodes, _)| nodes.contains(&node));
        let is_leaving = is_refused || is_taken_from || self.arbiter.is_victim(node);
        if is_leaving { Err(LeaseRefusal::Leaving) } else { Ok(()) }
    }

    /// Refuses a node whose data plane has not applied a recent enough cluster state (rule L5).
    ///
    /// A node without a lease must have applied the last entry that concerns it, including clears and configuration
    /// changes. Such changes complete without the node: a removal is proposed only while the node has no lease, and a
    /// clear or configuration change waits only for possible lease holders to apply it. The check at the request's
    /// arrival suffices, because from then on the node counts as a possible holder.
    ///
    /// No such change can complete without a node that has held its lease continuously. That node loses a role only
    /// with its own consent (a promise or a retirement). So it only needs to have applied the state that was current
    /// one lease duration ago. Requiring the newest entry would cost nodes their leases whenever ranges move quickly or
    /// clears are frequent.
    fn check_applied_index(
        &self,
        request: &RenewRequest,
        node: &Node,
        now_ms: u64,
        state: &ClusterState,
    ) -> Result<(), LeaseRefusal> {
        let a_lease_ago = now_ms.saturating_sub(self.lease_ms);
        let kept_up = self.history.iter().rev().find(|(at, _)| *at <= a_lease_ago).map_or(0, |(_, applied)| *applied);
        let needed = match self.holds(request.node, now_ms) {
            true => kept_up,
            false => kept_up.max(node.touched_at).max(state.barrier_at),
        };
        let is_recent_enough = request.data_plane_index >= needed || FailPoint::GrantToLaggards.is_set();
        if is_recent_enough { Ok(()) } else { Err(LeaseRefusal::Behind(needed)) }
    }

    fn succession_ends_ms(&self) -> u64 {
        if FailPoint::ForgetFormerLeases.is_set() { self.beginning.now_ms } else { self.succession.ends_ms() }
    }

    /// Restarts the expiry timers after the leader was paused. A lease that could not be renewed during the pause is no
    /// evidence that its holder has failed, so it counts as valid for one more lease duration (rule L7).
    fn restart_timers(&mut self, now_ms: u64) {
        let ran_out_ms = self.succession_ends_ms();
        for account in self.accounts.values_mut() {
            if self.updated_ms < account.presumed_until_ms.max(ran_out_ms) {
                account.presumed_until_ms = account.presumed_until_ms.max(now_ms + leader_duration_ms(self.lease_ms));
            }
        }
        self.restarted_ms = now_ms;
    }

    fn sample_applied(&mut self, now_ms: u64, applied: u64) {
        let is_due = self.history.back().is_none_or(|(at, _)| now_ms >= at + self.lease_ms / HISTORY_PARTS);
        if is_due {
            self.history.push_back((now_ms, applied));
        }
        let a_lease_ago = now_ms.saturating_sub(self.lease_ms);
        while self.history.get(1).is_some_and(|(at, _)| *at <= a_lease_ago) {
            self.history.pop_front();
        }
    }

    /// Opens an account for each new incarnation, and drops the accounts of removed nodes. A node that has just started
    /// has one lease duration to request its first lease before it counts as down.
    fn sync_accounts(&mut self, now_ms: u64, state: &ClusterState) {
        let living = |id: &NodeId| state.nodes.get(id).is_some_and(|node| node.state != NodeState::Gone);
        self.accounts.retain(|id, _| living(id));
        for (id, node) in &state.nodes {
            let Some(incarnation) = node.incarnation.filter(|_| node.state != NodeState::Gone) else { continue };
            let known = self.accounts.get(id).map(|account| account.incarnation);
            if known == Some(incarnation) {
                continue;
            }
            // A node that started during this leadership is presumed to hold a lease for one lease duration, which
            // gives it time to request one. A node that started earlier needs no such grace period, because a new
            // leader removes no node at first anyway (rule L6).
            let is_new = known.is_some() || incarnation.0 > self.beginning.log_end;
            let presumed_until_ms = if is_new { now_ms + leader_duration_ms(self.lease_ms) } else { 0 };
            self.accounts.insert(*id, Account::new(incarnation, presumed_until_ms));
        }
    }

    fn holds(&self, node: NodeId, now_ms: u64) -> bool {
        self.accounts.get(&node).is_some_and(|account| account.holds(now_ms))
    }
}
