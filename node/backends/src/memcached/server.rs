//! One memcached server as a node uses it: with a breaker of its own, and a few connections that calls share.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{sync::Semaphore, time::timeout};
use xxhash_rust::xxh3::xxh3_64;

use super::connection::{Connection, NotMade};
use crate::{breaker::Breaker, error::Error};

/// Most connections of a node to one server.
const CONNECTIONS_MAX: usize = 16;
/// Longest wait for a connection, also for one that others use.
const CONNECT_MAX: Duration = Duration::from_secs(1);
/// Longest wait for all answers of a call; shorter than others wait for all servers.
const ANSWER_MAX: Duration = Duration::from_millis(1_500);
/// One that was not used for longer is asked first whether it still works: the server may have closed it, or something between.
const TRUSTED_FOR: Duration = Duration::from_secs(1);
/// Longest wait for that.
const PING_MAX: Duration = Duration::from_millis(300);
/// One that was not used for longer is closed: other nodes may want it.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// One server; cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Server {
    address: Arc<str>,
    /// Its own order of all names.
    pub(super) seed: u64,
    pool: Arc<Pool>,
    /// With what was wrong last; `None`: it answered.
    health: Arc<Mutex<(Breaker, Option<String>)>>,
}

#[derive(Debug)]
struct Pool {
    /// Who uses a connection, or makes one, has a turn.
    turns: Arc<Semaphore>,
    /// The last one used is the next one.
    idle: Mutex<Vec<(Connection, Instant)>>,
    /// Turns that are held back because the server allows no more connections. Relaxed: a mere count.
    withheld: AtomicUsize,
    /// Each connection holds it.
    count: Arc<()>,
}

impl Server {
    pub(super) fn new(address: &str) -> Self {
        let turns = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        let (idle, withheld, count) = Default::default();
        let pool = Arc::new(Pool { turns, idle, withheld, count });
        Self { address: address.into(), seed: xxh3_64(address.as_bytes()), pool, health: Arc::default() }
    }

    pub(super) fn trouble(&self) -> Option<String> {
        self.health.lock().1.clone()
    }

    /// Has it asked something, unless it is left alone for now.
    pub(super) async fn ask<T>(&self, question: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        {
            let (breaker, trouble) = &mut *self.health.lock();
            if breaker.admit(Instant::now()).is_err() {
                return Err(Error::left_alone(trouble.as_deref()));
            }
        }
        let silent = |reason| Err(Error::Silent(format!("{}: {reason}", self.address)));
        let outcome = match timeout(ANSWER_MAX, question).await {
            Ok(Err(Error::Silent(reason))) => silent(reason),
            Ok(outcome) => outcome,
            Err(_) => silent(format!("no answer within {} ms", ANSWER_MAX.as_millis())),
        };
        let (breaker, trouble) = &mut *self.health.lock();
        *trouble = outcome.as_ref().err().filter(|error| error.is_outage()).map(ToString::to_string);
        if trouble.is_some() {
            breaker.failed(Instant::now());
            // One connection broke: the others are most likely dead too.
            self.pool.idle.lock().clear();
            self.pool.allow_all();
        } else {
            breaker.succeeded();
        }
        outcome
    }

    /// A connection without anything under way. Nothing was asked when it fails.
    pub(super) async fn connect(&self) -> Result<Connection, Error> {
        let down = |reason: String| Error::Down(format!("{}: {reason}", self.address));
        let connect = async {
            loop {
                let turn = self.pool.turns.clone().acquire_owned().await.map_err(|error| down(error.to_string()))?;
                let made = match self.idle().await {
                    Some(connection) => Ok(connection),
                    None => Connection::make(&self.address, self.pool.count.clone()).await,
                };
                match made {
                    Ok(mut connection) => {
                        connection.turn = Some(turn);
                        return Ok(connection);
                    }
                    // The server allows fewer than this node may have; those that are open, or being made, do.
                    Err(NotMade::TooMany) if Arc::strong_count(&self.pool.count) > 1 => {
                        self.pool.withheld.fetch_add(1, Relaxed);
                        turn.forget();
                    }
                    Err(error) => return Err(down(error.to_string())),
                }
            }
        };
        let connected = timeout(CONNECT_MAX, connect).await;
        connected.unwrap_or_else(|_| Err(down(format!("no connection within {} ms", CONNECT_MAX.as_millis()))))
    }

    /// One that is open and works.
    async fn idle(&self) -> Option<Connection> {
        loop {
            let (mut connection, since) = self.pool.idle.lock().pop()?;
            let idle_for = since.elapsed();
            if idle_for < TRUSTED_FOR {
                return Some(connection);
            }
            connection.command("mn");
            if matches!(timeout(PING_MAX, connection.exchange(1)).await, Ok(Ok(_))) {
                return Some(connection);
            }
            // The others were not used for longer.
            self.pool.idle.lock().clear();
        }
    }

    /// Keeps a connection whose answers were all read.
    pub(super) fn keep(&self, mut connection: Connection) {
        let turn = connection.turn.take();
        let are_some_over = {
            let mut idle = self.pool.idle.lock();
            let before = idle.len();
            idle.retain(|(_, since)| since.elapsed() < IDLE_MAX);
            let after = idle.len();
            idle.push((connection, Instant::now()));
            after < before
        };
        if are_some_over {
            self.pool.allow_all();
        }
        drop(turn);
    }
}

impl Pool {
    /// Has as many connections tried again as a node may have.
    fn allow_all(&self) {
        self.turns.add_permits(self.withheld.swap(0, Relaxed));
    }
}

#[cfg(test)]
mod tests {
    use tokio::{io::AsyncWriteExt, net::TcpListener};

    use super::*;

    #[tokio::test]
    async fn an_old_server_is_not_used_and_it_is_said_what_to_do() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Server::new(&listener.local_addr().unwrap().to_string());
        let answer = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(b"VERSION 1.6.12\r\n").await.unwrap();
        };
        let (connected, ()) = tokio::join!(server.ask(async { server.connect().await.map(drop) }), answer);
        let Err(Error::Down(text)) = connected else { panic!("{connected:?}") };
        for part in ["1.6.12", "1.6.13", "MEMCACHED_URL", "update"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
