//! Whole clusters stop and start under load with `RINGHOLD_PERSIST`, and neither lose nor resurrect an item.

use crate::ground::{Ground, Plan, options, while_nothing_happens};

/// Groups of nodes. The nodes of a group stop or start together, and the groups follow each other.
type Order = &'static [&'static [usize]];

/// Stops and starts the whole cluster once for each pair of orders, while the load goes on.
async fn stop_and_start(nodes: usize, replicas: u8, rounds: &[(Order, Order)]) {
    let plan = Plan { nodes, routers: 2, replicas, proxies: false };
    let mut ground = Ground::start_sharing(plan, &["--persist", "true"]).await;
    let mut load = ground.load(options()).await;
    load.start();
    for (stops, starts) in rounds {
        for group in *stops {
            load.requests_of(while_nothing_happens()).await;
            ground.fleet.terminate_together(group);
        }
        for group in *starts {
            ground.fleet.start_nodes(group);
            load.requests_of(while_nothing_happens()).await;
        }
        ground.wait_full().await;
        ground.wait_settled().await;
    }
    load.stop().await;
    load.read_back().await;
    println!("{nodes} nodes stopped and started:\n{}", load.report());
    load.report().assert_consistent();
    let cluster = ground.cluster().await.expect("a response");
    assert_eq!(cluster["ranges"]["resets"], 0, "{cluster}");
    assert_eq!(ground.fleet.errors(), [""; 0]);
}

#[tokio::test]
async fn three_nodes_keep_every_write_in_any_order_of_stopping_and_starting() {
    let rounds: [(Order, Order); 3] = [
        (&[&[0, 1, 2]], &[&[0, 1, 2]]),
        (&[&[0], &[1], &[2]], &[&[0], &[1], &[2]]),
        (&[&[1], &[0, 2]], &[&[2], &[0], &[1]]),
    ];
    stop_and_start(3, 2, &rounds).await;
}

#[tokio::test]
async fn five_nodes_with_one_replica_of_each_range_keep_every_write() {
    let rounds: [(Order, Order); 2] =
        [(&[&[0, 1, 2, 3, 4]], &[&[4, 3, 2], &[1, 0]]), (&[&[4], &[3, 2], &[1], &[0]], &[&[4, 3], &[2], &[1, 0]])];
    stop_and_start(5, 1, &rounds).await;
}

#[tokio::test]
async fn a_single_node_keeps_every_write() {
    stop_and_start(1, 1, &[(&[&[0]], &[&[0]]), (&[&[0]], &[&[0]])]).await;
}
