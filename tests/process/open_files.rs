//! Clients that leak connections to processes with a low limit of open files.

use std::{fs, net::SocketAddr, os::unix::fs::PermissionsExt as _};

use ringhold_harness::{fleet::Fleet, process::binary, wait};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

const FILES: usize = 256;

/// Opens more connections than the process has files, and keeps each open after one request.
async fn leak(address: SocketAddr) -> Vec<TcpStream> {
    let mut leaked = Vec::new();
    while leaked.len() < FILES + 50 {
        let mut stream = TcpStream::connect(address).await.expect("the process listens");
        stream.write_all(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n").await.expect("it is open");
        let first = timeout(wait::TIMEOUT, stream.read_u8()).await;
        assert!(matches!(first, Ok(Ok(b'H'))), "after {} connections: {first:?}", leaked.len());
        leaked.push(stream);
    }
    leaked
}

#[tokio::test]
async fn leaked_connections_leave_room_for_new_callers_and_new_nodes() {
    let mut fleet = Fleet::prepare(1).with_flags(&["--workers", "2"]);
    let script = fleet.folder().join("limited");
    fs::write(&script, format!("#!/bin/sh\nulimit -n {FILES}\nexec '{}' \"$@\"\n", binary())).unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    // A copy by another process, because a child of another test may still hold the written file open, which prevents its start.
    fleet.binary = script.with_extension("sh");
    assert!(std::process::Command::new("cp").args([&script, &fleet.binary]).status().unwrap().success());
    fleet.start_nodes(&[0]);
    fleet.start_router_with(&["--workers", "2"], &[]).await;
    fleet.wait_settled().await;
    let _leaked = (leak(fleet.routers()[0].address()).await, leak(fleet.members[0].health).await);
    let second = fleet.join(&[0]);
    fleet.wait_refilled(second).await;
    assert_eq!(fleet.api().set("key", json!(1)).await["copies"], 2);
    for log in [fleet.log(0), fleet.routers()[0].process.logged()] {
        assert!(!log.contains("Too many open files"), "{log}");
    }
}
