//! A router in a memory cgroup of the Helm chart's size must stay below the cgroup's limit.

use std::net::SocketAddr;

use futures_util::future::join_all;
use reqwest::Method;
use ringhold_harness::{fleet::Fleet, resp::Client, wait};
use rustix::process::Signal;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::{
    cgroup::Cgroup,
    churn::{mib, resident},
};

pub(crate) const LIMIT: u64 = 256 << 20;
const VALUE_BYTES: usize = 5_000_000;

/// Starts a node, and a router in `cgroup` that derives its budget from it.
async fn start(cgroup: &Cgroup) -> Fleet {
    let mut fleet = Fleet::prepare(1).with_flags(&["--cache-max-memory", "0"]);
    fleet.start_nodes(&[0]);
    fleet.binary = cgroup.program(fleet.folder());
    fleet.start_router_with(&["--cache-max-value-size", "8000000"], &[]).await;
    fleet.wait_healthy().await;
    fleet
}

fn assert_inside(cgroup: &Cgroup, fleet: &Fleet) {
    assert_eq!(cgroup.kills(), 0, "killed for want of memory");
    println!("peak {} MiB, {} MiB resident", mib(cgroup.peak()), mib(resident(&fleet.routers()[0].process)));
}

async fn send(address: SocketAddr, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.expect("the router listens");
    stream.write_all(request.as_bytes()).await.expect("the request fits into the socket");
    stream
}

async fn status(stream: &mut TcpStream) -> u16 {
    let mut line = [0; 12];
    timeout(wait::TIMEOUT, stream.read_exact(&mut line)).await.expect("a response in time").expect("a response");
    String::from_utf8_lossy(&line[9..]).parse().expect("a status")
}

#[tokio::test]
#[ignore = "makes a memory cgroup, which only root may"]
async fn a_router_carries_transfers_that_are_larger_than_its_cgroup() {
    let cgroup = Cgroup::make("ringhold-router-transfers", LIMIT).expect("a memory cgroup can be made");
    let fleet = start(&cgroup).await;
    let (api, value) = (fleet.api(), bytes::Bytes::from(vec![b'v'; VALUE_BYTES]));
    let call = async |method: Method, n: usize| {
        let body = if method == Method::PUT { value.clone() } else { bytes::Bytes::new() };
        let request = api.request(method, &format!("/api/cache/raw/default/k{}", n % 8)).body(body);
        let response = request.send().await.expect("a response");
        (response.status().as_u16(), response.bytes().await.expect("a body").len())
    };

    assert_eq!(join_all((0..64).map(|n| call(Method::PUT, n))).await, [(204, 0); 64]);
    assert_eq!(join_all((0..64).map(|n| call(Method::GET, n))).await, [(200, VALUE_BYTES); 64]);
    assert_inside(&cgroup, &fleet);
}

#[tokio::test]
#[ignore = "makes a memory cgroup, which only root may"]
async fn transactions_that_do_not_fit_together_take_turns() {
    let cgroup = Cgroup::make("ringhold-router-turns", LIMIT).expect("a memory cgroup can be made");
    let mut fleet = Fleet::prepare(1).with_flags(&["--cache-max-items", "0"]);
    fleet.start_nodes(&[0]);
    fleet.binary = cgroup.program(fleet.folder());
    fleet.start_router_with(&["--redis-port", "0"], &[("CACHE_REQUEST_TIMEOUT_MS", "30000")]).await;
    fleet.wait_healthy().await;
    let pipelines = async |client: usize| {
        let mut redis = Client::connect(fleet.routers()[0].redis()).await;
        let pairs = || (0..1_000).map(|key| format!("{client}:{key} v"));
        let sets: String = pairs().map(|pair| format!("SET {pair}\n")).collect();
        let executed = redis.pipeline(&format!("MULTI\n{sets}EXEC")).await.pop().unwrap();
        [executed, redis.call(&format!("MSET {}", pairs().collect::<Vec<_>>().join(" "))).await]
    };
    let replies = join_all((0..100).map(pipelines)).await.concat();
    assert_eq!(replies.iter().find(|reply| reply.starts_with("-OOM")), None);
    assert_inside(&cgroup, &fleet);
}

#[tokio::test]
#[ignore = "makes a memory cgroup, which only root may"]
async fn batches_that_wait_for_one_node_do_not_keep_the_values_of_the_others() {
    let cgroup = Cgroup::make("ringhold-router-partial", LIMIT).expect("a memory cgroup can be made");
    let mut fleet = Fleet::prepare(3);
    fleet.start_nodes(&[0, 1, 2]);
    fleet.binary = cgroup.program(fleet.folder());
    fleet.start_router().await;
    fleet.wait_settled().await;
    let keys = fleet.keys_by_owner(2).await.concat();
    for key in &keys {
        fleet.api().set(key, json!("v".repeat(500_000))).await;
    }
    // Strict reads wait for the stalled primary, instead of asking a replica.
    let (address, body) = (fleet.routers()[0].address(), json!(keys).to_string());
    let request = format!(
        "POST /api/cache/get-batch?consistency=strict HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );

    let follower = (fleet.leader().await + 1) % 3;
    fleet.process(follower).stall();
    let statuses = join_all((0..300).map(async |_| status(&mut send(address, &request).await).await)).await;
    fleet.process(follower).signal(Signal::CONT);

    assert!(statuses.iter().all(|status| [200, 503].contains(status)), "{statuses:?}");
    assert_inside(&cgroup, &fleet);
}

#[tokio::test]
#[ignore = "makes a memory cgroup, which only root may"]
async fn a_router_stays_inside_its_cgroup_while_requests_pile_up() {
    let cgroup = Cgroup::make("ringhold-router-backlog", LIMIT).expect("a memory cgroup can be made");
    let fleet = start(&cgroup).await;
    let (api, address) = (fleet.api(), fleet.routers()[0].address());
    api.set("first", json!(1)).await;
    let item = |n| json!({"key": format!("k{n}"), "value": "v".repeat(4_000)});
    let body = json!((0..10).map(item).collect::<Vec<_>>()).to_string();
    let request = format!(
        "POST /api/cache/set-batch HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );

    // With their frames, the bodies need more than the whole cgroup.
    fleet.process(0).stall();
    let mut clients = Vec::new();
    for _ in 0..4_000 {
        clients.push(send(address, &request).await);
    }
    let statuses = join_all(clients.iter_mut().map(status)).await;
    fleet.process(0).signal(Signal::CONT);

    assert!(statuses.iter().all(|status| [200, 503].contains(status)), "{statuses:?}");
    assert_inside(&cgroup, &fleet);
    drop(clients);
    fleet.wait_healthy().await;
    api.set("last", json!("v".repeat(VALUE_BYTES))).await;
}
