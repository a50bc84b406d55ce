//! A router's second port, on which probes get through while clients fill the first one.

use std::time::Duration;

use ringhold_harness::{client::Api, fleet::Fleet, process::free_address, resp::Client, wait};
use rustix::process::Signal;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

/// The time after which a connection attempt on the loopback interface has been dropped. It is repeated after a second.
const DROPPED_AFTER: Duration = Duration::from_millis(900);

#[tokio::test]
async fn a_probe_connects_while_the_clients_listen_queue_is_full() {
    let (mut fleet, probes) = (Fleet::prepare(1), free_address());
    fleet.start_nodes(&[0]);
    fleet.start_router_with(&["--workers", "1", "--probe-port", &probes.port().to_string()], &[]).await;
    let router = &fleet.routers()[0];
    router.process.stall();
    let mut clients = Vec::new();
    while let Ok(Ok(client)) = timeout(DROPPED_AFTER, TcpStream::connect(router.address())).await {
        clients.push(client);
    }

    let mut probe = timeout(wait::TIMEOUT, TcpStream::connect(probes)).await.expect("the queue has room").unwrap();
    probe.write_all(b"GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await.unwrap();
    router.process.signal(Signal::CONT);
    let mut response = String::new();
    timeout(wait::TIMEOUT, probe.read_to_string(&mut response)).await.unwrap().unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

#[tokio::test]
async fn a_probe_is_served_while_subscribers_have_all_connection_slots() {
    let (mut fleet, probes) = (Fleet::prepare(1), free_address());
    fleet.start_nodes(&[0]);
    let flags = ["--workers", "1", "--redis-port", "0", "--probe-port", &probes.port().to_string()];
    fleet.start_router_with(&flags, &[("RINGHOLD_MAX_CONNECTIONS", "4")]).await;
    fleet.wait_healthy().await;
    let mut subscribers = Vec::new();
    for _ in 0..4 {
        let mut subscriber = Client::connect(fleet.routers()[0].redis()).await;
        assert!(subscriber.call("SUBSCRIBE news").await.contains("subscribe"));
        subscribers.push(subscriber);
    }
    let probe = timeout(wait::TIMEOUT, Api::new(format!("http://{probes}")).get("/livez")).await;
    assert_eq!(probe.expect("the probe is served").status, 200);
}
