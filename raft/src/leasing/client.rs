//! The lease client, which keeps this node's lease valid by renewing it at the leader.
//!
//! Renewals are pipelined. If each one waited for the previous response, the lease could expire between them on a
//! high-latency link.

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

/// The most renewals in flight. Each times out after one lease duration, because a later grant would already have
/// expired.
const ASKED_MAX: usize = 16;

struct LeaseClient {
    shared: Arc<Shared>,
    holder: Holder,
    was_held: bool,
    /// The leader that last responded, and the time of that response.
    answered: Option<(NodeId, u64)>,
    answers: JoinSet<Answer>,
    /// The time of the next renewal.
    next: Instant,
    /// The log index that the data plane must apply before the leader grants a lease (rule L5).
    behind: Option<u64>,
}

/// The outcome of one renewal.
struct Answer {
    leader: NodeId,
    asked: Asked,
    reply: Option<RenewReply>,
}

/// Renews the lease periodically until cancelled. It also renews at once when the leader changes, or when there is
/// something to report.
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
        // Without a known leader, ask the candidate that this node has just voted for, which is probably about to win.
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

    /// Returns the milliseconds since the last Raft message or lease response from `leader`, or `u64::MAX` if none is
    /// on record.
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
            // This response is itself a message from the leader, so an immediate retry passes that check.
            LeaseRefusal::Unheard => self.next = now,
            // Retry as soon as the data plane has applied that index.
            LeaseRefusal::Behind(index) => self.behind = Some(index),
            LeaseRefusal::Leaving if self.holder.holds(now_ms()) && self.shared.tells_of_leases() => {
                self.give_up();
                self.next = now;
            }
            _ => self.next = self.next.min(now + self.shared.settings.timings.renew_every / 2),
        }
    }

    /// Ends the lease at once, so that a removal or failover need not wait for its expiry. The next request reports
    /// that to the leader (rule L10).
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

/// Builds a renewal request. Returns `None` until this incarnation's `NodeStart` is applied, because it has nothing to
/// serve before that.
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
    // Neither wait can fail, because `shared` holds the senders.
    if shared.settings.has_data_plane {
        drop(shared.data_plane_index().wait_for(|reached| *reached >= index).await);
    } else {
        drop(shared.view.watch().wait_for(|state| state.applied >= index).await);
    }
}

impl Shared {
    /// Returns whether every node, and therefore any leader, supports [`Method::RenewLease`].
    fn tells_of_leases(&self) -> bool {
        self.view.state().level >= FeatureLevel::V2
    }
}
