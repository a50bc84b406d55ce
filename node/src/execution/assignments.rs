//! Assigns data connections to the active workers, and counts the calls that each worker receives.
//!
//! Each kind of traffic is spread on its own, so that connections that mostly wait do not crowd the busy ones together.
//! A connection keeps its worker until the number of active workers changes.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_model::wire::Method;
use ringhold_rpc::Placement;
use tokio::runtime::Handle;

/// The interval at which each worker checks which of its connections are idle.
pub(crate) const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// A connection is idle if it has fewer calls between two checks. Health checks and long polls stay below that.
const BUSY_CALLS_MIN: u64 = 100;

/// The purpose of a data connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Traffic {
    /// The requests of one router worker's clients.
    Router,
    /// The effects and fills from another node.
    Replication,
    /// Long waits, and the calls between nodes about rows on their disks.
    Other,
}

impl Traffic {
    pub(crate) const ALL: [Self; 3] = [Self::Router, Self::Replication, Self::Other];

    /// Infers the purpose from a connection's first call, which works with callers of every release.
    pub(crate) const fn of(is_from_node: bool, first: Option<Method>) -> Self {
        match (is_from_node, first) {
            (false, Some(Method::Relay | Method::KeyWait | Method::ClaimEnd))
            | (true, Some(Method::Settle | Method::Point)) => Self::Other,
            (false, _) => Self::Router,
            (true, _) => Self::Replication,
        }
    }

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Router => "router",
            Self::Replication => "replication",
            Self::Other => "other",
        }
    }
}

/// The connections of all workers. No call takes the lock.
#[derive(Debug, Default)]
pub(crate) struct Assignments(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    workers: Vec<Worker>,
    runtimes: Vec<Handle>,
    /// The number of workers that serve connections. They are the first ones.
    active: usize,
    last_id: u64,
}

/// One worker's connections, by kind of traffic.
type Worker = [Group; Traffic::ALL.len()];

#[derive(Debug, Default)]
struct Group {
    /// The open connections by their ids, which increase.
    open: BTreeMap<u64, Connection>,
    /// The number of calls on the connections that have ended or moved.
    closed_calls: u64,
}

#[derive(Debug)]
struct Connection {
    calls: Arc<Calls>,
    /// The number of calls that earlier workers have received.
    moved_calls: u64,
    placement: Placement,
    calls_at_check: Option<u64>,
    is_busy: bool,
}

/// The number of calls on one connection. Only that connection's task writes it, and it shares no cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Calls(AtomicU64);

/// A connection's place among the workers, which it keeps until this is dropped.
#[derive(Debug)]
pub(crate) struct Assignment {
    /// The runtime of the connection's task.
    pub(crate) placement: Placement,
    traffic: Traffic,
    id: u64,
    calls: Arc<Calls>,
    all: Arc<Assignments>,
}

impl Assignments {
    /// Adds a worker. The workers are numbered from zero, and at first only that one is active.
    pub(crate) fn add_worker(&self, runtime: Handle) {
        let mut state = self.0.lock();
        state.workers.push(Worker::default());
        state.runtimes.push(runtime);
        state.active = 1;
    }

    /// Chooses the worker for a new connection, which counts as busy until a whole interval shows otherwise.
    pub(crate) fn assign(self: &Arc<Self>, traffic: Traffic) -> Assignment {
        let (mut state, calls, placement) = (self.0.lock(), Arc::<Calls>::default(), Placement::default());
        state.last_id += 1;
        let id = state.last_id;
        let connection = Connection {
            calls: calls.clone(),
            moved_calls: 0,
            placement: placement.clone(),
            calls_at_check: None,
            is_busy: true,
        };
        state.place((traffic, id), connection);
        Assignment { placement, traffic, id, calls, all: self.clone() }
    }

    /// Assigns all connections anew to the first `count` workers, beginning with those that have had the most calls lately.
    pub(crate) fn spread_over(&self, count: usize) {
        let (mut state, mut all) = (self.0.lock(), Vec::new());
        state.active = count;
        for (traffic, group) in state.workers.iter_mut().flat_map(|worker| Traffic::ALL.into_iter().zip(worker)) {
            while let Some((id, mut connection)) = group.open.pop_first() {
                let calls = connection.calls_here();
                group.closed_calls += calls;
                connection.moved_calls += calls;
                // The last check may be from before the load that adds a worker, so only the order below counts.
                connection.is_busy = true;
                all.push(((traffic, id), connection));
            }
        }
        all.sort_by_key(|(_, connection)| Reverse(connection.moved_calls - connection.calls_at_check.unwrap_or(0)));
        all.into_iter().for_each(|(key, connection)| state.place(key, connection));
    }

    /// Returns the number of active workers.
    pub(crate) fn active(&self) -> usize {
        self.0.lock().active
    }

    /// Notes which connections of a worker have been idle since the previous check.
    pub(crate) fn check_idle(&self, worker: usize) {
        for connection in self.0.lock().workers[worker].iter_mut().flat_map(|group| group.open.values_mut()) {
            let calls = connection.calls.0.load(Relaxed);
            connection.is_busy =
                connection.calls_at_check.replace(calls).is_none_or(|before| calls >= before + BUSY_CALLS_MIN);
        }
    }

    /// Returns the number of calls of this kind that each worker has received.
    pub(crate) fn calls(&self, traffic: Traffic) -> Vec<u64> {
        let sum = |group: &Group| group.open.values().fold(group.closed_calls, |sum, open| sum + open.calls_here());
        self.0.lock().workers.iter().map(|worker| sum(&worker[traffic as usize])).collect()
    }
}

impl State {
    /// Moves a connection to the least loaded of the active workers.
    fn place(&mut self, (traffic, id): (Traffic, u64), connection: Connection) {
        // The last worker wins a tie, because the first ones also send this node's effects to its peers.
        let least_loaded = (0..self.active).min_by_key(|&at| (load(&self.workers[at], traffic), Reverse(at)));
        let worker = least_loaded.expect("only workers accept connections");
        connection.placement.move_to(&self.runtimes[worker]);
        self.workers[worker][traffic as usize].open.insert(id, connection);
    }
}

impl Connection {
    /// Returns the number of calls that the current worker has received.
    fn calls_here(&self) -> u64 {
        self.calls.0.load(Relaxed) - self.moved_calls
    }
}

/// Ranks a worker for a new connection: by its busy connections of that kind, and then by all of that kind. Among equals,
/// the worker with older connections comes first, because a rolling restart of the routers ends those first. Other kinds
/// of traffic decide only among the workers that have none of this kind.
fn load(worker: &Worker, traffic: Traffic) -> impl Ord {
    let open = |traffic: Traffic| &worker[traffic as usize].open;
    let busy = open(traffic).values().filter(|connection| connection.is_busy).count();
    let newest = open(traffic).keys().next_back().copied();
    (busy, open(traffic).len(), newest, open(Traffic::Router).len() + open(Traffic::Replication).len())
}

impl Assignment {
    #[inline]
    pub(crate) fn count_call(&self) {
        self.calls.0.store(self.calls.0.load(Relaxed) + 1, Relaxed);
    }
}

impl Drop for Assignment {
    fn drop(&mut self) {
        for group in self.all.0.lock().workers.iter_mut().map(|worker| &mut worker[self.traffic as usize]) {
            group.closed_calls += group.open.remove(&self.id).map_or(0, |connection| connection.calls_here());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workers(count: usize) -> Arc<Assignments> {
        let all = Arc::<Assignments>::default();
        (0..count).for_each(|_| all.add_worker(Handle::current()));
        all.spread_over(count);
        all
    }

    impl Assignment {
        fn worker(&self) -> usize {
            let state = self.all.0.lock();
            state.workers.iter().position(|worker| worker[self.traffic as usize].open.contains_key(&self.id)).unwrap()
        }
    }

    #[tokio::test]
    async fn busy_connections_move_apart_and_each_worker_keeps_its_count() {
        let all = workers(2);
        all.spread_over(1);
        let open = [(); 4].map(|()| all.assign(Traffic::Router));
        let call = || [0, 2].into_iter().for_each(|at| open[at].count_call());
        call();
        assert_eq!(all.calls(Traffic::Router), [2, 0]);
        all.spread_over(2);
        call();
        assert_eq!(all.calls(Traffic::Router), [3, 1]);
        all.spread_over(1);
        call();
        drop(open);
        assert_eq!(all.calls(Traffic::Router), [5, 1]);
    }

    #[tokio::test]
    async fn a_surge_is_spread_evenly_although_few_connections_were_busy_before() {
        let all = workers(4);
        all.spread_over(1);
        let open = [(); 16].map(|()| all.assign(Traffic::Router));
        for _ in 0..2 {
            (0..BUSY_CALLS_MIN).for_each(|_| open[..3].iter().for_each(Assignment::count_call));
            all.check_idle(0);
        }
        open.iter().for_each(Assignment::count_call);
        all.spread_over(4);
        assert_eq!([0, 1, 2, 3].map(|worker| open.iter().filter(|one| one.worker() == worker).count()), [4; 4]);
    }

    #[tokio::test]
    async fn each_kind_is_spread_evenly_and_its_calls_outlast_its_connections() {
        let all = workers(3);
        let open: Vec<_> = Traffic::ALL.repeat(6).into_iter().map(|traffic| all.assign(traffic)).collect();
        open.iter().for_each(Assignment::count_call);
        assert_eq!(Traffic::ALL.map(|traffic| all.calls(traffic)), [[2; 3]; 3]);
        drop(open);
        assert_eq!(Traffic::ALL.map(|traffic| all.calls(traffic)), [[2; 3]; 3]);
    }

    #[tokio::test]
    async fn routers_and_peers_share_no_worker_while_one_is_free() {
        let all = workers(4);
        let open = [Traffic::Router, Traffic::Replication, Traffic::Replication, Traffic::Router]
            .map(|traffic| all.assign(traffic));
        assert_eq!(open.map(|assignment| assignment.worker()), [3, 2, 1, 0]);
    }

    #[tokio::test]
    async fn a_new_connection_joins_an_idle_one_rather_than_a_busy_one() {
        let all = workers(2);
        let [busy, idle] = [(); 2].map(|()| all.assign(Traffic::Router));
        for _ in 0..2 {
            (0..BUSY_CALLS_MIN).for_each(|_| busy.count_call());
            idle.count_call();
            (0..2).for_each(|worker| all.check_idle(worker));
        }
        assert_eq!(all.assign(Traffic::Router).worker(), idle.worker());
    }

    #[tokio::test]
    async fn routers_that_start_before_their_predecessors_stop_stay_apart() {
        let all = workers(2);
        let _peer = all.assign(Traffic::Replication);
        let mut routers = [(); 2].map(|()| all.assign(Traffic::Router));
        routers.fill_with(|| all.assign(Traffic::Router));
        assert_ne!(routers[0].worker(), routers[1].worker());
    }
}
