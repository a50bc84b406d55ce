//! Generates the manual's page of metrics from the help texts of a cluster that uses every feature with a metric.

use std::collections::BTreeMap;

use reqwest::Method;
use ringhold_harness::{
    client::Api,
    manual::assert_generated,
    process::{self, Process, free_address},
    resp::Client,
    wait,
};
use serde_json::json;

/// The metrics of a node that get their first series some time after its start.
const LATE: [&str; 5] = [
    "ringhold_cluster_member_down",
    "ringhold_cluster_zone_shortfall",
    "ringhold_node_namespace_busy_seconds_total",
    "ringhold_node_operation_duration_seconds",
    "ringhold_peer_round_trip_seconds",
];

/// Returns the row of each metric in a scrape that has a series, by its name.
fn rows(scrape: &str) -> BTreeMap<String, String> {
    let row = |family: &str| {
        let mut lines = family.lines();
        let (name, help) = lines.next()?.split_once(' ')?;
        let kind = lines.next()?.rsplit(' ').next()?;
        let series = lines.find(|line| !line.starts_with('#'))?;
        let pairs = series.split_once('{').map_or("", |(_, pairs)| pairs).split("\",");
        let labels: Vec<_> = pairs.filter_map(|pair| Some(format!("`{}`", pair.split_once('=')?.0))).collect();
        let name = if kind == "counter" { format!("{name}_total") } else { name.to_owned() };
        let row = format!("| `{name}` | {kind} | {} | {help} |\n", labels.join(", "));
        Some((name, row))
    };
    scrape.split("# HELP ").skip(1).filter_map(row).collect()
}

#[tokio::test]
async fn the_manual_describes_every_metric() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let secret = process::command(folder.path(), &["certs", "secret"]).output().expect("the binary runs").stdout;
    let secret = String::from_utf8(secret).expect("a secret is text");
    // The metrics of write-behind need a shared backend, which does not have to run.
    let [first, first_health, second, second_health, rest, redis, backend] = std::array::from_fn(|_| free_address());
    let start = |name: &str, line: String| {
        let environment = [("RINGHOLD_CLUSTER_SECRET", secret.trim()), ("RINGHOLD_WORKERS", "1")];
        Process::start_with(name, folder.path(), &line.split(' ').collect::<Vec<_>>(), &environment)
    };
    let _nodes = [("a", first, first_health), ("b", second, second_health)].map(|(zone, rpc, health)| {
        let place = format!("--zone {zone} --data {zone} --listen {rpc} --health-listen {health}");
        start(zone, format!("node {place} --seeds {first},{second} --ranges 8 --redis-url redis://{backend}"))
    });
    let _router =
        start("router", format!("router --nodes {first} --port {} --redis-port {}", rest.port(), redis.port()));
    let (api, node) = (Api::new(format!("http://{rest}")), Api::new(format!("http://{first_health}")));
    let is_ready =
        async || api.try_send(api.request(Method::GET, "/readyz")).await.is_ok_and(|ready| ready.status == 200);
    wait::until("the router to be ready", async || is_ready().await.then_some(())).await;
    assert_eq!(Client::connect(redis).await.call("PING").await, "PONG");

    let [mut of_routers, mut of_nodes] = wait::slowly_until("every metric to have a series", async || {
        for (key, namespace) in (0..16).zip(["default", "other"].into_iter().cycle()) {
            api.in_namespace(namespace).set(&format!("k{key}"), json!(1)).await;
        }
        let both = [rows(&api.get("/metrics").await.text), rows(&node.get("/metrics").await.text)];
        (LATE.iter().all(|name| both[1].contains_key(*name)) && both[0].contains_key(LATE[4])).then_some(both)
    })
    .await;
    let of_both: BTreeMap<_, _> = of_routers.extract_if(.., |name, _| of_nodes.remove(name).is_some()).collect();
    let mut page = String::new();
    for (title, rows) in [("routers", of_routers), ("nodes", of_nodes), ("nodes and routers", of_both)] {
        page +=
            &format!("\n## Metrics of {title}\n\n| metric | type | labels | meaning |\n| --- | --- | --- | --- |\n");
        page.extend(rows.into_values());
    }
    assert_generated("docs/reference/metrics.md", &page);
}
