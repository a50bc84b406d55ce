//! Redis clients that use every feature of the older release during an upgrade, check each reply, and never retry.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use redis::aio::MultiplexedConnection;
use ringhold_harness::{client::Api, fleet::Router, redis_library::connect_async};
use tokio::{
    sync::{OwnedRwLockWriteGuard, RwLock, watch},
    task::JoinSet,
};

use super::{invalidations, listener::Listener, queue, transfers};

/// The pause between a client's rounds, which paces the load.
pub(super) const PACE: Duration = Duration::from_millis(20);

/// The running Redis clients, one per router and workload.
pub(super) struct RedisLoad {
    /// The current address of each router. `None` stops that router's clients.
    routes: Vec<watch::Sender<Option<Route>>>,
    /// For each client, the index of its router and the address through which it completed its latest round.
    reached: Vec<(usize, watch::Receiver<Option<Route>>)>,
    clients: JoinSet<Client>,
    /// Each round of invalidations holds this for reading.
    invalidating: Arc<RwLock<()>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Workload {
    Items,
    Transfers,
    Queue,
    Listener,
    /// The only workload that uses REST, because the Redis port has no invalidations.
    Invalidations,
}

/// The addresses of a router.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Route {
    redis: SocketAddr,
    rest: SocketAddr,
}

impl Route {
    fn of(router: &Router) -> Self {
        Self { redis: router.redis(), rest: router.address() }
    }
}

struct Client {
    workload: Workload,
    /// The index of the client's router.
    number: usize,
    rounds: u64,
    /// The elements that the client has popped from the queue.
    popped: Vec<String>,
}

impl RedisLoad {
    /// Starts each workload at each router.
    pub(super) fn start(routers: &[Router]) -> Self {
        let workloads =
            [Workload::Items, Workload::Transfers, Workload::Queue, Workload::Listener, Workload::Invalidations];
        let mut load =
            Self { routes: Vec::new(), reached: Vec::new(), clients: JoinSet::new(), invalidating: Arc::default() };
        for (number, router) in routers.iter().enumerate() {
            let route = watch::Sender::new(Some(Route::of(router)));
            for workload in workloads {
                let (done, reached) = watch::channel(None);
                let client = Client { workload, number, rounds: 0, popped: Vec::new() };
                load.clients.spawn(client.run(route.subscribe(), done, load.invalidating.clone()));
                load.reached.push((number, reached));
            }
            load.routes.push(route);
        }
        load
    }

    /// Moves a router's clients to another address, and returns when they have left the previous one.
    pub(super) async fn route(&mut self, number: usize, router: &Router) {
        let router = Route::of(router);
        self.routes[number].send_replace(Some(router));
        for (_, reached) in self.reached.iter_mut().filter(|(of, _)| *of == number) {
            let moved = reached.wait_for(|reached| *reached == Some(router)).await;
            assert!(moved.is_ok(), "a Redis client of router {number} failed; see above");
        }
    }

    /// Pauses the invalidations until the guard is dropped.
    pub(super) async fn pause_invalidations(&self) -> OwnedRwLockWriteGuard<()> {
        self.invalidating.clone().write_owned().await
    }

    /// Stops the clients. Panics if any of them got an error or a wrong reply.
    pub(super) async fn finish(self) {
        for route in &self.routes {
            route.send_replace(None);
        }
        let (mut pushed, mut popped) = (Vec::new(), Vec::new());
        for client in self.clients.join_all().await {
            println!("{:?} through router {}: {} rounds", client.workload, client.number, client.rounds);
            assert!(client.rounds > 0);
            if client.workload == Workload::Queue {
                pushed.extend((1..=client.rounds).map(|round| queue::element(client.number, round)));
                popped.extend(client.popped);
            }
        }
        pushed.sort();
        popped.sort();
        assert_eq!(popped, pushed, "each element is popped exactly once");
    }
}

impl Client {
    async fn run(
        mut self,
        route: watch::Receiver<Option<Route>>,
        reached: watch::Sender<Option<Route>>,
        invalidating: Arc<RwLock<()>>,
    ) -> Self {
        loop {
            let Some(router) = *route.borrow() else { return self };
            let (mut connection, mut second) = (connect(router.redis).await, connect(router.redis).await);
            let (api, mut listener) = (Api::new(format!("http://{}", router.rest)), None);
            while *route.borrow() == Some(router) {
                self.rounds += 1;
                let (number, round) = (self.number, self.rounds);
                match self.workload {
                    Workload::Items => write_items(&mut connection, number, round).await,
                    Workload::Invalidations => {
                        let _running = invalidating.read().await;
                        invalidations::round(&api, number, round).await;
                    }
                    Workload::Transfers => transfers::round(&mut connection, number, round).await,
                    Workload::Queue => {
                        self.popped.push(queue::round(&mut connection, &mut second, number, round).await)
                    }
                    Workload::Listener => {
                        let mut subscribed = match listener.take() {
                            Some(subscribed) => subscribed,
                            None => Listener::subscribe(router.redis, &mut connection).await,
                        };
                        subscribed.round(&mut connection, number, round).await;
                        listener = Some(subscribed);
                    }
                }
                reached.send_replace(Some(router));
                tokio::time::sleep(PACE).await;
            }
        }
    }
}

async fn connect(router: SocketAddr) -> MultiplexedConnection {
    let mut connection = connect_async(router, 0).await;
    redis::cmd("SELECT").arg(1).exec_async(&mut connection).await.expect("database 1 exists");
    connection
}

/// Runs one round of writes to each data type. The expected replies are running totals over all rounds, so a write that
/// was lost or applied twice causes a mismatch.
async fn write_items(connection: &mut MultiplexedConnection, client: usize, round: u64) {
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

    // All clients use the same two `shared:` keys. This tests writes from a router of the old release against keys on
    // which a router of the new release has a hold.
    let mut transaction = redis::pipe();
    transaction.atomic().hincr("shared:hash", client, 1).zincr("shared:sorted", client, 1).incr(key("second"), 1);
    let replies: (u64, f64, u64) = transaction
        .query_async(connection)
        .await
        .unwrap_or_else(|error| panic!("client {client}, transaction {round}: {error}"));
    assert_eq!(replies, (round, round as f64, round), "client {client}");
}
