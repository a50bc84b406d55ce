//! The leader's lease server: grants leases to those who ask, all that wait in one round of Raft (rule L2).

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

/// Who may wait for a round at the same time; every node of a large cluster, several times.
pub(super) const WAITING_MAX: usize = 4_096;
/// Rounds under way at the same time. One takes as long as the way to a majority and back; those who ask meanwhile do not wait for
/// its end.
const ROUNDS_MAX: usize = 16;
/// Between looks at the clock and at who leads; leases end by them.
const LOOK: Duration = Duration::from_millis(50);

/// What is wanted of the leader.
pub(crate) enum Ask {
    /// A lease.
    Renew(LeaseRequest, oneshot::Sender<RenewReply>),
    /// To know who holds one; `None`: this node does not lead, or could not make sure that it does.
    Leases(oneshot::Sender<Option<LeasesReply>>),
}

/// One who waits.
enum Waiting {
    /// Admitted by the book of this leadership; to another it means nothing.
    Renewal(LeaseRequest, Lead, Admission, oneshot::Sender<RenewReply>),
    Leases(oneshot::Sender<Option<LeasesReply>>),
}

/// A round that ended: in which leadership and when it began, for whom, and whether a majority confirmed it.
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
    /// When the next round may begin: they are a renewal's quarter apart, so that those who come together share one.
    next_round: Instant,
    /// Voters that are being asked how long they were silent (rule L6).
    asked: BTreeSet<NodeId>,
    silences: JoinSet<(Lead, NodeId, Option<u64>)>,
    removals: JoinSet<(Held, Option<u64>)>,
}

/// Serves whenever this node leads, until cancelled.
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

    /// What is to be refused is so at once; the rest waits for a round.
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

    /// One round for all that wait. It begins after they arrived, so a majority that confirms it says something about now.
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
        // This node is part of the majority.
        self.shared.leasing.follows(lead.term);
        // A sole voter is a majority by itself. Its Raft would answer late, because it waits for the disk at every commit.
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

    /// Asks voters how long they have not followed an earlier leader, again and again until they said so.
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

    /// Nobody can say that this node leads.
    fn refuse(self, shared: &Shared) {
        match self {
            Self::Renewal(.., done) => tell(done, RenewReply::Refused(leadership::unconfirmed(shared))),
            Self::Leases(done) => tell(done, None),
        }
    }
}

/// Whoever asked may have stopped waiting.
fn tell<T>(done: oneshot::Sender<T>, reply: T) {
    drop(done.send(reply));
}

impl Shared {
    /// Asks this node, as the leader, for a lease, for a process that can do what `level` says.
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

    /// Asks this node, as the leader, who holds a lease.
    pub(crate) async fn who_holds(&self) -> Option<LeasesReply> {
        let (done, waiting) = oneshot::channel();
        self.leasing.asks.try_send(Ask::Leases(done)).ok()?;
        waiting.await.ok()?
    }
}
