//! A real Prometheus scrapes a cluster: every dashboard query returns data, and every alert fires on its fault.

use std::{
    cell::Cell,
    collections::BTreeSet,
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use ringhold_harness::{client::Api, fleet::Fleet, process::free_address, server::Server, volume::Volume, wait};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::{
    members::{certs, set, shows},
    outside::{Killed, memcached},
    renewals::renew_with_nearly_expired,
};

/// The names of the alerts in `deploy/prometheus/alerts.yml`.
const NODE_DOWN: &str = "RingholdNodeDown";
const ROUTER_DOWN: &str = "RingholdRouterDown";
const NO_LEADER: &str = "RingholdNoLeader";
const UNDER_REPLICATED: &str = "RingholdRangesUnderReplicated";
const RANGES_LOST: &str = "RingholdRangesLost";
const BACKEND_DOWN: &str = "RingholdBackendDown";
const REFUSES_WRITES: &str = "RingholdBackendRefusesWrites";
const BEHIND: &str = "RingholdWriteBehindLag";
const CERTIFICATE: &str = "RingholdCertificateEnds";
const MEMORY: &str = "RingholdMemoryNearLimit";
const DISK: &str = "RingholdDiskNearlyFull";
const OVERLOADED: &str = "RingholdOverloaded";
const FAILING: &str = "RingholdRequestsFail";
const COMMANDS_FAIL: &str = "RingholdRedisCommandsFail";

fn deploy(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy").join(path)
}

#[test]
#[ignore = "needs prometheus: cargo test-slow --test process -- --include-ignored watching"]
fn prometheus_takes_the_configuration_and_the_rules() {
    for (what, file) in [("config", "prometheus/prometheus.yml"), ("rules", "prometheus/alerts.yml")] {
        let output = Command::new("promtool").args(["check", what]).arg(deploy(file)).output();
        let output = output.expect("promtool is installed (Debian: prometheus)");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

#[test]
#[ignore = "needs prometheus: cargo test-slow --test process -- --include-ignored watching"]
fn one_fault_raises_one_alert_that_names_it() {
    let cases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/process/alert_cases.yml");
    let output = Command::new("promtool").args(["test", "rules"]).arg(cases).output();
    let output = output.expect("promtool is installed (Debian: prometheus)");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

#[tokio::test]
#[ignore = "needs prometheus: cargo test-slow --test process -- --include-ignored watching"]
async fn every_panel_has_data_and_every_alert_fires_on_its_fault() {
    let (memcached, url) = memcached();
    let store = Server::redis().await;
    let redis_url = format!("redis://{}", store.address);
    let flags = ["--ranges", "16", "--cache-default-ttl", "0", "--memcached-url", &url, "--redis-url", &redis_url];
    let mut fleet = Fleet::prepare(3).with_flags(&flags);
    certs(fleet.folder(), &["init", "127.0.0.1"]);
    (0..3).for_each(|number| set(&mut fleet, number, &shows("127.0.0.1")));
    let volume = Volume::mount(&fleet.members[0].data, 64);
    fleet.start_nodes(&[0, 1, 2]);
    let of_routers = shows("router");
    let of_routers: Vec<_> = of_routers.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let redis = [free_address(), free_address()];
    for port in redis.map(|address| address.port().to_string()) {
        // The short timeout makes requests that cannot be served fail soon enough for the alerts.
        let flags = ["--cache-request-timeout-ms", "500", "--redis-port", &port, "--router-memory", "12MiB"];
        fleet.add_router(&flags, &of_routers).await;
    }
    fleet.wait_healthy().await;
    let prometheus = Prometheus::start(&fleet);
    let api = fleet.api_of(1);
    let traffic = Traffic { api: api.clone(), redis: redis[1], count: Cell::new(0) };

    for query in queries() {
        prometheus.wait_for(&traffic, &query, |found| !found.is_empty()).await;
    }
    // This alert fires until Prometheus has scraped the leader for the first time.
    prometheus.wait_for(&traffic, r#"ALERTS{alertname="RingholdNoLeader"}"#, <[Value]>::is_empty).await;
    assert_eq!(prometheus.firing().await, BTreeSet::new());

    // A fresh certificate for seven days causes no alert, but one that has seven of its 90 days left does.
    certs(fleet.folder(), &["renew", "--days", "7"]);
    let short = "ringhold_certificate_lifetime_seconds < 8 * 86400";
    prometheus.wait_for(&traffic, short, |found| found.len() == 5).await;
    renew_with_nearly_expired(fleet.folder());
    prometheus.wait_for_alert(&traffic, CERTIFICATE).await;
    let of_short = format!(r#"ALERTS{{alertname="{CERTIFICATE}"}} and on (instance) {short}"#);
    prometheus.wait_for(&traffic, &of_short, <[Value]>::is_empty).await;

    fleet.router().process.kill();
    prometheus.wait_for_alert(&traffic, ROUTER_DOWN).await;

    tokio::select! {
        () = send_oversized_bodies(&api) => {}
        () = prometheus.wait_for_alert(&traffic, OVERLOADED) => {}
    }

    store.ask("CONFIG SET maxmemory 1\r\n");
    prometheus.wait_for_alert(&traffic, REFUSES_WRITES).await;

    let outside = json!({"key": "outside", "value": 1, "backend": "memcached"});
    api.post("/api/cache/set", &outside).await.ok();
    drop(memcached);
    let behind = json!({"key": "behind", "value": 1, "backend": "memcached", "strategy": "write_behind"});
    api.post("/api/cache/set", &behind).await.ok();
    for _ in 0..5 {
        assert_eq!(api.post("/api/cache/set", &outside).await.status, 503);
    }
    prometheus.wait_for_alert(&traffic, BACKEND_DOWN).await;
    prometheus.wait_for_alert(&traffic, BEHIND).await;

    // Set a memory limit that the items exceed, so that every node fills up to it.
    api.patch("/api/cache/config", &json!({"max_memory": 1 << 20})).await.ok();
    for n in 0..1_500 {
        api.set(&format!("large-{n}"), "x".repeat(2_000).into()).await;
    }
    prometheus.wait_for_alert(&traffic, MEMORY).await;
    api.patch("/api/cache/config", &json!({"max_memory": 1 << 30})).await.ok();

    volume.fill();
    prometheus.wait_for_alert(&traffic, DISK).await;
    volume.free();

    // A short timeout resets the ranges of killed nodes soon enough for the test to see it.
    api.patch("/api/cluster/settings", &json!({"reset_after_s": 1})).await.ok();
    fleet.kill(&[1]);
    prometheus.wait_for_alert(&traffic, NODE_DOWN).await;
    prometheus.wait_for_alert(&traffic, UNDER_REPLICATED).await;
    fleet.kill(&[2]);
    prometheus.wait_for_alert(&traffic, NO_LEADER).await;
    prometheus.wait_for_alert(&traffic, FAILING).await;
    prometheus.wait_for_alert(&traffic, COMMANDS_FAIL).await;
    fleet.start_nodes(&[1, 2]);
    prometheus.wait_for_alert(&traffic, RANGES_LOST).await;
    assert_eq!(prometheus.seen().await, alerts(), "every alert of the file was seen");

    let node = fleet.members[0].health;
    assert_eq!(prometheus.fallen("ringhold_", node).await, BTreeSet::new(), "this node has run all the time");
    // A node that restarts without its peers has an incomplete view of the cluster. Its `ringhold_cluster_*` counters
    // must still not decrease.
    fleet.kill(&[0, 1, 2]);
    fleet.start_nodes(&[0]);
    let is_alone = format!(r#"ringhold_node_ready{{instance="{node}"}} == 0"#);
    prometheus.wait_for(&traffic, &is_alone, |found| !found.is_empty()).await;
    fleet.start_nodes(&[1, 2]);
    prometheus.wait_for(&traffic, "ringhold_node_ready == 1", |found| found.len() == 3).await;
    prometheus.wait_for(&traffic, "ringhold_cluster_range_resets_total", |found| found.len() == 3).await;
    assert_eq!(prometheus.fallen("ringhold_cluster_", node).await, BTreeSet::new(), "its totals are the cluster's");
}

/// Keeps sending bodies for which the router has no memory. It may close a connection before its body is complete.
async fn send_oversized_bodies(api: &Api) {
    loop {
        let request = api.request(reqwest::Method::POST, "/api/cache/set-batch");
        let _ = api.try_send(request.header("content-type", "application/json").body(vec![b' '; 7 << 20])).await;
    }
}

/// Requests of all kinds, which are sent while the test waits for Prometheus.
struct Traffic {
    api: Api,
    redis: SocketAddr,
    count: Cell<u32>,
}

impl Traffic {
    async fn some(&self) {
        let n = self.count.get();
        self.count.set(n + 1);
        let body = json!({"key": format!("key-{n}"), "value": n});
        let requests = [
            self.api.request(reqwest::Method::POST, "/api/cache/set").json(&body),
            self.api.request(reqwest::Method::GET, &format!("/api/cache/get/key-{n}")),
            self.api.request(reqwest::Method::GET, "/api/cache/get/nothing"),
            self.api.request(reqwest::Method::DELETE, &format!("/api/cache/delete/key-{n}")),
        ];
        for request in requests {
            // Failures are ignored, because some alerts need them.
            let _ = self.api.try_send(request).await;
        }
        let _ = self.commands().await;
    }

    /// Sends some Redis commands, one of which is invalid.
    async fn commands(&self) -> io::Result<()> {
        let mut redis = TcpStream::connect(self.redis).await?;
        redis.write_all(["GET key\r\n".repeat(20).as_str(), "GET\r\nQUIT\r\n"].concat().as_bytes()).await?;
        redis.read_to_end(&mut Vec::new()).await.map(drop)
    }
}

/// Returns the queries of all dashboard panels.
fn queries() -> Vec<String> {
    let mut queries = Vec::new();
    for name in ["ringhold.json", "ringhold-nodes.json"] {
        let text = std::fs::read_to_string(deploy("grafana/dashboards").join(name)).expect("the dashboard is there");
        let dashboard: Value = serde_json::from_str(&text).expect("it is JSON");
        for panel in dashboard["panels"].as_array().expect("it has panels") {
            for target in panel["targets"].as_array().map_or(&[][..], Vec::as_slice) {
                queries.push(target["expr"].as_str().expect("a query").replace("$__rate_interval", "30s"));
            }
        }
    }
    assert!(queries.len() > 40, "{queries:?}");
    queries
}

/// Returns the names of the alerts in the rules file.
fn alerts() -> BTreeSet<String> {
    let rules = std::fs::read_to_string(deploy("prometheus/alerts.yml")).expect("the rules are there");
    rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).map(str::to_owned).collect()
}

/// A Prometheus server that scrapes every second and evaluates the alert rules with their `for` delays cut to 1 s. No
/// alert silences another, because the test lets its faults pile up.
struct Prometheus {
    _process: Killed,
    api: Api,
}

impl Prometheus {
    fn start(fleet: &Fleet) -> Self {
        let folder = fleet.folder().join("prometheus");
        std::fs::create_dir_all(&folder).expect("the folder can be made");
        let rules = std::fs::read_to_string(deploy("prometheus/alerts.yml")).expect("the rules are there");
        let impatient =
            |line: &str| if line.trim().starts_with("for: ") { "        for: 1s".into() } else { line.to_owned() };
        let rules = rules.lines().filter(|line| !line.contains("ALERTS")).map(impatient).collect::<Vec<_>>().join("\n");
        std::fs::write(folder.join("alerts.yml"), rules).expect("the file can be written");
        let nodes: Vec<_> = fleet.members.iter().map(|member| member.health.to_string()).collect();
        let routers: Vec<_> = fleet.routers().iter().map(|router| router.address().to_string()).collect();
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yml"],
            "scrape_configs": [
                {"job_name": "ringhold-node", "static_configs": [{"targets": nodes}]},
                {"job_name": "ringhold-router", "static_configs": [{"targets": routers}]},
            ],
        });
        // Prometheus expects YAML, but JSON is valid YAML and can be written as it is.
        std::fs::write(folder.join("prometheus.yml"), config.to_string()).expect("the file can be written");
        let address = free_address();
        let log = std::fs::File::create(folder.join("log")).expect("the file can be made");
        let child = Command::new("prometheus")
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
            .arg(format!("--web.listen-address={address}"))
            .current_dir(&folder)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("prometheus is installed (Debian: prometheus)");
        Self { _process: Killed(child), api: Api::new(format!("http://{address}")) }
    }

    /// Returns the current results of a query, without NaN values. Returns nothing while Prometheus does not respond.
    async fn ask(&self, query: &str) -> Vec<Value> {
        let request = self.api.request(reqwest::Method::GET, "/api/v1/query").query(&[("query", query)]);
        let Ok(response) = self.api.try_send(request).await else { return Vec::new() };
        if response.status != 200 {
            return Vec::new();
        }
        let results = response.json()["data"]["result"].as_array().cloned().unwrap_or_default();
        results.into_iter().filter(|result| result["value"][1] != "NaN").collect()
    }

    async fn wait_for(&self, traffic: &Traffic, query: &str, is_so: impl Fn(&[Value]) -> bool) {
        wait::until(&format!("{query} to give data"), async || {
            traffic.some().await;
            is_so(&self.ask(query).await).then_some(())
        })
        .await;
    }

    async fn wait_for_alert(&self, traffic: &Traffic, name: &str) {
        let query = format!(r#"ALERTS{{alertname="{name}", alertstate="firing"}}"#);
        self.wait_for(traffic, &query, |found| !found.is_empty()).await;
    }

    /// Returns the counters of `instance` that have ever decreased, among those whose names begin with `start`.
    async fn fallen(&self, start: &str, instance: SocketAddr) -> BTreeSet<String> {
        let known = self.api.get("/api/v1/label/__name__/values").await.ok();
        let known = known["data"].as_array().expect("a list of names").iter().filter_map(Value::as_str);
        let is_counter = |name: &&str| ["_total", "_bucket", "_count", "_sum"].iter().any(|end| name.ends_with(end));
        let (mut fallen, mut series) = (BTreeSet::new(), 0);
        for name in known.filter(|name| name.starts_with(start)).filter(is_counter) {
            let found = self.ask(&format!(r#"resets({name}{{instance="{instance}"}}[1h])"#)).await;
            series += found.len();
            if found.iter().any(|one| one["value"][1] != "0") {
                fallen.insert(name.to_owned());
            }
        }
        assert!(series > 0, "{instance} has counters");
        fallen
    }

    async fn firing(&self) -> BTreeSet<String> {
        names(&self.ask(r#"ALERTS{alertstate="firing"}"#).await)
    }

    /// Returns the alerts that have fired at any time.
    async fn seen(&self) -> BTreeSet<String> {
        names(&self.ask(r#"count_over_time(ALERTS{alertstate="firing"}[1h])"#).await)
    }
}

fn names(found: &[Value]) -> BTreeSet<String> {
    found.iter().filter_map(|result| Some(result["metric"]["alertname"].as_str()?.to_owned())).collect()
}
