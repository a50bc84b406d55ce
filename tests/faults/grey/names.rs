//! A crash while the name servers are slow or down.

use ringhold_harness::fleet::Fleet;

use super::{Grey, INTERRUPTED, PLAN, lasting};
use crate::ground::Ground;

#[tokio::test]
async fn a_failover_waits_for_no_name_server() {
    let mut grey = Grey::on(Ground::start_prepared(PLAN, &["--cache-max-items", "0"], Fleet::use_names).await).await;
    for (fault, is_slow) in
        [("lookups take 10 s, and the leader is killed", true), ("lookups fail, and the leader is killed", false)]
    {
        let (leader, fleet) = (grey.ground.leader().await, &grey.ground.fleet);
        if is_slow {
            fleet.names().delay(10)
        } else {
            fleet.names().fail()
        }
        // Connections that happen to be open would hide a wait for a lookup.
        fleet.network().reset_all();
        grey.load.requests_of(lasting() / 5).await;
        grey.begin();
        grey.ground.fleet.kill(&[leader]);
        grey.lasts(lasting()).await;
        grey.ground.fleet.names().delay(0);
        grey.ground.restart(leader).await;
        let failed = grey.end(fault, INTERRUPTED).await;
        grey.expect(failed == 0, || format!("{fault}: {failed} requests failed"));
    }
    grey.finish().await;
}
