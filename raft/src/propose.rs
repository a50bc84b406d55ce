//! Submits proposals to Raft. The leader appends them to its log, and every other node forwards them to the leader.
//!
//! The state machine stores each outcome under the proposal's request id, and returns it for a duplicate. So an attempt
//! that gets no response is simply retried until the deadline.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use openraft::error::ClientWriteError;
use parking_lot::Mutex;
use rand::{RngExt as _, seq::IndexedRandom as _};
use ringhold_model::{
    FeatureLevel, NodeId,
    cluster::{Command, NodeState, Outcome, Proposal, Rejection, Reply, RequestId},
    wire::{Channel, Fault, Method, ProposeReply, ProposeRequest},
};
use ringhold_rpc::Deadline;
use tokio::{sync::mpsc, task::JoinSet, time::timeout_at};

use crate::{
    election::departure::DEPARTURE_MAX,
    handle::ProposeError,
    lease::taken_from,
    leasing::{LeadershipId, PendingRemoval, RemovalError, begin_removal},
    shared::{ProposeCall, Shared, check_size},
    types::Raft,
};

/// The most times that a proposal is forwarded. A node may forward it to a former leader, but that rarely happens three
/// times in a row.
const HOPS_MAX: u8 = 3;
/// The timeout of a forwarded proposal, after which the leader is looked up again. It exceeds two round trips between
/// regions.
const FORWARD_MAX: Duration = Duration::from_millis(1_500);
/// The longest time that a command waits for the cluster to reach the feature level that it needs.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(2);
/// The range of the random pause between attempts, in milliseconds.
const PAUSE_MS: std::ops::Range<u64> = 15..60;
/// The most proposals from this process's handles that may be in flight.
const RUNNING_MAX: usize = 256;

/// The number of recently appended proposals that are remembered, so that their retries are not appended again.
const APPENDED_MAX: usize = 256;

/// The request ids of the latest proposals that this node has appended, each with the leadership in which it did so.
///
/// On slow disks an attempt can time out before its entry is committed. The retry then waits for that entry, instead of
/// appending a duplicate that would be just as slow to commit.
#[derive(Default)]
pub(crate) struct Appended(Mutex<VecDeque<(LeadershipId, RequestId)>>);

impl Appended {
    fn insert(&self, lead: LeadershipId, request: RequestId) {
        let mut appended = self.0.lock();
        appended.push_front((lead, request));
        appended.truncate(APPENDED_MAX);
    }

    fn contains(&self, lead: LeadershipId, request: RequestId) -> bool {
        self.0.lock().contains(&(lead, request))
    }
}

/// A proposal's log index and the state machine's outcome, or the `Fault` that prevented an outcome.
pub(crate) type ProposalResult = Result<(u64, Outcome), Fault>;

/// Runs the proposals that handles have queued, until cancelled.
pub(crate) async fn serve_handles(shared: Arc<Shared>, mut calls: mpsc::Receiver<ProposeCall>) {
    let mut running = JoinSet::new();
    loop {
        tokio::select! {
            () = shared.cancel.cancelled() => break,
            Some(_) = running.join_next() => {}
            call = calls.recv(), if running.len() < RUNNING_MAX => match call {
                None => break,
                Some(call) => {
                    let shared = Arc::clone(&shared);
                    running.spawn(async move {
                        let result = propose(&shared, &call.proposal, call.deadline, 0).await;
                        // Ignore a failed send: the caller may have stopped waiting for the result.
                        drop(call.done.send(flatten(result)));
                    });
                }
            },
        }
    }
}

/// Proposes a command on behalf of the control plane itself, with retries until `timeout`.
pub(crate) async fn propose_own(
    shared: &Shared,
    command: Command,
    timeout: Duration,
) -> Result<(u64, Reply), ProposeError> {
    let proposal = shared.name(command);
    flatten(propose(shared, &proposal, Deadline::after(timeout), 0).await)
}

/// Proposes a command that the leadership `lead` has decided on, and fails if that leadership has ended, because
/// another leader might decide differently. A removal also fails while one of its nodes may hold a lease (rule L1).
///
/// The proposal has no request id, and is never forwarded or retried. The leader's commands have no effect once they
/// are stale, and the leader decides again at its next tick.
pub(crate) async fn propose_as_leader(
    shared: &Shared,
    lead: LeadershipId,
    command: Command,
    timeout: Duration,
) -> Result<(u64, Reply), ProposeError> {
    let proposal = Proposal { request: RequestId::default(), command };
    check_size(&proposal)?;
    let raft = shared.raft().ok_or(ProposeError::ShuttingDown)?;
    if proposal.command.level() > shared.view.state().level {
        return Err(ProposeError::Rejected(Rejection::NeedsUpgrade));
    }
    let nodes = taken_from(&proposal.command, &shared.view.state());
    let removal = match nodes.is_empty() {
        true => None,
        false => Some(shared.take_from(Some(lead), nodes).map_err(|obstacle| {
            tracing::debug!(?obstacle, "a removal is not proposed");
            ProposeError::NoLeader
        })?),
    };
    if LeadershipId::current(shared) != Some(lead) {
        return Err(ProposeError::NoLeader);
    }
    let result = append(shared, &raft, &proposal, removal, Deadline::after(timeout)).await;
    flatten(result.unwrap_or(Err(Fault::NoLeader)))
}

/// Proposes with retries, until there is an outcome or the deadline has passed.
pub(crate) async fn propose(shared: &Shared, proposal: &Proposal, deadline: Deadline, hops: u8) -> ProposalResult {
    loop {
        if let Some(result) = attempt(shared, proposal, deadline, hops).await {
            if let (Command::RemoveNode { node, .. }, Ok((_, Ok(_))), 0) = (proposal.command.plain(), &result, hops) {
                // Before acknowledging a `RemoveNode`, wait until the removed node has lost its vote. The operator may
                // stop that node right afterwards, which could cost the cluster its majority. The removal remains valid
                // even if this wait times out.
                shared.loses_vote(*node, deadline.earlier(Deadline::after(DEPARTURE_MAX))).await;
            }
            return result;
        }
        if deadline.has_passed() {
            return Err(Fault::NoLeader);
        }
        let pause = Duration::from_millis(rand::rng().random_range(PAUSE_MS));
        tokio::time::sleep(pause.min(deadline.remaining())).await;
    }
}

/// Sends a proposal to each of `addresses` in turn, until there is an outcome or the deadline has passed. A node uses
/// this to register before it runs Raft itself.
pub(crate) async fn propose_through(
    shared: &Shared,
    addresses: &[String],
    proposal: &Proposal,
    deadline: Deadline,
) -> ProposalResult {
    loop {
        for address in addresses {
            if let Some(result) = send(shared, address, None, proposal, deadline, 0).await {
                return result;
            }
        }
        if deadline.has_passed() {
            return Err(Fault::NoLeader);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Makes one attempt to append or forward a proposal. Returns `None` if the caller should retry.
async fn attempt(shared: &Shared, proposal: &Proposal, deadline: Deadline, hops: u8) -> Option<ProposalResult> {
    let me = shared.me();
    // No leader contacts a removed node, so the one that it remembers may be long gone.
    let is_outdated = |leader: &NodeId| Some(*leader) != me.node && is_removed(shared) && !shared.hears_leader();
    let leader = shared.leader().filter(|leader| !is_outdated(leader));
    match (&me.raft, leader) {
        (Some(raft), Some(leader)) if Some(leader) == me.node => write(shared, raft, proposal, deadline).await,
        (_, Some(leader)) if hops < HOPS_MAX => forward(shared, leader, proposal, deadline, hops + 1).await,
        // This node knows no leader, because it is cut off or was removed. Forward the proposal to a random peer, which
        // may know one.
        (_, None) if hops == 0 => {
            let others = shared.book.list().into_iter().map(|known| known.node).filter(|node| Some(*node) != me.node);
            let other = others.collect::<Vec<_>>().choose(&mut rand::rng()).copied()?;
            forward(shared, other, proposal, deadline, 1).await
        }
        _ => None,
    }
}

/// Returns whether the newest known state lists this node as removed, or not at all.
fn is_removed(shared: &Shared) -> bool {
    let state = shared.view.state();
    shared.me().node.and_then(|node| state.nodes.get(&node)).is_none_or(|node| node.state == NodeState::Gone)
}

async fn write(shared: &Shared, raft: &Raft, proposal: &Proposal, deadline: Deadline) -> Option<ProposalResult> {
    let lead = LeadershipId::current(shared).filter(|_| !proposal.request.is_anonymous());
    if lead.is_some_and(|lead| shared.appended.contains(lead, proposal.request)) {
        return wait_for_outcome(shared, proposal.request, deadline).await;
    }
    if !wait_for_level(shared, proposal.command.level(), deadline).await {
        // Below the oldest level, this leader is about to raise the level or to step down.
        let state = shared.view.state();
        return (state.level >= FeatureLevel::OLDEST).then(|| Ok((state.applied, Err(Rejection::NeedsUpgrade))));
    }
    if proposal.command.is_optional() && shared.disks.are_full(&shared.published_status().status.voters) {
        // An earlier leader may have applied it.
        let state = shared.view.state();
        return Some(Ok((
            state.applied,
            state.answer_to(proposal.request).cloned().unwrap_or(Err(Rejection::DisksFull)),
        )));
    }
    match begin_removal(shared, proposal, deadline).await {
        Ok(removal) => {
            lead.into_iter().for_each(|lead| shared.appended.insert(lead, proposal.request));
            append(shared, raft, proposal, removal, deadline).await
        }
        Err(RemovalError::NotNow) => None,
        Err(RemovalError::Refused(rejection)) => Some(Ok((shared.view.state().applied, Err(rejection)))),
    }
}

/// Waits for the outcome of a proposal that is already in the log. Returns `None` if the deadline passes, or if the
/// leader changes and the entry may therefore be lost.
async fn wait_for_outcome(shared: &Shared, request: RequestId, deadline: Deadline) -> Option<ProposalResult> {
    let mut states = shared.view.subscribe_own();
    let outcome = async {
        let state = states.wait_for(|state| state.answer_to(request).is_some()).await.ok()?;
        Some(Ok((state.applied, state.answer_to(request)?.clone())))
    };
    tokio::select! {
        biased;
        outcome = timeout_at(deadline.instant(), outcome) => outcome.ok()?,
        () = shared.wait_for_leader_change(shared.me().node) => None,
    }
}

/// Returns whether the cluster has reached the feature level `level`. It waits briefly, because the level is about to
/// rise in a cluster that is new or whose last node was just upgraded.
async fn wait_for_level(shared: &Shared, level: FeatureLevel, deadline: Deadline) -> bool {
    let level_deadline = Deadline::after(LEVEL_TIMEOUT.min(deadline.remaining() / 2));
    let mut states = shared.view.subscribe();
    matches!(timeout_at(level_deadline.instant(), states.wait_for(|state| state.level >= level)).await, Ok(Ok(_)))
}

/// Appends a proposal through this node's Raft, and waits for the outcome. `removal` blocks its nodes' leases until the
/// entry is applied (rule L4). Returns `None` if the caller should retry.
async fn append(
    shared: &Shared,
    raft: &Raft,
    proposal: &Proposal,
    removal: Option<PendingRemoval>,
    deadline: Deadline,
) -> Option<ProposalResult> {
    shared.pace.note_activity();
    // This call queues the proposal without yielding to other tasks, so the caller's checks of the leadership and the
    // leases still hold when it is queued.
    let queued = raft.client_write_ff(proposal.clone()).await;
    let Ok(written) = queued else { return Some(Err(Fault::ShuttingDown)) };
    let written = match removal {
        Some(removal) => shared.leasing.track_removal(removal, written),
        None => written,
    };
    match timeout_at(deadline.instant(), written).await {
        Ok(Ok(Ok(written))) => written.data.outcome.map(|outcome| Ok((written.data.index, outcome))),
        Ok(Ok(Err(ClientWriteError::ForwardToLeader(_)))) => None,
        Ok(Ok(Err(ClientWriteError::ChangeMembershipError(_)))) => Some(Err(Fault::Malformed)),
        Ok(Err(_)) => Some(Err(Fault::ShuttingDown)),
        Err(_) => Some(Err(Fault::NoLeader)),
    }
}

async fn forward(
    shared: &Shared,
    to: NodeId,
    proposal: &Proposal,
    deadline: Deadline,
    hops: u8,
) -> Option<ProposalResult> {
    let address = shared.address_of(to)?;
    send(shared, &address, Some(to), proposal, deadline, hops).await
}

async fn send(
    shared: &Shared,
    address: &str,
    to: Option<NodeId>,
    proposal: &Proposal,
    deadline: Deadline,
    hops: u8,
) -> Option<ProposalResult> {
    let deadline = deadline.earlier(Deadline::after(FORWARD_MAX));
    let request = ProposeRequest { proposal: proposal.clone(), timeout_ms: deadline.timeout_ms(), hops };
    let callers = if to.is_some() { &shared.peers } else { &shared.anonymous_peers };
    let caller = callers.to(address, Channel::Control, to);
    match caller.call_typed::<_, ProposeReply>(Method::Propose, &request, deadline).await {
        Ok(ProposeReply { index, outcome: Ok(reply) }) => Some(Ok((index, Ok(reply)))),
        Ok(ProposeReply { index, outcome: Err(Fault::Rejected(rejection)) }) => Some(Ok((index, Err(rejection)))),
        Ok(ProposeReply { outcome: Err(fault), .. }) => Some(Err(fault)),
        Err(error) => {
            tracing::debug!(%error, address, "a proposal was not answered");
            None
        }
    }
}

fn flatten(result: ProposalResult) -> Result<(u64, Reply), ProposeError> {
    match result {
        Ok((index, Ok(reply))) => Ok((index, reply)),
        Ok((_, Err(rejection))) => Err(ProposeError::Rejected(rejection)),
        Err(Fault::ShuttingDown) => Err(ProposeError::ShuttingDown),
        // Any other `Fault` means that no leader accepted this attempt. Whether one accepted an earlier attempt is
        // unknown.
        Err(_) => Err(ProposeError::NoLeader),
    }
}
