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
const IN_FLIGHT_MAX: usize = 16;

struct LeaseClient {
    shared: Arc<Shared>,
    holder: Holder,
    was_held: bool,
    /// The leader that last responded, and the time of that response.
    last_response: Option<(NodeId, u64)>,
    in_flight: JoinSet<RenewalOutcome>,
    /// The time of the next renewal.
    next: Instant,
    /// The log index that the data plane must apply before the leader grants a lease (rule L5).
    needed_index: Option<u64>,
}

/// The outcome of one renewal.
struct RenewalOutcome {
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
        last_response: None,
        in_flight: JoinSet::new(),
        next: Instant::now(),
        needed_index: None,
    };
    loop {
        let leader = shared.leader();
        let may_ask = client.in_flight.len() < IN_FLIGHT_MAX;
        tokio::select! {
            biased;
            () = shared.cancel.cancelled() => break,
            Some(Ok(outcome)) = client.in_flight.join_next() => client.handle_outcome(outcome),
            () = shared.wait_for_leader_change(leader) => client.next = Instant::now(),
            () = shared.leasing.renew_now.notified() => client.next = Instant::now(),
            () = wait_until_applied(&shared, client.needed_index.unwrap_or_default()), if client.needed_index.is_some() => {
                client.needed_index = None;
                client.next = Instant::now();
            }
            () = sleep_until(client.next), if may_ask => client.ask(leader),
        }
        client.log_change();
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
        let is_released = self.is_released();
        if is_released && self.holder.holds(now_ms()) {
            self.give_up();
        }
        let request = LeaseRequest {
            renewal,
            given_up: self.holder.given_up(),
            // The leader grants nothing to a node that does not hear it, but still ends a lease that was given up.
            unheard_ms: if is_released { u64::MAX } else { self.unheard_ms(leader) },
            waits_for: self.shared.leasing.waits_for.lock().clone(),
        };
        let (shared, asked) = (Arc::clone(&self.shared), self.holder.ask(now_ms()));
        self.in_flight.spawn(async move {
            let reply = ask(&shared, leader, request).await;
            RenewalOutcome { leader, asked, reply }
        });
    }

    /// Returns the milliseconds since the last Raft message or lease response from `leader`, or `u64::MAX` if none is
    /// on record.
    fn unheard_ms(&self, leader: NodeId) -> u64 {
        if self.shared.me().node == Some(leader) {
            return 0;
        }
        let last_response =
            self.last_response.filter(|(of, _)| *of == leader).map(|(_, at_ms)| now_ms().saturating_sub(at_ms));
        let heard = self.shared.election.unheard_ms(leader);
        last_response.into_iter().chain(heard).min().unwrap_or(u64::MAX)
    }

    fn handle_outcome(&mut self, outcome: RenewalOutcome) {
        let RenewalOutcome { leader, asked, reply } = outcome;
        let Some(reply) = reply else {
            tracing::debug!(leader = leader.0, "the leader did not answer a renewal");
            return;
        };
        self.last_response = Some((leader, now_ms()));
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
            // The lease was refused because this node had not heard from the leader recently. The refusal is itself a
            // message from the leader, so an immediate retry passes that check.
            LeaseRefusal::Unheard if !self.is_released() => self.next = now,
            // This node's cluster state is too old for a lease. Retry as soon as the data plane has applied the log up
            // to `index`.
            LeaseRefusal::Behind(index) => self.needed_index = Some(index),
            LeaseRefusal::Leaving if self.holder.holds(now_ms()) => {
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

    fn is_released(&self) -> bool {
        self.shared.leasing.is_released.load(Ordering::Relaxed)
    }

    fn log_change(&mut self) {
        let is_held = self.holder.holds(now_ms());
        match (self.was_held, is_held) {
            (false, true) => tracing::info!("this node holds a lease from the leader, so it may serve requests"),
            (true, false) if !self.is_released() => {
                tracing::warn!(
                    "this node's lease ended: it serves nothing until the leader grants a new one; if this lasts, check the network and that a majority of the voters is up"
                )
            }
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
    // The leader raises the feature level only as far as the handshakes of all nodes' lease requests allow.
    let caller = shared.peers.at_level(shared.offered_level(), &address, Channel::Control, Some(leader));
    caller.call_typed(Method::RenewLease, &request, deadline).await.ok()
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

async fn wait_until_applied(shared: &Shared, index: u64) {
    // Neither wait can fail, because `shared` holds the senders.
    if shared.settings.has_data_plane {
        drop(shared.data_plane_index().wait_for(|reached| *reached >= index).await);
    } else {
        drop(shared.view.subscribe().wait_for(|state| state.applied >= index).await);
    }
}
