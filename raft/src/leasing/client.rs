//! The lease client keeps the node's own lease: asks the leader for it again and again.
//!
//! It does not wait for an answer before it asks again: over a long way a lease would end meanwhile.

use std::sync::{Arc, atomic::Ordering};

use ringhold_model::{
    FeatureLevel, NodeId,
    wire::{Channel, LeaseRefusal, LeaseRequest, Method, RenewReply, RenewRequest},
};
use ringhold_rpc::Deadline;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until, timeout_at},
};

use super::clock::now_ms;
use crate::{
    lease::{Asked, Holder},
    runtime::CALL_MAX,
    shared::Shared,
};

/// Requests under way at the same time: what is not answered within a lease is worth nothing any more.
const ASKED_MAX: usize = 16;

struct LeaseClient {
    shared: Arc<Shared>,
    holder: Holder,
    was_held: bool,
    /// Who answered last, and when.
    answered: Option<(NodeId, u64)>,
    answers: JoinSet<Answer>,
    /// When to ask again.
    next: Instant,
    /// By which state the leader wants the data plane to act first.
    behind: Option<u64>,
}

/// What became of one request.
struct Answer {
    leader: NodeId,
    asked: Asked,
    reply: Option<RenewReply>,
}

/// Renews until cancelled: at once when there is another leader or a reason to tell it something, else when it is time.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut client = LeaseClient {
        shared: Arc::clone(&shared),
        holder: Holder::default(),
        was_held: false,
        answered: None,
        answers: JoinSet::new(),
        next: Instant::now(),
        behind: None,
    };
    loop {
        let leader = shared.leader();
        let may_ask = client.answers.len() < ASKED_MAX;
        tokio::select! {
            biased;
            () = shared.cancel.cancelled() => break,
            Some(Ok(answer)) = client.answers.join_next() => client.take(answer),
            () = shared.another_leader(leader) => client.next = Instant::now(),
            () = shared.leasing.renew_now.notified() => client.next = Instant::now(),
            () = acts_by(&shared, client.behind.unwrap_or_default()), if client.behind.is_some() => {
                client.behind = None;
                client.next = Instant::now();
            }
            () = sleep_until(client.next), if may_ask => client.ask(leader),
        }
        client.tell();
    }
}

impl LeaseClient {
    fn ask(&mut self, leader: Option<NodeId>) {
        let every = self.shared.settings.timings.renew_every;
        // Whom this node voted for leads in a moment.
        let (is_known, leader) = (leader.is_some(), leader.or_else(|| self.shared.election.voted_for(CALL_MAX)));
        let (Some(leader), Some(renewal)) = (leader, request(&self.shared)) else {
            self.next = Instant::now() + every / 2;
            return;
        };
        self.next = self.shared.pace.next_multiple(if is_known { every } else { every / 2 });
        let request = LeaseRequest {
            renewal,
            given_up: self.holder.given_up(),
            unheard_ms: self.unheard_ms(leader),
            waits_for: self.shared.leasing.waits_for.lock().clone(),
        };
        let (shared, asked) = (Arc::clone(&self.shared), self.holder.ask(now_ms()));
        self.answers.spawn(async move {
            let reply = ask(&shared, leader, request).await;
            Answer { leader, asked, reply }
        });
    }

    /// For how long nothing of `leader` has arrived, neither a message nor an answer.
    fn unheard_ms(&self, leader: NodeId) -> u64 {
        if self.shared.me().node == Some(leader) {
            return 0;
        }
        let answered = self.answered.filter(|(of, _)| *of == leader).map(|(_, at_ms)| now_ms().saturating_sub(at_ms));
        let heard = self.shared.election.unheard_ms(leader);
        answered.into_iter().chain(heard).min().unwrap_or(u64::MAX)
    }

    fn take(&mut self, answer: Answer) {
        let Answer { leader, asked, reply } = answer;
        let Some(reply) = reply else {
            tracing::debug!(leader = leader.0, "the leader did not answer a renewal");
            return;
        };
        self.answered = Some((leader, now_ms()));
        let refusal = match reply {
            RenewReply::Granted { lease_ms } => {
                self.holder.granted(asked, now_ms(), lease_ms);
                self.shared.leasing.lease.set_until(self.holder.until_ms());
                return;
            }
            RenewReply::Refused(refusal) => refusal,
        };
        tracing::debug!(?refusal, "the leader gives no lease");
        let now = Instant::now();
        match refusal {
            // It has been now.
            LeaseRefusal::Unheard => self.next = now,
            // As soon as it acts by that.
            LeaseRefusal::Behind(index) => self.behind = Some(index),
            LeaseRefusal::Leaving if self.holder.holds(now_ms()) && self.shared.tells_of_leases() => {
                self.give_up();
                self.next = now;
            }
            _ => self.next = self.next.min(now + self.shared.settings.timings.renew_every / 2),
        }
    }

    /// Ends the lease at once, so that nobody has to wait for its end. The leader is told with the next request.
    fn give_up(&mut self) {
        self.holder.give_up();
        self.shared.leasing.lease.set_until(self.holder.until_ms());
    }

    fn tell(&mut self) {
        let is_held = self.holder.holds(now_ms());
        match (self.was_held, is_held) {
            (false, true) => tracing::info!("this node holds a lease"),
            (true, false) => tracing::warn!("this node's lease ended: it serves nothing until it gets one again"),
            _ => {}
        }
        self.was_held = is_held;
    }
}

async fn ask(shared: &Shared, leader: NodeId, request: LeaseRequest) -> Option<RenewReply> {
    let deadline = Deadline::after(shared.settings.timings.lease);
    if shared.me().node == Some(leader) {
        return timeout_at(deadline.instant(), shared.renewal(request, FeatureLevel::CURRENT)).await.ok();
    }
    let address = shared.address_of(leader)?;
    let caller = shared.peers.to(&address, Channel::Control, Some(leader));
    let reply = match shared.tells_of_leases() {
        true => caller.call_typed::<_, RenewReply>(Method::RenewLease, &request, deadline).await,
        false => caller.call_typed::<_, RenewReply>(Method::Renew, &request.renewal, deadline).await,
    };
    reply.ok()
}

/// `None` before this process's own start is applied: it has no role to serve yet.
fn request(shared: &Shared) -> Option<RenewRequest> {
    Some(RenewRequest {
        node: shared.me().node?,
        incarnation: shared.incarnation()?,
        data_plane_index: data_plane_index(shared),
        unreachable: shared.leasing.unreachable.lock().iter().copied().collect(),
        is_stopping: shared.leasing.is_stopping.load(Ordering::Relaxed),
    })
}

fn data_plane_index(shared: &Shared) -> u64 {
    if shared.settings.has_data_plane { *shared.data_plane_index().borrow() } else { shared.view.state().applied }
}

async fn acts_by(shared: &Shared, index: u64) {
    // Neither fails: `shared` holds the senders.
    if shared.settings.has_data_plane {
        drop(shared.data_plane_index().wait_for(|reached| *reached >= index).await);
    } else {
        drop(shared.view.watch().wait_for(|state| state.applied >= index).await);
    }
}

impl Shared {
    /// Whether the leader, whoever it is, knows [`Method::RenewLease`].
    fn tells_of_leases(&self) -> bool {
        self.view.state().level >= FeatureLevel::V2
    }
}
