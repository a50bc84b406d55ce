//! A voter that hears no leader becomes a candidate, once a majority hears none either.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use rand::Rng as _;
use ringhold_model::{
    NodeId,
    fail_point::FailPoint,
    wire::{Channel, Method, PreVoteReply},
};
use ringhold_rpc::Deadline;
use tokio::{task::JoinSet, time::Instant};

use super::Seat;
use crate::{runtime::CALL_MAX, shared::Shared};

/// Between looks at the clock.
const LOOK: Duration = Duration::from_millis(25);
/// The others still hear a leader: what there is to wait for is the next of its heartbeats.
const REFUSED_PAUSE: Duration = Duration::from_millis(100);
/// A way there and back that candidates wait for, at most.
const DISTANCE_MAX_MS: u64 = 600;
/// How much nearer to a majority than its leader a node has to be to take its place.
const NEARER_TIMES: u32 = 3;
/// A challenger measures its distance this many times, and each result counts. On a busy machine a single one may be short by chance.
const PROBES: usize = 3;
/// An election takes this many fsyncs in a row: the candidate's vote, the voters' votes, the winner's record of its win, and one that
/// was running already.
const ELECTION_SYNCS: u32 = 4;

struct Campaign {
    shared: Arc<Shared>,
    /// From 0 to 1, drawn anew for each attempt, so that two seldom ask at the same time.
    chance: f64,
    not_before: Instant,
    /// There was no leader at all when this was last looked at.
    is_vacant: bool,
    /// The newest term, and when this node first saw it.
    term: (u64, Instant),
}

/// Stands for election whenever it is time, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let cancel = shared.cancel.clone();
    let mut to_beat = shared.election.to_beat.subscribe();
    let mut campaign = Campaign {
        chance: rand::rng().random(),
        not_before: Instant::now(),
        is_vacant: false,
        term: (0, Instant::now()),
        shared: Arc::clone(&shared),
    };
    loop {
        tokio::select! {
            () = cancel.cancelled() => break,
            () = shared.pace.next(LOOK) => {}
            _ = to_beat.changed() => {}
        }
        let to_beat = to_beat.borrow_and_update().map(Duration::from_millis);
        let Some(seat) = shared.seat().filter(|seat| seat.votes() && !seat.leads) else { continue };
        if campaign.term.0 != seat.term {
            campaign.term = (seat.term, Instant::now());
        }
        let attempt = async {
            match to_beat {
                Some(leaders) => campaign.challenge(&seat, leaders).await,
                None if campaign.is_due(&seat) => campaign.stand(&seat).await,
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
    /// Whether nobody has led for so long that this node should become a candidate.
    fn is_due(&mut self, seat: &Seat) -> bool {
        if seat.others().is_empty() {
            return Instant::now() >= self.not_before;
        }
        let silence = self.shared.election.silence();
        let was_vacant = std::mem::replace(&mut self.is_vacant, silence.is_none());
        if silence.is_none() && !was_vacant {
            // Everyone sees that at the same time.
            self.not_before = self.not_before.max(Instant::now() + self.turn(seat));
        }
        silence.is_none_or(|silence| silence >= self.patience(seat))
            && Instant::now() >= self.not_before
            && !self.has_voted()
            && !self.is_election_running()
    }

    /// Whether the election of the newest term may still be waiting for disks.
    fn is_election_running(&self) -> bool {
        self.term.1.elapsed() < self.shared.sync_allowance() * ELECTION_SYNCS
    }

    /// Silence of a leader that makes this node a candidate.
    fn patience(&self, seat: &Seat) -> Duration {
        let timings = &self.shared.settings.timings;
        // A leader sends no heartbeats while it compacts its log, which takes an fsync.
        let patience = timings.election_max + timings.heartbeat + self.shared.sync_allowance() * 2 + self.turn(seat);
        if self.shared.all_ask_before_votes() {
            // They answer when they miss the leader, too: so they are asked a way there and back earlier.
            patience - self.distance().min(timings.election_max * 2 / 3)
        } else {
            // A candidate that nobody needed would depose the leader.
            patience + timings.election_min
        }
    }

    /// How long this node lets others go first: by its id where that is longer than a candidate is on its way to them, else by chance.
    fn turn(&self, seat: &Seat) -> Duration {
        let (leader, distance) = (self.shared.leader(), self.distance());
        let before = seat.others().into_iter().filter(|id| *id < seat.me && Some(*id) != leader).count() as u32;
        // A candidate syncs its own vote before it asks for others, and they sync theirs.
        let delay = distance + self.shared.sync_allowance() * 2;
        self.shared.settings.timings.election_min.saturating_sub(delay).mul_f64(self.chance) + delay * before
    }

    /// How far a majority is, there and back, the former leader not counted on.
    fn distance(&self) -> Duration {
        Duration::from_millis(self.shared.distance_ms().unwrap_or(0).min(DISTANCE_MAX_MS))
    }

    /// The leader asks for a successor that commits much faster than it does. `leaders` is its round trip to a majority, or the time for
    /// which its disk has stalled.
    async fn challenge(&mut self, seat: &Seat, leaders: Duration) {
        self.shared.election.to_beat.send_replace(None);
        tokio::time::sleep(up_to(REFUSED_PAUSE)).await;
        for _ in 0..PROBES {
            let asked = Instant::now();
            let is_welcome = self.shared.is_open() && self.is_welcome(seat).await;
            if !is_welcome || (asked.elapsed() + self.shared.sync_allowance()) * NEARER_TIMES > leaders {
                return;
            }
        }
        self.elect(seat, "the leader has a high network latency, or its disk has stalled").await;
    }

    /// No leader is heard.
    async fn stand(&mut self, seat: &Seat) {
        let is_to_ask = self.shared.all_ask_before_votes() && !FailPoint::StandUnasked.is_set();
        if is_to_ask && !self.is_welcome(seat).await {
            self.not_before = Instant::now() + up_to(REFUSED_PAUSE);
            return;
        }
        self.elect(seat, "no leader is heard").await;
    }

    async fn elect(&mut self, seat: &Seat, why: &str) {
        let Some(raft) = self.shared.raft() else { return };
        // There may be a leader by now, or another election.
        let is_same_term = self.shared.seat().is_some_and(|now| now.term == seat.term);
        let log_end = raft.data_metrics().borrow().last_log;
        if !is_same_term || !self.shared.reaches_vote_floor(log_end) || !self.shared.is_open() || self.has_voted() {
            return;
        }
        tracing::info!(term = seat.term + 1, "{why}; this node becomes a candidate");
        if let Err(error) = raft.trigger().elect().await {
            // The lifecycle knows what to do.
            tracing::debug!(%error, "raft ended");
        }
        self.chance = rand::rng().random();
        // Votes need the way there and back, and a disk at each end.
        self.not_before =
            Instant::now() + self.shared.settings.timings.election_min + self.turn(seat) + self.distance();
    }

    /// Whether this node voted for another a moment ago, whose first message as a leader may be on its way: to stand now would be in a
    /// later term, and end that leadership when it begins.
    fn has_voted(&self) -> bool {
        let patience = self.shared.settings.timings.election_min + self.distance() + self.shared.sync_allowance() * 2;
        self.shared.election.voted_for(patience).is_some()
    }

    /// Whether a majority of each set of voters, this node included, would vote for it now.
    async fn is_welcome(&self, seat: &Seat) -> bool {
        let Some(log_end) = self.shared.log_end().await else { return false };
        let mut welcomed_by = BTreeSet::from([seat.me]);
        let mut asked = JoinSet::new();
        for voter in seat.others() {
            let Some(address) = self.shared.address_of(voter) else { continue };
            let caller = self.shared.peers.to(&address, Channel::Control, Some(voter));
            asked.spawn(async move {
                let reply = caller.call_typed::<_, PreVoteReply>(Method::PreVote, &log_end, Deadline::after(CALL_MAX));
                reply.await.is_ok_and(|reply| reply.is_welcome).then_some(voter)
            });
        }
        while !is_majority(&seat.voters, &welcomed_by) {
            match asked.join_next().await {
                Some(answer) => welcomed_by.extend(answer.ok().flatten()),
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
