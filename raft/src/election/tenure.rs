//! The leader's periodic check of whether it should keep leading.
//!
//! A leader steps down if no majority responds to it. If its disk has stalled or its latency to a majority is high, it
//! keeps leading, but invites a much faster voter to take over. Slowness that all nodes share therefore causes no
//! change.

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    fail_point::FailPoint,
    wire::{Channel, Method, StepDownRequest},
};
use ringhold_rpc::Deadline;
use tokio::task::JoinSet;

use super::RaftRole;
use crate::{
    leasing::now_ms,
    runtime::CALL_MAX,
    shared::{SYNC_ALLOWANCE_MAX, Shared},
};

/// The interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// A gap between two checks, in milliseconds, that means that this process was paused. Missing responses in that time
/// are not blamed on peers.
const PAUSE_MIN_MS: u64 = 500;
/// The milliseconds without a response from a majority after which the leader steps down. This exceeds a round trip of
/// 600 ms plus the interval between heartbeats.
const QUORUM_TIMEOUT_MS: u64 = 800;
/// The round-trip time to a majority, in milliseconds, from which the leader asks for a faster successor.
const FAR_MS: u64 = 100;
/// The milliseconds for which the round-trip time must stay high, so that a burst of load does not move the leadership.
const FAR_FOR_MS: u64 = 500;
/// The shortest interval between two requests for a faster successor, in milliseconds.
const SEARCH_EVERY_MS: u64 = 500;
/// The milliseconds for which a leader sends no appends or heartbeats after stepping down, so that the others elect a
/// successor. If they do not, it resumes as soon as a majority responds to its probes.
const RESIGNED_MS: u64 = 2_000;

/// The timers of the checks during one leadership.
struct Tenure {
    term: u64,
    /// The time at which this node took office, or resumed after a pause or a step-down. Missing responses before it do
    /// not count.
    since_ms: u64,
    checked_ms: u64,
    /// The time of the last request for a faster successor.
    searched_ms: u64,
    /// While the round-trip time to a majority is high: the time at which that began, and the shortest round trip
    /// since.
    far: Option<(u64, u64)>,
    /// The time at which the last extra heartbeat was sent.
    heartbeat_ms: u64,
}

impl Tenure {
    /// Records the current round-trip time to a majority. Once that has been at least [`FAR_MS`] for all of
    /// [`FAR_FOR_MS`], returns the shortest one of that period and starts a new period.
    fn lasting_distance(&mut self, now: u64, distance: Option<u64>) -> Option<u64> {
        let (since, shortest) = self.far.take().unwrap_or((now, u64::MAX));
        let shortest = shortest.min(distance.filter(|distance| *distance >= FAR_MS)?);
        if now >= since + FAR_FOR_MS {
            return Some(shortest);
        }
        self.far = Some((since, shortest));
        None
    }
}

/// Runs the checks whenever this node is the leader, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut tenure: Option<Tenure> = None;
    let mut calls = JoinSet::new();
    loop {
        tokio::select! {
            () = shared.cancel.cancelled() => break,
            () = shared.pace.next(CHECK_INTERVAL) => {}
            Some(_) = calls.join_next() => continue,
        }
        let now = now_ms();
        let Some(role) = shared.raft_role().filter(|role| role.leads) else {
            tenure = None;
            *shared.election.resigned.lock() = None;
            continue;
        };
        let known = tenure.take().filter(|tenure| tenure.term == role.term);
        let begun =
            Tenure { term: role.term, since_ms: now, checked_ms: now, searched_ms: 0, far: None, heartbeat_ms: 0 };
        let tenure = tenure.insert(known.unwrap_or(begun));
        let is_up = |voter| !shared.probes.is_failing(voter);
        if now > tenure.checked_ms + PAUSE_MIN_MS || shared.election.resume_if_due(now, || role.has_majority(is_up)) {
            tenure.since_ms = now;
        }
        tenure.checked_ms = now;
        if role.others().is_empty() || shared.election.has_resigned(role.term) {
            continue;
        }
        let (reached, distance) = {
            let contacts = shared.election.contacts.lock();
            (contacts.reached_ms(role.me, &role.voters), contacts.distance_ms(role.me, &role.voters, None))
        };
        let unanswered_ms = now.saturating_sub(reached.unwrap_or(0).max(tenure.since_ms));
        let heartbeat_ms = shared.settings.timings.heartbeat.as_millis() as u64;
        if role.is_committing && unanswered_ms >= heartbeat_ms && now >= tenure.heartbeat_ms + heartbeat_ms {
            tenure.heartbeat_ms = now;
            shared.send_heartbeat(&mut calls);
        }
        let running_sync = shared.me().durability.running_sync();
        let stalled = Some(running_sync).filter(|running| *running >= SYNC_ALLOWANCE_MAX);
        let delay_ms = stalled.map(|stalled| stalled.as_millis() as u64).max(tenure.lasting_distance(now, distance));
        if role.is_committing || tenure.far.is_some() || running_sync >= SYNC_ALLOWANCE_MAX / 2 {
            shared.pace.note_activity();
        }
        // Extend the timeout by one fsync. After an election, followers respond to nothing until they have synced their
        // vote for the new leader.
        let quorum_timeout_ms = QUORUM_TIMEOUT_MS + shared.sync_allowance().as_millis() as u64;
        if unanswered_ms >= quorum_timeout_ms && !FailPoint::LeadUnanswered.is_set() {
            tracing::warn!(
                term = role.term,
                unanswered_ms,
                "this node steps down as Raft leader, because most voters do not respond; check them and the network"
            );
            shared.resign(&role, &mut calls);
        } else if delay_ms.is_some() && now >= tenure.searched_ms + SEARCH_EVERY_MS {
            tracing::debug!(term = role.term, delay_ms, "this leader commits slowly; a faster one may take its place");
            tenure.searched_ms = now;
            shared.send_step_down(&role, delay_ms, &mut calls);
        }
    }
}

impl super::Election {
    /// Ends the step-down if no successor has taken over in time. Returns whether this node resumes leading now.
    ///
    /// Without a majority, resuming would achieve nothing, but its heartbeats would make the remaining nodes and the routers
    /// report a leader.
    fn resume_if_due(&self, now: u64, has_majority: impl FnOnce() -> bool) -> bool {
        let mut resigned = self.resigned.lock();
        let is_over = resigned.is_some_and(|(_, until)| now >= until) && has_majority();
        if is_over {
            *resigned = None;
        }
        is_over
    }
}

impl Shared {
    /// Steps down as the leader, and waits until the other voters have been told.
    pub(crate) async fn step_down(&self) {
        let mut calls = JoinSet::new();
        if let Some(role) = self.raft_role().filter(|role| role.leads) {
            self.resign(&role, &mut calls);
        }
        calls.join_all().await;
    }

    fn resign(&self, role: &RaftRole, calls: &mut JoinSet<()>) {
        *self.election.resigned.lock() = Some((role.term, now_ms() + RESIGNED_MS));
        self.send_step_down(role, None, calls);
    }

    /// Sends an extra heartbeat to all voters. openraft sends none to a peer while entries for that peer are waiting
    /// for the leader's or the peer's disk.
    fn send_heartbeat(&self, calls: &mut JoinSet<()>) {
        let Some(raft) = self.raft() else { return };
        // The network layer records each peer's response, so the overall result is not needed.
        calls.spawn(async move { drop(tokio::time::timeout(CALL_MAX, raft.ensure_linearizable()).await) });
    }

    /// Sends a step-down notice to the other voters, so that they need not wait for the election timeout. If
    /// `unless_within_ms` is set, it is this leader's commit delay, and the notice only asks for a successor: this node
    /// keeps leading until a voter with a much shorter delay takes over.
    fn send_step_down(&self, role: &RaftRole, unless_within_ms: Option<u64>, calls: &mut JoinSet<()>) {
        let request = StepDownRequest { term: role.term, unless_within_ms };
        for voter in role.others() {
            let Some(address) = self.address_of(voter) else { continue };
            let caller = self.peers.to(&address, Channel::Control, Some(voter));
            calls.spawn(async move {
                // A voter that misses the notice falls back on its election timeout.
                drop(caller.call_typed::<_, ()>(Method::StepDown, &request, Deadline::after(CALL_MAX)).await);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_is_far_only_after_half_a_second_and_by_its_best_round_trip() {
        let mut tenure = Tenure { term: 1, since_ms: 0, checked_ms: 0, searched_ms: 0, far: None, heartbeat_ms: 0 };
        for (now, distance, expected) in [
            (0, 400, None),
            (400, 400, None),
            (450, 20, None),
            (500, 400, None),
            (700, 150, None),
            (1_000, 900, Some(150)),
            (1_050, 900, None),
            (1_550, 900, Some(900)),
        ] {
            assert_eq!(tenure.lasting_distance(now, Some(distance)), expected, "at {now} ms");
        }
    }
}
