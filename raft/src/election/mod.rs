//! Decides when a voter becomes a candidate, and when a leader steps down.
//!
//! openraft 0.9 counts the votes, but its election timer is disabled and replaced by this module. It lacks a pre-vote,
//! a quorum check, and a way to replace a slow leader. ADR 57 says why openraft 0.10 is not used.
//!
//! ```text
//! Raft messages  ──→ HeardLeader  is there a leader?         ──→ campaign  runs a pre-vote, then openraft's election
//! peer responses ──→ Contacts     who responds, how quickly? ──→ tenure    steps down without a majority; seeks a successor if slow
//! ```
//!
//! The timing of elections affects only availability: openraft keeps terms and votes safe, and [`lease`](crate::lease)
//! has its own rules. Two checks on votes here are needed for safety:
//!
//! - A term never gets a second leader, which rule L6 relies on. See [`has_had_leader`].
//! - A node whose log was rewound supports no candidate whose log ends before its vote floor. See
//!   [`Shared::reaches_vote_floor`].
//!
//! In this module, the *distance* of a node is its round-trip time to a majority of the voters.
//!
//! Reading order: `heard` → `contacts` → `campaign` → `tenure` → `departure`.

pub(crate) mod campaign;
mod contacts;
pub(crate) mod departure;
mod heard;
pub(crate) mod tenure;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use openraft::{LeaderId, RaftMetrics, ServerState, raft::VoteResponse};
use parking_lot::Mutex;
use ringhold_model::{NodeId, wire::StepDownRequest};
use tokio::sync::watch;

use self::{contacts::Contacts, heard::HeardLeader};
use crate::{
    leasing::{LeadershipId, now_ms},
    runtime::CALL_MAX,
    shared::Shared,
    types::{LogId, Peer, Raft, Vote},
};

/// The election state that a node's tasks share. Locks are held briefly, and never across an await.
pub(crate) struct Election {
    /// The response times of peers. Written by the tasks that call peers.
    contacts: Mutex<Contacts>,
    /// The leader that was heard last. Written by the control service; the channel wakes the tasks that wait for a
    /// change of leader.
    heard: watch::Sender<HeardLeader>,
    /// The term in which this node has stepped down, and the time at which it may resume. Written by [`tenure`].
    resigned: Mutex<Option<(u64, u64)>>,
    /// The candidate that this node last voted for, and the time of that vote. Written by the control service.
    voted: Mutex<Option<(NodeId, u64)>>,
    /// The commit delay, in milliseconds, of a leader that asks for a much faster successor. Written by the control
    /// service, and consumed by [`campaign`].
    delay_to_beat: watch::Sender<Option<u64>>,
    /// The blank entry with which this node's latest leadership began. Written by the Raft network client.
    first_entry: Mutex<Option<LogId>>,
    /// For each peer, the term in which it last voted for this node or accepted its entries, and the entry up to which
    /// their logs matched then. Written by the Raft network client.
    logs: Mutex<BTreeMap<NodeId, (u64, LogId)>>,
}

impl Election {
    pub(crate) fn new() -> Self {
        Self {
            contacts: Mutex::default(),
            heard: watch::Sender::new(HeardLeader::default()),
            resigned: Mutex::default(),
            voted: Mutex::default(),
            delay_to_beat: watch::Sender::new(None),
            first_entry: Mutex::default(),
            logs: Mutex::default(),
        }
    }

    /// Records that `peer` has just responded to a request that was sent at `sent_ms`.
    pub(crate) fn record_response(&self, peer: NodeId, sent_ms: u64) {
        self.contacts.lock().record_response(peer, sent_ms, now_ms());
    }

    /// Records that the log of `peer` matches that of this node, the leader of `term`, up to `end`.
    pub(crate) fn record_matched_log(&self, peer: NodeId, term: u64, end: LogId) {
        let mut logs = self.logs.lock();
        let known = logs.entry(peer).or_insert((term, end));
        *known = (term, end).max(*known);
    }

    /// Returns the entry up to which the log of `voter` is known to match that of this node, the leader of `term`. Only
    /// the leader of a later term could change that prefix.
    pub(crate) fn matched_log(&self, voter: NodeId, term: u64) -> Option<LogId> {
        self.logs.lock().get(&voter).filter(|(of, _)| *of == term).map(|(_, end)| *end)
    }

    /// Records the blank entry with which this node's leadership began.
    pub(crate) fn record_first_entry(&self, entry: LogId) {
        *self.first_entry.lock() = Some(entry);
    }

    /// Returns the index of the blank entry with which this node's leadership of `term` began, once that entry has been
    /// sent to a peer.
    pub(crate) fn first_entry(&self, term: u64) -> Option<u64> {
        self.first_entry.lock().filter(|entry| entry.leader_id.term == term).map(|entry| entry.index)
    }

    /// Records that this node has voted for another node.
    pub(crate) fn record_vote(&self, candidate: NodeId) {
        *self.voted.lock() = Some((candidate, now_ms()));
    }

    /// Returns the candidate that this node has voted for within the given duration, if any.
    pub(crate) fn voted_for(&self, within: Duration) -> Option<NodeId> {
        let is_recent = |at_ms: u64| now_ms() < at_ms + within.as_millis() as u64;
        self.voted.lock().filter(|(_, at_ms)| is_recent(*at_ms)).map(|(candidate, _)| candidate)
    }

    /// Records that a message from the leader of `term` has arrived.
    pub(crate) fn record_leader_message(&self, term: u64, leader: NodeId) {
        self.heard.send_if_modified(|heard| {
            let before = heard.leader();
            heard.note(term, leader, now_ms());
            heard.leader() != before
        });
    }

    /// Returns the time since the leader's last message, or `None` if no leader was ever heard or the leader has just
    /// stepped down.
    pub(crate) fn silence(&self) -> Option<Duration> {
        self.heard.borrow().silence_ms(now_ms()).map(Duration::from_millis)
    }

    /// Handles a leader's notice that it has stepped down, or that it wants a faster successor.
    pub(crate) fn on_step_down(&self, request: StepDownRequest) {
        let StepDownRequest { term, unless_within_ms } = request;
        let is_new =
            self.heard.send_if_modified(|heard| heard.record_step_down(term, unless_within_ms.is_none(), now_ms()));
        if is_new && unless_within_ms.is_some() {
            self.delay_to_beat.send_replace(unless_within_ms);
        }
    }

    /// Returns the milliseconds since the last message from `leader`, including a vote request that this node granted.
    /// Returns `None` if `leader` is neither the leader that was heard last nor the candidate that was voted for last.
    pub(crate) fn unheard_ms(&self, leader: NodeId) -> Option<u64> {
        let voted = self.voted.lock().filter(|(candidate, _)| *candidate == leader);
        let since_vote = voted.map(|(_, at_ms)| now_ms().saturating_sub(at_ms));
        self.heard.borrow().unheard_ms(leader, now_ms()).into_iter().chain(since_vote).min()
    }

    /// Returns whether this node, which openraft considers the leader of `term`, should act as the leader: it has not
    /// stepped down, and has not heard from the leader of a later term.
    pub(crate) fn may_lead(&self, term: u64) -> bool {
        !self.has_resigned(term) && self.heard.borrow().leader().is_none_or(|(heard, _)| heard <= term)
    }

    /// Returns whether this node has stepped down in `term`, although openraft still considers it the leader.
    pub(crate) fn has_resigned(&self, term: u64) -> bool {
        self.resigned.lock().is_some_and(|(of, _)| of == term)
    }
}

/// This node's role in Raft and the current voters, taken from openraft's metrics.
struct RaftRole {
    me: NodeId,
    term: u64,
    /// The voters: one set, or two during joint consensus.
    voters: Vec<BTreeSet<NodeId>>,
    leads: bool,
    /// Whether the log has entries that are not applied yet.
    is_committing: bool,
}

impl RaftRole {
    fn of(metrics: &RaftMetrics<u64, Peer>) -> Self {
        let configs = metrics.membership_config.membership().get_joint_config();
        Self {
            me: NodeId(metrics.id),
            term: metrics.current_term,
            voters: configs.iter().map(|set| set.iter().copied().map(NodeId).collect()).collect(),
            leads: metrics.state == ServerState::Leader,
            is_committing: metrics.last_log_index > metrics.last_applied.map(|id| id.index),
        }
    }

    fn votes(&self) -> bool {
        self.voters.iter().any(|set| set.contains(&self.me))
    }

    /// Returns whether this node and the other voters that are up form a majority of each voter set.
    fn has_majority(&self, is_up: impl Fn(NodeId) -> bool) -> bool {
        self.voters.iter().all(|set| set.iter().filter(|id| **id == self.me || is_up(**id)).count() > set.len() / 2)
    }

    fn others(&self) -> BTreeSet<NodeId> {
        self.voters.iter().flatten().copied().filter(|id| *id != self.me).collect()
    }
}

/// Returns whether this node has accepted or heard a leader of `term` or of a later term.
///
/// openraft 0.9 lets a node with a higher id replace the leader within the same term. But a new leader waits only for
/// the leases of earlier terms (rule L6), so a delayed vote request must not give a term a second leader. The first
/// leader grants no lease until a majority has its first entry, and from then on openraft itself rejects the second
/// candidate for its shorter log.
fn has_had_leader(term: u64, accepted: &Vote, heard: Option<(u64, NodeId)>) -> bool {
    let is_accepted = accepted.committed && term <= accepted.leader_id().term;
    is_accepted || heard.is_some_and(|(heard, _)| term <= heard)
}

impl Shared {
    fn raft_role(&self) -> Option<RaftRole> {
        self.raft().map(|raft| RaftRole::of(&raft.metrics().borrow()))
    }

    /// Returns whether this node is the only voter, so that no other node can become the leader.
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.raft_role().is_some_and(|role| role.votes() && role.others().is_empty())
    }

    /// Returns whether this node and the voters among `others` are a majority.
    pub(crate) fn has_majority_with(&self, others: &BTreeSet<NodeId>) -> bool {
        self.raft_role().is_some_and(|role| role.has_majority(|voter| others.contains(&voter)))
    }

    /// Returns the leader, as far as this node knows. A message from a newer leader overrides openraft's view, because
    /// openraft handles no messages while it waits for the disk.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let heard = self.election.heard.borrow().leader();
        let Some(raft) = self.raft() else { return heard.map(|(_, leader)| leader) };
        let metrics = raft.metrics();
        let metrics = metrics.borrow();
        match heard {
            Some((term, leader)) if term > metrics.current_term => Some(leader),
            _ if metrics.state == ServerState::Leader && self.election.has_resigned(metrics.current_term) => None,
            // A leader that has removed itself keeps its vote, and no successor ever contacts it.
            _ if metrics.state == ServerState::Learner && metrics.current_leader == Some(metrics.id) => None,
            _ => metrics.current_leader.map(NodeId),
        }
    }

    /// Waits until the leader differs from `known`, which includes losing the leader.
    pub(crate) async fn wait_for_leader_change(&self, known: Option<NodeId>) {
        let mut heard = self.election.heard.subscribe();
        let mut metrics = self.raft().map(|raft| raft.server_metrics());
        while self.leader() == known {
            let raft_changed = async {
                let is_alive = match &mut metrics {
                    Some(metrics) => metrics.changed().await.is_ok(),
                    None => false,
                };
                if !is_alive {
                    // Raft has stopped or has not started. The lifecycle task handles both cases.
                    std::future::pending::<()>().await;
                }
            };
            tokio::select! {
                () = raft_changed => {}
                // The wait cannot fail, because `self` holds the sender.
                _ = heard.changed() => {}
            }
        }
    }

    /// Records the arrival of a leader's message that carries `vote`, unless its term is stale. The message counts at
    /// once, although openraft may be waiting for the disk and handle it much later.
    pub(crate) fn record_leader_message(&self, raft: &Raft, vote: &Vote) {
        let LeaderId { term, node_id } = *vote.leader_id();
        let known = raft.metrics().borrow().current_term;
        if term >= known {
            self.election.record_leader_message(term, NodeId(node_id));
        }
    }

    /// Returns the rejection of a vote request for `term`, or `None` if openraft should decide.
    ///
    /// The request is rejected if that term has already had a leader, if this node still supports its leader, or if the
    /// candidate's log ends before the vote floor. Without the second check, a delayed request would depose a
    /// healthy leader.
    pub(crate) fn vote_refusal(&self, raft: &Raft, term: u64, log_end: Option<LogId>) -> Option<VoteResponse<u64>> {
        let vote = raft.metrics().borrow().vote;
        let has_had_leader = has_had_leader(term, &vote, self.election.heard.borrow().leader());
        let is_refused = has_had_leader || !self.accepts_new_leader() || !self.reaches_vote_floor(log_end);
        is_refused.then_some(VoteResponse { vote, vote_granted: false, last_log_id: None })
    }

    /// Returns the id of this node's last log entry. The outer `None` means that Raft is not running. The call blocks
    /// while openraft waits for the disk, during which the node could not vote either.
    pub(crate) async fn log_end(&self) -> Option<Option<LogId>> {
        let raft = self.raft()?;
        raft.with_raft_state(|_| ()).await.ok()?;
        let end = raft.data_metrics().borrow().last_log;
        Some(end)
    }

    /// Handles a pre-vote: returns whether this node would vote for a candidate whose log ends at the given entry. A
    /// follower that still hears its leader first waits until that leader would time out, so that the candidate need
    /// not ask again.
    pub(crate) async fn would_vote(&self, candidate_log_end: Option<LogId>) -> bool {
        if !self.accepts_new_leader() && LeadershipId::current(self).is_none() {
            tokio::time::sleep(self.time_until_leader_lost()).await;
        }
        self.accepts_new_leader()
            && self.log_end().await.is_some_and(|own| candidate_log_end >= own)
            && self.reaches_vote_floor(candidate_log_end)
    }

    /// Returns whether a log that ends at `log_end` has every entry that this node acknowledged before its own log was
    /// rewound. Always true if the log was never rewound.
    pub(crate) fn reaches_vote_floor(&self, log_end: Option<LogId>) -> bool {
        log_end >= self.me().vote_floor
    }

    /// Returns whether this node is the leader, or has recently heard from a leader that has not stepped down.
    pub(crate) fn hears_leader(&self) -> bool {
        LeadershipId::current(self).is_some() || !self.time_until_leader_lost().is_zero()
    }

    /// Returns the time until the current leader counts as lost if it sends nothing more. Zero if it is lost already.
    fn time_until_leader_lost(&self) -> Duration {
        let timings = &self.settings.timings;
        // A voter gives up on the leader one heartbeat interval earlier than `election_max`. It may have received the
        // leader's last heartbeat later than a candidate did, and should still be ready to vote for that candidate.
        let timeout = timings.election_max.saturating_sub(timings.heartbeat);
        self.election.silence().map_or(Duration::ZERO, |silence| timeout.saturating_sub(silence))
    }

    /// Returns the leader that was heard last, if it has timed out. A leader that has announced its step-down does not
    /// count.
    pub(crate) fn lost_leader(&self) -> Option<NodeId> {
        let is_lost = self.election.silence().is_some() && self.time_until_leader_lost().is_zero();
        self.election.heard.borrow().leader().filter(|_| is_lost).map(|(_, leader)| leader)
    }

    /// Returns whether this node would support a new leader: it hears no leader, or its leader has asked for a faster
    /// successor.
    pub(crate) fn accepts_new_leader(&self) -> bool {
        !self.hears_leader() || self.election.heard.borrow().is_replaceable(now_ms())
    }

    /// Returns whether `leader` is evidently working: this node has heard from it recently or, if this node is the
    /// leader, a majority has responded recently. openraft's metrics cannot tell this, because they still name a leader
    /// that has fallen silent or has lost its majority.
    pub(crate) fn is_led_by(&self, leader: NodeId) -> bool {
        let timings = &self.settings.timings;
        let Some(role) = self.raft_role().filter(|role| role.me == leader) else {
            // This node may be a learner, to which the leader sends a message only after the response to the previous
            // one. So the allowed silence includes the timeout of one call.
            return self.election.silence().is_some_and(|silence| silence < timings.election_max + CALL_MAX);
        };
        let timeout = timings.election_max * 2;
        let reached = self.election.contacts.lock().reached_ms(role.me, &role.voters);
        role.leads && reached.is_some_and(|reached| now_ms() < reached.saturating_add(timeout.as_millis() as u64))
    }

    /// Returns this voter's round-trip time to a majority that excludes the current leader, in milliseconds. That is
    /// the latency it would have as the leader's successor.
    pub(crate) fn distance_ms(&self) -> Option<u64> {
        let role = self.raft_role().filter(RaftRole::votes)?;
        self.election.contacts.lock().distance_ms(role.me, &role.voters, self.leader())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_that_had_a_leader_gets_no_second_one() {
        let (voted, led) = (Vote::new(4, 2), Vote::new_committed(4, 2));
        assert!(!has_had_leader(4, &voted, None), "a vote for somebody is no leader yet");
        assert!(has_had_leader(4, &led, None) && has_had_leader(3, &led, None));
        assert!(!has_had_leader(5, &led, Some((4, NodeId(2)))));
        assert!(has_had_leader(5, &led, Some((5, NodeId(3)))), "openraft may take its message in later");
    }
}
