//! Nodes that have too little memory for `max_memory`, or too little time for a stop.

use std::os::unix::net::UnixDatagram;

use ringhold_harness::{fleet::Fleet, process::command, wait};
use serde_json::json;

/// The pretended size of a container, of which items get half.
const CONTAINER: u64 = 2_800_000;
const CAP: u64 = CONTAINER / 2;

async fn start(mut fleet: Fleet) -> Fleet {
    fleet.start_nodes(&Vec::from_iter(0..fleet.members.len()));
    fleet.start_router().await;
    fleet.wait_settled().await;
    fleet
}

/// Writes three times as much as fits under the cap.
async fn fill(fleet: &Fleet, prefix: &str) {
    let api = fleet.api();
    for n in 0..3 * CAP / 10_000 {
        api.set(&format!("{prefix}{n}"), json!("v".repeat(10_000))).await;
    }
}

async fn restart_in_small_container(fleet: &mut Fleet) {
    fleet.terminate(0);
    fleet.members[0].environment.push(("RINGHOLD_TEST_MEMORY".into(), CONTAINER.to_string()));
    fleet.start_nodes(&[0]);
    fleet.wait_ready(0).await;
}

async fn assert_full_at_cap(fleet: &Fleet) {
    wait::until("the node to be full at its cap", async || {
        let bytes = fleet.get_from_node(0, "/health").await?.ok()["bytes"].as_u64()?;
        assert!(bytes < CAP * 11 / 10, "{bytes}");
        (CAP / 2..=CAP).contains(&bytes).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_node_in_a_small_container_becomes_ready_under_a_lower_limit_and_says_so() {
    let mut fleet = start(Fleet::prepare(3)).await;
    fill(&fleet, "old").await;
    restart_in_small_container(&mut fleet).await;
    fleet.wait_settled().await;
    fill(&fleet, "new").await;
    assert_full_at_cap(&fleet).await;

    let ((is_ok, told), lower) = (fleet.doctor(), format!("uses a lower limit of {CAP} bytes"));
    assert!(!is_ok && told.contains(&lower) && told.contains("and the container's limit is"), "{told}");
    assert!(fleet.log(0).contains(&lower));
    let metrics = fleet.get_from_node(0, "/metrics").await.unwrap().text;
    assert!(metrics.contains(&format!("ringhold_node_memory_limit_bytes {CAP}\n")), "{metrics}");

    // The node holds two thirds of the ranges. A namespace's own limits do not lift that of the node.
    let shop = fleet.api().in_namespace("shop");
    shop.patch("/api/cache/config", &json!({"max_memory": 10 * CAP})).await.ok();
    for api in [fleet.api(), shop] {
        let capacity = api.get("/api/cache/stats").await.ok()["capacity"].clone();
        assert!((CAP * 13 / 10..CAP * 16 / 10).contains(&capacity["memory"].as_u64().unwrap()), "{capacity}");
    }
}

#[tokio::test]
async fn a_node_loads_only_the_saved_ranges_that_fit_its_container() {
    let mut fleet = Fleet::prepare(1);
    fleet.members[0].environment.push(("RINGHOLD_PERSIST".into(), "true".into()));
    let mut fleet = start(fleet).await;
    fill(&fleet, "old").await;
    restart_in_small_container(&mut fleet).await;
    assert_full_at_cap(&fleet).await;
    assert!(fleet.log(0).contains("is cut off where it exceeds the memory"));
}

#[tokio::test]
async fn doctor_notes_a_stop_timeout_that_is_too_short_and_systemd_is_told_the_timeout() {
    let mut fleet = Fleet::prepare(3).with_flags(&["--stop-timeout", "80s"]);
    let path = fleet.folder().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    fleet.members[0].environment.push(("NOTIFY_SOCKET".into(), path.display().to_string()));
    let mut fleet = start(fleet).await;
    assert!(!fleet.doctor().1.contains("RINGHOLD_STOP_TIMEOUT"));
    let mut slow_fills = command(fleet.folder(), &["config", "set", "cluster.fill_bytes_per_s=1MiB"]);
    assert!(slow_fills.env("RINGHOLD_URL", fleet.api().base()).output().unwrap().status.success());
    wait::until("a note that does not fail doctor", async || {
        let (is_ok, told) = fleet.doctor();
        (is_ok && told.contains("may take only 80 s") && told.contains("at least 110 s")).then_some(())
    })
    .await;

    fleet.terminate(0);
    let mut message = [0; 64];
    systemd.set_nonblocking(true).unwrap();
    let length = systemd.recv(&mut message).unwrap();
    assert_eq!(&message[..length], b"EXTEND_TIMEOUT_USEC=80000000");
}
