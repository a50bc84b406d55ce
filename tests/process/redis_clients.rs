//! Runs real Redis clients from PyPI, frameworks that use them, and Symfony against three nodes. The scripts are in
//! `tests/clients`.

use std::{
    io::{BufRead, BufReader},
    net::SocketAddr,
    path::Path,
    process::{Child, Command, Stdio},
};

use ringhold_harness::{
    cluster::{Cluster, Options},
    fleet::Fleet,
    process::free_address,
    wait,
};
use serde_json::json;

use crate::outside::Killed;

/// How long the clients run while nodes are killed, in seconds.
const SECONDS: &str = "20";

/// Starts the nodes and two routers, and returns the addresses of the routers' Redis ports.
async fn serve(fleet: &mut Fleet) -> Vec<SocketAddr> {
    fleet.start_nodes(&[0, 1, 2]);
    let mut addresses = Vec::new();
    for _ in 0..2 {
        let address = free_address();
        fleet.add_router(&["--host", "127.0.0.1", "--redis-port", &address.port().to_string()], &[]).await;
        addresses.push(address);
    }
    fleet.wait_healthy().await;
    addresses
}

/// Starts a script from `tests/clients`. `RINGHOLD_PYTHON` can name a Python that has the packages in
/// `.ci/requirements.txt`.
fn python(program: &str, arguments: &[String], output: Stdio) -> Child {
    let python = std::env::var("RINGHOLD_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients").join(program);
    let mut command = Command::new(python);
    command.arg(program).args(arguments).stdout(output);
    command.spawn().expect("Python is installed")
}

#[tokio::test]
#[ignore = "needs Python packages: see .ci/run"]
async fn redis_frameworks_work_as_with_redis() {
    let mut fleet = Fleet::prepare(3);
    let address = serve(&mut fleet).await[0];
    let arguments = [address.ip().to_string(), address.port().to_string()];
    let mut clients = Killed(python("frameworks.py", &arguments, Stdio::inherit()));
    let status = clients.0.wait().expect("the clients end");
    assert!(status.success(), "a client got another answer than from Redis");
}

#[tokio::test]
#[ignore = "needs PHP, phpredis and Symfony's cache: see .ci/setup"]
async fn symfony_serves_no_invalidated_item_from_a_cache_that_evicts() {
    let cluster = Cluster::start_with(Options::default()).await;
    cluster.settled().await;
    let api = cluster.api();
    api.patch("/api/cache/config", &json!({"max_items": 1_000})).await.ok();
    let quota = json!({"max_items": 400, "reserved_items": 400, "max_memory": 1 << 20, "reserved_memory": 1 << 20});
    api.send(api.request(reqwest::Method::PUT, "/api/namespaces/db1/quota").json(&quota)).await.ok();
    let (program, address) =
        (concat!(env!("CARGO_MANIFEST_DIR"), "/tests/clients/symfony.php"), cluster.redis_addresses()[0]);
    let mut command = Command::new("php");
    command.arg(program).args([address.ip().to_string(), address.port().to_string()]);
    let mut php = Killed(command.spawn().expect("PHP is installed"));
    let status = wait::until("PHP to end", || std::future::ready(php.0.try_wait().expect("a status"))).await;
    assert!(status.success(), "see above which claim does not hold");
}

#[tokio::test]
#[ignore = "needs Python packages: see .ci/run"]
async fn redis_clients_lose_nothing_when_nodes_die() {
    let mut fleet = Fleet::prepare(3);
    let addresses = serve(&mut fleet).await;
    let arguments = [SECONDS.to_owned()].into_iter().chain(addresses.iter().map(ToString::to_string));
    let mut clients = Killed(python("faults.py", &arguments.collect::<Vec<_>>(), Stdio::piped()));
    let mut told = BufReader::new(clients.0.stdout.take().expect("it is piped")).lines().map_while(Result::ok);
    assert_eq!(told.next().as_deref(), Some("running"));
    for _ in 0..2 {
        let leader = fleet.leader().await;
        fleet.kill(&[leader]);
        fleet.start_nodes(&[leader]);
        fleet.wait_refilled(leader).await;
    }
    told.for_each(|line| println!("{line}"));
    let status = clients.0.wait().expect("the clients end");
    assert!(status.success(), "see above what was lost, counted twice or locked twice");
}
