//! Redis clients that write every kind of item during an upgrade, check each reply, and never retry.

use std::{net::SocketAddr, time::Duration};

use redis::aio::MultiplexedConnection;
use tokio::{sync::watch, task::JoinSet};

use crate::ground::connect_redis;

/// The pause between a client's rounds, which paces the load.
const PACE: Duration = Duration::from_millis(20);

/// One client per router.
pub(super) struct RedisLoad {
    /// The router of each client; `None` ends it.
    routes: Vec<watch::Sender<Option<SocketAddr>>>,
    /// The router through which each client completed its latest round.
    reached: Vec<watch::Receiver<Option<SocketAddr>>>,
    clients: JoinSet<u64>,
}

impl RedisLoad {
    pub(super) fn start(routers: impl Iterator<Item = SocketAddr>) -> Self {
        let mut load = Self { routes: Vec::new(), reached: Vec::new(), clients: JoinSet::new() };
        for (number, router) in routers.enumerate() {
            let ((route, routed), (done, reached)) = (watch::channel(Some(router)), watch::channel(None));
            load.clients.spawn(client(number, routed, done));
            load.routes.push(route);
            load.reached.push(reached);
        }
        load
    }

    /// Moves a client to another router, and returns when it has left the previous one.
    pub(super) async fn route(&mut self, number: usize, router: SocketAddr) {
        self.routes[number].send_replace(Some(router));
        let moved = self.reached[number].wait_for(|reached| *reached == Some(router)).await;
        assert!(moved.is_ok(), "Redis client {number} failed; see above");
    }

    /// Ends the clients. Panics if any of them got an error or a wrong reply.
    pub(super) async fn finish(self) {
        for route in &self.routes {
            route.send_replace(None);
        }
        let rounds = self.clients.join_all().await;
        println!("rounds of the Redis clients: {rounds:?}");
        assert!(rounds.iter().all(|rounds| *rounds > 0));
    }
}

async fn client(
    number: usize,
    route: watch::Receiver<Option<SocketAddr>>,
    reached: watch::Sender<Option<SocketAddr>>,
) -> u64 {
    let mut rounds = 0;
    loop {
        let Some(router) = *route.borrow() else { return rounds };
        let mut connection = connect_redis(router).await;
        redis::cmd("SELECT").arg(1).exec_async(&mut connection).await.expect("database 1 exists");
        while *route.borrow() == Some(router) {
            rounds += 1;
            round(&mut connection, number, rounds).await;
            reached.send_replace(Some(router));
            tokio::time::sleep(PACE).await;
        }
    }
}

/// Each reply depends on all rounds before it, so a write that was lost or applied twice shows.
async fn round(connection: &mut MultiplexedConnection, client: usize, round: u64) {
    let key = |name: &str| [format!("{client}:{name}:").as_bytes(), b"\xff"].concat();
    let value = |round: u64| [b"\x00\xfe", &round.to_be_bytes()[..]].concat();
    let mut commands = redis::pipe();
    commands.getset(key("bytes"), value(round)).incr(key("counter"), 1);
    commands.hset(key("hash"), round, value(round)).ignore().hlen(key("hash"));
    commands.sadd(key("set"), round).ignore().scard(key("set"));
    commands.zadd(key("sorted"), round, round).ignore().zcard(key("sorted"));
    commands.publish("upgrade", round).ignore();
    let replies: (Option<Vec<u8>>, u64, u64, u64, u64) = commands
        .query_async(connection)
        .await
        .unwrap_or_else(|error| panic!("client {client}, round {round}: {error}"));
    assert_eq!(replies, ((round > 1).then(|| value(round - 1)), round, round, round, round), "client {client}");

    // All clients share these keys, so the writes of an old router meet the holds of a new one.
    let mut transaction = redis::pipe();
    transaction.atomic().hincr("shared:hash", client, 1).zincr("shared:sorted", client, 1).incr(key("second"), 1);
    let replies: (u64, f64, u64) = transaction
        .query_async(connection)
        .await
        .unwrap_or_else(|error| panic!("client {client}, transaction {round}: {error}"));
    assert_eq!(replies, (round, round as f64, round), "client {client}");
}
