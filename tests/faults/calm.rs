//! The baseline: without faults, the load and the checkers report nothing, with one replica and with two.

use std::time::Duration;

use ringhold_harness::linear::clients::Clients;

use crate::ground::{Ground, Plan, options, while_nothing_happens};

#[tokio::test]
async fn without_faults_no_request_fails_and_every_key_is_read_back() {
    for replicas in [1, 2] {
        let ground = Ground::start(Plan { nodes: 3, routers: 2, replicas, proxies: false }).await;
        let mut load = ground.load(options()).await;
        let keys = (0..4).map(|n| format!("linear-{n}")).collect();
        let clients = Clients::start(ground.fleet.routers(), keys, Duration::from_millis(20));
        load.start();
        load.requests_of(while_nothing_happens()).await;
        load.read_back().await;
        clients.operations(100).await;
        load.stop().await;
        load.read_back().await;
        println!("nothing breaks, {replicas} copies:\n{}", load.report());
        clients.stop_and_check().await;
        load.report().assert_consistent();
        load.report().assert_no_request_failed();
        assert_eq!(ground.fleet.errors(), [""; 0]);
    }
}
