//! The simulated control plane: either a central [`Authority`] that stands in for Raft, or real Raft on the nodes.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use ringhold_model::{
    NodeId,
    cluster::{Addresses, ClusterState, Command, Field, Reply, Seed, SettingsPatch},
    config::{Backend, CacheConfig, ReadFrom, WriteBehindAck},
};
use ringhold_raft::{
    Compaction, Founding,
    simulated::{Deciders, Member},
};
use ringhold_rpc::Deadline;

use crate::{
    authority::{AUTHORITY, Authority, CLUSTER, Delays},
    determinism::now_ms,
    hosts::{HostId, Hosts},
    machines::{NodeMachine, address},
    net::Net,
    scenario::{Scenario, Storage},
    trace::Trace,
    world::World,
};

/// The namespace of the counters. Redis clients see it as database 1.
pub(crate) const COUNTERS: &str = "db1";
/// The timeout for delivering an operator's command to the leader.
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);
/// The time within which nodes that start together must have formed a cluster.
const FORMED_MAX_MS: u64 = 20_000;
/// The interval at which an operator's command is repeated until its effect is visible.
pub(crate) const RETRY_MS: u64 = 500;
/// The number of recent cluster states that are kept.
const STATES_MAX: usize = 16;
/// The log compaction settings for runs with crash points. The log is kept so short that a node that misses a few
/// entries needs the leader's snapshot.
const COMPACTION: Compaction = Compaction { snapshot_after: 4, keep: 1 };

/// The control plane of a run.
pub(crate) enum Control {
    Authority(Authority, HostId),
    Members(Members),
}

/// The control plane of a run in which the nodes run Raft.
pub(crate) struct Members {
    founders: Vec<Seed>,
    founding: Founding,
    compaction: Option<Compaction>,
    /// The most recent states that any node has applied, oldest first.
    states: VecDeque<Arc<ClusterState>>,
}

impl Control {
    /// Creates the control plane. If the simulated authority stands in for Raft, the cluster is formed immediately.
    /// With real Raft, it is formed later, in [`World::form`].
    pub(crate) fn new(scenario: &Scenario, nodes: &[HostId], (hosts, net): (&mut Hosts, &Net), trace: &Trace) -> Self {
        let founder = |(host, id): (&HostId, u64)| Seed {
            id: NodeId(id),
            birth: 100 + id,
            addresses: Addresses { rpc: address(*host), health: String::new() },
        };
        let founders: Vec<Seed> = nodes.iter().zip(1..).map(founder).collect();
        let strategy = scenario.storage.map_or(CacheConfig::default().strategy, Storage::strategy);
        let config = CacheConfig { max_items: scenario.max_items, strategy, ..CacheConfig::default() };
        let founding = Founding { range_bits: scenario.range_bits, config, default_backend: Backend::Memory };
        if scenario.has_raft {
            let compaction = scenario.crash_point.map(|_| COMPACTION);
            return Self::Members(Members { founders, founding, compaction, states: VecDeque::from([Arc::default()]) });
        }
        let authority = Authority::new(scenario.seed ^ 3, delays(scenario), trace.clone());
        let form = Command::Form {
            cluster: CLUSTER,
            hash_seed: scenario.seed,
            range_bits: founding.range_bits,
            seeds: founders,
            config: founding.config,
            default_backend: founding.default_backend,
        };
        for command in std::iter::once(form).chain(setup_commands(scenario)) {
            let outcome = authority.begin_with(command);
            assert!(!matches!(outcome, Err(_) | Ok(Reply::Moved(_))), "the cluster can be formed: {outcome:?}");
        }
        let host = hosts.add();
        hosts.start(host, 0, authority.clone().run(net.listen(host, &address(host)), net.connector(host)));
        Self::Authority(authority, host)
    }

    /// Returns the control plane's configuration for the next process on this machine.
    pub(crate) fn deciders(&self, machine: &NodeMachine) -> Deciders {
        match self {
            Self::Authority(_, host) => Deciders::Authority(AUTHORITY, address(*host)),
            Self::Members(Members { founders, founding, compaction, .. }) => Deciders::Members(Member {
                disk: machine.disk.clone(),
                founders: founders.clone(),
                founding: founding.clone(),
                compaction: *compaction,
            }),
        }
    }

    /// Returns the host of the authority (the stand-in for Raft), or `None` if the nodes run real Raft.
    pub(crate) const fn host(&self) -> Option<HostId> {
        match self {
            Self::Authority(_, host) => Some(*host),
            Self::Members(_) => None,
        }
    }
}

impl World {
    /// Returns the newest committed state.
    pub(crate) fn state(&self) -> Arc<ClusterState> {
        match &self.control {
            Control::Authority(authority, _) => authority.state(),
            Control::Members(members) => members.states.back().map(Arc::clone).unwrap_or_default(),
        }
    }

    /// Returns the states committed after the index `applied`, oldest first. Only the most recent states are kept.
    pub(crate) fn states_since(&self, applied: u64) -> Vec<Arc<ClusterState>> {
        match &self.control {
            Control::Authority(authority, _) => authority.states_since(applied),
            Control::Members(members) => {
                members.states.iter().filter(|state| state.applied > applied).cloned().collect()
            }
        }
    }

    /// Returns the commands that are proposed but not yet committed. Only the simulated authority exposes them, so with
    /// real Raft the result is empty.
    pub(crate) fn uncommitted(&self) -> Vec<Command> {
        match &self.control {
            Control::Authority(authority, _) => authority.uncommitted(),
            Control::Members(_) => Vec::new(),
        }
    }

    /// Proposes a command on behalf of an operator, without waiting for the outcome.
    pub(crate) fn submit(&self, command: Command) {
        match &self.control {
            Control::Authority(authority, _) => drop(authority.submit(command)),
            Control::Members(_) => {
                let handles = self.nodes.iter().filter_map(|machine| Some((machine.host, machine.process.as_ref()?)));
                let is_able = |host| !self.hosts.is_paused(host);
                let mut able =
                    handles.filter(|(host, process)| is_able(*host) && process.control.status().leader.is_some());
                let Some((host, process)) = able.next() else { return };
                let control = process.control.clone();
                self.hosts.spawn(host, async move {
                    drop(control.propose(command, Deadline::after(COMMAND_TIMEOUT)).await);
                });
            }
        }
    }

    /// Returns the leader's host. With real Raft, that is the node that claims to lead in the highest term. Otherwise
    /// it is the host of the simulated authority.
    pub(crate) fn leader_host(&self) -> Option<HostId> {
        self.control.host().or_else(|| {
            let led = self.nodes.iter().filter_map(|machine| {
                let status = machine.process.as_ref()?.control.status();
                (status.leader == Some(machine.id)).then_some((status.term, machine.host))
            });
            led.max().map(|(_, host)| host)
        })
    }

    /// Waits until the nodes have formed a cluster, and applies the scenario's settings.
    pub(crate) fn form(&mut self) {
        // Use the fill rate to detect that the settings have been applied. This works because every scenario's rate
        // differs from the default.
        let fill_rate = self.scenario.fill_rate;
        let is_done = |state: &ClusterState| {
            state.namespace_id(COUNTERS).is_some() && state.settings.fill_bytes_per_s == fill_rate
        };
        while !is_done(&self.state()) && now_ms() < FORMED_MAX_MS {
            if now_ms().is_multiple_of(RETRY_MS) && self.state().is_formed() {
                setup_commands(&self.scenario).into_iter().for_each(|command| self.submit(command));
            }
            self.step();
        }
        assert!(is_done(&self.state()), "the cluster did not form within {FORMED_MAX_MS} ms");
    }

    /// Sets `write_behind_ack=memory` for the items' namespace, and waits until that is applied.
    pub(crate) fn acknowledge_from_memory(&mut self) {
        while self.state().memory_acks.is_empty() {
            assert!(now_ms() < 2 * FORMED_MAX_MS, "write_behind_ack was not set");
            if now_ms().is_multiple_of(RETRY_MS) {
                let memory = [(Field::WriteBehindAck, Some(WriteBehindAck::Memory as u64))];
                self.submit(Command::patch(self.work.items, Backend::Memory, &memory));
            }
            self.step();
        }
    }

    /// Sets `read_from=nearest` for all namespaces, and waits until that is applied.
    pub(crate) fn read_from_nearest(&mut self) {
        while self.state().nearest_reads.len() < self.state().namespaces.len() {
            assert!(now_ms() < 2 * FORMED_MAX_MS, "read_from was not set");
            for &namespace in self.state().namespaces.keys().filter(|_| now_ms().is_multiple_of(RETRY_MS)) {
                self.submit(Command::patch(
                    namespace,
                    Backend::Memory,
                    &[(Field::ReadFrom, Some(ReadFrom::Nearest as u64))],
                ));
            }
            self.step();
        }
    }

    /// Turns maintenance mode on for the whole run, and waits until that is applied.
    pub(crate) fn begin_maintenance(&mut self) {
        while self.state().maintenance.is_none() {
            assert!(now_ms() < 2 * FORMED_MAX_MS, "maintenance mode was not turned on");
            if now_ms().is_multiple_of(RETRY_MS) {
                self.submit(Command::SetMaintenance { seconds: 3_600 });
            }
            self.step();
        }
    }

    /// Records the newest state that any node has applied.
    pub(crate) fn learn(&mut self) {
        let Control::Members(members) = &mut self.control else { return };
        let states = self.nodes.iter().filter_map(|machine| Some(machine.process.as_ref()?.control.state()));
        let newest = states.max_by_key(|state| state.applied).unwrap_or_default();
        let Some(known) = members.states.back().filter(|known| known.applied < newest.applied) else { return };
        self.trace.log(now_ms(), "state", &Change(known, &newest));
        members.states.push_back(newest);
        if members.states.len() > STATES_MAX {
            members.states.pop_front();
        }
    }
}

/// Formats the differences from the first state to the second, for the trace.
struct Change<'a>(&'a ClusterState, &'a ClusterState);

impl std::fmt::Debug for Change<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self(before, now) = self;
        write!(f, "{}", now.applied)?;
        for (id, node) in now.nodes.iter().filter(|(id, node)| before.nodes.get(id) != Some(node)) {
            write!(f, " {id:?}: {:?} boot {} {:?}", node.state, node.boot, node.incarnation)?;
        }
        let ranges = before.ranges.iter().map(Some).chain(std::iter::repeat(None)).zip(&now.ranges);
        for (at, (_, record)) in ranges.enumerate().filter(|(_, (before, now))| *before != Some(*now)) {
            write!(f, " range {at}: {record:?}")?;
        }
        Ok(())
    }
}

fn setup_commands(scenario: &Scenario) -> [Command; 2] {
    let patch = SettingsPatch {
        replication_factor: Some(scenario.replication_factor),
        fill_bytes_per_s: Some(scenario.fill_rate),
        rehome_after_s: Some(scenario.rehome_after_s),
        reset_after_s: Some(scenario.reset_after_s),
        ..SettingsPatch::default()
    };
    [Command::PatchSettings { patch }, Command::CreateNamespace { name: COUNTERS.to_owned() }]
}

fn delays(scenario: &Scenario) -> Delays {
    let mut random = StdRng::seed_from_u64(scenario.seed ^ 2);
    let delivery_ms: BTreeMap<NodeId, (u64, u64)> = (1..=scenario.nodes_max as u64)
        .map(|id| (NodeId(id), (0, random.random_range(1..=scenario.late_ms))))
        .collect();
    Delays {
        lease_ms: scenario.lease_ms,
        commit_ms: scenario.commit_ms,
        hears_responders: scenario.spares_responders,
        round_ms: scenario.round_ms.unwrap_or((1, (scenario.lease_ms / 12).max(3))),
        delivery_ms,
    }
}
