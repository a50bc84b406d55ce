//! A queue of several lists that the clients of all routers push to and block on.

use redis::aio::MultiplexedConnection;

use super::redis_load::PACE;

/// The keys of the lists that form the queue. There are enough that every node is the primary of some.
const LISTS: [&str; 6] = ["queue:a", "queue:b", "queue:c", "queue:d", "queue:e", "queue:f"];

/// Blocks on all lists, pushes one element meanwhile, and returns the element that it got, which may be another
/// client's. If an element is lost, some client's `BLPOP` never returns, and its connection times out.
pub(super) async fn round(
    consumer: &mut MultiplexedConnection,
    producer: &mut MultiplexedConnection,
    client: usize,
    round: u64,
) -> String {
    let (mut pop, mut push) = (redis::cmd("BLPOP"), redis::cmd("RPUSH"));
    pop.arg(&LISTS[..]).arg(0);
    push.arg(LISTS[round as usize % LISTS.len()]).arg(element(client, round));
    let pushing = async {
        // The delay keeps the consumer blocked most of the time, so that handovers happen while it is blocked.
        tokio::time::sleep(3 * PACE).await;
        push.exec_async(producer).await.unwrap_or_else(|error| panic!("client {client}, push {round}: {error}"));
    };
    let (popped, ()) = tokio::join!(pop.query_async::<(String, String)>(consumer), pushing);
    popped.unwrap_or_else(|error| panic!("client {client}, pop {round}: {error}")).1
}

pub(super) fn element(client: usize, round: u64) -> String {
    format!("{client}:{round}")
}
