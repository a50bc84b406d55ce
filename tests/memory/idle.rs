//! The memory usage of idle processes.

use ringhold_harness::fleet::Fleet;

use crate::churn::{CORES, mib, resident};

const MIB: u64 = 1 << 20;

#[tokio::test]
async fn an_idle_router_is_small_on_any_machine() {
    let mut fleet = Fleet::prepare(1);
    fleet.start_nodes(&[0]);
    let mut sizes = Vec::new();
    for cores in ["2", "128"] {
        fleet.start_router_with(&[], &[(CORES, cores)]).await;
        fleet.wait_healthy().await;
        let resident = resident(&fleet.router().process);
        println!("{cores} cores: {} MiB", mib(resident));
        assert!(resident < 40 * MIB, "{} MiB on {cores} cores", mib(resident));
        sizes.push(resident);
    }
    assert!(sizes[1] < sizes[0] + 10 * MIB, "six more workers take {} MiB", mib(sizes[1] - sizes[0]));
}
