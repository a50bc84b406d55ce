//! The results of the lookups of one name.

use std::{
    io,
    net::SocketAddr,
    time::{Duration, Instant},
};

/// A lookup that takes this long is reported as slow, and another one may start beside it.
pub(super) const SLOW: Duration = Duration::from_millis(700);

/// While lookups take less than this, a connection waits for a new one, and so never tries an outdated address. The first
/// limit is for nodes, and the second for other servers.
const QUICK: Duration = Duration::from_millis(25);
const QUICK_UNVERIFIED: Duration = Duration::from_millis(400);

/// Words from the messages for `EAI_NONAME` and `EAI_NODATA` in glibc, musl and macOS. The standard library hides the codes.
const NO_SUCH_NAME: [&str; 5] = ["not known", "No address", "does not resolve", "no usable address", "has no address"];

/// The shortest time for which the C library waits for a name server. glibc reports the result of the last source that it
/// has tried, so with `hosts: files dns myhostname`, only the duration tells a silent server from an unknown name.
const SERVER_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The age up to which a result counts as current. Cluster DNS servers cache their records for as long.
const CURRENT_AGE_MAX: Duration = Duration::from_secs(30);

/// The addresses that a caller can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Accept {
    /// The last good addresses, however old they are.
    LastGood,
    /// The last good addresses, unless a name server has said that the name no longer exists. This is for servers that
    /// may not prove who they are, and whose old address may still accept writes after a switchover.
    UnlessDeleted,
    /// Only those of a recent lookup after which none has failed. The caller could not tell that another host has the
    /// address now.
    Current,
}

#[derive(Debug, Default)]
pub(super) struct Record {
    /// The last good addresses, in the order in which they are tried.
    addresses: Vec<SocketAddr>,
    last: Option<Finished>,
    /// The start of each lookup that is queued or running, oldest first.
    pub(super) running: Vec<Instant>,
    is_trouble_logged: bool,
}

#[derive(Debug)]
struct Finished {
    began: Instant,
    ended: Instant,
    error: Option<String>,
}

impl Finished {
    /// Returns whether a name server has said that the name does not exist.
    fn is_deletion(&self) -> bool {
        let is_unknown = |error: &String| NO_SUCH_NAME.iter().any(|words| error.contains(words));
        self.error.as_ref().is_some_and(is_unknown) && self.ended - self.began < SERVER_TIMEOUT_MIN
    }
}

impl Record {
    pub(super) fn addresses(&self, accept: Accept) -> &[SocketAddr] {
        let is_current = |last: &Finished| last.error.is_none() && last.ended.elapsed() < CURRENT_AGE_MAX;
        let is_usable = match accept {
            Accept::LastGood => true,
            Accept::UnlessDeleted => !self.last.as_ref().is_some_and(Finished::is_deletion),
            Accept::Current => self.last.as_ref().is_some_and(is_current),
        };
        if is_usable { &self.addresses } else { &[] }
    }

    /// Returns the start of the newest lookup.
    pub(super) fn asked_at(&self) -> Option<Instant> {
        self.running.last().copied().max(self.last.as_ref().map(|last| last.began))
    }

    /// Returns whether a lookup has ended since `start`.
    pub(super) fn has_result_since(&self, start: Instant) -> bool {
        self.last.as_ref().is_some_and(|last| last.ended >= start)
    }

    /// Returns how long a caller that has addresses should wait for newer ones.
    pub(super) fn worthwhile_wait(&self, accept: Accept) -> Duration {
        let quick = if accept == Accept::UnlessDeleted { QUICK_UNVERIFIED } else { QUICK };
        let was_quick = self.last.as_ref().is_some_and(|last| last.ended - last.began < quick);
        self.running.first().filter(|_| was_quick).map_or(Duration::ZERO, |began| quick.saturating_sub(began.elapsed()))
    }

    /// Stores the result of the lookup that `began` then, unless a later one has overtaken it with a success.
    pub(super) fn finish(&mut self, began: Instant, result: io::Result<Vec<SocketAddr>>) {
        self.running.retain(|other| *other != began);
        if self.last.as_ref().is_some_and(|last| last.began > began && last.error.is_none()) {
            return;
        }
        let error = match result {
            Ok(found) if found.is_empty() => Some("the name has no address".to_owned()),
            Ok(mut found) => {
                found.sort_by_key(|new| self.addresses.iter().position(|old| old == new).unwrap_or(usize::MAX));
                self.addresses = found;
                None
            }
            Err(error) => Some(error.to_string()),
        };
        self.last = Some(Finished { began, ended: Instant::now(), error });
    }

    /// Makes `address` the first to be tried if it `works`, and otherwise the last.
    pub(super) fn rank(&mut self, address: SocketAddr, works: bool) {
        self.addresses.sort_by_key(|other| (*other == address) != works);
    }

    /// Logs the beginning and the end of a run of slow or failed lookups.
    pub(super) fn log_change(&mut self, address: &str) {
        let trouble = self.trouble(address);
        match (std::mem::replace(&mut self.is_trouble_logged, trouble.is_some()), trouble) {
            (false, Some(trouble)) => tracing::warn!(last_good = ?self.addresses, "{trouble}"),
            (true, None) => tracing::info!("the DNS lookup of {address} works again"),
            _ => {}
        }
    }

    pub(super) fn trouble(&self, address: &str) -> Option<String> {
        let is_overdue = self.running.first().is_some_and(|began| began.elapsed() >= SLOW);
        match &self.last {
            Some(Finished { error: Some(error), .. }) => Some(format!("the DNS lookup of {address} fails ({error})")),
            Some(last) if last.ended - last.began >= SLOW => Some(slow(address)),
            _ => is_overdue.then(|| slow(address)),
        }
    }
}

pub(super) fn slow(address: &str) -> String {
    format!("the DNS lookup of {address} is slow")
}
