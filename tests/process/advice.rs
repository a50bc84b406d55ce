//! The advice of `cluster status` and `doctor` about a lost majority and about shared machines.

use std::time::{Duration, Instant};

use ringhold_harness::{fleet::Fleet, wait};

use crate::maintenance::cli;

/// Starts one node for each letter, which names its machine.
async fn start_on(machines: &str) -> Fleet {
    let mut fleet = Fleet::prepare(machines.len()).with_flags(&["--ranges", "16", "--workers", "1"]);
    for (member, machine) in fleet.members.iter_mut().zip(machines.chars()) {
        member.environment.push(("RINGHOLD_MACHINE".into(), machine.into()));
    }
    fleet.start_nodes(&Vec::from_iter(0..machines.len()));
    fleet.start_router().await;
    fleet.wait_settled().await;
    fleet
}

#[tokio::test]
async fn a_leader_without_a_majority_is_not_named_until_a_voter_returns() {
    let mut fleet = start_on("abcd").await;
    let (leader, cluster) = (fleet.leader().await, fleet.cluster().await);
    let is_voter =
        |number: &usize| cluster["voters"].as_array().unwrap().contains(&fleet.id_in(&cluster, *number).into());
    let followers: Vec<usize> = (0..4).filter(|number| *number != leader).filter(is_voter).collect();
    fleet.kill_together(&followers);
    for number in (0..4).filter(|number| !followers.contains(number)) {
        let has_none = async || fleet.get_from_node(number, "/health").await?.json()["leader"].is_null().then_some(());
        wait::until("the node to miss the leader", has_none).await;
    }
    wait::until("the router to miss it too", async || fleet.cluster().await["leader"].is_null().then_some(())).await;

    // This covers two of the periods after which a leader would resume.
    let since = Instant::now();
    wait::slowly_until("the end of the observation", async || {
        let status = cli(&fleet, "-o table cluster status");
        assert!(status.contains("cluster recover") && !status.contains("cluster remove"), "{status}");
        (since.elapsed() > Duration::from_secs(6)).then_some(())
    })
    .await;

    fleet.start_nodes(&followers[..1]);
    wait::until("a leader", async || fleet.cluster().await["leader"].as_u64()).await;
}

#[tokio::test]
async fn doctor_names_a_machine_with_two_of_three_nodes_until_one_has_moved() {
    let mut fleet = start_on("aab").await;
    let (is_ok, told) = fleet.doctor();
    assert!(!is_ok && told.contains("share the machine a, whose loss would cost the majority"), "{told}");

    fleet.terminate(0);
    fleet.members[0].environment = vec![("RINGHOLD_MACHINE".into(), "c".into())];
    fleet.start_nodes(&[0]);
    fleet.wait_refilled(0).await;
    wait::slowly_until("doctor to accept the cluster", async || fleet.doctor().0.then_some(())).await;
}
