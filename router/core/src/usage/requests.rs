//! Describes a connection's current request, and books it when it has finished.
//!
//! Each layer adds what it knows to the connection's meter: the front end the command, admission the caller and the
//! namespace, and the cache layer the key. The access log, the slow log and the attribution of removals read it there.

use std::{
    future::poll_fn,
    net::SocketAddr,
    pin::pin,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use tokio::time::Instant;

use super::{
    meter::{Meter, with_meter},
    slow_log::SlowEntry,
    traffic::CommandName,
};
use crate::identity::Payer;

/// The longest key, tag or pattern that is kept for the logs, in bytes.
const TEXT_BYTES_MAX: usize = 256;
/// The most tags of one removal that are kept for the logs.
const TAGS_KEPT: usize = 16;
/// The most requests per second that one account may offer to the slow log. Under overload every request is slow, and
/// logging them all would add to the load.
const SLOW_PER_SECOND_MAX: u64 = 200;

/// The meter's knowledge of the current request.
#[derive(Debug)]
pub(super) struct CurrentRequest {
    pub(super) command: CommandName,
    /// The namespace that the caller has named, even if it does not exist.
    pub(super) namespace: String,
    /// Whether admission has named the caller since the request began.
    pub(super) is_assigned: bool,
    /// The client for which a trusted proxy has sent the request.
    pub(super) forwarded: Option<SocketAddr>,
    /// The first key that was sent to the nodes, if `key_state` is `Noted`.
    key: String,
    key_state: KeyState,
    selector: Option<Box<Selector>>,
    /// The sizes of the request and of its response, once it has finished.
    bytes: (u64, u64),
    /// The time that the request has waited for other clients, as it asked to.
    waited: Option<Duration>,
    /// The waiting time of the last finished request, kept until its latency is recorded.
    finished_wait: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyState {
    Unwanted,
    Wanted,
    Noted,
}

/// The tags and the pattern of a removal.
#[derive(Clone, Debug)]
pub(crate) struct Selector {
    pub(crate) tags: Vec<String>,
    pub(crate) pattern: Option<String>,
}

/// The origin and the size of the current request.
pub(crate) struct Origin<'m> {
    pub(crate) caller: Option<&'m Payer>,
    pub(crate) address: SocketAddr,
    pub(crate) namespace: &'m str,
    pub(crate) command: CommandName,
    pub(crate) selector: Option<&'m Selector>,
    pub(crate) bytes: (u64, u64),
}

/// A request that has finished.
#[derive(Clone, Copy, Debug)]
pub struct Finished {
    /// The request's command or route.
    pub command: CommandName,
    /// The time at which the request, or the pipeline that it is part of, started.
    pub start: Instant,
    /// The time that the request has taken.
    pub duration: Duration,
    /// The size of the request in bytes.
    pub received: u64,
    /// The size of the response in bytes.
    pub sent: u64,
    /// Whether the response is an error.
    pub is_failed: bool,
}

/// Times requests that started together. It reads the clock once per poll, because the requests that finish in one poll
/// have waited for the same response.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch {
    start: Instant,
    /// The start of the poll in which `elapsed` was read.
    poll_ns: Option<u64>,
    elapsed: Duration,
}

impl Stopwatch {
    /// Returns a stopwatch for requests that started at `start`.
    pub const fn since(start: Instant) -> Self {
        Self { start, poll_ns: None, elapsed: Duration::ZERO }
    }

    /// Returns the start, and the time that has passed since.
    #[inline]
    pub fn read(&mut self) -> (Instant, Duration) {
        let poll_ns = with_meter(|meter| meter.since_ns);
        if poll_ns.is_none() || poll_ns != self.poll_ns {
            (self.poll_ns, self.elapsed) = (poll_ns, self.start.elapsed());
        }
        (self.start, self.elapsed)
    }
}

impl CurrentRequest {
    pub(super) fn new(command: CommandName) -> Self {
        let (namespace, forwarded, key, selector, bytes, waited, finished_wait) = Default::default();
        let key_state = KeyState::Unwanted;
        Self {
            command,
            namespace,
            is_assigned: false,
            forwarded,
            key,
            key_state,
            selector,
            bytes,
            waited,
            finished_wait,
        }
    }
}

/// Starts a request that runs on its own. The first key that it sends to the nodes is noted for the slow log.
#[inline]
pub fn begin_request(command: CommandName) {
    with_meter(|meter| {
        let request = &mut meter.current;
        (request.command, request.key_state, request.selector) = (command, KeyState::Wanted, None);
        request.waited = None;
    });
}

/// Starts an HTTP request. A poll may serve several of them, so the previous one is booked first, without the bytes that
/// have been received since it finished.
#[inline]
pub fn begin_http_request(command: CommandName) {
    with_meter(|meter| {
        if meter.tally.has_finished() {
            let own = meter.tally.received.saturating_sub(meter.current.bytes.0);
            meter.tally.received -= own;
            meter.book();
            meter.tally.received = own;
        }
    });
    begin_request(command);
}

/// Notes the client for which a trusted proxy has sent the current request, or that the connection's peer is the client.
pub fn note_forwarded(forwarded: Option<SocketAddr>) {
    with_meter(|meter| {
        if std::mem::replace(&mut meter.current.forwarded, forwarded) != forwarded
            && let Some(client) = &meter.client
        {
            client.state.lock().forwarded = forwarded;
        }
    });
}

/// Runs one of several concurrent commands of a connection, so that its removals are attributed to `command`.
pub async fn as_command<T>(command: CommandName, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|cx| {
        with_meter(|meter| meter.current.command = command);
        work.as_mut().poll(cx)
    })
    .await
}

/// Notes the first key of the current request. `key` is called only if that is wanted.
#[inline]
pub(crate) fn note_key<'k>(key: impl FnOnce() -> Option<&'k str>) {
    with_meter(|Meter { current: request, .. }| {
        if request.key_state == KeyState::Wanted
            && let Some(key) = key()
        {
            shortened(key).clone_into(&mut request.key);
            request.key_state = KeyState::Noted;
        }
    });
}

/// Notes that the current request removes the items with these tags or this pattern.
pub(crate) fn note_selector(tags: &[&str], pattern: Option<&str>) {
    let tags = tags.iter().take(TAGS_KEPT).map(|tag| shortened(tag).to_owned()).collect();
    let selector = Selector { tags, pattern: pattern.map(|pattern| shortened(pattern).to_owned()) };
    with_meter(|meter| meter.current.selector = Some(Box::new(selector)));
}

/// Notes that the current request has waited for another client. That says nothing about the cluster, so it does not count
/// in the slow log, the latency histograms, the durations of `top` or the wait for memory.
pub(crate) fn note_wait(time: Duration) {
    with_meter(|meter| {
        *meter.current.waited.get_or_insert_default() += time;
        meter.asked_ns = meter.asked_ns.saturating_add(time.as_nanos() as u64);
    });
}

/// Deducts from the duration of the request that has just finished the time that it has waited for another client.
#[inline]
pub(crate) fn without_wait(duration: Duration) -> Duration {
    let waited = with_meter(|meter| meter.current.finished_wait.take()).flatten();
    waited.map_or(duration, |waited| duration.saturating_sub(waited))
}

/// Calls `read` with the origin of the current request. Returns `None` for work that has no client.
pub(crate) fn with_origin<T>(read: impl FnOnce(Origin<'_>) -> T) -> Option<T> {
    with_meter(|meter| {
        let (address, caller) = (meter.client.as_ref()?.address, meter.holder.account.caller.as_ref());
        let CurrentRequest { command, namespace, forwarded, selector, bytes, .. } = &meter.current;
        Some(read(Origin {
            caller,
            address: forwarded.unwrap_or(address),
            namespace,
            command: *command,
            selector: selector.as_deref(),
            bytes: *bytes,
        }))
    })?
}

/// Returns the id of the current connection.
pub fn client_id() -> Option<u64> {
    with_meter(|meter| Some(meter.client.as_ref()?.id))?
}

/// Sets the current connection's name, and its front end's own fields for listings.
pub fn describe_client(name: String, details: String) {
    with_meter(|meter| {
        let mut state = meter.client.as_ref()?.state.lock();
        (state.name, state.details) = (name, details);
        Some(())
    });
}

/// Counts the bytes that the current connection has received and sent.
#[inline]
pub(crate) fn count_bytes(received: usize, sent: usize) {
    with_meter(|meter| {
        meter.tally.received += received as u64;
        meter.tally.sent += sent as u64;
    });
}

/// Counts a failed Redis command under its error code.
pub fn count_error(code: &str) {
    with_meter(|meter| meter.holder.account.traffic.common().count_error(code));
}

/// Books a finished Redis command. `details` returns its key and the hash of its script, and is called only for the slow
/// log. If it returns no key, the one that the command has sent to the nodes is logged.
#[inline]
pub fn finish_command(finished: Finished, details: impl FnOnce() -> (Option<String>, Option<String>)) {
    with_meter(|meter| meter.finish(finished, details));
}

/// Books a finished HTTP request. Its size is that of everything received since the previous one, whatever
/// `finished.received` says.
#[inline]
pub fn finish_http_request(finished: Finished) {
    with_meter(|meter| {
        // A proxy sends the requests of many callers on one connection, so the previous caller must not be blamed.
        if !std::mem::take(&mut meter.current.is_assigned) {
            meter.switch("", None);
        }
        meter.finish(Finished { received: meter.tally.received, ..finished }, || (None, None));
    });
}

impl Meter {
    #[inline]
    fn finish(&mut self, mut finished: Finished, details: impl FnOnce() -> (Option<String>, Option<String>)) {
        if let Some(waited) = self.current.waited.take() {
            finished.duration = finished.duration.saturating_sub(waited);
            self.current.finished_wait = Some(waited);
        }
        let Finished { command, duration, received, sent, is_failed, .. } = finished;
        let duration_us = duration.as_secs() * 1_000_000 + u64::from(duration.subsec_micros());
        let load = self.tally.of(command);
        load.requests += 1;
        load.errors += u64::from(is_failed);
        load.received += received;
        load.sent += sent;
        load.duration_us += duration_us;
        (self.current.command, self.current.bytes) = (command, (received, sent));
        let account = &self.holder.account;
        if (duration_us >= account.slow_after_us.load(Relaxed)
            || received.max(sent) >= account.large_from.load(Relaxed))
            && self.may_log()
        {
            self.log_slow(finished, details());
        }
        // The selector of a removal is kept for its own line of the access log, and no longer.
        if std::mem::replace(&mut self.current.key_state, KeyState::Unwanted) == KeyState::Unwanted {
            self.current.selector = None;
        }
    }

    /// Returns whether the account is within [`SLOW_PER_SECOND_MAX`].
    #[cold]
    fn may_log(&self) -> bool {
        let (second, count) = &mut *self.holder.account.logged.lock();
        let now = self.since_ns / 1_000_000_000;
        *count = if std::mem::replace(second, now) == now { *count + 1 } else { 1 };
        *count <= SLOW_PER_SECOND_MAX
    }

    #[cold]
    fn log_slow(&self, finished: Finished, (key, script): (Option<String>, Option<String>)) {
        let (Some(client), caller) = (&self.client, self.holder.account.caller.as_ref()) else { return };
        let noted = || (self.current.key_state == KeyState::Noted).then(|| self.current.key.clone());
        let entry = SlowEntry {
            at_us: SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64,
            caller: caller.map(Payer::to_string).unwrap_or_default(),
            address: self.current.forwarded.unwrap_or(client.address),
            client_name: shortened(&client.state.lock().name).to_owned(),
            namespace: self.current.namespace.clone(),
            command: finished.command.to_string(),
            key: key.map(|key| shortened(&key).to_owned()).or_else(noted),
            script,
            received: finished.received,
            sent: finished.sent,
            duration_us: finished.duration.as_micros() as u64,
        };
        let has_credential = matches!(caller, Some(Payer::Holder(_)));
        self.holder.usage.slow_logs.lock().add((client.id, finished.start), entry, has_credential);
    }
}

fn shortened(text: &str) -> &str {
    if text.len() <= TEXT_BYTES_MAX { text } else { &text[..text.floor_char_boundary(TEXT_BYTES_MAX)] }
}
