//! The Redis backend, which stores rows as strings under `ringhold:<namespace>:<key>`, so that they can be inspected
//! with `redis-cli`.
//!
//! A batch is one pipeline; on a Redis Cluster, each row goes to the server of its slot. Lua scripts compare stamps on
//! the server, so an older row never replaces a newer one, even if calls are reordered.
//!
//! Reading order: this file → `script` → `url` → `sentinels` → `servers` → `names` → `link` → `walk`.

mod link;
mod names;
mod resolver;
mod script;
mod sentinels;
mod servers;
mod url;
mod walk;

use std::{io, pin::Pin};

use bytes::Bytes;
use redis::{Cmd, ErrorKind, FromRedisValue, RedisError, ServerErrorKind, Value};

pub(crate) use self::url::ServersUrl;
use self::{
    link::Link,
    script::{DELETE, DELETE_UNCHANGED, EMPTY_WRITE, PUT},
    walk::Search,
};
use super::{
    driver::{CallFuture, DeleteIf, Driver, Put, RowPage, ScanPage, each},
    error::Error,
    row::{HEAD_BYTES, Row, RowKey, Stamp},
    settings::RedisSettings,
};

/// The start of every row's name.
const PREFIX: &str = "ringhold:";
/// Number of keys with which a health check tries writes in a cluster, so as to reach its different servers.
const CLUSTER_CHECK_KEYS: usize = 32;

/// The driver for Redis.
#[derive(Debug)]
pub struct Redis(Link);

impl Redis {
    /// Creates the driver, which connects on its first call.
    ///
    /// # Errors
    /// The URL is invalid, or the CA file cannot be read.
    pub fn new(settings: &RedisSettings) -> io::Result<Self> {
        Ok(Self(Link::new(servers::Servers::new(settings)?)))
    }

    async fn all<T: FromRedisValue>(&self, commands: Vec<Cmd>) -> Result<Vec<Result<T, Error>>, Error> {
        let reply = |reply: Result<Value, RedisError>| {
            reply.and_then(|value| T::from_redis_value(value).map_err(RedisError::from)).map_err(failed)
        };
        Ok(self.0.all(commands).await?.into_iter().map(reply).collect())
    }

    fn delete_if<'a>(
        &'a self,
        rows: &'a [(RowKey, Stamp)],
        condition: DeleteIf,
    ) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        let script = if condition == DeleteIf::Unchanged { DELETE_UNCHANGED } else { DELETE };
        let delete = move |(key, stamp): &(RowKey, Stamp)| {
            redis::cmd("EVAL").arg(script).arg(1).arg(name(key)).arg(stamp.to_text()).take()
        };
        Box::pin(async move { each(self.all(rows.iter().map(delete).collect()).await?) })
    }

    /// Returns a page of one namespace, or of all.
    async fn page(&self, namespace: Option<&str>, after: Option<&str>, rows_max: usize) -> Result<RowPage, Error> {
        let prefix = namespace.map_or_else(|| PREFIX.into(), prefix);
        let search = Search { pattern: &format!("{prefix}*"), count: rows_max.max(1) };
        let (names, next) = self.0.scan(after, search).await?;
        let head = |name: &Vec<u8>| redis::cmd("GETRANGE").arg(name).arg(0).arg(HEAD_BYTES - 1).take();
        let heads = self.0.all(names.iter().map(head).collect()).await?;
        let mut page = RowPage { rows: Vec::with_capacity(names.len()), next };
        for (name, head) in names.into_iter().zip(heads) {
            let head: Vec<u8> = match head.and_then(|head| Ok(FromRedisValue::from_redis_value(head)?)) {
                Ok(head) => head,
                // Skip a list or hash that another application has stored under our prefix.
                Err(error) if error.code() == Some("WRONGTYPE") => continue,
                Err(error) if namespace.is_none() && is_forbidden_key(&error) => continue,
                // Fail the page, because omitting the row would make the caller believe that it does not exist.
                Err(error) => return Err(failed(error)),
            };
            page.rows.extend(key_of(&name).zip(Stamp::of(&head)));
        }
        Ok(page)
    }
}

impl Driver for Redis {
    fn get<'a>(&'a self, keys: &'a [RowKey]) -> CallFuture<'a, Vec<Option<Bytes>>> {
        Box::pin(async move { self.get_each(keys).await?.into_iter().collect() })
    }

    fn get_each<'a>(&'a self, keys: &'a [RowKey]) -> CallFuture<'a, Vec<Result<Option<Bytes>, Error>>> {
        let get = |key: &RowKey| redis::cmd("GET").arg(name(key)).take();
        Box::pin(async move { each(self.all(keys.iter().map(get).collect()).await?) })
    }

    fn put<'a>(&'a self, rows: &'a [Row]) -> CallFuture<'a, Vec<Put>> {
        let put = |row: &Row| {
            // The script reads zero as "no TTL", so a real TTL is at least 1 ms.
            let ttl_ms = row.ttl_ms.map_or(0, |ttl| ttl.max(1));
            redis::cmd("EVAL").arg(PUT).arg(1).arg(name(&row.key)).arg(&row.body[..]).arg(ttl_ms).take()
        };
        Box::pin(async move {
            let kept = self.all::<bool>(rows.iter().map(put).collect()).await?;
            let put = |kept: Result<bool, Error>| kept.map(|kept| if kept { Put::Stored } else { Put::Outdated });
            Put::each(kept.into_iter().map(put).collect())
        })
    }

    fn delete<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.delete_if(rows, DeleteIf::NotNewer)
    }

    fn delete_unchanged<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.delete_if(rows, DeleteIf::Unchanged)
    }

    fn scan<'a>(&'a self, namespace: &'a str, after: Option<&'a str>, rows_max: usize) -> CallFuture<'a, ScanPage> {
        Box::pin(async move { Ok(self.page(Some(namespace), after, rows_max).await?.of(namespace)) })
    }

    fn scan_all<'a>(&'a self, after: Option<&'a str>, rows_max: usize) -> CallFuture<'a, RowPage> {
        Box::pin(self.page(None, after, rows_max))
    }

    fn check(&self) -> CallFuture<'_, ()> {
        Box::pin(self.0.check())
    }

    fn check_writes(&self) -> CallFuture<'_, ()> {
        let write = |n: usize| redis::cmd("EVAL").arg(EMPTY_WRITE).arg(1).arg(format!("ringhold:@health:{n}")).take();
        Box::pin(async move {
            let keys = if self.0.is_cluster().await? { CLUSTER_CHECK_KEYS } else { 1 };
            for reply in self.0.all((0..keys).map(write).collect()).await? {
                match reply {
                    Err(error) if is_forbidden_key(&error) => {}
                    reply => drop(reply.map_err(failed)?),
                }
            }
            Ok(())
        })
    }

    fn watch(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(self.0.watch())
    }

    fn setbacks(&self) -> u64 {
        self.0.restarts()
    }

    fn trouble(&self) -> Option<String> {
        self.0.partial_trouble()
    }
}

fn prefix(namespace: &str) -> String {
    format!("{PREFIX}{namespace}:")
}

fn name(key: &RowKey) -> String {
    format!("{}{}", prefix(&key.namespace), key.key)
}

/// Parses the output of [`name`]. A namespace contains no colon.
fn key_of(name: &[u8]) -> Option<RowKey> {
    let (namespace, key) = std::str::from_utf8(name).ok()?.strip_prefix(PREFIX)?.split_once(':')?;
    Some(RowKey { namespace: namespace.into(), key: key.into() })
}

/// Returns whether the Redis user is restricted to other keys, such as those of its own namespaces.
fn is_forbidden_key(error: &RedisError) -> bool {
    error.code() == Some("NOPERM") && error.to_string().contains("to access")
}

fn failed(error: RedisError) -> Error {
    let text = error.to_string();
    match error.kind() {
        // Redis is still loading its data or has no primary. It has not executed the command, so report it as `Down`.
        ErrorKind::Server(
            ServerErrorKind::BusyLoading | ServerErrorKind::ClusterDown | ServerErrorKind::MasterDown,
        )
        | ErrorKind::ClusterConnectionNotFound => Error::Down(text),
        _ if error.is_connection_refusal() => Error::Down(text),
        _ if error.is_io_error() || error.is_timeout() || error.is_connection_dropped() => Error::Silent(text),
        // Another application has stored a list or hash under this row's key.
        _ if text.contains("WRONGTYPE") => Error::Unfit(text),
        _ => Error::Refused(text),
    }
}
