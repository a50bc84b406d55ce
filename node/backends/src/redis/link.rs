//! The multiplexed connection that carries all of a node's Redis calls. It is replaced when it breaks, when its
//! server becomes read-only, and when the sentinels name another primary.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use futures_util::future::{join, join_all, join3};
use redis::{
    Cmd, ErrorKind, FromRedisValue, Pipeline, RedisError, RedisResult, ServerErrorKind, Value,
    aio::{ConnectionLike, MultiplexedConnection},
    cluster_async::ClusterConnection,
    cluster_routing::{MultipleNodeRoutingInfo, ResponsePolicy, RoutingInfo},
};
use tokio::{
    sync::{Mutex, Notify},
    time::timeout,
};

use super::{
    failed,
    script::unwrap_script_error,
    sentinels::Primary,
    servers::Servers,
    walk::{self, KeyPage, Search},
};
use crate::{error::Error, url_options::tls_remedy, version::MinVersion};

/// Timeout for connecting, including the discovery of the servers.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Timeout of the attempt in the background that follows if a caller's attempt has timed out.
pub(super) const CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(20);
/// Minimum age at which a connection is replaced because a call on it was cancelled. It limits how often that happens,
/// since other calls on the connection may still succeed, for example those to other servers of a cluster.
const REPLACE_AGE_MIN: Duration = Duration::from_secs(3);
/// The minimum Redis version, as documented in `docs/reference/backends.md`.
const MIN_VERSION: MinVersion = MinVersion { server: "Redis", version: [4, 0, 0], setting: "REDIS_URL" };
/// Timeout of a health check on the servers of a Redis Cluster.
const PING_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Link {
    servers: Servers,
    state: Mutex<State>,
    /// Notified when an attempt to connect has timed out.
    timed_out: Notify,
    /// The partial outage that the last health check found: some servers of a cluster are down while others serve their
    /// slots.
    partial: parking_lot::Mutex<Option<String>>,
    /// A counter from which a unique id is made up for a server process that does not report its `run_id`. Only
    /// uniqueness matters, so relaxed ordering is enough.
    connections: AtomicU64,
    /// The ids of the server processes that were last seen, and how often a new one has appeared.
    processes: parking_lot::Mutex<(Vec<String>, u64)>,
}

#[derive(Default)]
enum State {
    #[default]
    New,
    Connected(Established),
    Failed(Error, Instant),
}

#[derive(Clone)]
struct Established {
    connection: Connection,
    /// A unique id of the server process, normally its `run_id`. It is not used for a cluster, which has several
    /// processes.
    process: Arc<str>,
    /// The server as the sentinels named it, if there are any.
    primary: Option<Arc<Primary>>,
    at: Instant,
    /// Set when the connection must be replaced. Relaxed ordering is enough, because a caller that misses it gets an
    /// error of its own.
    is_stale: Arc<AtomicBool>,
}

/// A connection to one server or to a cluster. Clones are cheap and share the underlying sockets.
#[derive(Clone)]
pub(super) enum Connection {
    One(MultiplexedConnection),
    /// A cluster connection, which routes each key to its server and follows slot migrations and failovers.
    Cluster(ClusterConnection),
}

impl State {
    fn usable(&self) -> Option<&Established> {
        match self {
            Self::Connected(established) if !established.is_stale.load(Relaxed) => Some(established),
            _ => None,
        }
    }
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
            timed_out: Notify::new(),
            partial: parking_lot::Mutex::default(),
            connections: AtomicU64::new(0),
            processes: parking_lot::Mutex::default(),
        }
    }

    /// Keeps the connection usable. Never returns.
    pub(super) async fn watch(&self) {
        join(self.follow_sentinels(), self.connect_slowly()).await;
    }

    /// Connects over a link that is fast enough for calls, but not for all the round trips of connecting within a
    /// caller's time. Callers do not wait for this attempt, so they notice at once when an unreachable server is back.
    async fn connect_slowly(&self) {
        loop {
            self.timed_out.notified().await;
            if self.state.lock().await.usable().is_none()
                && let Ok(Ok(established)) = timeout(CONNECT_TIMEOUT_MAX, Box::pin(self.connect())).await
            {
                let mut state = self.state.lock().await;
                if state.usable().is_none() {
                    *state = State::Connected(established);
                }
            }
        }
    }

    /// Replaces the connection whenever the sentinels name a newer primary. Never returns.
    async fn follow_sentinels(&self) {
        let Some(sentinels) = &self.servers.sentinels else { return std::future::pending().await };
        // The current server stays in use while no sentinel responds.
        let heard = |named: Primary| async move {
            if let State::Connected(established) = &*self.state.lock().await
                && established.primary.as_ref().is_some_and(|own| named.replaces(own, established.at.into()))
            {
                established.is_stale.store(true, Relaxed);
            }
        };
        sentinels.follow(heard).await;
    }

    /// Returns how often a server has restarted or was replaced.
    pub(super) fn restarts(&self) -> u64 {
        self.processes.lock().1
    }

    fn note_processes(&self, current: Vec<String>) {
        let (known, restarts) = &mut *self.processes.lock();
        if !current.is_empty() {
            *restarts += u64::from(!known.is_empty() && current.iter().any(|process| !known.contains(process)));
            *known = current;
        }
    }

    pub(super) async fn is_cluster(&self) -> Result<bool, Error> {
        Ok(matches!(self.connection().await?.connection, Connection::Cluster(_)))
    }

    /// Returns the partial outage of a cluster that the last health check found.
    pub(super) fn partial_trouble(&self) -> Option<String> {
        self.partial.lock().clone()
    }

    /// Runs a health check. A cluster passes as long as it serves any slots.
    pub(super) async fn check(&self) -> Result<(), Error> {
        let checked = self.check_servers().await;
        let (partial, checked) = match checked {
            Ok(partial) => (partial, Ok(())),
            Err(error) => (None, Err(error)),
        };
        *self.partial.lock() = partial;
        checked
    }

    /// Pings the servers. Returns `Some` with a description if only some of them are down.
    async fn check_servers(&self) -> Result<Option<String>, Error> {
        let ping = redis::cmd("PING");
        let Connection::Cluster(mut everyone) = self.connection().await?.connection else {
            let replies = self.all(vec![ping]).await?;
            return replies.into_iter().try_for_each(|reply| reply.map(drop).map_err(failed)).map(|()| None);
        };
        let (mut anyone, primaries) = (everyone.clone(), everyone.clone());
        let first = (MultipleNodeRoutingInfo::AllMasters, Some(ResponsePolicy::OneSucceeded));
        let info = redis::cmd("CLUSTER").arg("INFO").take();
        let info = anyone.route_command(info, RoutingInfo::MultiNode(first));
        let (pinged, info, processes) = join3(
            timeout(PING_TIMEOUT, everyone.req_packed_command(&ping)),
            timeout(PING_TIMEOUT, info),
            timeout(PING_TIMEOUT, walk::processes(&primaries)),
        )
        .await;
        if let Ok(Ok(processes)) = processes {
            self.note_processes(processes.into_iter().map(|(_, id)| id).collect());
        }
        let silent = || Error::Silent(format!("no answer within {} ms", PING_TIMEOUT.as_millis()));
        let pinged = pinged.map_or_else(|_| Err(silent()), |reply| reply.map_err(failed));
        // `CLUSTER INFO` shows whether the cluster still works while a server is down. If the Redis user may not run
        // it, any failed ping has to count as an outage of the whole cluster.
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

    /// Sends commands and returns one reply per command, in order.
    pub(super) async fn all(&self, commands: Vec<Cmd>) -> Result<Vec<RedisResult<Value>>, Error> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        self.connection().await?.all(commands).await
    }

    /// Returns one page of the matching keys. `after` is the cursor from the previous page.
    pub(super) async fn scan(&self, after: Option<&str>, search: Search<'_>) -> Result<KeyPage, Error> {
        let established = self.connection().await?;
        if let Connection::Cluster(connection) = &established.connection {
            return established.guarded(walk::walk(connection, after, search)).await;
        }
        let reply = established.all(vec![search.from(walk::cursor_for(&established.process, after))]).await?.pop();
        let reply = reply.ok_or_else(|| Error::Silent("it left out a reply".into()))?;
        reply.and_then(|reply| walk::parse_page(&established.process, reply)).map_err(failed)
    }

    /// Returns the current connection, or opens a new one. Callers that waited during a failed attempt share its error.
    async fn connection(&self) -> Result<Established, Error> {
        let asked_at = Instant::now();
        let mut state = self.state.lock().await;
        if let Some(established) = state.usable() {
            return Ok(established.clone());
        }
        if let State::Failed(error, at) = &*state
            && *at > asked_at
        {
            return Err(error.clone());
        }
        let established = timeout(CONNECT_TIMEOUT, Box::pin(self.connect())).await.unwrap_or_else(|_| {
            self.timed_out.notify_one();
            Err(Error::Down(format!("no connection within {} ms", CONNECT_TIMEOUT.as_millis())))
        });
        *state = match &established {
            Ok(established) => State::Connected(established.clone()),
            Err(error) => State::Failed(error.clone(), Instant::now()),
        };
        established
    }

    async fn connect(&self) -> Result<Established, Error> {
        let primary = match &self.servers.sentinels {
            Some(sentinels) => Some(Arc::new(sentinels.primary().await.map_err(not_connected)?)),
            None => None,
        };
        let (connection, info) = self.servers.connect(primary.as_deref()).await.map_err(not_connected)?;
        MIN_VERSION.check(info_of(&info, "redis_version").unwrap_or_default())?;
        // If the server does not report its `run_id`, a restart cannot be detected. So make up a new process id for
        // each connection, which keeps a scan from reusing a cursor across connections.
        let nameless = || format!("connection-{}", self.connections.fetch_add(1, Relaxed));
        let process = info_of(&info, "run_id").map_or_else(nameless, str::to_owned);
        if matches!(connection, Connection::One(_)) {
            self.note_processes(vec![process.clone()]);
        }
        Ok(Established { connection, process: process.into(), primary, at: Instant::now(), is_stale: Arc::default() })
    }
}

impl Established {
    async fn all(&self, commands: Vec<Cmd>) -> Result<Vec<RedisResult<Value>>, Error> {
        let replies = match self.connection.clone() {
            Connection::Cluster(connection) => {
                let ask = |command: Cmd| {
                    let mut connection = connection.clone();
                    async move { connection.req_packed_command(&command).await.map_err(unwrap_script_error) }
                };
                let replies = self.guarded(join_all(commands.into_iter().map(ask))).await;
                // Reconnect after a certificate error. A server that joined the cluster later is reached by its IP
                // address, which its certificate may not list, and the servers' host names are looked up only on
                // connecting.
                if self.at.elapsed() >= REPLACE_AGE_MIN
                    && replies.iter().flat_map(|reply| reply.as_ref().err()).any(is_certificate_error)
                {
                    self.is_stale.store(true, Relaxed);
                }
                return Ok(replies);
            }
            Connection::One(mut connection) => {
                let count = commands.len();
                let mut pipeline = Pipeline::with_capacity(count);
                for command in commands {
                    pipeline.add_command(command);
                }
                self.guarded(connection.send_packed_commands(&pipeline, 0, count)).await
            }
        };
        let reply = |value: Value| match value {
            Value::ServerError(error) => Err(unwrap_script_error(error.into())),
            value => Ok(value),
        };
        let replies = replies.map(|replies| replies.into_iter().map(reply).collect::<Vec<_>>());
        let is_stale = match &replies {
            Ok(replies) => replies.iter().any(|reply| reply.as_ref().is_err_and(is_replica)),
            Err(_) => true,
        };
        if is_stale {
            self.is_stale.store(true, Relaxed);
        }
        replies.map_err(failed)
    }

    async fn guarded<T>(&self, future: impl Future<Output = T>) -> T {
        let mut call = AbandonGuard(Some(self));
        let output = future.await;
        call.0 = None;
        output
    }
}

/// A guard that marks the connection for replacement if its call is cancelled, because the server may have died without
/// closing it. Setting the guard to `None` disarms it.
struct AbandonGuard<'a>(Option<&'a Established>);

impl Drop for AbandonGuard<'_> {
    fn drop(&mut self) {
        if let Some(established) = self.0.filter(|established| established.at.elapsed() >= REPLACE_AGE_MIN) {
            established.is_stale.store(true, Relaxed);
        }
    }
}

/// Describes a failed attempt to connect, with the setting and the remedy.
fn not_connected(error: RedisError) -> Error {
    let reason = error.to_string();
    let remedy = tls_remedy(&reason).unwrap_or("check the address, the credentials and whether the server uses TLS");
    Error::Down(format!("{reason} (REDIS_URL: {remedy})"))
}

/// Returns whether the error means that the server is no longer the primary.
fn is_replica(error: &RedisError) -> bool {
    matches!(error.kind(), ErrorKind::Server(ServerErrorKind::ReadOnly | ServerErrorKind::MasterDown))
}

/// Returns whether a TLS certificate was rejected, as happens when a server that joined the cluster later is reached by
/// its IP address.
fn is_certificate_error(error: &RedisError) -> bool {
    error.is_io_error() && error.to_string().contains("certificate")
}

/// Returns the value of a field in the output of `INFO`.
pub(super) fn info_of<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    let mut members = info.lines().filter_map(|line| line.split_once(':'));
    members.find(|(found, _)| *found == name).map(|(_, value)| value.trim()).filter(|value| !value.is_empty())
}
