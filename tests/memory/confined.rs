//! A node in a memory cgroup must stay below the cgroup's limit.

use ringhold_harness::oracle::report::LONG;

use crate::{
    cgroup::Cgroup,
    churn::{Churn, mib},
};

const MIB: u64 = 1 << 20;

#[tokio::test]
#[ignore = "makes a memory cgroup, which only root may"]
async fn a_node_whose_limit_is_seven_tenths_of_its_cgroup_is_never_killed() {
    // The node's memory limit is 70 % of the cgroup's. The other 30 % must hold the node's fixed overhead of about 80
    // MiB, so a cgroup of 256 MiB would be too small.
    let (limit, times) = if std::env::var_os(LONG).is_some() { (1024 * MIB, 5) } else { (512 * MIB, 1) };
    stays_inside(limit, limit * 7 / 10, 2, times).await;
}

#[tokio::test]
#[ignore = "makes a memory cgroup, which only root may"]
async fn a_node_with_many_cores_stays_inside_its_cgroup() {
    for cores in [2, 16, 64, 128] {
        stays_inside(1024 * MIB, 700_000_000, cores, 1).await;
    }
}

async fn stays_inside(limit: u64, max_memory: u64, cores: usize, times: u64) {
    let cgroup = Cgroup::make(&format!("ringhold-memory-{max_memory}"), limit).expect("a memory cgroup can be made");
    let mut churn = Churn::start_in(&cgroup, cores, max_memory).await;
    // The router's workers only have to keep all of the node's workers busy, and a node has fewer than 32.
    churn.spread(cores.min(32)).await;
    churn.run(times).await;
    println!(
        "{cores} cores, limit {} MiB: peak {} MiB, {} MiB resident, {} MiB reported",
        mib(limit),
        mib(cgroup.peak()),
        mib(churn.resident()),
        mib(churn.reported().await)
    );
    assert_eq!(cgroup.kills(), 0, "killed for want of memory");
    assert!(churn.resident() > 0, "the node runs still");
    drop(churn);
}
