//! Resolves host names so that no connection waits for a name server once its name has been resolved (decision 43).
//!
//! The system's resolver runs on background threads, and the process keeps the last good addresses of each name. Every
//! attempt to connect also starts a lookup, so a host that has moved is found as soon as DNS knows its new address.
//!
//! Reading order: `record` → `resolver` → `race`.

mod race;
mod record;
mod resolver;
#[cfg(test)]
mod tests;

use std::{
    io,
    net::{SocketAddr, ToSocketAddrs as _},
    sync::{Arc, LazyLock},
    time::Duration,
};

pub(crate) use self::record::Accept;
use self::resolver::Resolver;

/// The age at which [`keep_resolved`] repeats a lookup.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

static SYSTEM: LazyLock<Arc<Resolver>> =
    LazyLock::new(|| Resolver::new(|address| address.to_socket_addrs().map(Vec::from_iter)));

/// Returns the last good addresses of `address` (`host:port`). If there are none yet, it waits up to `timeout` for them.
///
/// # Errors
/// The name has not been resolved yet, or no longer exists. The message names DNS, and a slow lookup continues.
pub async fn resolve(address: &str, timeout: Duration) -> io::Result<Vec<SocketAddr>> {
    match address.parse() {
        Ok(literal) => Ok(vec![literal]),
        Err(_) => SYSTEM.resolve(address, Accept::UnlessDeleted, timeout).await,
    }
}

/// Calls `attempt` for each address that [`resolve`] returns, and returns the first success. An attempt that hangs delays
/// the next one by a quarter of a second. The caller applies a timeout.
///
/// # Errors
/// The name has no address, or all attempts have failed.
pub async fn connect<T, F: Future<Output = io::Result<T>>>(
    address: &str,
    attempt: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    connect_accepting(address, Accept::UnlessDeleted, attempt).await
}

pub(crate) async fn connect_accepting<T, F: Future<Output = io::Result<T>>>(
    address: &str,
    accept: Accept,
    attempt: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    match address.parse() {
        Ok(literal) => attempt(literal).await,
        Err(_) => race::first_success(&SYSTEM, address, accept, attempt).await,
    }
}

/// Looks `address` up in the background, unless that was done recently.
pub(crate) fn keep_resolved(address: &str) {
    if address.parse::<SocketAddr>().is_err() {
        SYSTEM.refresh(address, REFRESH_INTERVAL);
    }
}

/// Returns a sentence about the lookups of `address`, if they fail or are slow.
pub fn trouble(address: &str) -> Option<String> {
    SYSTEM.known(address)?.borrow().trouble(address)
}

/// Returns whether a lookup of `address` has ever succeeded.
pub(crate) fn is_resolved(address: &str) -> bool {
    SYSTEM.known(address).is_some_and(|record| !record.borrow().addresses(Accept::LastGood).is_empty())
}

/// Formats a host and a port as the other functions expect them.
pub fn host_and_port(host: &str, port: u16) -> String {
    match host.contains(':') && !host.starts_with('[') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}
