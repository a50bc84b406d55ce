//! Who leads: when a node becomes a candidate, and when a leader makes way.
//!
//! openraft 0.9 counts the votes; when to ask for them is decided here, because it knows no question before the vote, no leader
//! that finds that nobody answers it, and no other leader than the one that was first. openraft 0.10 has a pre-vote and a quorum check, but it does not choose a near leader, and its
//! messages differ, so a rolling upgrade to it is not possible.
//!
//! ```text
//! messages of Raft ──→ Heard      is there a leader?          ──→ campaign   asks the others first; then openraft's election
//! answers of peers ──→ Contacts   whom do I reach, how far?   ──→ tenure     a leader without a majority, far from it, or with a stalled disk makes way
//! ```
//!
//! None of this is needed for safety: terms and votes are openraft's, leases have their own rules ([`lease`](crate::lease)).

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
use ringhold_model::{FeatureLevel, NodeId, wire::StepDownRequest};
use tokio::sync::watch;

use self::{contacts::Contacts, heard::Heard};
use crate::{
    leasing::{Lead, now_ms},
    runtime::CALL_MAX,
    shared::Shared,
    types::{LogId, Peer, Raft, Vote},
};

/// What the tasks share. Locks are held for a moment, never across an await.
pub(crate) struct Election {
    /// Written by whoever calls peers.
    contacts: Mutex<Contacts>,
    /// Written by the control channel's service; its changes are told to those who wait for a leader.
    heard: watch::Sender<Heard>,
    /// The term in which this node leads no more of its own accord, and until when. Written by [`tenure`].
    resigned: Mutex<Option<(u64, u64)>>,
    /// Whom this node last voted for, and when. Written by the control channel's service.
    voted: Mutex<Option<(NodeId, u64)>>,
    /// The leader makes way for whoever is much nearer to a majority than this many milliseconds. Written by the service, taken by
    /// [`campaign`].
    to_beat: watch::Sender<Option<u64>>,
    /// The entry with which this node's newest leadership began. Written by whoever calls peers.
    first_entry: Mutex<Option<LogId>>,
    /// Per voter a term in which it voted for this node, and an entry up to which its log was equal. Written by whoever calls peers.
    logs: Mutex<BTreeMap<NodeId, (u64, LogId)>>,
}

impl Election {
    pub(crate) fn new() -> Self {
        Self {
            contacts: Mutex::default(),
            heard: watch::Sender::new(Heard::default()),
            resigned: Mutex::default(),
            voted: Mutex::default(),
            to_beat: watch::Sender::new(None),
            first_entry: Mutex::default(),
            logs: Mutex::default(),
        }
    }

    /// `peer` answered what was sent at `sent_ms`.
    pub(crate) fn answered(&self, peer: NodeId, sent_ms: u64) {
        self.contacts.lock().answered(peer, sent_ms, now_ms());
    }

    /// `voter` voted for this node in `term`; up to `end` its log is this node's.
    pub(crate) fn note_log(&self, voter: NodeId, term: u64, end: LogId) {
        self.logs.lock().insert(voter, (term, end));
    }

    /// Up to where the log of `voter` surely is that of the leader of `term`, which this node is: only a later one could change that.
    pub(crate) fn log_of(&self, voter: NodeId, term: u64) -> Option<LogId> {
        self.logs.lock().get(&voter).filter(|(of, _)| *of == term).map(|(_, end)| *end)
    }

    /// A leadership of this node began with this entry.
    pub(crate) fn began_with(&self, entry: LogId) {
        *self.first_entry.lock() = Some(entry);
    }

    /// Index of the entry with which this node's leadership of `term` began, once it was sent.
    pub(crate) fn first_entry(&self, term: u64) -> Option<u64> {
        self.first_entry.lock().filter(|entry| entry.leader_id.term == term).map(|entry| entry.index)
    }

    /// This node voted for another one.
    pub(crate) fn voted(&self, candidate: NodeId) {
        *self.voted.lock() = Some((candidate, now_ms()));
    }

    /// Whom this node voted for within the last `while_ago`.
    pub(crate) fn voted_for(&self, while_ago: Duration) -> Option<NodeId> {
        let is_recent = |at_ms: u64| now_ms() < at_ms + while_ago.as_millis() as u64;
        self.voted.lock().filter(|(_, at_ms)| is_recent(*at_ms)).map(|(candidate, _)| candidate)
    }

    /// A message of the leader of `term` arrived.
    pub(crate) fn heard(&self, term: u64, leader: NodeId) {
        self.heard.send_if_modified(|heard| {
            let before = heard.leader();
            heard.note(term, leader, now_ms());
            heard.leader() != before
        });
    }

    /// How long ago a leader was heard that means to lead on; `None`: there is none.
    pub(crate) fn silence(&self) -> Option<Duration> {
        self.heard.borrow().silence_ms(now_ms()).map(Duration::from_millis)
    }

    /// The leader says that somebody else should lead.
    pub(crate) fn on_step_down(&self, request: StepDownRequest) {
        let StepDownRequest { term, unless_within_ms } = request;
        let is_news = self.heard.send_if_modified(|heard| heard.makes_way(term, unless_within_ms.is_none(), now_ms()));
        if is_news && unless_within_ms.is_some() {
            self.to_beat.send_replace(unless_within_ms);
        }
    }

    /// For how long no message of `leader` has arrived, that it wants to be one included; `None`: others were heard last.
    pub(crate) fn unheard_ms(&self, leader: NodeId) -> Option<u64> {
        let voted = self.voted.lock().filter(|(candidate, _)| *candidate == leader);
        let since_vote = voted.map(|(_, at_ms)| now_ms().saturating_sub(at_ms));
        self.heard.borrow().unheard_ms(leader, now_ms()).into_iter().chain(since_vote).min()
    }

    /// Whether the leader of `term`, which this node is by openraft, leads indeed: it did not make way, and none was heard that came
    /// after it.
    pub(crate) fn may_lead(&self, term: u64) -> bool {
        !self.has_resigned(term) && self.heard.borrow().leader().is_none_or(|(heard, _)| heard <= term)
    }

    /// Whether this node, which openraft takes for the leader of `term`, leads no more of its own accord.
    pub(crate) fn has_resigned(&self, term: u64) -> bool {
        self.resigned.lock().is_some_and(|(of, _)| of == term)
    }
}

/// This node's part in elections, as openraft tells it.
struct Seat {
    me: NodeId,
    term: u64,
    /// Two sets while both hold.
    voters: Vec<BTreeSet<NodeId>>,
    leads: bool,
    /// The log has entries that are not applied yet.
    is_committing: bool,
}

impl Seat {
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

    fn others(&self) -> BTreeSet<NodeId> {
        self.voters.iter().flatten().copied().filter(|id| *id != self.me).collect()
    }
}

/// Whether `term`, or a later one, has a leader that this node accepted or heard.
///
/// openraft 0.9 lets a higher node id lead in the same term after a lower one. A new leader waits for the leases of earlier terms
/// only (rule L6), so a vote that was on its way for long must not bring a second leader to a term. Once a majority has the first
/// leader's first entry, without which it gives no leases, openraft refuses the second one for its shorter log, too.
fn was_led(term: u64, accepted: &Vote, heard: Option<(u64, NodeId)>) -> bool {
    let is_accepted = accepted.committed && term <= accepted.leader_id().term;
    is_accepted || heard.is_some_and(|(heard, _)| term <= heard)
}

impl Shared {
    fn seat(&self) -> Option<Seat> {
        self.raft().map(|raft| Seat::of(&raft.metrics().borrow()))
    }

    /// Whether this node is the only voter, so that nobody else can become the leader.
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.seat().is_some_and(|seat| seat.votes() && seat.others().is_empty())
    }

    /// Who leads, as far as this node knows: by openraft, or by a newer leader's messages that openraft has not taken in yet, for
    /// it does nothing while it waits for the disk.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let heard = self.election.heard.borrow().leader();
        let Some(raft) = self.raft() else { return heard.map(|(_, leader)| leader) };
        let metrics = raft.metrics();
        let metrics = metrics.borrow();
        match heard {
            Some((term, leader)) if term > metrics.current_term => Some(leader),
            _ if metrics.state == ServerState::Leader && self.election.has_resigned(metrics.current_term) => None,
            _ => metrics.current_leader.map(NodeId),
        }
    }

    /// Ends when another leader than `known` is known, or none any more.
    pub(crate) async fn another_leader(&self, known: Option<NodeId>) {
        let mut heard = self.election.heard.subscribe();
        let mut metrics = self.raft().map(|raft| raft.server_metrics());
        while self.leader() == known {
            let raft_changed = async {
                let is_alive = match &mut metrics {
                    Some(metrics) => metrics.changed().await.is_ok(),
                    None => false,
                };
                if !is_alive {
                    // Raft ended, or there is none; the lifecycle knows what to do.
                    std::future::pending::<()>().await;
                }
            };
            tokio::select! {
                () = raft_changed => {}
                // It does not fail: `self` holds the sender.
                _ = heard.changed() => {}
            }
        }
    }

    /// A message with this vote of a leader arrived. It counts although openraft may take it in much later: that waits for the disk.
    pub(crate) fn hear(&self, raft: &Raft, vote: &Vote) {
        let LeaderId { term, node_id } = *vote.leader_id();
        let known = raft.metrics().borrow().current_term;
        if term >= known {
            self.election.heard(term, NodeId(node_id));
        }
    }

    /// What a candidate for `term` is told while there is a leader, or when that term has had one. One of a release that does not ask
    /// before would make the leader step down.
    pub(crate) fn refusal(&self, raft: &Raft, term: u64, log_end: Option<LogId>) -> Option<VoteResponse<u64>> {
        let vote = raft.metrics().borrow().vote;
        let was_led = was_led(term, &vote, self.election.heard.borrow().leader());
        let is_refused = was_led || !self.is_open() || !self.reaches_vote_floor(log_end);
        is_refused.then_some(VoteResponse { vote, vote_granted: false, last_log_id: None })
    }

    /// The last entry of this node's log; `None`: its Raft ended. Comes late while Raft waits for the disk: then it cannot vote either.
    async fn log_end(&self) -> Option<Option<LogId>> {
        let raft = self.raft()?;
        raft.with_raft_state(|_| ()).await.ok()?;
        let end = raft.data_metrics().borrow().last_log;
        Some(end)
    }

    /// Whether this node would vote for a candidate with such a log. If it will miss its leader in a moment, it waits for that, so that the
    /// candidate need not ask again.
    pub(crate) async fn would_vote(&self, candidates: Option<LogId>) -> bool {
        if !self.is_open() && Lead::now(self).is_none() {
            tokio::time::sleep(self.hears_for()).await;
        }
        self.is_open()
            && self.log_end().await.is_some_and(|own| candidates >= own)
            && self.reaches_vote_floor(candidates)
    }

    /// Whether a log that ends here has all entries that this node acknowledged before its own log was rewound, if it ever was.
    pub(crate) fn reaches_vote_floor(&self, log_end: Option<LogId>) -> bool {
        log_end >= self.me().vote_floor
    }

    /// Whether this node hears a leader that did not give up.
    pub(crate) fn hears_leader(&self) -> bool {
        Lead::now(self).is_some() || !self.hears_for().is_zero()
    }

    /// How much longer the leader counts that was heard last, if it is not heard again.
    fn hears_for(&self) -> Duration {
        let timings = &self.settings.timings;
        // A candidate waits longer than this: the last heartbeat reaches everyone at another moment.
        let patience = timings.election_max.saturating_sub(timings.heartbeat);
        self.election.silence().map_or(Duration::ZERO, |silence| patience.saturating_sub(silence))
    }

    /// Who led before this node, if nobody hears it: not one that made way.
    pub(crate) fn lost_leader(&self) -> Option<NodeId> {
        let is_lost = self.election.silence().is_some() && self.hears_for().is_zero();
        self.election.heard.borrow().leader().filter(|_| is_lost).map(|(_, leader)| leader)
    }

    /// Whether this node would support another leader than it has.
    pub(crate) fn is_open(&self) -> bool {
        !self.hears_leader() || self.election.heard.borrow().is_replaceable(now_ms())
    }

    /// Whether `leader` leads: this node heard it of late, or is it, and a majority answered of late. openraft goes on naming a
    /// leader that fell silent, and one that lost its majority.
    pub(crate) fn is_led_by(&self, leader: NodeId) -> bool {
        let timings = &self.settings.timings;
        let Some(seat) = self.seat().filter(|seat| seat.me == leader) else {
            // Who does not vote gets one message at a time, each after the answer to the one before.
            return self.election.silence().is_some_and(|silence| silence < timings.election_max + CALL_MAX);
        };
        let patience = timings.election_max * 2;
        let reached = self.election.contacts.lock().reached_ms(seat.me, &seat.voters);
        seat.leads && reached.is_some_and(|reached| now_ms() < reached.saturating_add(patience.as_millis() as u64))
    }

    /// How far a majority of voters is, the leader not counted on: what it would be like if this node led.
    pub(crate) fn distance_ms(&self) -> Option<u64> {
        let seat = self.seat().filter(Seat::votes)?;
        self.election.contacts.lock().distance_ms(seat.me, &seat.voters, self.leader())
    }

    /// Whether all nodes know the messages of elections.
    fn all_ask_before_votes(&self) -> bool {
        self.view.state().level >= FeatureLevel::V2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_that_had_a_leader_gets_no_second_one() {
        let (voted, led) = (Vote::new(4, 2), Vote::new_committed(4, 2));
        assert!(!was_led(4, &voted, None), "a vote for somebody is no leader yet");
        assert!(was_led(4, &led, None) && was_led(3, &led, None));
        assert!(!was_led(5, &led, Some((4, NodeId(2)))));
        assert!(was_led(5, &led, Some((5, NodeId(3)))), "openraft may take its message in later");
    }
}
