//! The Raft client for one peer, which pipelines appends.
//!
//! openraft waits for each response before it sends the next message. On a high-latency link, an entry would wait a
//! round trip for earlier entries or even for a heartbeat, and a new leader would need several round trips to find the
//! end of each log. So this client sends new entries before openraft asks for them, and responds to openraft locally
//! where it already knows the result.

use std::{collections::VecDeque, future::pending, time::Duration};

use openraft::{
    EntryPayload, RPCTypes,
    error::{InstallSnapshotError, NetworkError, RPCError, RaftError, Unreachable},
    network::{Backoff, RPCOption, RaftNetwork},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse, VoteRequest,
        VoteResponse,
    },
    storage::RaftLogReader,
};
use ringhold_model::{NodeId, wire::Method};
use ringhold_rpc::{CallError, Deadline};
use tokio::{
    sync::oneshot,
    task::JoinSet,
    time::{Instant, sleep_until},
};

use super::{Failure, Link};
use crate::{
    runtime::CALL_MAX,
    types::{Entry, LogId, TypeConfig, Vote},
};

/// The pause in openraft's replication after a peer was unreachable.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(150);
/// The most messages in flight to one peer. A leader sends ten heartbeats per second, and each may take a second.
const CALLS_MAX: usize = 24;
/// The most messages with entries in flight to one peer.
const FLIGHTS_MAX: usize = 8;
/// The time that new entries wait for the previous append's response before they are sent ahead. A nearby peer responds
/// sooner, and so gets larger batches.
const AHEAD_AFTER: Duration = Duration::from_millis(25);

type Request = AppendEntriesRequest<TypeConfig>;
type Answer = Result<AppendEntriesResponse<u64>, Failure<RaftError<u64>>>;

/// The error for appends and heartbeats after this leader has stepped down. It sends none, so that the others elect a
/// successor.
#[derive(Debug, thiserror::Error)]
#[error("this node leads no more")]
struct Resigned;

/// The Raft client for one peer. openraft creates one for each leadership's replication, and others for single calls.
pub(crate) struct Client<L> {
    link: Link,
    log: L,
    /// The messages in flight. Each task returns whether the peer accepted its message.
    calls: JoinSet<bool>,
    /// Whether the peer accepted the last message whose response is known. `None` if there has been no response yet.
    follows: Option<bool>,
    /// The last entry that the peer is known to have, along with all earlier ones.
    known: Option<LogId>,
    /// The appends in flight, each with its last entry and the receiver of its response. They continue from `known`
    /// without a gap.
    flights: VecDeque<(LogId, oneshot::Receiver<Answer>)>,
    /// The last entry that was sent, and the time of sending.
    sent: Option<(LogId, Instant)>,
    /// The highest commit position that was sent to the peer.
    told: Option<LogId>,
}

impl<L: RaftLogReader<TypeConfig>> Client<L> {
    pub(super) fn new(link: Link, log: L) -> Self {
        let (calls, flights) = (JoinSet::new(), VecDeque::new());
        Self { link, log, calls, follows: None, known: None, flights, sent: None, told: None }
    }

    /// Sends a message without entries. If the peer accepted the previous message, this reports success at once;
    /// otherwise it waits for the response. A client's first message always waits, so the single calls that confirm a
    /// leader (rule L2) get real responses.
    async fn tell(&mut self, request: Request) -> Answer {
        while let Some(taken) = self.calls.try_join_next() {
            self.follows = self.follows.map(|follows| follows && taken.unwrap_or(false));
        }
        if self.follows != Some(true) || self.calls.len() >= CALLS_MAX {
            let answer = self.link.append(&request).await;
            self.follows = Some(is_taken(&answer));
            return answer;
        }
        self.say(request);
        Ok(AppendEntriesResponse::Success)
    }

    /// Sends a message without entries, and does not wait for the response.
    fn say(&mut self, request: Request) {
        let link = self.link.clone();
        self.told = self.told.max(request.leader_commit);
        self.calls.spawn(async move { is_taken(&link.append(&request).await) });
    }

    /// Sends the entries from index `first` to `last`, unless they are already in flight, and waits for the oldest
    /// outstanding response. Newer entries are sent ahead during the wait.
    async fn append(&mut self, request: Request, first: u64, last: LogId) -> Answer {
        let (vote, leader_commit) = (request.vote, request.leader_commit);
        if self.flights.is_empty() || self.known.is_none_or(|known| known.index + 1 != first) {
            self.flights.clear();
            self.send(request, last);
        } else if leader_commit > self.told && self.calls.len() < CALLS_MAX {
            // The entries are already in flight, but with an older commit position, so send the new one separately.
            self.say(Request { entries: Vec::new(), ..request });
        }
        loop {
            let may_send = self.flights.len() < FLIGHTS_MAX;
            let Some((end, answer)) = self.flights.front_mut() else { return Err(lost()) };
            tokio::select! {
                biased;
                answer = answer => {
                    let answer = match answer {
                        Ok(answer) => answer,
                        Err(_) => Err(lost()),
                    };
                    let follows = is_taken(&answer);
                    (self.follows, self.known) = (Some(follows), follows.then_some(*end));
                    self.flights.pop_front();
                    let Some(known) = self.known else {
                        self.flights.clear();
                        return answer;
                    };
                    return Ok(reached(known, last));
                }
                (previous, entries) = newer(&self.link, &mut self.log, vote, self.sent), if may_send => {
                    if let Some(end) = entries.last().map(|entry| entry.log_id) {
                        self.send(Request { vote, prev_log_id: Some(previous), leader_commit, entries }, end);
                    }
                }
            }
        }
    }

    fn send(&mut self, request: Request, end: LogId) {
        let (link, (done, answer)) = (self.link.clone(), oneshot::channel());
        self.sent = Some((end, Instant::now()));
        self.told = self.told.max(request.leader_commit);
        self.flights.push_back((end, answer));
        self.calls.spawn(async move {
            let answer = link.append(&request).await;
            let is_taken = is_taken(&answer);
            // The receiver is gone if the peer has rejected an earlier append.
            drop(done.send(answer));
            is_taken
        });
    }
}

fn lost() -> Failure<RaftError<u64>> {
    RPCError::Network(NetworkError::new(&CallError::Lost))
}

/// Waits for new entries of this leader after the last one sent. Returns the id of that last entry, and the new
/// entries.
async fn newer(
    link: &Link,
    log: &mut impl RaftLogReader<TypeConfig>,
    vote: Vote,
    sent: Option<(LogId, Instant)>,
) -> (LogId, Vec<Entry>) {
    let (Some((end, sent_at)), Some(raft)) = (sent, link.shared.raft()) else { return pending().await };
    sleep_until(sent_at + AHEAD_AFTER).await;
    let mut metrics = raft.data_metrics();
    let is_newer = |last: LogId| last.index > end.index && last.leader_id == *vote.leader_id();
    let last = metrics.wait_for(|metrics| metrics.last_log.is_some_and(is_newer)).await.ok().and_then(|of| of.last_log);
    let Some(last) = last else { return pending().await };
    match log.limited_get_log_entries(end.index + 1, last.index + 1).await {
        // After a change of leader, the log may hold another leader's entries at these indexes.
        Ok(entries) if entries.last().is_some_and(|entry| entry.log_id.leader_id == *vote.leader_id()) => {
            if may_send(link, &entries).await { (end, entries) } else { pending().await }
        }
        _ => pending().await,
    }
}

async fn may_send(link: &Link, entries: &[Entry]) -> bool {
    link.shared.may_send(NodeId(link.target), entries, Deadline::after(CALL_MAX)).await
}

/// Returns the response for openraft, which asked to send the entries up to `last`, if the peer has those up to
/// `known`.
fn reached(known: LogId, last: LogId) -> AppendEntriesResponse<u64> {
    if known.index < last.index {
        AppendEntriesResponse::PartialSuccess(Some(known))
    } else {
        AppendEntriesResponse::Success
    }
}

const fn is_taken(answer: &Answer) -> bool {
    matches!(answer, Ok(AppendEntriesResponse::Success))
}

impl<L: RaftLogReader<TypeConfig>> RaftNetwork<TypeConfig> for Client<L> {
    async fn append_entries(&mut self, request: Request, _: RPCOption) -> Answer {
        let (election, term) = (&self.link.shared.election, request.vote.leader_id().term);
        if election.has_resigned(term) {
            return Err(RPCError::Unreachable(Unreachable::new(&Resigned)));
        }
        let (Some(first), Some(last)) = (request.entries.first(), request.entries.last()) else {
            return self.tell(request).await;
        };
        let (first, last) = (first.log_id.index, last.log_id);
        let begins =
            |entry: &&Entry| matches!(entry.payload, EntryPayload::Blank) && entry.log_id.leader_id.term == term;
        request.entries.iter().find(begins).into_iter().for_each(|entry| election.began_with(entry.log_id));
        if self.sent.is_none() {
            self.known = election.log_of(NodeId(self.link.target), term);
        }
        match self.known.filter(|known| known.index >= first) {
            Some(known) => Ok(reached(known, last)),
            None if may_send(&self.link, &request.entries).await => self.append(request, first, last).await,
            None => Err(lost()),
        }
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, Failure<RaftError<u64, InstallSnapshotError>>> {
        self.link.call((Method::RaftSnapshot, RPCTypes::InstallSnapshot), &request, option.hard_ttl()).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, Failure<RaftError<u64>>> {
        let timeout = self.link.write_timeout();
        let reply: VoteResponse<u64> = self.link.call((Method::RaftVote, RPCTypes::Vote), &request, timeout).await?;
        if let Some(end) = common_end(request.last_log_id, reply.last_log_id).filter(|_| reply.vote_granted) {
            self.link.shared.election.note_log(NodeId(self.link.target), request.vote.leader_id().term, end);
        }
        Ok(reply)
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_PAUSE))
    }
}

/// Returns the entry up to which a candidate's and a voter's logs match, if their last entries prove it. They do if
/// both come from the same leader, because one log is then a prefix of the other.
fn common_end(candidates: Option<LogId>, voters: Option<LogId>) -> Option<LogId> {
    let (candidates, voters) = (candidates?, voters?);
    (candidates.leader_id == voters.leader_id).then_some(candidates.min(voters))
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    #[test]
    fn logs_whose_ends_are_of_one_leader_are_equal_up_to_the_nearer_end() {
        let end = |term, node, index| Some(LogId::new(CommittedLeaderId::new(term, node), index));
        assert_eq!(common_end(end(3, 1, 20), end(3, 1, 18)), end(3, 1, 18));
        assert_eq!(common_end(end(3, 1, 20), end(3, 1, 20)), end(3, 1, 20));
        assert_eq!(common_end(end(3, 1, 20), end(2, 1, 18)), None, "it may have entries that are not in the other one");
        assert_eq!(common_end(end(3, 2, 20), end(3, 1, 18)), None);
        assert_eq!(common_end(end(3, 1, 20), None), None);
    }
}
