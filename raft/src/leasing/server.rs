//! The leader's lease server. It batches lease requests, confirms the leadership with one heartbeat round to a
//! majority, and then grants the whole batch (rule L2).

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use ringhold_model::{
    FeatureLevel, NodeId,
    wire::{
        Channel, LeaderSilenceReply, LeaderSilenceRequest, LeaseRefusal, LeaseRequest, LeasesReply, Method, RenewReply,
    },
};
use ringhold_rpc::Deadline;
use tokio::{sync::oneshot, task::JoinSet, time::Instant};

use super::{Inbox, PendingRemoval, clock::now_ms, leadership, leadership::LeadershipId};
use crate::{idle, lease::Admission, runtime::CALL_MAX, shared::Shared};

/// The most requests that may wait for a round. That is enough for several from every node of a large cluster.
pub(super) const WAITING_MAX: usize = 4_096;
/// The most heartbeat rounds in flight. A round takes a round trip to a majority, and rounds overlap so that new
/// requests need not wait for an earlier one to end.
const ROUNDS_MAX: usize = 16;
/// The interval at which the server updates the lease book, and so notices expired leases and changes of leadership.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A request to the lease server.
pub(crate) enum ServerRequest {
    /// Requests a lease.
    Renew(LeaseRequest, oneshot::Sender<RenewReply>),
    /// Asks which nodes hold a lease. The response is `None` if this node is not the leader, or could not confirm that
    /// it is.
    Leases(oneshot::Sender<Option<LeasesReply>>),
}

/// A request that waits for a heartbeat round to confirm the leader.
enum QueuedRequest {
    /// A lease request. Its admission is valid only in the given leadership.
    Renewal(LeaseRequest, LeadershipId, Admission, oneshot::Sender<RenewReply>),
    Leases(oneshot::Sender<Option<LeasesReply>>),
}

/// A finished heartbeat round, with the requests that waited for it and whether a majority confirmed the leader.
struct Round {
    lead: LeadershipId,
    began_ms: u64,
    waiting: Vec<QueuedRequest>,
    is_confirmed: bool,
}

struct LeaseServer {
    shared: Arc<Shared>,
    waiting: Vec<QueuedRequest>,
    rounds: JoinSet<Round>,
    /// The earliest start of the next round. Rounds are a quarter of the renewal interval apart, so that requests that
    /// arrive together share one.
    next_round: Instant,
    /// The voters to which a `LeaderSilence` request is in flight (rule L6).
    polled_voters: BTreeSet<NodeId>,
    silences: JoinSet<(LeadershipId, NodeId, Option<u64>)>,
    removals: JoinSet<(PendingRemoval, Option<u64>)>,
}

/// Runs the lease server until cancelled. It refuses all requests while this node is not the leader.
pub(crate) async fn run(shared: Arc<Shared>, mut inbox: Inbox) {
    let cancel = shared.cancel.clone();
    let mut tick = pin!(shared.pace.next(CHECK_INTERVAL));
    let mut server = LeaseServer {
        shared: Arc::clone(&shared),
        waiting: Vec::new(),
        rounds: JoinSet::new(),
        next_round: Instant::now(),
        polled_voters: BTreeSet::new(),
        silences: JoinSet::new(),
        removals: JoinSet::new(),
    };
    loop {
        let may_begin = server.rounds.len() < ROUNDS_MAX && !server.waiting.is_empty();
        tokio::select! {
            () = cancel.cancelled() => break,
            () = &mut tick => {
                tick.set(shared.pace.next(CHECK_INTERVAL));
                server.tick();
            }
            Some(incoming) = inbox.requests.recv() => server.enqueue(incoming),
            () = tokio::time::sleep_until(server.next_round), if may_begin => server.begin_round(),
            Some(Ok(round)) = server.rounds.join_next() => server.finish_round(round),
            Some(Ok((lead, voter, silent_ms))) = server.silences.join_next() => server.record_silence(lead, voter, silent_ms),
            Some(removal) = inbox.removals.recv() => drop(server.removals.spawn(removal.end())),
            Some(Ok((removal, index))) = server.removals.join_next() => server.shared.settle_removal(removal, index),
        }
    }
}

impl LeaseServer {
    fn tick(&mut self) {
        match leadership::refresh(&self.shared) {
            Some(lead) => {
                leadership::notify_duties(&self.shared);
                self.ask_voters(lead);
            }
            None => self.waiting.drain(..).for_each(|waiting| waiting.refuse(&self.shared)),
        }
    }

    /// Queues a request for the next round, or refuses it at once.
    fn enqueue(&mut self, incoming: ServerRequest) {
        let waiting = match incoming {
            ServerRequest::Leases(done) => QueuedRequest::Leases(done),
            ServerRequest::Renew(request, done) => match leadership::admit(&self.shared, &request) {
                Ok((lead, admission)) => QueuedRequest::Renewal(request, lead, admission, done),
                Err(refusal) => return respond(done, RenewReply::Refused(refusal)),
            },
        };
        if self.waiting.len() < WAITING_MAX && LeadershipId::current(&self.shared).is_some() {
            self.waiting.push(waiting);
        } else {
            waiting.refuse(&self.shared);
        }
    }

    /// Starts one heartbeat round for all waiting requests. The round begins after they arrived, so its success proves
    /// that this node was still the leader at their arrival (rule L2).
    fn begin_round(&mut self) {
        let lead = leadership::refresh(&self.shared);
        let waiting = std::mem::take(&mut self.waiting).into_iter().filter(QueuedRequest::is_wanted);
        let (waiting, stale): (Vec<_>, Vec<_>) = waiting.partition(|waiting| waiting.is_for(lead));
        stale.into_iter().for_each(|waiting| waiting.refuse(&self.shared));
        let (Some(lead), Some(raft)) = (lead, self.shared.raft()) else { return };
        if waiting.is_empty() {
            return;
        }
        let timings = &self.shared.settings.timings;
        let (pause, timeout) = (timings.renew_every / 4, timings.lease / 2);
        self.next_round = Instant::now() + pause;
        let began_ms = now_ms();
        // This node is one of the voters that confirm its leadership in this round. So it records a contact with this
        // term's leader as a follower would, to be able to report it to a later leader (rule L6).
        self.shared.leasing.record_leader_contact(lead.term);
        // A sole voter is a majority by itself. Asking openraft would only add delay, because it waits for the disk at
        // every commit.
        let is_alone = self.shared.is_sole_voter();
        self.rounds.spawn(async move {
            let is_confirmed =
                is_alone || matches!(tokio::time::timeout(timeout, raft.ensure_linearizable()).await, Ok(Ok(_)));
            Round { lead, began_ms, waiting, is_confirmed }
        });
    }

    fn finish_round(&mut self, round: Round) {
        let leads = leadership::refresh(&self.shared) == Some(round.lead);
        if !leads || !round.is_confirmed {
            round.waiting.into_iter().for_each(|waiting| waiting.refuse(&self.shared));
            return;
        }
        let state = self.shared.view.state();
        let now_ms = now_ms();
        if let Some(leadership) = self.shared.leasing.leadership.lock().as_mut() {
            for waiting in round.waiting {
                match waiting {
                    QueuedRequest::Renewal(request, _, admission, done) => {
                        respond(
                            done,
                            leadership.book.renew(&request.renewal, admission, (round.began_ms, now_ms), &state),
                        );
                    }
                    QueuedRequest::Leases(done) => {
                        let is_caught_up = leadership.book.is_caught_up();
                        respond(done, is_caught_up.then(|| leadership.book.leases(now_ms).reply(&state)));
                    }
                }
            }
        }
        leadership::notify_duties(&self.shared);
    }

    /// Asks each voter that has not reported yet how long ago it last heard from an earlier leader (rule L6). A failed
    /// request is retried at the server's next periodic check.
    fn ask_voters(&mut self, lead: LeadershipId) {
        let unheard =
            self.shared.leasing.leadership.lock().as_ref().map(|leadership| leadership.book.unheard(now_ms()));
        for voter in unheard.unwrap_or_default() {
            let Some(address) = self.shared.book.rpc_address(voter) else { continue };
            if !self.polled_voters.insert(voter) {
                continue;
            }
            let caller = self.shared.peers.to(&address, Channel::Control, Some(voter));
            let deadline = Deadline::after(CALL_MAX);
            self.silences.spawn(async move {
                let request = LeaderSilenceRequest { term: lead.term };
                let reply = caller.call_typed::<_, LeaderSilenceReply>(Method::LeaderSilence, &request, deadline).await;
                (lead, voter, reply.ok().map(|reply| reply.silent_ms))
            });
        }
    }

    fn record_silence(&mut self, lead: LeadershipId, voter: NodeId, silent_ms: Option<u64>) {
        self.polled_voters.remove(&voter);
        let mut leadership = self.shared.leasing.leadership.lock();
        if let (Some(silent_ms), Some(leadership)) =
            (silent_ms, leadership.as_mut().filter(|leadership| leadership.lead == lead))
        {
            leadership.book.heard(voter, now_ms(), silent_ms);
        }
    }
}

impl QueuedRequest {
    fn is_wanted(&self) -> bool {
        match self {
            Self::Renewal(.., done) => !done.is_closed(),
            Self::Leases(done) => !done.is_closed(),
        }
    }

    fn is_for(&self, lead: Option<LeadershipId>) -> bool {
        match self {
            Self::Renewal(_, admitted, ..) => lead == Some(*admitted),
            Self::Leases(_) => lead.is_some(),
        }
    }

    /// Refuses the request, because this node's leadership could not be confirmed.
    fn refuse(self, shared: &Shared) {
        match self {
            Self::Renewal(.., done) => respond(done, RenewReply::Refused(leadership::unconfirmed_refusal(shared))),
            Self::Leases(done) => respond(done, None),
        }
    }
}

/// Sends a response. The requester may have stopped waiting.
fn respond<T>(done: oneshot::Sender<T>, reply: T) {
    drop(done.send(reply));
}

impl Shared {
    /// Submits a lease request to this node's lease server, and waits for the response. `level` is the feature level
    /// that the requester supports.
    pub(crate) async fn renewal(&self, request: LeaseRequest, level: FeatureLevel) -> RenewReply {
        if idle::reports_problem(&request) {
            self.pace.note_activity();
        }
        let renewal = &request.renewal;
        self.leasing.levels.lock().insert(renewal.node, (renewal.incarnation, level));
        let (done, waiting) = oneshot::channel();
        let is_queued = self.leasing.requests.try_send(ServerRequest::Renew(request, done)).is_ok();
        let refused = RenewReply::Refused(LeaseRefusal::NoMajority);
        if is_queued { waiting.await.unwrap_or(refused) } else { refused }
    }

    /// Asks this node's lease server which nodes hold a lease. Returns `None` unless a majority confirms that this node
    /// is the leader.
    pub(crate) async fn lease_holders(&self) -> Option<LeasesReply> {
        let (done, waiting) = oneshot::channel();
        self.leasing.requests.try_send(ServerRequest::Leases(done)).ok()?;
        waiting.await.ok()?
    }
}
