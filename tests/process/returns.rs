//! Tests that a node that returns is sent only what changed while it was away (rule C9).

use ringhold_harness::fleet::Fleet;

use crate::warm_restart::{resume, start, store, stored};

const ITEMS: usize = 10_000;
const CHANGED: usize = 200;
const DELETED: usize = 20;

/// Returns the records that the first two nodes have sent in fills.
async fn filled(fleet: &Fleet) -> usize {
    let mut records = 0;
    for number in 0..2 {
        let metrics = fleet.get_from_node(number, "/metrics").await.expect("a running node responds").text;
        let total = metrics.lines().find_map(|line| line.strip_prefix("ringhold_node_filled_records_total "));
        records += total.and_then(|total| total.parse::<usize>().ok()).expect("every node has this counter");
    }
    records
}

/// Stores the items, stops the third node, and changes some of them.
async fn change_without_third_node(environment: &[(&str, &str)]) -> Fleet {
    let mut fleet = start(3, environment).await;
    store(&fleet.api(), "memory", ITEMS).await;
    assert!(fleet.terminate(2).success());
    store(&fleet.api(), "memory", CHANGED).await;
    for n in ITEMS - DELETED..ITEMS {
        fleet.api().delete(&format!("/api/cache/delete/k{n}")).await.ok();
    }
    assert!(fleet.members[2].data.join("ranges.retained").exists());
    fleet
}

#[tokio::test]
async fn a_rolling_restart_sends_only_the_changed_items() {
    let mut fleet = change_without_third_node(&[]).await;
    let before = filled(&fleet).await;
    resume(&mut fleet, &[2]).await;

    let sent = filled(&fleet).await - before;
    assert!((1..=CHANGED).contains(&sent), "{sent}");
    assert_eq!(stored(&fleet.api(), "memory").await, ITEMS - DELETED);
    assert!(!fleet.members[2].data.join("ranges.retained").exists());
    assert_eq!(fleet.errors(), [""; 0]);
}

#[tokio::test]
async fn retained_items_that_cannot_be_decrypted_do_not_prevent_the_start() {
    let mut fleet = change_without_third_node(&[("CACHE_ENCRYPTION_KEY", &"1".repeat(64))]).await;
    fleet.members[2].environment.pop();
    resume(&mut fleet, &[2]).await;

    assert!(filled(&fleet).await > ITEMS / 2);
    assert_eq!(stored(&fleet.api(), "memory").await, ITEMS - DELETED);
}
