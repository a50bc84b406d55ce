//! Nodes and routers whose output nobody reads.

use std::{
    io::{Read as _, Write as _},
    os::{fd::OwnedFd, unix::net::UnixStream},
    process::Child,
};

use ringhold_harness::{
    client::Api,
    fleet::Fleet,
    process::{command, free_address},
    status, wait,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

/// A process whose standard output and error are one socket, as under systemd. The socket is full from the start.
struct Unread {
    child: Child,
    output: UnixStream,
}

impl Unread {
    fn start(fleet: &Fleet, arguments: &str, filter: &str) -> Self {
        let (output, mut input) = UnixStream::pair().expect("a socket");
        input.set_nonblocking(true).expect("it is an option");
        while input.write(b"\n").is_ok() {}
        input.set_nonblocking(false).expect("it is an option");
        let stream = || OwnedFd::from(input.try_clone().expect("a descriptor"));
        let mut command = command(fleet.folder(), &Vec::from_iter(arguments.split(' ')));
        Self {
            child: command.env("RUST_LOG", filter).stdout(stream()).stderr(stream()).spawn().expect("it starts"),
            output,
        }
    }

    fn terminate(&self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).expect("it runs");
    }

    async fn exit_code(&mut self) -> Option<i32> {
        wait::until("the exit", || std::future::ready(self.child.try_wait().expect("the child can be asked")))
            .await
            .code()
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
    }
}

fn node(fleet: &Fleet, filter: &str) -> Unread {
    let member = &fleet.members[0];
    let arguments = format!(
        "node --data data-0 --listen {} --health-listen {} {}",
        member.rpc,
        member.health,
        member.formation.join(" ")
    );
    Unread::start(fleet, &arguments, filter)
}

#[tokio::test]
async fn a_node_and_a_router_serve_fail_over_and_stop() {
    let (mut fleet, address) = (Fleet::prepare(3), free_address());
    let mut node = node(&fleet, "info");
    fleet.start_nodes(&[1, 2]);
    let mut router =
        Unread::start(&fleet, &format!("router --port {} --nodes {}", address.port(), fleet.address(1)), "debug");
    let api = Api::new(format!("http://{address}"));
    status::wait_settled(&api).await;
    fleet.kill(&[1]);
    wait::slowly_until("the failover", async || {
        (status::cluster(&api).await?["ranges"]["unavailable"] == 0).then_some(())
    })
    .await;
    for n in 0..30 {
        api.set(&format!("k{n}"), json!(n)).await;
    }
    for process in [&mut router, &mut node] {
        process.terminate();
        assert_eq!(process.exit_code().await, Some(0));
    }
}

#[tokio::test]
async fn dropped_lines_are_counted_and_a_late_reader_gets_the_last_ones() {
    let fleet = Fleet::prepare(1);
    let mut node = node(&fleet, "trace");
    wait::slowly_until("lines to be dropped", async || {
        let metrics = fleet.get_from_node(0, "/metrics").await?.text;
        let dropped = metrics.lines().find_map(|line| line.strip_prefix("ringhold_log_lines_dropped_total "))?;
        (dropped != "0").then_some(())
    })
    .await;
    // Reading more than the socket held shows that the writer has resumed.
    node.output.read_exact(&mut vec![0; 500_000]).unwrap();
    node.terminate();
    let mut rest = Vec::new();
    node.output.read_to_end(&mut rest).unwrap();
    let rest = String::from_utf8_lossy(&rest);
    assert!(rest.contains("log lines were dropped") && rest.contains("ringhold stopped"));
}

#[tokio::test]
async fn a_failed_start_exits_although_its_error_cannot_be_written() {
    let fleet = Fleet::prepare(1);
    let _taken = std::net::TcpListener::bind(fleet.members[0].rpc).unwrap();
    assert_eq!(node(&fleet, "info").exit_code().await, Some(1));
}
