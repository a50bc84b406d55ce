//! Tests `write_behind` with real crashes: writes that the backend lacks survive in the memory and journals of the
//! remaining nodes.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    time::Instant,
};

use ringhold_harness::{client::Api, fleet::Fleet, process::stall, wait};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::outside::{Killed, memcached};

/// Returns the number of items that are waiting to be flushed when nodes are killed.
fn many() -> usize {
    if std::env::var_os("RINGHOLD_LONG").is_some() { 50_000 } else { 3_000 }
}

/// Starts three nodes that write behind to the memcached at `url`.
async fn start(url: &str, flags: &[&str]) -> Fleet {
    let strategy = ["--cache-strategy", "write_behind", "--cache-write-store", "memcached", "--memcached-url", url];
    let limits = ["--cache-max-items", "0", "--cache-max-memory", "0", "--ranges", "64"];
    let mut fleet = Fleet::prepare(3).with_flags(&[&strategy[..], &limits, flags].concat());
    fleet.start_nodes(&[0, 1, 2]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    fleet.wait_settled().await;
    fleet
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn pending_writes_reach_the_backend_after_a_warm_restart() {
    let (memcached, url) = memcached();
    let mut fleet = start(&url, &["--persist", "true"]).await;
    let api = fleet.api();
    stall(&memcached.0, "memcached");
    let written = write(&api, "saved").await;

    fleet.terminate_together(&[0, 1, 2]);
    resume(&memcached);
    fleet.start_nodes(&[0, 1, 2]);
    fleet.wait_healthy().await;

    has_all(&api, &url, &written, "after a warm restart").await;
    assert_eq!(api.value("k7").await.as_ref(), written.get("k7"));
    assert_eq!(fleet.cluster().await["ranges"]["resets"], 0);
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn a_backend_gets_the_last_value_of_every_key_though_nodes_are_killed_before() {
    let (memcached, url) = memcached();
    let mut fleet = start(&url, &[]).await;
    let api = fleet.api();

    stall(&memcached.0, "memcached");
    let written = write(&api, "first").await;
    let victim = (fleet.leader().await + 1) % 3;
    fleet.kill(&[victim]);
    resume(&memcached);
    has_all(&api, &url, &written, "after a node was killed").await;
    fleet.start_nodes(&[victim]);
    fleet.wait_ready(victim).await;
    fleet.wait_settled().await;

    stall(&memcached.0, "memcached");
    let written = write(&api, "second").await;
    fleet.kill(&[0, 1, 2]);
    resume(&memcached);
    fleet.start_nodes(&[0, 1, 2]);
    fleet.wait_healthy().await;
    has_all(&api, &url, &written, "after all nodes were killed").await;
    assert_eq!(fleet.errors(), [""; 0]);
}

fn resume(server: &Killed) {
    kill_process(Pid::from_child(&server.0), Signal::CONT).expect("it runs");
}

/// Writes every key twice. Returns the last acknowledged value of each key.
async fn write(api: &Api, word: &str) -> BTreeMap<String, Value> {
    let (mut written, begin) = (BTreeMap::new(), Instant::now());
    for round in 0..2 {
        for first in (0..many()).step_by(1_000) {
            let item = |n: usize| (format!("k{n}"), json!(format!("{word} {round} {n}")));
            let items: BTreeMap<String, Value> = (first..first + 1_000).map(item).collect();
            let body: Vec<Value> = items.iter().map(|(key, value)| json!({"key": key, "value": value})).collect();
            let stored = api.post("/api/cache/set-batch", &json!(body)).await.ok();
            assert_eq!(stored["successful_count"], body.len(), "{stored}");
            written.extend(items);
        }
    }
    let status = api.get("/api/cache/write-behind").await.ok();
    assert_eq!(status["waiting_items"], written.len(), "{status}");
    println!("{} keys written twice in {:?}, and the backend has none", written.len(), begin.elapsed());
    written
}

/// Waits until all pending writes are flushed, and then checks every value directly on the memcached server.
async fn has_all(api: &Api, url: &str, written: &BTreeMap<String, Value>, when: &str) {
    let begin = Instant::now();
    wait::until("the backend to have all", async || {
        let response = api.get("/api/cache/write-behind").await;
        let status = (response.status == 200).then(|| response.json())?;
        // Check the coverage of ranges, not of nodes: a killed node is missing, but is no longer the primary of any
        // range.
        let is_told = status["coverage"]["ranges"] == status["coverage"]["ranges_total"];
        (is_told && status["waiting_items"] == 0).then_some(())
    })
    .await;
    println!("{when}: the backend has all after {:?}", begin.elapsed());
    let address = url.trim_start_matches("memcached://");
    let mut server = BufReader::new(TcpStream::connect(address).expect("it serves"));
    for (key, value) in written {
        // Send the command in a single write, so that Nagle's algorithm does not delay it.
        let question = format!("get ringhold:default@memory:{key}\r\n");
        server.get_mut().write_all(question.as_bytes()).expect("it listens");
        let mut head = String::new();
        server.read_line(&mut head).expect("it answers");
        let bytes = head.trim_end().rsplit(' ').next().and_then(|bytes| bytes.parse().ok());
        let mut body = vec![0; bytes.unwrap_or_else(|| panic!("{key} is not there {when}: {head}"))];
        server.read_exact(&mut body).expect("it answers");
        let row: Value = serde_json::from_slice(&body).expect("a row");
        assert_eq!(&row["value"], value, "{key} {when}");
        for _ in 0..2 {
            server.read_line(&mut head).expect("it answers");
        }
    }
}
