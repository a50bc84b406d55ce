//! Grey failures: slow, full and one-way links, stalled disks and slow name servers. The cluster must keep serving.
//!
//! Each fault prints a row of the table in `docs/internals/testing.md`. The bounds are asserted only after a test
//! has printed all of its rows.

mod deaf;
mod disks;
mod flapping;
mod full_links;
mod names;
mod slow;

use std::time::{Duration, Instant};

use ringhold_harness::{
    client::Api,
    disk::Disk,
    oracle::{
        load::Load,
        options::{Mix, Options},
        report::{Report, is_exact},
        stats::Class,
    },
    proxy::rule::{Party, Rule},
};
use serde_json::Value;

use crate::ground::{Ground, Plan, options, sized};

pub(crate) const PLAN: Plan = Plan { nodes: 5, routers: 2, replicas: 2, proxies: true };

/// The interval at which tests poll the nodes' state.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The documented bounds on how long a range may be unavailable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Promise {
    /// The bound for non-strict reads of keys that are not being written.
    at_rest: Duration,
    /// The bound for everything else: writes, strict reads, and reads of keys that are being written.
    others: Duration,
}

/// The bounds for a link that is blocked in one direction, and for a node's crash.
pub(crate) const INTERRUPTED: Promise =
    Promise { at_rest: Duration::from_millis(500), others: Duration::from_millis(3_000) };

/// A cluster under load, with the measurements for each injected fault.
pub(crate) struct Grey {
    pub(crate) ground: Ground,
    /// A load of all kinds of reads and writes.
    pub(crate) load: Load,
    /// A load that reads keys that are never written.
    at_rest: Load,
    begun: Instant,
    /// The numbers of lost keys, stale reads and failed requests when the current fault began.
    before: [u64; 3],
    /// Descriptions of the bounds that were violated.
    broken: Vec<String>,
}

impl Grey {
    pub(crate) async fn start() -> Self {
        Self::on(Ground::start(PLAN).await).await
    }

    /// Like [`Self::start`], with disks that can be made to fail.
    pub(crate) async fn start_on_disks() -> (Self, Vec<Disk>) {
        let mut disks = Vec::new();
        let ground = Ground::start_prepared(PLAN, &["--cache-max-items", "0"], |fleet| {
            disks = Disk::several(fleet.folder(), PLAN.nodes);
            for (member, disk) in fleet.members.iter_mut().zip(&disks) {
                member.environment = disk.environment();
            }
        });
        (Self::on(ground.await).await, disks)
    }

    async fn on(ground: Ground) -> Self {
        // The limit on requests in flight is high, so that stuck requests to one range do not block requests to others.
        let all =
            Options { rate: sized(400, 1_500), registers: sized(4_000, 100_000), outstanding_max: 4_000, ..options() };
        let mix = Mix { reads: 100, counts: 0, races: 0 };
        let still =
            Options { rate: sized(200, 500), registers: 2_000, counters: 0, mix, prefix: "still-", ..all.clone() };
        let (mut load, mut at_rest) = (ground.load(all).await, ground.load(still).await);
        load.start();
        at_rest.start();
        load.requests_of(Duration::from_secs(1)).await;
        println!("| fault | reads of keys at rest | other reads | writes | not answered | lost | stale |");
        Self { ground, load, at_rest, begun: Instant::now(), before: [0; 3], broken: Vec::new() }
    }

    /// Starts the measurements for the next fault.
    pub(crate) fn begin(&mut self) {
        self.load.restart_gaps();
        self.at_rest.restart_gaps();
        self.before = self.wrong();
        self.begun = Instant::now();
    }

    /// Returns how long the current fault has lasted.
    pub(crate) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Waits until the current fault has lasted for `time`.
    pub(crate) async fn lasts(&self, time: Duration) {
        self.load.requests_of(time.saturating_sub(self.elapsed())).await;
    }

    /// Ends the current fault: heals the network, waits for full replication, and prints the fault's measurements as a
    /// table row. They include any outage during recovery. Returns the number of failed requests.
    pub(crate) async fn end(&mut self, fault: &str, promise: Promise) -> u64 {
        self.ground.fleet.network().heal();
        self.ground.wait_full().await;
        self.load.requests_of(Duration::from_secs(1)).await;
        for load in [&self.load, &self.at_rest] {
            load.read_back_through(self.ground.routers()[0]).await;
        }
        let (all, still) = (self.load.report(), self.at_rest.report());
        let at_rest = still.gap(Class::Fresh);
        let reads = all.gap(Class::Fresh).max(all.gap(Class::Strict)).max(still.gap(Class::Strict));
        let writes = all.gap(Class::Write);
        let mut wrong = self.wrong();
        wrong.iter_mut().zip(self.before).for_each(|(now, before)| *now -= before);
        let [lost, stale, unanswered] = wrong;
        let [shown_at_rest, shown_reads, shown_writes] = [at_rest, reads, writes].map(|gap| gap.as_millis());
        println!(
            "| {fault} | {shown_at_rest} ms | {shown_reads} ms | {shown_writes} ms | {unanswered} | {lost} | {stale} |"
        );
        self.expect(at_rest <= bound(promise.at_rest), || format!("{fault}: reads of keys at rest stood {at_rest:?}"));
        self.expect(reads <= bound(promise.others), || format!("{fault}: reads stood {reads:?}"));
        self.expect(writes <= bound(promise.others), || format!("{fault}: writes stood {writes:?}"));
        unanswered
    }

    /// Records a failed expectation without ending the test, so that the remaining faults are still measured and
    /// printed.
    pub(crate) fn expect(&mut self, holds: bool, otherwise: impl FnOnce() -> String) {
        if !holds {
            self.broken.push(otherwise());
        }
    }

    /// Returns the numbers of lost keys, stale reads and failed requests so far.
    fn wrong(&self) -> [u64; 3] {
        let reports = [self.load.report(), self.at_rest.report()];
        [Report::lost, Report::stale, Report::unanswered].map(|count| reports.iter().map(count).sum())
    }

    /// Reads every key back through every router, and asserts that all expectations held.
    pub(crate) async fn finish(mut self) {
        for load in [&mut self.load, &mut self.at_rest] {
            load.stop().await;
            load.read_back().await;
            println!("{}", load.report());
            load.report().assert_consistent();
        }
        let cluster = self.ground.cluster().await.expect("an answer");
        assert_eq!(cluster["ranges"]["resets"], 0, "{cluster}");
        self.load.report().assert_unless_starved(self.broken.is_empty(), &format!("{:#?}", self.broken));
    }

    /// Sets the rules for all of a node's incoming links, and for all of its outgoing links.
    pub(crate) fn set_links(&self, node: usize, to_it: Rule, from_it: Rule) {
        let others = (0..PLAN.nodes).filter(|other| *other != node).map(Party::Node);
        for other in others.chain((0..PLAN.routers).map(Party::Router)) {
            self.ground.fleet.network().set(other, Party::Node(node), to_it);
            self.ground.fleet.network().set(Party::Node(node), other, from_it);
        }
    }

    /// Returns how long after the fault's start a majority of nodes reported a leader other than `former`, or `None` if
    /// that took longer than `time`.
    pub(crate) async fn successor(&self, former: usize, time: Duration) -> Option<Duration> {
        let former = self.ground.id_in(&self.ground.state().await, former).0;
        self.told_by(PLAN.nodes / 2 + 1, time, |node| node["leader"].as_u64().is_some_and(|leader| leader != former))
            .await
    }

    /// Returns how long after the fault's start the `/health` responses of `count` nodes satisfied `is_so`, or `None`
    /// if that took longer than `time`.
    pub(crate) async fn told_by(
        &self,
        count: usize,
        time: Duration,
        is_so: impl Fn(&Value) -> bool,
    ) -> Option<Duration> {
        let members = self.ground.fleet.members.iter();
        let nodes: Vec<Api> = members.map(|member| Api::new(format!("http://{}", member.health))).collect();
        while self.elapsed() < time {
            let mut so = 0;
            for node in &nodes {
                let told = node.try_send(node.request(reqwest::Method::GET, "/health")).await;
                so += usize::from(told.is_ok_and(|told| is_so(&told.json())));
            }
            if so >= count {
                return Some(self.elapsed());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        None
    }
}

/// Returns the longest outage that a test accepts, given the documented bound. A run that is not exact adds a
/// second, because it uses a less optimised build on busy machines. An outage as long as the fault still fails the
/// test.
pub(crate) fn bound(promised: Duration) -> Duration {
    if is_exact() { promised } else { promised + Duration::from_secs(1) }
}

/// Returns the duration of most faults.
pub(crate) fn lasting() -> Duration {
    Duration::from_secs(sized(5, 20))
}

/// Returns a rule that delays one direction by `millis` milliseconds.
pub(crate) fn late(millis: u64) -> Rule {
    Rule::Delay { by: Duration::from_millis(millis), jitter: Duration::ZERO }
}
