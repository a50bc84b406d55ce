//! Replicas, and replicas that were filled after a crash, hold every kind of item.

use ringhold_harness::wait;

use super::stock::Stock;

#[tokio::test]
async fn every_kind_survives_the_crash_of_each_node_in_turn() {
    let mut stock = Stock::start(3).await;
    stock.cluster.settled().await;
    for number in 0..3 {
        let victim = stock.cluster.id(number);
        stock.cluster.nodes[number].kill();
        wait::until("the other nodes to serve every range", async || {
            let state = stock.cluster.state();
            let has_moved = state.ranges.iter().all(|range| range.primary.is_some_and(|primary| primary != victim));
            let ranges = stock.clients.api.get("/api/cluster").await.json()["ranges"].clone();
            (has_moved && ranges["serving"] == ranges["total"] && ranges["taking_over"] == 0).then_some(())
        })
        .await;
        stock.check().await;
        stock.cluster.restart(number);
        stock.cluster.wait_healthy().await;
        stock.cluster.settled().await;
    }
    stock.check().await;
}
