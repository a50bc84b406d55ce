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
const APPENDS_IN_FLIGHT_MAX: usize = 8;
/// The time that new entries wait for the previous append's response before they are sent ahead. A nearby peer responds
/// sooner, and so gets larger batches.
const AHEAD_AFTER: Duration = Duration::from_millis(25);

type Request = AppendEntriesRequest<TypeConfig>;
type AppendResult = Result<AppendEntriesResponse<u64>, Failure<RaftError<u64>>>;

/// The error for appends and heartbeats after this leader has stepped down. It sends none, so that the others elect a
/// successor.
#[derive(Debug, thiserror::Error)]
#[error("this node is no longer the Raft leader")]
struct Resigned;

/// The Raft client for one peer. openraft creates one for each leadership's replication, and others for single calls.
pub(crate) struct Client<L> {
    link: Link,
    log: L,
    /// The messages in flight. Each task returns whether the peer accepted its message.
    calls: JoinSet<bool>,
    /// Whether the peer accepted the last message whose response is known. `None` if there has been no response yet.
    is_accepting: Option<bool>,
    /// The last entry that the peer is known to have, along with all earlier ones.
    matched: Option<LogId>,
    /// The appends in flight, each with its last entry and the receiver of its response. They continue from `matched`
    /// without a gap.
    appends_in_flight: VecDeque<(LogId, oneshot::Receiver<AppendResult>)>,
    /// The last entry that was sent, and the time of sending.
    sent: Option<(LogId, Instant)>,
    /// The highest commit position that was sent to the peer.
    sent_commit: Option<LogId>,
}

impl<L: RaftLogReader<TypeConfig>> Client<L> {
    pub(super) fn new(link: Link, log: L) -> Self {
        let (calls, appends_in_flight) = (JoinSet::new(), VecDeque::new());
        Self { link, log, calls, is_accepting: None, matched: None, appends_in_flight, sent: None, sent_commit: None }
    }

    /// Sends a message without entries. If the peer accepted the previous message, this reports success at once;
    /// otherwise it waits for the response.
    ///
    /// A client always waits for the response to its first message. openraft creates a new client for each call that
    /// confirms the leadership (rule L2), so those calls get the peer's real response.
    async fn send_empty(&mut self, request: Request) -> AppendResult {
        while let Some(accepted) = self.calls.try_join_next() {
            self.is_accepting = self.is_accepting.map(|is_accepting| is_accepting && accepted.unwrap_or(false));
        }
        if self.is_accepting != Some(true) || self.calls.len() >= CALLS_MAX {
            let response = self.link.append(&request).await;
            self.is_accepting = Some(is_accepted(&response));
            return response;
        }
        self.send_empty_detached(request);
        Ok(AppendEntriesResponse::Success)
    }

    /// Sends a message without entries, and does not wait for the response.
    fn send_empty_detached(&mut self, request: Request) {
        let link = self.link.clone();
        self.sent_commit = self.sent_commit.max(request.leader_commit);
        self.calls.spawn(async move { is_accepted(&link.append(&request).await) });
    }

    /// Sends the entries from index `first` to `last`, unless they are already in flight, and waits for the oldest
    /// outstanding response. Newer entries are sent ahead during the wait.
    async fn append(&mut self, request: Request, first: u64, last: LogId) -> AppendResult {
        let (vote, leader_commit) = (request.vote, request.leader_commit);
        if self.appends_in_flight.is_empty() || self.matched.is_none_or(|matched| matched.index + 1 != first) {
            self.appends_in_flight.clear();
            self.send(request, last);
        } else if leader_commit > self.sent_commit && self.calls.len() < CALLS_MAX {
            // The entries are already in flight, but with an older commit position, so send the new commit position
            // separately.
            self.send_empty_detached(Request { entries: Vec::new(), ..request });
        }
        loop {
            let may_send = self.appends_in_flight.len() < APPENDS_IN_FLIGHT_MAX;
            let Some((end, response)) = self.appends_in_flight.front_mut() else { return Err(lost()) };
            tokio::select! {
                biased;
                response = response => {
                    let response = match response {
                        Ok(response) => response,
                        Err(_) => Err(lost()),
                    };
                    let is_accepting = is_accepted(&response);
                    (self.is_accepting, self.matched) = (Some(is_accepting), is_accepting.then_some(*end));
                    self.appends_in_flight.pop_front();
                    let Some(matched) = self.matched else {
                        self.appends_in_flight.clear();
                        return response;
                    };
                    return Ok(response_for(matched, last));
                }
                (previous, entries) = next_entries(&self.link, &mut self.log, vote, self.sent), if may_send => {
                    if let Some(end) = entries.last().map(|entry| entry.log_id) {
                        self.send(Request { vote, prev_log_id: Some(previous), leader_commit, entries }, end);
                    }
                }
            }
        }
    }

    fn send(&mut self, request: Request, end: LogId) {
        let (link, (done, response)) = (self.link.clone(), oneshot::channel());
        self.sent = Some((end, Instant::now()));
        self.sent_commit = self.sent_commit.max(request.leader_commit);
        self.appends_in_flight.push_back((end, response));
        self.calls.spawn(async move {
            let response = link.append(&request).await;
            let is_accepted = is_accepted(&response);
            // Ignore a failed send. When the peer rejects an append, the receivers of all later appends are dropped.
            drop(done.send(response));
            is_accepted
        });
    }
}

fn lost() -> Failure<RaftError<u64>> {
    RPCError::Network(NetworkError::new(&CallError::Lost))
}

/// Waits for new entries of this leader after the last one sent. Returns the id of that last entry, and the new
/// entries.
async fn next_entries(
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
/// `matched`.
fn response_for(matched: LogId, last: LogId) -> AppendEntriesResponse<u64> {
    if matched.index < last.index {
        AppendEntriesResponse::PartialSuccess(Some(matched))
    } else {
        AppendEntriesResponse::Success
    }
}

const fn is_accepted(response: &AppendResult) -> bool {
    matches!(response, Ok(AppendEntriesResponse::Success))
}

impl<L: RaftLogReader<TypeConfig>> RaftNetwork<TypeConfig> for Client<L> {
    async fn append_entries(&mut self, request: Request, _: RPCOption) -> AppendResult {
        let (election, term) = (&self.link.shared.election, request.vote.leader_id().term);
        if election.has_resigned(term) {
            return Err(RPCError::Unreachable(Unreachable::new(&Resigned)));
        }
        let (Some(first), Some(last)) = (request.entries.first(), request.entries.last()) else {
            return self.send_empty(request).await;
        };
        let (first, last) = (first.log_id.index, last.log_id);
        let begins =
            |entry: &&Entry| matches!(entry.payload, EntryPayload::Blank) && entry.log_id.leader_id.term == term;
        request.entries.iter().find(begins).into_iter().for_each(|entry| election.record_first_entry(entry.log_id));
        if self.sent.is_none() {
            self.matched = election.matched_log(NodeId(self.link.target), term);
        }
        match self.matched.filter(|matched| matched.index >= first) {
            Some(matched) => Ok(response_for(matched, last)),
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
            self.link.shared.election.record_matched_log(NodeId(self.link.target), request.vote.leader_id().term, end);
        }
        Ok(reply)
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_PAUSE))
    }
}

/// Returns the entry up to which a candidate's and a voter's logs match, if their last entries prove it. They do if
/// both come from the same leader, because one log is then a prefix of the other.
fn common_end(candidate_end: Option<LogId>, voter_end: Option<LogId>) -> Option<LogId> {
    let (candidate_end, voter_end) = (candidate_end?, voter_end?);
    (candidate_end.leader_id == voter_end.leader_id).then_some(candidate_end.min(voter_end))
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
