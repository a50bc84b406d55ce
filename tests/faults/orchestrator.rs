//! Machines come and go under load, as with an autoscaling group: new ones have new addresses and empty disks, nobody runs
//! a command, and each step follows as soon as the old node has exited or the new one is ready. All timers have their
//! defaults.
//!
//! A seed fixes the cluster and the steps, but not their timing.

use std::time::Instant;

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use ringhold_harness::{
    oracle::{load::Load, options::Options},
    seeds,
};
use rustix::process::Signal;

use crate::ground::{Ground, Plan, options, sized, while_nothing_happens};

const NODES_MIN: usize = 3;
const NODES_MAX: usize = 9;
/// The zones from which the machines of one cluster are drawn. A repeated zone gets more of them.
const ZONES: [&[&str]; 4] = [&[""], &["a", "a", "b"], &["a", "b", "c"], &["a", "a", "a", "b", "b", "c", "d"]];
const WEIGHTS: [u32; 5] = [50, 100, 100, 100, 200];

#[derive(Clone, Copy, Debug)]
struct Machine {
    zone: &'static str,
    weight: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Add,
    Stop,
    /// A node stops, and starts again with its address and its disk.
    Restart,
    StopThenAdd,
    AddThenStop,
    /// The new machine starts while the old one is still stopping.
    StopWhileAdding,
    KillThenAdd,
}

struct Orchestrator {
    ground: Ground,
    load: Load,
    /// All machines that have ever run, by their index in the fleet.
    machines: Vec<Machine>,
    /// The machines that have ended, and for which none has been added since.
    unreplaced: Vec<Machine>,
}

impl Machine {
    fn draw(random: &mut StdRng, zones: &[&'static str]) -> Self {
        Self { zone: zones.choose(random).expect("a zone"), weight: *WEIGHTS.choose(random).expect("a weight") }
    }

    fn environment(self) -> Vec<(String, String)> {
        let zone = Some(self.zone).filter(|zone| !zone.is_empty()).map(|zone| ("RINGHOLD_ZONE".into(), zone.into()));
        zone.into_iter().chain([("RINGHOLD_WEIGHT".into(), self.weight.to_string())]).collect()
    }
}

impl Orchestrator {
    async fn start(machines: Vec<Machine>, replicas: u8) -> Self {
        let plan = Plan { nodes: machines.len(), routers: 1, replicas, proxies: false };
        let ground = Ground::start_prepared(plan, &["--cache-max-items", "0"], |fleet| {
            fleet.members.iter_mut().zip(&machines).for_each(|(member, own)| member.environment = own.environment());
        })
        .await;
        let mut load =
            ground.load(Options { rate: sized(200, 1_000), registers: sized(3_000, 50_000), ..options() }).await;
        load.start();
        Self { ground, load, machines, unreplaced: Vec::new() }
    }

    /// Returns the steps that a careful orchestrator may take now. A crash is safe only while no machine is missing.
    fn allowed_steps(&self, kills: bool) -> Vec<Step> {
        let running = self.ground.running().len();
        let mut steps = vec![Step::Restart, Step::StopThenAdd, Step::AddThenStop, Step::StopWhileAdding];
        if running < NODES_MAX {
            steps.extend(vec![Step::Add; 1 + 2 * self.unreplaced.len()]);
        }
        if running > NODES_MIN {
            steps.push(Step::Stop);
        }
        if kills && self.unreplaced.is_empty() {
            steps.extend([Step::KillThenAdd; 4]);
        }
        steps
    }

    /// Takes a step that may end the node `old`, and may add the machine `new`.
    async fn take(&mut self, step: Step, old: usize, new: Machine) {
        let begun = Instant::now();
        println!("{step:?}: old node-{old} {:?}, new node-{} {new:?}", self.machines[old], self.machines.len());
        match step {
            Step::Add => self.add(new).await,
            Step::Stop => self.stop(old),
            Step::Restart => {
                self.ground.fleet.terminate_together(&[old]);
                self.ground.fleet.start_nodes(&[old]);
                self.ground.fleet.wait_ready(old).await;
            }
            Step::StopThenAdd => {
                self.stop(old);
                self.add(new).await;
            }
            Step::AddThenStop => {
                self.add(new).await;
                self.stop(old);
            }
            Step::StopWhileAdding => {
                self.ground.fleet.process(old).signal(Signal::TERM);
                self.unreplaced.push(self.machines[old]);
                let number = self.launch(new);
                assert_eq!(self.ground.fleet.wait_end(old).code(), Some(0));
                self.wait_ready(number).await;
            }
            Step::KillThenAdd => {
                self.ground.fleet.kill(&[old]);
                self.unreplaced.push(self.machines[old]);
                self.add(new).await;
            }
        }
        println!("  done after {} ms", begun.elapsed().as_millis());
    }

    fn stop(&mut self, old: usize) {
        self.ground.fleet.terminate_together(&[old]);
        self.unreplaced.push(self.machines[old]);
    }

    async fn add(&mut self, new: Machine) {
        let number = self.launch(new);
        self.wait_ready(number).await;
    }

    fn launch(&mut self, new: Machine) -> usize {
        self.machines.push(new);
        self.unreplaced.pop();
        let running = self.ground.running();
        self.ground.fleet.join_with(&running, new.environment())
    }

    /// Waits for a new node. If it has replaced the last missing machine, checks that any node could crash now.
    async fn wait_ready(&self, number: usize) {
        self.ground.fleet.wait_ready(number).await;
        if !self.unreplaced.is_empty() {
            return;
        }
        let (state, voters) = self.ground.direct(number).state_and_voters().await;
        let running: Vec<_> = self.ground.running().into_iter().map(|at| self.ground.id_in(&state, at)).collect();
        let living = voters.iter().filter(|id| running.contains(id)).count();
        assert!(living > voters.len() / 2 + 1, "the voters are {voters:?}, and the running nodes {running:?}");
        for (range, record) in state.ranges.iter().enumerate() {
            let replicas = record.in_sync.iter().filter(|member| running.contains(&member.node)).count();
            assert!(replicas > 1, "range {range} is {record:?}, and the running nodes are {running:?}");
        }
    }

    /// Checks that no item was lost and no read failed. Without kills, no write may have failed either.
    async fn finish(mut self, kills: bool) {
        self.load.requests_of(while_nothing_happens()).await;
        self.load.stop().await;
        self.load.read_back().await;
        let report = self.load.report();
        println!("{report}");
        report.assert_consistent();
        if kills {
            report.assert_no_read_failed()
        } else {
            report.assert_no_request_failed()
        }
        assert!(self.ground.state().await.ranges.iter().all(|record| record.resets == 0));
        assert_eq!(self.ground.fleet.errors(), [""; 0]);
    }
}

#[tokio::test]
async fn every_machine_is_replaced_twice_without_a_failed_request() {
    let machines = ["a", "b", "c"].map(|zone| Machine { zone, weight: 100 });
    let mut orchestrator = Orchestrator::start(machines.to_vec(), 2).await;
    for (old, step) in [[Step::StopThenAdd; 3], [Step::AddThenStop; 3]].concat().into_iter().enumerate() {
        orchestrator.take(step, old, machines[old % 3]).await;
    }
    orchestrator.finish(false).await;
}

/// Even seeds also kill machines.
#[tokio::test]
async fn random_steps_keep_the_majority_and_every_item() {
    for seed in seeds::chosen(3) {
        let (random, kills) = (&mut StdRng::seed_from_u64(seed), seed % 2 == 0);
        let (zones, replicas) = (*ZONES.choose(random).unwrap(), random.random_range(2..=3));
        let machines =
            Vec::from_iter((0..random.random_range(NODES_MIN..=NODES_MAX)).map(|_| Machine::draw(random, zones)));
        println!("RINGHOLD_SEED={seed}: {replicas} replicas on {machines:?}");
        let mut orchestrator = Orchestrator::start(machines, replicas).await;
        for _ in 0..sized(6, 30) {
            let step = *orchestrator.allowed_steps(kills).choose(random).unwrap();
            let running = orchestrator.ground.running();
            let (any, other) = (*running.choose(random).unwrap(), Machine::draw(random, zones));
            let leader = if random.random_bool(0.3) { Some(orchestrator.ground.leader().await) } else { None };
            let old = leader.filter(|leader| running.contains(leader)).unwrap_or(any);
            let new = if random.random_bool(0.6) { orchestrator.machines[old] } else { other };
            orchestrator.take(step, old, new).await;
        }
        orchestrator.finish(kills).await;
    }
}
