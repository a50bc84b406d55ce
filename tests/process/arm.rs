//! Runs the Linux binary for Arm in one cluster with this machine's. Both must hash, encode, compress and encrypt alike.

use std::{env, path::PathBuf};

use ringhold_harness::{fleet::Fleet, process::binary, resp::Client, status};
use serde_json::{Value, json};

const KEYS: usize = 60;

fn value(number: usize) -> Value {
    json!({"number": number, "text": "a \"quoted\" wörd, ".repeat(number * 3)})
}

#[tokio::test]
#[ignore = "needs a program that starts the Arm binary in RINGHOLD_ARM_BINARY: .ci/release arm"]
async fn arm_and_x86_share_a_cluster_and_open_each_others_folders() {
    let arm = PathBuf::from(env::var_os("RINGHOLD_ARM_BINARY").expect("RINGHOLD_ARM_BINARY is set"));
    let native = PathBuf::from(binary());
    // An emulator is too slow for the usual number of ranges.
    let mut fleet = Fleet::prepare(3).with_flags(&["--ranges", "64"]);
    let key = "0123456789abcdef".repeat(4);
    let sealing =
        [("CACHE_COMPRESSION_ENABLED", "true"), ("CACHE_ENCRYPTION_ENABLED", "true"), ("CACHE_ENCRYPTION_KEY", &key)];
    for (number, binary) in [&arm, &native, &native].into_iter().enumerate() {
        fleet.members[number].environment.extend(sealing.map(|(name, value)| (name.into(), value.into())));
        fleet.binary.clone_from(binary);
        fleet.start_nodes(&[number]);
    }
    for binary in [&native, &arm] {
        fleet.binary.clone_from(binary);
        let router = fleet.add_router(&["--redis-port", "0"], &[]).await;
        status::wait_settled(&fleet.api_of(router)).await;
    }
    let mut redis = Client::connect(fleet.routers()[1].redis()).await;
    for number in 0..KEYS {
        fleet.api_of(number % 2).set(&format!("k{number}"), value(number)).await;
        let reply = redis.eval("return redis.call('HINCRBY', KEYS[1], 'f', 7)", &format!("1 h{number}")).await;
        assert_eq!(reply, "7");
    }
    assert!(fleet.records(0).await > 0, "the Arm node holds items");

    // Each killed node returns on the other architecture, with its data folder.
    for (number, binary) in [(0, &native), (1, &arm)] {
        fleet.kill(&[number]);
        assert_items(&fleet).await;
        fleet.binary.clone_from(binary);
        fleet.start_nodes(&[number]);
        fleet.wait_refilled(number).await;
    }
    fleet.kill(&[2]);
    assert_items(&fleet).await;
}

/// Reads each item through the router that did not write it.
async fn assert_items(fleet: &Fleet) {
    let mut redis = Client::connect(fleet.routers()[0].redis()).await;
    for number in 0..KEYS {
        assert_eq!(fleet.api_of(1 - number % 2).value(&format!("k{number}")).await, Some(value(number)));
        assert_eq!(redis.call(&format!("HGET h{number} f")).await, "7");
    }
}
