//! Connections to the internal RPC port from clients that are not part of the cluster.

use std::{
    io::{ErrorKind, Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use rand::{Rng, SeedableRng, rngs::StdRng};
use ringhold_harness::fleet::Fleet;
use serde_json::json;

#[tokio::test]
async fn strange_bytes_on_the_internal_port_do_no_harm() {
    let mut fleet = Fleet::start().await;
    let api = fleet.api();
    api.set("kept", json!("value")).await;
    let addresses: Vec<SocketAddr> = fleet.members.iter().map(|member| member.rpc).collect();

    let mut noise = vec![0; 100_000];
    StdRng::seed_from_u64(7).fill_bytes(&mut noise);
    let strange: Vec<Vec<u8>> = vec![
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".to_vec(),
        vec![0; 64],
        vec![0xff; 64],
        // Three frames: one that announces four gigabytes, an empty one, and one that is never completed.
        [&u32::MAX.to_be_bytes()[..], &[1; 200]].concat(),
        0_u32.to_be_bytes().to_vec(),
        [&4_000_000_u32.to_be_bytes()[..], &[1; 200]].concat(),
        noise,
    ];
    let mut held = Vec::new();
    for address in &addresses {
        for bytes in &strange {
            held.push(say(*address, bytes));
        }
        // Also open connections that send nothing.
        held.extend((0..20).map(|_| TcpStream::connect(address).expect("the internal port listens")));
    }

    // The cluster must work while all of these connections are still open.
    assert_eq!(api.value("kept").await, Some(json!("value")));
    api.patch("/api/cache/config", &json!({"default_ttl": 12})).await.ok();
    fleet.wait_healthy().await;
    for mut stream in held {
        let _ = stream.set_read_timeout(Some(Duration::from_millis(1)));
        let mut response = [0; 1024];
        let _ = stream.read(&mut response);
    }
    assert_eq!(api.value("kept").await, Some(json!("value")));
    for number in 0..3 {
        assert_eq!(fleet.terminate(number).code(), Some(0));
    }
    let errors = fleet.errors();
    assert!(
        errors.iter().all(|error| error.contains("items are lost")),
        "only the last node's loss is an error: {errors:?}"
    );
}

/// Connects and sends `bytes`. The node may close the connection before it has received them all.
fn say(address: SocketAddr, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("the internal port listens");
    match stream.write_all(bytes) {
        Ok(()) => {}
        Err(error) if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) => {}
        Err(error) => panic!("{error}"),
    }
    stream
}
