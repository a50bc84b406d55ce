//! A node logs an error when it stops with replicas that no other node can take.

use ringhold_harness::fleet::Fleet;
use serde_json::json;

const CLAIM: &str = "all ranges were handed over";

#[tokio::test]
async fn a_node_that_cannot_hand_over_logs_an_error_with_the_number_of_lost_items() {
    let mut fleet = Fleet::start().await;
    for n in 0..20 {
        fleet.api().set(&format!("k{n}"), json!(n)).await;
    }
    for number in 0..2 {
        assert_eq!(fleet.terminate(number).code(), Some(0));
        assert!(fleet.log(number).contains(CLAIM), "{}", fleet.log(number));
    }
    assert_eq!(fleet.errors(), [""; 0]);

    assert_eq!(fleet.terminate(2).code(), Some(0));
    let errors = fleet.errors();
    assert!(matches!(&errors[..], [error] if error.contains("their 20 items are lost")), "{errors:?}");
    assert!(!fleet.log(2).contains(CLAIM));
}
