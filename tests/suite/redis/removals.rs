//! A client moves an item back and forth while another clears or invalidates it. Whichever comes first, nothing is left
//! afterwards.

use futures_util::future::join;
use ringhold_harness::{cluster::Cluster, resp::Client};
use serde_json::json;

const ROUNDS: usize = 12;

/// Races `moves`, the commands that move an item from the key `{A}` to `{B}` and back, against `remove`, which gets its
/// own Redis client.
async fn nothing_is_left(moves: &str, remove: impl AsyncFn(&Cluster, &mut Client)) {
    let cluster = Cluster::start().await;
    let address = cluster.redis_addresses()[0];
    let (mut mover, mut remover) = join(Client::connect(address), Client::connect(address)).await;
    assert_eq!(mover.pipeline("SELECT 9\nSET first 1\nSELECT 0").await, ["OK"; 3]);
    for round in 0..ROUNDS {
        let (a, b) = (format!("page:{round}:a"), format!("page:{round}:b"));
        cluster
            .api()
            .post("/api/cache/set", &json!({"key": a, "value": "old", "metadata": {"tags": ["pages"]}}))
            .await
            .ok();
        let moves = moves.replace("{A}", &a).replace("{B}", &b);
        mover.pipeline(&moves).await;
        let is_removed = std::cell::Cell::new(false);
        let keep_moving = async {
            while !is_removed.get() {
                mover.pipeline(&format!("{moves}\n").repeat(5)).await;
            }
        };
        join(keep_moving, async {
            remove(&cluster, &mut remover).await;
            is_removed.set(true);
        })
        .await;
        let left = mover.pipeline(&format!("EXISTS {a} {b}\nSELECT 9\nEXISTS {a} {b}\nSELECT 0")).await;
        assert_eq!(left, ["0", "OK", "0", "OK"], "round {round}");
    }
}

const RENAMES: &str = "RENAME {A} {B}\nRENAME {B} {A}";

#[tokio::test]
async fn no_move_carries_an_item_past_a_clear() {
    nothing_is_left(RENAMES, async |_, client| assert_eq!(client.call("FLUSHDB").await, "OK")).await;
}

#[tokio::test]
async fn no_copy_between_databases_carries_an_item_past_flushall() {
    let copies = "COPY {A} {B} DB 9\nSELECT 9\nCOPY {B} {A} DB 0\nSELECT 0";
    nothing_is_left(copies, async |_, client| assert_eq!(client.call("FLUSHALL").await, "OK")).await;
}

#[tokio::test]
async fn no_move_carries_an_item_past_an_invalidation() {
    for selection in [json!({"tags": ["pages"]}), json!({"pattern": "page:*"})] {
        nothing_is_left(RENAMES, async |cluster, _| {
            cluster.api().post("/api/cache/invalidate", &selection).await.ok();
        })
        .await;
    }
}
