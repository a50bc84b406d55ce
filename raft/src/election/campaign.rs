//! A voter's side of elections. It becomes a candidate when the leader has timed out or has asked for a faster
//! successor, and only after a majority has agreed in a pre-vote.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use rand::RngExt as _;
use ringhold_model::{
    NodeId,
    fail_point::FailPoint,
    wire::{Channel, Method, PreVoteReply},
};
use ringhold_rpc::Deadline;
use tokio::{task::JoinSet, time::Instant};

use super::RaftRole;
use crate::{runtime::CALL_MAX, shared::Shared};

/// The interval at which a voter checks its election timeout.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// The longest random pause after a failed pre-vote. A failure means that the other voters still hear a leader, whose
/// next heartbeat is due within this time.
const REFUSED_PAUSE: Duration = Duration::from_millis(100);
/// The time that a challenger waits for its votes, in addition to their round trip and fsyncs.
const VOTES_WAIT: Duration = Duration::from_millis(50);
/// The upper bound on the round-trip time that election timeouts allow for, in milliseconds.
const DISTANCE_MAX_MS: u64 = 600;
/// The factor by which a voter must be faster than a slow leader to replace it.
const SPEEDUP_MIN: u32 = 3;
/// The number of pre-votes with which a voter measures its latency to a majority before it tries to replace a slow
/// leader. All of them must be fast, because on a busy machine a single one may be fast by chance.
const PROBES: usize = 3;
/// The number of consecutive fsyncs that an election takes. They store the candidate's vote, the other voters' votes
/// and the winner's record of its win. The fourth is an fsync that may already be running when the election starts.
const ELECTION_SYNCS: u32 = 4;

struct Campaign {
    shared: Arc<Shared>,
    /// A random fraction from 0 to 1 that scales the election delay. It is redrawn after each election, so that two
    /// voters rarely stand at once.
    jitter: f64,
    not_before: Instant,
    /// Whether no leader was known at the previous check.
    is_vacant: bool,
    /// The newest term, and the time at which this node first saw it.
    term: (u64, Instant),
}

/// Starts an election whenever one is due, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let cancel = shared.cancel.clone();
    let mut delay_to_beat = shared.election.delay_to_beat.subscribe();
    let mut campaign = Campaign {
        jitter: rand::rng().random(),
        not_before: Instant::now(),
        is_vacant: false,
        term: (0, Instant::now()),
        shared: Arc::clone(&shared),
    };
    loop {
        tokio::select! {
            () = cancel.cancelled() => break,
            () = shared.pace.next(CHECK_INTERVAL) => {}
            _ = delay_to_beat.changed() => {}
        }
        let delay_to_beat = delay_to_beat.borrow_and_update().map(Duration::from_millis);
        let Some(role) = shared.raft_role().filter(|role| role.votes() && !role.leads) else { continue };
        if campaign.term.0 != role.term {
            campaign.term = (role.term, Instant::now());
        }
        let attempt = async {
            match delay_to_beat {
                Some(leader_delay) => campaign.challenge(&role, leader_delay).await,
                None if campaign.is_due(&role) => campaign.stand(&role).await,
                None => {}
            }
        };
        tokio::select! {
            () = cancel.cancelled() => break,
            () = attempt => {}
        }
    }
}

impl Campaign {
    /// Returns whether the election timeout has passed and no other election is in progress. A sole voter needs no
    /// timeout.
    fn is_due(&mut self, role: &RaftRole) -> bool {
        if role.others().is_empty() {
            return Instant::now() >= self.not_before;
        }
        let silence = self.shared.election.silence();
        let was_vacant = std::mem::replace(&mut self.is_vacant, silence.is_none());
        if silence.is_none() && !was_vacant {
            // The leader has just stepped down, or none is known yet. All voters notice that at about the same time, so
            // each waits a different time before it stands, to avoid a split vote.
            self.not_before = self.not_before.max(Instant::now() + self.stagger_delay(role));
        }
        silence.is_none_or(|silence| silence >= self.election_timeout(role))
            && Instant::now() >= self.not_before
            && !self.has_voted()
            && !self.is_election_running()
    }

    /// Returns whether the newest term began so recently that its election may still be waiting for the voters' fsyncs.
    /// Standing now would interrupt that election.
    fn is_election_running(&self) -> bool {
        self.term.1.elapsed() < self.shared.sync_allowance() * ELECTION_SYNCS
    }

    /// Returns the election timeout: the time without a message from the leader after which this node stands for
    /// election.
    fn election_timeout(&self, role: &RaftRole) -> Duration {
        let timings = &self.shared.settings.timings;
        // The timeout includes time for fsyncs, because a healthy leader sends no heartbeats while it syncs a
        // compaction of its log.
        let timeout =
            timings.election_max + timings.heartbeat + self.shared.sync_allowance() * 2 + self.stagger_delay(role);
        // Start the pre-vote up to one round trip before the timeout, so that the responses are back when it ends.
        // That is harmless, because each voter holds back its response until the leader has timed out for it too.
        timeout - self.distance().min(timings.election_max * 2 / 3)
    }

    /// Returns the extra delay that staggers the candidates. The delay is mostly random if vote requests complete
    /// quickly. If they take longer than `election_min`, a random delay is too short to separate the candidates, so
    /// they stand in the order of their node ids.
    fn stagger_delay(&self, role: &RaftRole) -> Duration {
        let (leader, distance) = (self.shared.leader(), self.distance());
        let before = role.others().into_iter().filter(|id| *id < role.me && Some(*id) != leader).count() as u32;
        // A candidate syncs its own vote before it requests the other votes, and each voter then syncs its vote.
        let delay = distance + self.shared.sync_allowance() * 2;
        self.shared.settings.timings.election_min.saturating_sub(delay).mul_f64(self.jitter) + delay * before
    }

    /// Returns the round-trip time to a majority that excludes the former leader, capped at [`DISTANCE_MAX_MS`].
    fn distance(&self) -> Duration {
        Duration::from_millis(self.shared.distance_ms().unwrap_or(0).min(DISTANCE_MAX_MS))
    }

    /// Stands for election if this node would commit much faster than the leader, which has asked for a successor.
    /// `leader_delay` is the leader's round-trip time to a majority, or the time for which its disk has stalled.
    async fn challenge(&mut self, role: &RaftRole, leader_delay: Duration) {
        self.shared.election.delay_to_beat.send_replace(None);
        tokio::time::sleep(up_to(REFUSED_PAUSE)).await;
        for _ in 0..PROBES {
            let asked = Instant::now();
            let is_welcome = self.shared.accepts_new_leader() && self.wins_pre_vote(role).await;
            if !is_welcome || (asked.elapsed() + self.shared.sync_allowance()) * SPEEDUP_MIN > leader_delay {
                return;
            }
        }
        self.elect(role, "the leader has a high network latency, or its disk has stalled").await;
        // Even a lost election deposes the slow leader. It hears no leader, so it would stand first and win the next one.
        tokio::time::sleep(VOTES_WAIT + self.distance() + self.shared.sync_allowance() * ELECTION_SYNCS).await;
        if let Some(lost) = self.shared.raft_role().filter(|now| now.term > role.term && !now.leads)
            && self.wins_pre_vote(&lost).await
        {
            self.elect(&lost, "no successor of the slow leader has been elected").await;
        }
    }

    /// Runs a pre-vote after the leader has timed out, and stands for election if a majority agrees.
    async fn stand(&mut self, role: &RaftRole) {
        if !FailPoint::StandUnasked.is_set() && !self.wins_pre_vote(role).await {
            self.not_before = Instant::now() + up_to(REFUSED_PAUSE);
            return;
        }
        self.elect(role, "no heartbeat from a leader has arrived").await;
    }

    async fn elect(&mut self, role: &RaftRole, why: &str) {
        let Some(raft) = self.shared.raft() else { return };
        // A leader may have appeared, or another election may have begun, during the pre-vote.
        let is_same_term = self.shared.raft_role().is_some_and(|now| now.term == role.term && !now.leads);
        let log_end = raft.data_metrics().borrow().last_log;
        if !is_same_term
            || !self.shared.reaches_vote_floor(log_end)
            || !self.shared.accepts_new_leader()
            || self.has_voted()
        {
            return;
        }
        tracing::info!(term = role.term + 1, "{why}; this node starts a Raft election");
        if let Err(error) = raft.trigger().elect().await {
            // The lifecycle task handles a Raft that has stopped.
            tracing::debug!(%error, "raft ended");
        }
        self.jitter = rand::rng().random();
        // Before the next attempt, leave time for the votes: a round trip, and an fsync at each end.
        self.not_before =
            Instant::now() + self.shared.settings.timings.election_min + self.stagger_delay(role) + self.distance();
    }

    /// Returns whether this node has voted for another one so recently that the winner's first message may still be in
    /// flight. Standing now would begin a later term, and depose that leader at once.
    fn has_voted(&self) -> bool {
        let timeout = self.shared.settings.timings.election_min + self.distance() + self.shared.sync_allowance() * 2;
        self.shared.election.voted_for(timeout).is_some()
    }

    /// Runs a pre-vote. Returns whether a majority of each voter set, counting this node, would vote for this node now.
    async fn wins_pre_vote(&self, role: &RaftRole) -> bool {
        let Some(log_end) = self.shared.log_end().await else { return false };
        let mut supporters = BTreeSet::from([role.me]);
        let mut asked = JoinSet::new();
        for voter in role.others() {
            let Some(address) = self.shared.address_of(voter) else { continue };
            let caller = self.shared.peers.to(&address, Channel::Control, Some(voter));
            asked.spawn(async move {
                let reply = caller.call_typed::<_, PreVoteReply>(Method::PreVote, &log_end, Deadline::after(CALL_MAX));
                reply.await.is_ok_and(|reply| reply.is_welcome).then_some(voter)
            });
        }
        while !is_majority(&role.voters, &supporters) {
            match asked.join_next().await {
                Some(response) => supporters.extend(response.ok().flatten()),
                None => return false,
            }
        }
        true
    }
}

fn is_majority(voters: &[BTreeSet<NodeId>], of: &BTreeSet<NodeId>) -> bool {
    voters.iter().all(|set| set.intersection(of).count() > set.len() / 2)
}

fn up_to(max: Duration) -> Duration {
    max.mul_f64(rand::rng().random())
}
