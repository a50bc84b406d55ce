//! The connection that carries all calls of a node, made anew when it broke or leads to a server that takes no writes any more.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use futures_util::future::{join, join_all};
use redis::{
    Cmd, ErrorKind, FromRedisValue, Pipeline, RedisError, RedisResult, ServerErrorKind, Value,
    aio::{ConnectionLike, MultiplexedConnection},
    cluster_async::ClusterConnection,
    cluster_routing::{MultipleNodeRoutingInfo, ResponsePolicy, RoutingInfo},
};
use tokio::{sync::Mutex, time::timeout};

use super::{
    failed,
    script::told_by,
    servers::Servers,
    walk::{self, Names, Search},
};
use crate::{error::Error, version::Oldest};

/// Longest wait for a connection, with all that has to be asked before.
pub(super) const CONNECT_MAX: Duration = Duration::from_millis(1_500);
/// How long a connection is kept on which a call was given up: others may be answered, on a cluster by other servers.
const KEPT_MIN: Duration = Duration::from_secs(3);
/// As `docs/backends.md` says.
const OLDEST: Oldest = Oldest { server: "Redis", version: [4, 0, 0], setting: "REDIS_URL" };
/// Longest wait for a server of a cluster that is only asked whether it is there.
const PING_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Link {
    servers: Servers,
    state: Mutex<State>,
    /// What is wrong with some servers of a cluster, while others serve their slots. Known by the last check.
    partial: parking_lot::Mutex<Option<String>>,
    /// How many were made to processes that do not say who they are. Relaxed: a mere number.
    connections: AtomicU64,
}

#[derive(Default)]
enum State {
    #[default]
    New,
    Connected(Made),
    Failed(Error, Instant),
}

#[derive(Clone)]
struct Made {
    connection: Connection,
    /// Which process answers on it, by a name that no other one has. Of a cluster there are several, and it says nothing.
    process: Arc<str>,
    at: Instant,
    /// Another one is to be made. Relaxed: who does not see it yet finds out by itself.
    is_over: Arc<AtomicBool>,
}

/// Cheap to clone; clones share what is under way.
#[derive(Clone)]
pub(super) enum Connection {
    One(MultiplexedConnection),
    /// Finds the server of each key, and follows it when slots move or a primary is replaced.
    Cluster(ClusterConnection),
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("State")
    }
}

impl Link {
    pub(super) fn new(servers: Servers) -> Self {
        Self {
            servers,
            state: Mutex::default(),
            partial: parking_lot::Mutex::default(),
            connections: AtomicU64::new(0),
        }
    }

    /// What the last check found wrong with some servers of a cluster that serves the others' slots.
    pub(super) fn partial_trouble(&self) -> Option<String> {
        self.partial.lock().clone()
    }

    /// Asks whether it works. A cluster does as long as it serves any slots.
    pub(super) async fn check(&self) -> Result<(), Error> {
        let checked = self.check_servers().await;
        let (partial, checked) = match checked {
            Ok(partial) => (partial, Ok(())),
            Err(error) => (None, Err(error)),
        };
        *self.partial.lock() = partial;
        checked
    }

    /// `Some`: what is wrong with some of its servers.
    async fn check_servers(&self) -> Result<Option<String>, Error> {
        let ping = redis::cmd("PING");
        let Connection::Cluster(mut everyone) = self.connection().await?.connection else {
            let replies = self.all(vec![ping]).await?;
            return replies.into_iter().try_for_each(|reply| reply.map(drop).map_err(failed)).map(|()| None);
        };
        let mut anyone = everyone.clone();
        let first = (MultipleNodeRoutingInfo::AllMasters, Some(ResponsePolicy::OneSucceeded));
        let info = redis::cmd("CLUSTER").arg("INFO").take();
        let info = anyone.route_command(info, RoutingInfo::MultiNode(first));
        let asked = join(timeout(PING_MAX, everyone.req_packed_command(&ping)), timeout(PING_MAX, info));
        let (pinged, info) = asked.await;
        let silent = || Error::Silent(format!("no answer within {} ms", PING_MAX.as_millis()));
        let pinged = pinged.map_or_else(|_| Err(silent()), |reply| reply.map_err(failed));
        // Who may not ask for it is told only what holds for all.
        let info = info.ok().and_then(Result::ok).and_then(|info| String::from_redis_value(info).ok());
        let serves = info.as_ref().is_some_and(|info| info.contains("cluster_state:ok"));
        let lacks_slots = |info: &String| {
            let mut lines = info.lines().filter_map(|line| line.split_once(':'));
            lines.any(|(name, slots)| matches!(name, "cluster_slots_pfail" | "cluster_slots_fail") && slots != "0")
        };
        match pinged {
            Ok(_) if !info.as_ref().is_some_and(lacks_slots) => Ok(None),
            Ok(_) => Ok(Some("a server of the Redis cluster is down, and its slots are not served".into())),
            Err(error) if serves => Ok(Some(format!("a server of the Redis cluster is down: {error}"))),
            Err(error) => Err(error),
        }
    }

    /// One reply a command, in their order.
    pub(super) async fn all(&self, commands: Vec<Cmd>) -> Result<Vec<RedisResult<Value>>, Error> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        self.connection().await?.all(commands).await
    }

    /// Some of the names that match. `after`: what the page before said.
    pub(super) async fn scan(&self, after: Option<&str>, search: Search<'_>) -> Result<Names, Error> {
        let made = self.connection().await?;
        if let Connection::Cluster(connection) = &made.connection {
            return made.answer(walk::walk(connection, after, search)).await;
        }
        let reply = made.all(vec![search.from(walk::place_in(&made.process, after))]).await?.pop();
        let reply = reply.ok_or_else(|| Error::Silent("it left out a reply".into()))?;
        reply.and_then(|reply| walk::found_in(&made.process, reply)).map_err(failed)
    }

    /// Who waits for an attempt that fails has its answer by that.
    async fn connection(&self) -> Result<Made, Error> {
        let asked_at = Instant::now();
        let mut state = self.state.lock().await;
        match &*state {
            State::Connected(made) if !made.is_over.load(Relaxed) => return Ok(made.clone()),
            State::Failed(error, at) if *at > asked_at => return Err(error.clone()),
            _ => {}
        }
        let connected = match tokio::time::timeout(CONNECT_MAX, self.servers.connect()).await {
            Ok(connected) => connected.map_err(|error| Error::Down(error.to_string())),
            Err(_) => Err(Error::Down(format!("no connection within {} ms", CONNECT_MAX.as_millis()))),
        };
        let at = Instant::now();
        let made = connected.and_then(|(connection, info)| {
            OLDEST.check(info_of(&info, "redis_version").unwrap_or_default())?;
            // Who is not told takes each connection for one to another process.
            let nameless = || format!("connection-{}", self.connections.fetch_add(1, Relaxed));
            let process = info_of(&info, "run_id").map_or_else(nameless, str::to_owned).into();
            Ok(Made { connection, process, at, is_over: Arc::default() })
        });
        *state = match &made {
            Ok(made) => State::Connected(made.clone()),
            Err(error) => State::Failed(error.clone(), at),
        };
        made
    }
}

impl Made {
    async fn all(&self, commands: Vec<Cmd>) -> Result<Vec<RedisResult<Value>>, Error> {
        let replies = match self.connection.clone() {
            Connection::Cluster(connection) => {
                let ask = |command: Cmd| {
                    let mut connection = connection.clone();
                    async move { connection.req_packed_command(&command).await.map_err(told_by) }
                };
                let replies = self.answer(join_all(commands.into_iter().map(ask))).await;
                // Which names the servers have is asked for at the beginning.
                if self.at.elapsed() >= KEPT_MIN
                    && replies.iter().flat_map(|reply| reply.as_ref().err()).any(is_unnamed)
                {
                    self.is_over.store(true, Relaxed);
                }
                return Ok(replies);
            }
            Connection::One(mut connection) => {
                let count = commands.len();
                let mut pipeline = Pipeline::with_capacity(count);
                for command in commands {
                    pipeline.add_command(command);
                }
                self.answer(connection.send_packed_commands(&pipeline, 0, count)).await
            }
        };
        let reply = |value: Value| match value {
            Value::ServerError(error) => Err(told_by(error.into())),
            value => Ok(value),
        };
        let replies = replies.map(|replies| replies.into_iter().map(reply).collect::<Vec<_>>());
        let is_over = match &replies {
            Ok(replies) => replies.iter().any(|reply| reply.as_ref().is_err_and(is_replica)),
            Err(_) => true,
        };
        if is_over {
            self.is_over.store(true, Relaxed);
        }
        replies.map_err(failed)
    }

    async fn answer<T>(&self, answer: impl Future<Output = T>) -> T {
        let mut call = GivenUp(Some(self));
        let answer = answer.await;
        call.0 = None;
        answer
    }
}

/// A call that was given up, unless it is taken out. Its server may be gone without a word, and another one have its place.
struct GivenUp<'a>(Option<&'a Made>);

impl Drop for GivenUp<'_> {
    fn drop(&mut self) {
        if let Some(made) = self.0.filter(|made| made.at.elapsed() >= KEPT_MIN) {
            made.is_over.store(true, Relaxed);
        }
    }
}

/// Another server was made the primary since.
fn is_replica(error: &RedisError) -> bool {
    matches!(error.kind(), ErrorKind::Server(ServerErrorKind::ReadOnly | ServerErrorKind::MasterDown))
}

/// A server that came to the cluster later was reached by an address that its certificate does not name.
fn is_unnamed(error: &RedisError) -> bool {
    error.is_io_error() && error.to_string().contains("certificate")
}

/// A member of what `INFO` says.
pub(super) fn info_of<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    let mut members = info.lines().filter_map(|line| line.split_once(':'));
    members.find(|(found, _)| *found == name).map(|(_, value)| value.trim()).filter(|value| !value.is_empty())
}
