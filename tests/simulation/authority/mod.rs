//! The *authority*: a central control plane that replaces Raft in half of the runs. It uses the production state
//! machine, lease book and leader duties.
//!
//! It commits entries in order, shortly after they are proposed, and each node receives new states with its own delay.
//! It also simulates leader changes: uncommitted entries may be lost, the lease book starts empty, the new leader may
//! lag behind the committed log, and the old leader may keep acting for a while.

mod deliveries;
mod duties;
mod leadership;
mod service;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use ringhold_model::{
    ClusterId, FeatureLevel, NodeId,
    cluster::{ClusterState, Command, Outcome, Proposal, RequestId},
};
use ringhold_raft::lease::taken_from;
use ringhold_rpc::Connector;
use tokio::sync::{oneshot, watch};

use self::{
    deliveries::Deliveries,
    leadership::{Deposed, Leadership},
};
use crate::{
    determinism::{lease_clock_ms, now_ms},
    trace::Trace,
};

/// The node id under which the authority acts as the leader. It is so high that no simulated node is given the same id.
pub(crate) const AUTHORITY: NodeId = NodeId(1_000_000);
/// The id of the simulated cluster.
pub(crate) const CLUSTER: ClusterId = ClusterId(0x51);
/// The number of recent states that are kept, so that a new leader can start from an outdated one.
const FORMER_STATES: usize = 16;

/// The authority's timings. Pairs of milliseconds are the bounds of a random duration.
#[derive(Clone, Debug)]
pub(crate) struct Delays {
    pub(crate) lease_ms: u64,
    /// The time from proposing an entry to committing it.
    pub(crate) commit_ms: (u64, u64),
    /// Whether the leader learns which nodes respond. Otherwise it judges by their leases alone.
    pub(crate) hears_responders: bool,
    /// The duration of a heartbeat round that confirms the leadership.
    pub(crate) round_ms: (u64, u64),
    /// The delay with which each node receives a new state.
    pub(crate) delivery_ms: BTreeMap<NodeId, (u64, u64)>,
}

/// A shared handle to the authority.
#[derive(Clone)]
pub(crate) struct Authority {
    core: Arc<Mutex<Core>>,
    states: watch::Sender<Arc<ClusterState>>,
}

struct Core {
    delays: Delays,
    random: StdRng,
    trace: Trace,
    /// The state after all committed entries.
    state: Arc<ClusterState>,
    deliveries: Deliveries,
    /// The most recent states, oldest first.
    former: VecDeque<Arc<ClusterState>>,
    uncommitted: VecDeque<Entry>,
    /// Whether the leader's disk is stalled, so that nothing is committed.
    is_stalled: bool,
    last_index: u64,
    leadership: Leadership,
    /// A former leader that does not yet know that it has been replaced.
    deposed: Option<Deposed>,
}

/// A log entry that has been proposed but not yet committed.
struct Entry {
    index: u64,
    at_ms: u64,
    proposal: Proposal,
    done: oneshot::Sender<(u64, Outcome)>,
}

/// The reason why a proposal was not appended to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// The command takes a role from a node that may still hold a lease.
    Holds,
    /// The leader has changed, or has not yet applied its whole log.
    NotNow,
}

impl Authority {
    pub(crate) fn new(seed: u64, delays: Delays, trace: Trace) -> Self {
        let state = Arc::new(ClusterState::default());
        let leadership = Leadership::first(&delays);
        let core = Core {
            deliveries: Deliveries::new(delays.delivery_ms.clone()),
            delays,
            random: StdRng::seed_from_u64(seed),
            trace,
            former: VecDeque::from([Arc::clone(&state)]),
            state: Arc::clone(&state),
            uncommitted: VecDeque::new(),
            is_stalled: false,
            last_index: 0,
            leadership,
            deposed: None,
        };
        Self { core: Arc::new(Mutex::new(core)), states: watch::Sender::new(state) }
    }

    /// Returns the newest committed state.
    pub(crate) fn state(&self) -> Arc<ClusterState> {
        Arc::clone(&self.core.lock().state)
    }

    /// Returns the state after each entry committed after the index `applied`, oldest first. Only the most recent
    /// states are kept.
    pub(crate) fn states_since(&self, applied: u64) -> Vec<Arc<ClusterState>> {
        self.core.lock().former.iter().filter(|state| state.applied > applied).cloned().collect()
    }

    /// Applies a command immediately, to set up the cluster before the run starts.
    pub(crate) fn begin_with(&self, command: Command) -> Outcome {
        let mut core = self.core.lock();
        core.last_index += 1;
        let index = core.last_index;
        let outcome = core.apply(index, &Proposal { request: RequestId::default(), command });
        // All simulated nodes run the current release, so enable all of its features from the start.
        Arc::make_mut(&mut core.state).level = FeatureLevel::CURRENT;
        self.publish(&mut core);
        outcome
    }

    /// Proposes a command on behalf of an operator.
    pub(crate) fn submit(&self, command: Command) -> Result<oneshot::Receiver<(u64, Outcome)>, Rejection> {
        self.core.lock().propose(Proposal { request: RequestId::default(), command }, None)
    }

    /// Returns the commands that are proposed but not yet committed.
    pub(crate) fn uncommitted(&self) -> Vec<Command> {
        self.core.lock().uncommitted.iter().map(|entry| entry.proposal.command.clone()).collect()
    }

    /// Stops or resumes committing entries.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        self.core.lock().is_stalled = is_stalled;
    }

    /// Returns whether the leader assumes that this node may hold a lease.
    pub(crate) fn may_hold(&self, node: NodeId) -> bool {
        self.core.lock().leadership.book.may_hold(node, lease_clock_ms())
    }

    /// Withholds new states from a node until `until_ms`. The leader still responds to its other requests.
    pub(crate) fn withhold_states(&self, node: NodeId, until_ms: u64) {
        self.core.lock().deliveries.withhold(node, until_ms);
    }

    /// Replaces the leader. Only the first `kept` uncommitted entries survive. The new leader lags behind the log for
    /// `behind_ms`, and the old one keeps acting for `deposed_ms`.
    pub(crate) fn change_leader(&self, kept: usize, behind_ms: u64, deposed_ms: u64) {
        self.core.lock().change_leader(kept, behind_ms, deposed_ms);
    }

    /// Runs the authority's tasks on its host.
    pub(crate) async fn run(self, listener: crate::net::SimulatedListener, connector: Arc<dyn Connector>) {
        let (doing, serving) = (self.clone(), self.clone());
        tokio::join!(
            self.keep_applying(),
            self.keep_ticking(),
            duties::run(doing, connector),
            service::serve(serving, listener)
        );
    }

    async fn keep_applying(&self) {
        loop {
            tokio::time::sleep(Duration::from_millis(1)).await;
            let mut core = self.core.lock();
            let mut has_committed = false;
            while !core.is_stalled && core.uncommitted.front().is_some_and(|entry| entry.at_ms <= now_ms()) {
                let Some(entry) = core.uncommitted.pop_front() else { break };
                let outcome = core.apply(entry.index, &entry.proposal);
                // The proposer may have stopped waiting for the outcome.
                drop(entry.done.send((entry.index, outcome)));
                has_committed = true;
            }
            if has_committed {
                self.publish(&mut core);
            }
        }
    }

    fn publish(&self, core: &mut Core) {
        let Core { deliveries, state, random, .. } = core;
        deliveries.schedule(now_ms(), state, |(least, most)| random.random_range(least..=most));
        self.states.send_replace(Arc::clone(state));
    }

    async fn keep_ticking(&self) {
        loop {
            self.core.lock().tick();
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

impl Core {
    fn apply(&mut self, index: u64, proposal: &Proposal) -> Outcome {
        let mut state = ClusterState::clone(&self.state);
        let outcome = state.apply(index, proposal);
        self.trace.log(now_ms(), "applied", &(index, &proposal.command, &outcome));
        self.state = Arc::new(state);
        self.former.push_back(Arc::clone(&self.state));
        if self.former.len() > FORMER_STATES {
            self.former.pop_front();
        }
        outcome
    }

    fn draw(&mut self, (least, most): (u64, u64)) -> u64 {
        self.random.random_range(least..=most)
    }

    /// Appends a proposal to the log. If `by` is set, the proposal is rejected unless that term is still current.
    fn propose(&mut self, proposal: Proposal, by: Option<u64>) -> Result<oneshot::Receiver<(u64, Outcome)>, Rejection> {
        self.tick();
        if by.is_some_and(|by| by != self.leadership.term) || !self.leadership.book.is_caught_up() {
            return Err(Rejection::NotNow);
        }
        let (_, state) = self.leadership.seen(&self.state);
        let nodes = taken_from(&proposal.command, &state);
        let taking = match nodes.is_empty() {
            true => None,
            false => Some(self.leadership.book.take_from(nodes, lease_clock_ms()).map_err(|_| Rejection::Holds)?),
        };
        self.last_index += 1;
        let index = self.last_index;
        if let Some(taking) = taking {
            self.leadership.book.placed(taking, index);
        }
        let commit_ms = self.delays.commit_ms;
        let earliest = self.uncommitted.back().map_or(0, |entry| entry.at_ms);
        let at_ms = earliest.max(now_ms() + self.draw(commit_ms));
        let (done, waiting) = oneshot::channel();
        self.uncommitted.push_back(Entry { index, at_ms, proposal, done });
        Ok(waiting)
    }

    fn change_leader(&mut self, kept: usize, behind_ms: u64, deposed_ms: u64) {
        let lost = self.uncommitted.split_off(kept.min(self.uncommitted.len()));
        self.last_index -= lost.len() as u64;
        let (now, clock) = (now_ms(), lease_clock_ms());
        // The new leader starts from an older state, and commits the surviving entries only after `behind_ms`.
        let behind = (behind_ms > 0).then(|| (now + behind_ms, Arc::clone(&self.former[self.former.len() / 2])));
        for entry in &mut self.uncommitted {
            entry.at_ms = entry.at_ms.max(now + behind_ms);
        }
        self.trace.log(now, "another leader", &(self.leadership.term + 1, lost.len(), self.last_index, behind_ms));
        let leadership = self.leadership.successor(&self.delays, self.last_index, clock, behind);
        let former = std::mem::replace(&mut self.leadership, leadership);
        let nodes = self.state.nodes.keys().copied().filter(|_| self.random.random_bool(0.5)).collect();
        let state = Arc::clone(&self.state);
        self.deposed = (deposed_ms > 0).then(|| Deposed::new(former, state, now + deposed_ms, nodes));
        if self.random.random_bool(0.7) {
            self.leadership.hear_itself(clock);
        }
    }

    fn tick(&mut self) {
        let (now, clock) = (now_ms(), lease_clock_ms());
        self.leadership.tick(now, clock, &self.state);
        if self.deposed.as_ref().is_some_and(|deposed| now >= deposed.until_ms) {
            self.deposed = None;
        }
        if let Some(deposed) = &mut self.deposed {
            deposed.tick(clock);
        }
    }
}
