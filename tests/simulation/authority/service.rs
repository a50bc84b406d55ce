//! The authority's RPC service, which handles lease renewals, proposals and state polls.

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    NodeId,
    cluster::Command,
    wire::{
        self, Fault, LeaseRefusal, LeaseRequest, LeasesReply, Method, NodeStatus, ProposeReply, ProposeRequest,
        RenewReply, WatchReply, WatchRequest,
    },
};
use ringhold_raft::lease::taken_from;
use ringhold_rpc::{Call, Deadline, Handled, Hello, ServeOptions, Service, Welcome, serve_listener};
use serde::Serialize;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{AUTHORITY, Authority, CLUSTER, Rejection};
use crate::{
    determinism::{lease_clock_ms, now_ms},
    net::SimulatedListener,
};

/// The interval at which a blocked proposal is retried, for example while it waits for a lease to end.
const RETRY_INTERVAL: Duration = Duration::from_millis(25);

pub(super) async fn serve(authority: Authority, listener: SimulatedListener) {
    let welcome = |hello: &Hello| {
        let welcome = Welcome { cluster: CLUSTER, node: Some(AUTHORITY) };
        welcome.check(hello).map(|()| welcome)
    };
    let service = Arc::new(authority);
    serve_listener(listener, welcome, service, ServeOptions::default(), CancellationToken::new()).await;
}

impl Service for Authority {
    fn call(&self, call: Call<'_>) -> Handled {
        let (authority, deadline, from) = (self.clone(), call.deadline, call.hello.from);
        match call.method {
            Method::RenewLease => match wire::decode::<LeaseRequest>(&call.body) {
                Ok(request) => Handled::later(async move { encode(&authority.renew(request).await) }),
                Err(_) => Handled::Failed(Fault::Malformed),
            },
            Method::Propose => match wire::decode::<ProposeRequest>(&call.body) {
                Ok(request) => Handled::later(async move { encode(&authority.proposed(request, deadline).await?) }),
                Err(_) => Handled::Failed(Fault::Malformed),
            },
            Method::Watch => match wire::decode::<WatchRequest>(&call.body) {
                Ok(request) => Handled::later(async move { encode(&authority.poll_state(request, from).await) }),
                Err(_) => Handled::Failed(Fault::Malformed),
            },
            Method::Leases => Handled::later(async move { encode(&authority.leases().await?) }),
            _ => Handled::Failed(Fault::Malformed),
        }
    }
}

fn encode<T: Serialize>(reply: &T) -> Result<Vec<u8>, Fault> {
    wire::encode(reply).map_err(|_| Fault::Malformed)
}

impl Authority {
    async fn renew(&self, request: LeaseRequest) -> RenewReply {
        let renewal = &request.renewal;
        let (term, admission, round) = {
            let mut core = self.core.lock();
            core.tick();
            let clock = lease_clock_ms();
            let newest = Arc::clone(&core.state);
            let round_ms = core.delays.round_ms;
            let round = core.draw(round_ms);
            let (leadership, state) = match &mut core.deposed {
                Some(deposed) if deposed.nodes.contains(&renewal.node) => {
                    let state = deposed.state();
                    (&mut deposed.leadership, state)
                }
                _ => {
                    let state = core.leadership.seen(&newest).1;
                    (&mut core.leadership, state)
                }
            };
            let heard = leadership.book.take_word(&request, clock);
            match heard.and_then(|()| leadership.book.admit(renewal, clock, &state)) {
                Ok(admission) => (leadership.term, admission, round),
                Err(refusal) => return RenewReply::Refused(refusal),
            }
        };
        // Simulate the heartbeat round that confirms the leadership. A third of the delay passes before the round
        // starts, and the rest while it runs.
        sleep(Duration::from_millis(round / 3)).await;
        let round_ms = lease_clock_ms();
        sleep(Duration::from_millis(round - round / 3)).await;
        let mut core = self.core.lock();
        core.tick();
        let clock = lease_clock_ms();
        if core.leadership.term == term {
            let state = core.leadership.seen(&core.state).1;
            core.leadership.confirmed_ms = core.leadership.confirmed_ms.max(round_ms);
            return core.leadership.book.renew(renewal, admission, (round_ms, clock), &state);
        }
        match &mut core.deposed {
            // A deposed leader cannot get a new heartbeat round confirmed, so it handles the renewal on the basis of
            // the last round that a majority did confirm.
            Some(deposed) if deposed.leadership.term == term => {
                let (state, confirmed_ms) = (deposed.state(), deposed.leadership.confirmed_ms);
                deposed.leadership.book.renew(renewal, admission, (confirmed_ms, clock), &state)
            }
            _ => RenewReply::Refused(LeaseRefusal::NotLeader(None)),
        }
    }

    async fn proposed(&self, request: ProposeRequest, deadline: Deadline) -> Result<ProposeReply, Fault> {
        let proposal = request.proposal;
        if matches!(proposal.command, Command::NodeDown { .. } | Command::Reset { .. }) {
            return Err(Fault::Malformed);
        }
        let deadline = deadline.earlier(Deadline::after(Duration::from_millis(request.timeout_ms.into())));
        let waiting = loop {
            let proposed = self.core.lock().propose(proposal.clone(), None);
            match proposed {
                Ok(waiting) => break waiting,
                Err(Rejection::NotNow) => {}
                Err(Rejection::Holds) => self.turn_away(&proposal.command),
            }
            if deadline.has_passed() {
                return Err(Fault::NoLeader);
            }
            sleep(RETRY_INTERVAL).await;
        };
        match timeout(deadline.remaining(), waiting).await {
            Ok(Ok((index, outcome))) => Ok(ProposeReply { index, outcome: outcome.map_err(Fault::Rejected) }),
            _ => Err(Fault::NoLeader),
        }
    }

    fn turn_away(&self, command: &Command) {
        let mut core = self.core.lock();
        let nodes = taken_from(command, &core.state);
        nodes.into_iter().for_each(|node| core.leadership.book.turn_away(node, lease_clock_ms()));
    }

    /// Handles a state poll. New states are returned only after the polling node's simulated delay.
    async fn poll_state(&self, request: WatchRequest, from: Option<NodeId>) -> WatchReply {
        let mut states = self.states.subscribe();
        let until = Deadline::after(Duration::from_millis(request.timeout_ms.into()));
        let state = loop {
            states.mark_unchanged();
            let now = now_ms();
            let next_ms = match self.core.lock().deliveries.heard(from.unwrap_or_default(), request.since, now) {
                Ok(state) => break Some(state),
                Err(next_ms) => next_ms,
            };
            if until.has_passed() {
                break None;
            }
            let next = next_ms.map_or(Duration::MAX, |at_ms| Duration::from_millis(at_ms.saturating_sub(now)));
            // Wake up at the next scheduled delivery, at a new commit, or at the poll's deadline.
            drop(timeout(next.min(until.remaining()), states.changed()).await);
        };
        let status = NodeStatus { leader: Some(AUTHORITY), ..NodeStatus::default() };
        WatchReply { state: state.map(|state| Box::new((*state).clone())), status }
    }

    async fn leases(&self) -> Result<LeasesReply, Fault> {
        let (term, round) = {
            let mut core = self.core.lock();
            let round_ms = core.delays.round_ms;
            (core.leadership.term, core.draw(round_ms))
        };
        sleep(Duration::from_millis(round)).await;
        let mut core = self.core.lock();
        core.tick();
        if core.leadership.term != term || !core.leadership.book.is_caught_up() {
            return Err(Fault::NoLeader);
        }
        let state = core.leadership.seen(&core.state).1;
        Ok(core.leadership.book.leases(lease_clock_ms()).reply(&state))
    }
}
