//! Ties a lease book to one leadership, so that nothing that was admitted or decided in one leadership takes effect in
//! another.

use std::collections::BTreeSet;

use openraft::{RaftMetrics, ServerState};
use ringhold_model::{
    NodeId,
    wire::{LeaseRefusal, LeaseRequest},
};

use super::clock::now_ms;
use crate::{
    lease::{Admission, Beginning, LeaseBook, Leases, Taking},
    shared::{Me, Shared},
    types::Peer,
};

/// Identifies one period in which this process is the leader. A later period has a higher term, or follows a restart of
/// Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeadershipId {
    run: u64,
    pub(crate) term: u64,
}

/// One leadership and its lease book.
pub(crate) struct Leadership {
    pub(crate) lead: LeadershipId,
    pub(crate) book: LeaseBook,
    /// The nodes that held a lease and the nodes that may have held one, at the last check for changes.
    seen: (Vec<NodeId>, Vec<NodeId>),
}

/// A removal that blocks its nodes' leases (rule L4), with the leadership that began it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingRemoval {
    lead: LeadershipId,
    taking: Taking,
}

/// The reason why a removal cannot begin now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemovalBlocker {
    /// This node is not the expected leader, or has not applied its whole log yet (rule L3).
    NotLeading,
    /// The given node may still hold a lease (rule L1).
    Holds(NodeId),
}

impl LeadershipId {
    /// Returns the current leadership according to openraft, unless this node has stepped down or has heard from a
    /// newer leader.
    pub(crate) fn current(shared: &Shared) -> Option<Self> {
        let me = shared.me();
        let raft = me.raft.as_ref()?;
        Self::of(&me, &raft.metrics().borrow()).filter(|lead| shared.election.may_lead(lead.term))
    }

    fn of(me: &Me, metrics: &RaftMetrics<u64, Peer>) -> Option<Self> {
        (metrics.state == ServerState::Leader).then_some(Self { run: me.raft_run, term: metrics.current_term })
    }
}

/// Brings the lease book up to date, and returns the current leadership. It creates the book when this node becomes the
/// leader, and drops it when the node is deposed. Call it often, and right before each use of the book.
pub(crate) fn refresh(shared: &Shared) -> Option<LeadershipId> {
    let me = shared.me();
    let metrics = me.raft.as_ref().map(|raft| raft.metrics().borrow().clone());
    let lead = metrics.as_ref().and_then(|metrics| LeadershipId::of(&me, metrics));
    let mut leadership = shared.leasing.leadership.lock();
    let (Some(lead), Some(metrics)) = (lead, metrics) else {
        if leadership.take().is_some() {
            tracing::info!("this node is no longer the Raft leader");
        }
        return None;
    };
    if leadership.as_ref().is_none_or(|leadership| leadership.lead != lead) {
        *leadership = Some(open(shared, lead, &metrics));
    }
    if let Some(leadership) = leadership.as_mut() {
        // The state is loaded after the metrics, so it includes every entry that they report as applied.
        let state = shared.view.state();
        shared.election.first_entry(lead.term).into_iter().for_each(|index| leadership.book.begins_with(index));
        leadership.book.look(now_ms(), metrics.last_applied.map_or(0, |id| id.index), &state);
    }
    // A leader that has stepped down keeps its book, because it may resume in the same term while its leases are still
    // valid.
    Some(lead).filter(|lead| shared.election.may_lead(lead.term))
}

/// Wakes the leader's duties if a lease has begun or ended since the last call.
pub(crate) fn notify_duties(shared: &Shared) {
    if shared.leasing.leadership.lock().as_mut().is_some_and(|leadership| leadership.have_leases_changed(now_ms())) {
        shared.leasing.duties_due.notify_one();
    }
}

/// Admits or refuses a lease request on arrival. The admission is valid only in the returned leadership.
pub(crate) fn admit(shared: &Shared, request: &LeaseRequest) -> Result<(LeadershipId, Admission), LeaseRefusal> {
    let lead = LeadershipId::current(shared).ok_or_else(|| unconfirmed_refusal(shared))?;
    let is_open = shared.leasing.leadership.lock().as_ref().is_some_and(|leadership| leadership.lead == lead);
    if !is_open {
        refresh(shared);
    }
    let mut leadership = shared.leasing.leadership.lock();
    let leadership =
        leadership.as_mut().filter(|leadership| leadership.lead == lead).ok_or(LeaseRefusal::NoMajority)?;
    leadership.book.take_word(request, now_ms())?;
    let admission = leadership.book.admit(&request.renewal, now_ms(), &shared.view.state())?;
    Ok((lead, admission))
}

/// Returns the refusal for a request that fails because this node is not the leader, or could not confirm that it is.
pub(crate) fn unconfirmed_refusal(shared: &Shared) -> LeaseRefusal {
    if LeadershipId::current(shared).is_some() {
        return LeaseRefusal::NoMajority;
    }
    LeaseRefusal::NotLeader(shared.published_status().status.leader.filter(|leader| Some(*leader) != shared.me().node))
}

fn open(shared: &Shared, lead: LeadershipId, metrics: &RaftMetrics<u64, Peer>) -> Leadership {
    let me = NodeId(metrics.id);
    let now = now_ms();
    let configs = metrics.membership_config.membership().get_joint_config();
    let beginning = Beginning {
        me,
        voters: configs.iter().map(|voters| voters.iter().copied().map(NodeId).collect()).collect(),
        log_end: metrics.last_log_index.unwrap_or(0),
        now_ms: now,
        lost: shared.lost_leader(),
    };
    tracing::info!(term = lead.term, log.end = beginning.log_end, "this node is now the Raft leader");
    let lease_ms = shared.settings.timings.lease.as_millis() as u64;
    let mut book = LeaseBook::open(lease_ms, beginning);
    book.heard(me, now, shared.leasing.leader_silence_ms(lead.term));
    Leadership { lead, book, seen: (Vec::new(), Vec::new()) }
}

impl Leadership {
    /// Returns whether a lease has begun or ended since the last call.
    fn have_leases_changed(&mut self, now: u64) -> bool {
        let leases = self.book.leases(now);
        let holders = leases.nodes.keys().copied().filter(|id| leases.holds(*id)).collect();
        let possible = leases.nodes.keys().copied().filter(|id| leases.may_hold(*id)).collect();
        let news = (holders, possible);
        let changed = self.seen != news;
        self.seen = news;
        changed
    }
}

impl Shared {
    /// Returns the lease status of all nodes, if this node is the leader and has applied its whole log (rule L3).
    pub(crate) fn leases(&self) -> Option<(LeadershipId, Leases)> {
        let lead = refresh(self)?;
        let leadership = self.leasing.leadership.lock();
        let leadership =
            leadership.as_ref().filter(|leadership| leadership.lead == lead && leadership.book.is_caught_up())?;
        Some((lead, leadership.book.leases(now_ms())))
    }

    /// Begins the removal of `nodes`, just before its entry is passed to Raft (rules L1 and L4). `by` is the leadership
    /// that decided on the removal, or `None` if any will do.
    ///
    /// Raft appends the entry in the current leadership or not at all. To win a later term, Raft would have to process
    /// other nodes' votes, and those would be queued behind the entry.
    pub(crate) fn take_from(
        &self,
        by: Option<LeadershipId>,
        nodes: BTreeSet<NodeId>,
    ) -> Result<PendingRemoval, RemovalBlocker> {
        let lead = refresh(self).filter(|lead| by.is_none_or(|by| by == *lead)).ok_or(RemovalBlocker::NotLeading)?;
        let mut leadership = self.leasing.leadership.lock();
        let leadership =
            leadership.as_mut().filter(|leadership| leadership.lead == lead && leadership.book.is_caught_up());
        let leadership = leadership.ok_or(RemovalBlocker::NotLeading)?;
        let taking = leadership.book.take_from(nodes, now_ms()).map_err(RemovalBlocker::Holds)?;
        Ok(PendingRemoval { lead, taking })
    }

    /// Refuses the renewals of `node` for a while, so that its lease expires and the node can be removed.
    pub(crate) fn turn_away(&self, node: NodeId) {
        if let Some(leadership) = self.leasing.leadership.lock().as_mut() {
            leadership.book.turn_away(node, now_ms());
        }
    }

    /// Refuses new leases to exactly these flapping nodes.
    pub(crate) fn keep_away(&self, nodes: &BTreeSet<NodeId>, sick: Option<NodeId>) {
        for leadership in self.leasing.leadership.lock().iter_mut() {
            leadership.book.keep_away(nodes);
            leadership.book.set_aside(sick);
        }
    }

    /// Returns the nodes that have asked for a lease within the last lease duration.
    pub(crate) fn asking_nodes(&self) -> BTreeSet<NodeId> {
        self.leasing.leadership.lock().iter().flat_map(|leadership| leadership.book.asking(now_ms())).collect()
    }

    /// Records the outcome of a removal: its entry is in the log at `index` or before, or never will be if `index` is
    /// `None`.
    pub(crate) fn settle_removal(&self, removal: PendingRemoval, index: Option<u64>) {
        let mut leadership = self.leasing.leadership.lock();
        let Some(leadership) = leadership.as_mut().filter(|leadership| leadership.lead == removal.lead) else { return };
        match index {
            Some(index) => leadership.book.placed(removal.taking, index),
            None => leadership.book.given_up(removal.taking),
        }
    }
}
