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

use super::{Held, Inbox, clock::now_ms, leadership, leadership::Lead};
use crate::{idle, lease::Admission, runtime::CALL_MAX, shared::Shared};

/// The most requests that may wait for a round. That is enough for several from every node of a large cluster.
pub(super) const WAITING_MAX: usize = 4_096;
/// The most heartbeat rounds in flight. A round takes a round trip to a majority, and rounds overlap so that new
/// requests need not wait for an earlier one to end.
const ROUNDS_MAX: usize = 16;
/// The interval at which the server updates the lease book, and so notices expired leases and changes of leadership.
const LOOK: Duration = Duration::from_millis(50);

/// A request to the lease server.
pub(crate) enum Ask {
    /// Requests a lease.
    Renew(LeaseRequest, oneshot::Sender<RenewReply>),
    /// Asks which nodes hold a lease. The response is `None` if this node is not the leader, or could not confirm that
    /// it is.
    Leases(oneshot::Sender<Option<LeasesReply>>),
}

/// A request that waits for a heartbeat round to confirm the leader.
enum Waiting {
    /// A lease request. Its admission is valid only in the given leadership.
    Renewal(LeaseRequest, Lead, Admission, oneshot::Sender<RenewReply>),
    Leases(oneshot::Sender<Option<LeasesReply>>),
}

/// A finished heartbeat round, with the requests that waited for it and whether a majority confirmed the leader.
struct Round {
    lead: Lead,
    began_ms: u64,
    waiting: Vec<Waiting>,
    is_confirmed: bool,
}

struct LeaseServer {
    shared: Arc<Shared>,
    waiting: Vec<Waiting>,
    rounds: JoinSet<Round>,
    /// The earliest start of the next round. Rounds are a quarter of the renewal interval apart, so that requests that
    /// arrive together share one.
    next_round: Instant,
    /// The voters to which a `LeaderSilence` request is in flight (rule L6).
    asked: BTreeSet<NodeId>,
    silences: JoinSet<(Lead, NodeId, Option<u64>)>,
    removals: JoinSet<(Held, Option<u64>)>,
}

/// Runs the lease server until cancelled. It refuses all requests while this node is not the leader.
pub(crate) async fn run(shared: Arc<Shared>, mut inbox: Inbox) {
    let cancel = shared.cancel.clone();
    let mut look = pin!(shared.pace.next(LOOK));
    let mut server = LeaseServer {
        shared: Arc::clone(&shared),
        waiting: Vec::new(),
        rounds: JoinSet::new(),
        next_round: Instant::now(),
        asked: BTreeSet::new(),
        silences: JoinSet::new(),
        removals: JoinSet::new(),
    };
    loop {
        let may_begin = server.rounds.len() < ROUNDS_MAX && !server.waiting.is_empty();
        tokio::select! {
            () = cancel.cancelled() => break,
            () = &mut look => {
                look.set(shared.pace.next(LOOK));
                server.look();
            }
            Some(ask) = inbox.asks.recv() => server.take_in(ask),
            () = tokio::time::sleep_until(server.next_round), if may_begin => server.begin(),
            Some(Ok(round)) = server.rounds.join_next() => server.answer(round),
            Some(Ok((lead, voter, silent_ms))) = server.silences.join_next() => server.hear(lead, voter, silent_ms),
            Some(removal) = inbox.removals.recv() => drop(server.removals.spawn(removal.end())),
            Some(Ok((held, index))) = server.removals.join_next() => server.shared.settle(held, index),
        }
    }
}

impl LeaseServer {
    fn look(&mut self) {
        match leadership::attend(&self.shared) {
            Some(lead) => {
                leadership::tell_news(&self.shared);
                self.ask_voters(lead);
            }
            None => self.waiting.drain(..).for_each(|waiting| waiting.refuse(&self.shared)),
        }
    }

    /// Queues a request for the next round, or refuses it at once.
    fn take_in(&mut self, ask: Ask) {
        let waiting = match ask {
            Ask::Leases(done) => Waiting::Leases(done),
            Ask::Renew(request, done) => match leadership::admit(&self.shared, &request) {
                Ok((lead, admission)) => Waiting::Renewal(request, lead, admission, done),
                Err(refusal) => return tell(done, RenewReply::Refused(refusal)),
            },
        };
        if self.waiting.len() < WAITING_MAX && Lead::now(&self.shared).is_some() {
            self.waiting.push(waiting);
        } else {
            waiting.refuse(&self.shared);
        }
    }

    /// Starts one heartbeat round for all waiting requests. The round begins after they arrived, so its success proves
    /// that this node was still the leader at their arrival (rule L2).
    fn begin(&mut self) {
        let lead = leadership::attend(&self.shared);
        let waiting = std::mem::take(&mut self.waiting).into_iter().filter(Waiting::is_wanted);
        let (waiting, void): (Vec<_>, Vec<_>) = waiting.partition(|waiting| waiting.is_for(lead));
        void.into_iter().for_each(|waiting| waiting.refuse(&self.shared));
        let (Some(lead), Some(raft)) = (lead, self.shared.raft()) else { return };
        if waiting.is_empty() {
            return;
        }
        let timings = &self.shared.settings.timings;
        let (pause, patience) = (timings.renew_every / 4, timings.lease / 2);
        self.next_round = Instant::now() + pause;
        let began_ms = now_ms();
        // The leader is part of the confirming majority, so the round counts as its own contact with this term's leader
        // (rule L6).
        self.shared.leasing.follows(lead.term);
        // A sole voter is a majority by itself. Asking openraft would only add delay, because it waits for the disk at
        // every commit.
        let is_alone = self.shared.is_sole_voter();
        self.rounds.spawn(async move {
            let is_confirmed =
                is_alone || matches!(tokio::time::timeout(patience, raft.ensure_linearizable()).await, Ok(Ok(_)));
            Round { lead, began_ms, waiting, is_confirmed }
        });
    }

    fn answer(&mut self, round: Round) {
        let leads = leadership::attend(&self.shared) == Some(round.lead);
        if !leads || !round.is_confirmed {
            round.waiting.into_iter().for_each(|waiting| waiting.refuse(&self.shared));
            return;
        }
        let state = self.shared.view.state();
        let now_ms = now_ms();
        if let Some(leadership) = self.shared.leasing.leadership.lock().as_mut() {
            for waiting in round.waiting {
                match waiting {
                    Waiting::Renewal(request, _, admission, done) => {
                        tell(
                            done,
                            leadership.book.renew(&request.renewal, admission, (round.began_ms, now_ms), &state),
                        );
                    }
                    Waiting::Leases(done) => {
                        let knows = leadership.book.is_caught_up();
                        tell(done, knows.then(|| leadership.book.leases(now_ms).reply(&state)));
                    }
                }
            }
        }
        leadership::tell_news(&self.shared);
    }

    /// Asks each voter that has not reported yet how long ago it last heard from an earlier leader (rule L6). A failed
    /// request is retried at the next tick.
    fn ask_voters(&mut self, lead: Lead) {
        let unheard =
            self.shared.leasing.leadership.lock().as_ref().map(|leadership| leadership.book.unheard(now_ms()));
        for voter in unheard.unwrap_or_default() {
            let Some(address) = self.shared.book.rpc_address(voter) else { continue };
            if !self.asked.insert(voter) {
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

    fn hear(&mut self, lead: Lead, voter: NodeId, silent_ms: Option<u64>) {
        self.asked.remove(&voter);
        let mut leadership = self.shared.leasing.leadership.lock();
        if let (Some(silent_ms), Some(leadership)) =
            (silent_ms, leadership.as_mut().filter(|leadership| leadership.lead == lead))
        {
            leadership.book.heard(voter, now_ms(), silent_ms);
        }
    }
}

impl Waiting {
    fn is_wanted(&self) -> bool {
        match self {
            Self::Renewal(.., done) => !done.is_closed(),
            Self::Leases(done) => !done.is_closed(),
        }
    }

    fn is_for(&self, lead: Option<Lead>) -> bool {
        match self {
            Self::Renewal(_, admitted, ..) => lead == Some(*admitted),
            Self::Leases(_) => lead.is_some(),
        }
    }

    /// Refuses the request, because this node's leadership could not be confirmed.
    fn refuse(self, shared: &Shared) {
        match self {
            Self::Renewal(.., done) => tell(done, RenewReply::Refused(leadership::unconfirmed(shared))),
            Self::Leases(done) => tell(done, None),
        }
    }
}

/// Sends a response. The requester may have stopped waiting.
fn tell<T>(done: oneshot::Sender<T>, reply: T) {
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
        let is_queued = self.leasing.asks.try_send(Ask::Renew(request, done)).is_ok();
        let refused = RenewReply::Refused(LeaseRefusal::NoMajority);
        if is_queued { waiting.await.unwrap_or(refused) } else { refused }
    }

    /// Asks this node's lease server which nodes hold a lease. Returns `None` unless a majority confirms that this node
    /// is the leader.
    pub(crate) async fn who_holds(&self) -> Option<LeasesReply> {
        let (done, waiting) = oneshot::channel();
        self.leasing.asks.try_send(Ask::Leases(done)).ok()?;
        waiting.await.ok()?
    }
}
