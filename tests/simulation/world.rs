//! The simulated world, which ties together the hosts, the network, the clients and the clock.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
    time::Duration,
};

use ringhold_model::{NamespaceId, NodeId, cluster::Starts};
use ringhold_raft::{Timings, simulated::Disk};

use crate::{
    bank::Bank,
    client::{self, Workload},
    control::{COUNTERS, Control},
    determinism::{now_ms, set_now_ms},
    documents::Documents,
    history::{Event, History, Losses},
    hosts::{HostId, Hosts, TURN_MS},
    invariants::Monitor,
    machines::{self, NodeMachine, RouterMachine, address},
    mirror::Mirror,
    movers::Movers,
    net::Net,
    places::Places,
    scenario::Scenario,
    store::Store,
    strike::both_ways,
    trace::Trace,
};

/// The id of the first of [`World::routers`]. The others follow in order.
pub(crate) const FIRST_ROUTER_ID: u64 = 1_000;

/// The complete state of a run.
pub(crate) struct World {
    pub(crate) scenario: Scenario,
    pub(crate) hosts: Hosts,
    pub(crate) net: Net,
    pub(crate) trace: Trace,
    pub(crate) control: Control,
    pub(crate) nodes: Vec<NodeMachine>,
    pub(crate) routers: Vec<RouterMachine>,
    pub(crate) work: Workload,
    /// The change feed clients, one per router, if the scenario has them.
    pub(crate) mirrors: Vec<Mirror>,
    pub(crate) documents: Documents,
    pub(crate) losses: Losses,
    /// The time from which availability is checked, and the longest outage of a range that is allowed from then on.
    pub(crate) serves_since: Option<(u64, u64)>,
    /// The times of all node crashes, in order.
    pub(crate) crashes_ms: Vec<u64>,
    pub(crate) shared_store: Store,
    monitor: Monitor,
}

impl World {
    /// Starts the nodes, waits until they have formed a cluster, and then starts the routers and clients.
    pub(crate) fn new(scenario: Scenario, trace: Trace) -> Self {
        let mut hosts = Hosts::default();
        let net = Net::new(scenario.seed ^ 1, scenario.latency_ms, trace.clone());
        let node_hosts: Vec<HostId> = (0..scenario.nodes).map(|_| hosts.add()).collect();
        for (from, to) in both_ways(&node_hosts, &node_hosts).into_iter().filter(|(from, to)| from != to) {
            net.set_latency(from, to, scenario.apart_ms.map(|late_ms| (late_ms, late_ms)));
        }
        let control = Control::new(&scenario, &node_hosts, (&mut hosts, &net), &trace);
        let nodes = node_hosts.iter().zip(1..).map(|(host, id)| NodeMachine {
            host: *host,
            id: NodeId(id),
            birth: 100 + id,
            boot: 0,
            starts: Starts::default(),
            address: address(*host),
            copy: None,
            rows: Store::on_disk(scenario.rows_ms),
            zone: scenario.zone(id as usize - 1),
            disk: Disk::with_sync_time(Duration::from_millis(scenario.sync_ms)),
            saved: None,
            process: None,
        });
        let work = Workload {
            items: NamespaceId::default(),
            counters: NamespaceId::default(),
            keys: scenario.keys,
            counter_keys: scenario.counters,
            history: History::default(),
            places: Places::default(),
            bank: Bank::default(),
            movers: Movers::default(),
            trace: trace.clone(),
            values: Arc::new(AtomicU64::new(1)),
            is_over: Arc::new(AtomicBool::new(false)),
            is_idle: Arc::default(),
            running: Arc::default(),
            increments: scenario.increments,
            commands: scenario.commands,
            clears: scenario.clears,
            tags: scenario.tags,
            loads: scenario.loads,
            transactions: scenario.transactions,
            moves: scenario.moves,
        };
        let mut world = Self {
            nodes: nodes.collect(),
            routers: Vec::new(),
            scenario,
            hosts,
            net,
            trace,
            control,
            work,
            mirrors: Vec::new(),
            documents: Documents::default(),
            losses: Losses::default(),
            serves_since: None,
            crashes_ms: Vec::new(),
            shared_store: Store::shared(),
            monitor: Monitor::default(),
        };
        (0..world.nodes.len()).for_each(|at| world.start_node(at));
        world.form();
        let state = world.state();
        let namespace = |name: &str| state.namespace_id(name).unwrap_or_default();
        (world.work.items, world.work.counters) = (namespace("default"), namespace(COUNTERS));
        if world.scenario.reads_nearest {
            world.read_from_nearest();
        }
        if world.scenario.acks_from_memory {
            world.acknowledge_from_memory();
        }
        if world.scenario.is_in_maintenance {
            world.begin_maintenance();
        }
        (0..world.scenario.routers).for_each(|at| world.start_router(at));
        world
    }

    /// Advances time by one turn: delivers messages, runs every host, and checks the invariants.
    pub(crate) fn step(&mut self) {
        set_now_ms(now_ms() + TURN_MS);
        self.net.deliver();
        self.hosts.run_until(now_ms());
        self.learn();
        let mut monitor = std::mem::take(&mut self.monitor);
        monitor.check(self);
        self.monitor = monitor;
    }

    /// Returns the invariant violations that were found during the run.
    pub(crate) fn violations(&self) -> &[String] {
        self.monitor.violations()
    }

    /// Returns the values that were sampled directly from the nodes, in the form of read events, so that they can be
    /// checked like the clients' reads.
    pub(crate) fn shown(&self) -> impl Iterator<Item = Event> + '_ {
        self.monitor.shown()
    }

    /// Returns the hosts of all nodes and routers, and that of the authority in runs where it stands in for Raft.
    pub(crate) fn all_hosts(&self) -> Vec<HostId> {
        let nodes = self.nodes.iter().map(|node| node.host);
        let routers = self.routers.iter().map(|router| router.host);
        nodes.chain(routers).chain(self.control.host()).collect()
    }

    /// Returns a node's index in `nodes`, or `None` if it was registered but never started.
    pub(crate) fn place(&self, id: NodeId) -> Option<usize> {
        self.nodes.iter().position(|machine| machine.id == id)
    }

    /// Starts a node's process.
    pub(crate) fn start_node(&mut self, at: usize) {
        let settings = (self.timings(), self.scenario.chunk_bytes, self.scenario.persists);
        let deciders = self.control.deciders(&self.nodes[at]);
        let machine = &mut self.nodes[at];
        machine.boot += 1;
        machine.starts.push(machine.boot, now_ms());
        self.trace.log(now_ms(), "starts", &(machine.id, machine.boot));
        self.net.begins(machine.host);
        let (process, running) =
            machines::node(machine, &self.net, deciders, settings, (self.scenario.storage, &self.shared_store));
        machine.process = Some(process);
        let host = machine.host;
        self.hosts.start(host, now_ms(), running);
    }

    /// Kills a node's process. With `closes_connections`, its host stays up and closes the connections, so that peers
    /// notice.
    pub(crate) fn crash_node(&mut self, at: usize, closes_connections: bool) {
        let machine = &mut self.nodes[at];
        self.trace.log(now_ms(), "crashes", &(machine.id, closes_connections));
        machine.process = None;
        self.crashes_ms.push(now_ms());
        self.net.ends(machine.host, closes_connections);
        self.hosts.crash(machine.host);
    }

    /// Ends a node's process after its handover. If the scenario persists ranges, the node saves them in the same
    /// instant. With `kept_share` below 1, only that share of the file is written.
    pub(crate) fn stop_node(&mut self, at: usize, kept_share: f64) {
        let machine = &mut self.nodes[at];
        if let Some(mut file) = machine.process.as_ref().and_then(|process| process.node.save()) {
            file.truncate((file.len() as f64 * kept_share) as usize);
            self.trace.log(now_ms(), "saves", &(machine.id, kept_share));
            machine.saved = Some((machine.boot, file));
        }
        self.crash_node(at, true);
    }

    /// Adds and starts a node that has been registered as `id`.
    pub(crate) fn add_node(&mut self, host: HostId, address: String, id: NodeId, birth: u64) {
        let disk = Disk::with_sync_time(Duration::from_millis(self.scenario.sync_ms));
        let zone = self.scenario.zone(self.nodes.len());
        self.nodes.push(NodeMachine {
            host,
            id,
            birth,
            boot: 0,
            starts: Starts::default(),
            address,
            copy: None,
            rows: Store::on_disk(self.scenario.rows_ms),
            zone,
            disk,
            saved: None,
            process: None,
        });
        self.start_node(self.nodes.len() - 1);
    }

    fn start_router(&mut self, at: usize) {
        let host = self.hosts.add();
        let seeds = self.nodes.iter().map(|node| address(node.host)).collect();
        let (machine, running) =
            machines::router(host, (FIRST_ROUTER_ID + at as u64, &self.scenario.zone(at)), &self.net, seeds);
        self.hosts.start(host, now_ms(), running);
        for number in 0..self.scenario.clients {
            let id = at * self.scenario.clients + number;
            self.work.running.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            let seed = self.scenario.seed.wrapping_mul(31).wrapping_add(id as u64);
            self.hosts.spawn(host, client::run(Arc::clone(&machine.client), self.work.clone(), id, seed));
        }
        if self.scenario.has_documents && at == 0 {
            let client = self.documents.clone().run(Arc::clone(&machine.client), self.work.clone(), self.scenario.seed);
            self.hosts.spawn(host, client);
        }
        if self.scenario.has_mirrors {
            let mirror = Mirror::default();
            self.hosts.spawn(
                host,
                mirror.clone().run(Arc::clone(&machine.client), self.work.clone(), at > 0, self.scenario.seed),
            );
            self.mirrors.push(mirror);
        }
        self.routers.push(machine);
    }

    fn timings(&self) -> Timings {
        let lease = Duration::from_millis(self.scenario.lease_ms);
        // Scale the renewal interval with the scenario's lease duration. By default, a lease of 1,500 ms is renewed
        // every 200 ms.
        Timings { lease, renew_every: lease * 2 / 15, ..Timings::default() }
    }
}
