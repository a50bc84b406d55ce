//! The requests of one account, by command, by error code and by minute.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use ringhold_model::stats::{MINUTES_KEPT, Rates};

/// The most rows of commands in all accounts of a process, where a busy account has rows for each worker. Further
/// commands are counted as [`CommandName::OTHER`].
const ROWS_MAX: usize = 65_536;
/// The most error codes of one account. Scripts can invent any number of them.
const ERROR_CODES_MAX: usize = 16;
/// The longest error code that is kept, in bytes.
const ERROR_CODE_BYTES_MAX: usize = 32;
/// The interval at which an account checks which minute it is, in milliseconds.
const MINUTE_CHECK_MS: u64 = 1_000;

/// The number of rows in all accounts.
static ROWS: AtomicUsize = AtomicUsize::new(0);

/// A Redis command, or the method and route of a REST request.
#[derive(Clone, Copy, Debug)]
pub struct CommandName {
    /// The HTTP method, or an empty string for a Redis command.
    pub method: &'static str,
    /// The name of the command, or the route.
    pub name: &'static str,
}

impl CommandName {
    /// The name of unknown commands.
    pub const OTHER: Self = Self::redis("other");

    /// Returns the name of a Redis command.
    pub const fn redis(name: &'static str) -> Self {
        Self { method: "", name }
    }

    /// Compares two names by their addresses, which is faster than by their text. A name that has two addresses merely
    /// gets two rows, which reports merge.
    #[inline]
    pub(super) fn is(self, other: Self) -> bool {
        std::ptr::eq(self.name, other.name) && (self.method.is_empty() || std::ptr::eq(self.method, other.method))
    }
}

impl fmt::Display for CommandName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.method.is_empty() { f.write_str(self.name) } else { write!(f, "{} {}", self.method, self.name) }
    }
}

/// The counters of a command, or their rates.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Load<T> {
    /// The number of requests.
    pub requests: T,
    /// The number of requests that failed.
    pub errors: T,
    /// The bytes that the router received.
    pub received: T,
    /// The bytes that the router sent.
    pub sent: T,
    /// The router's CPU time in nanoseconds.
    pub busy_ns: T,
    /// The sum of the requests' durations in microseconds.
    pub duration_us: T,
}

impl<T: Copy + std::ops::Add<Output = T>> Load<T> {
    /// Adds another load to this one.
    pub fn add(&mut self, other: Self) {
        let (own, other) = (self.to_array(), other.to_array());
        *self = Self::from_array(std::array::from_fn(|at| own[at] + other[at]));
    }

    #[inline]
    fn to_array(self) -> [T; 6] {
        [self.requests, self.errors, self.received, self.sent, self.busy_ns, self.duration_us]
    }

    fn from_array([requests, errors, received, sent, busy_ns, duration_us]: [T; 6]) -> Self {
        Self { requests, errors, received, sent, busy_ns, duration_us }
    }
}

#[derive(Debug, Default)]
pub(super) struct Traffic {
    rows: Vec<(CommandName, Rates<6>)>,
    /// The number of failed Redis commands, by error code.
    pub(super) error_codes: BTreeMap<Box<str>, u64>,
    /// The minutes of the last hour that had requests, newest first: the minute since the Unix epoch, and its numbers of
    /// requests and of errors.
    pub(super) minutes: VecDeque<(u64, u64, u64)>,
    /// The monotonic time from which the first of `minutes` may be over.
    check_minute_ms: u64,
}

impl Traffic {
    /// Adds to the counters of a command at the monotonic time `now_ms`.
    #[inline]
    pub(super) fn add(&mut self, command: CommandName, load: Load<u64>, now_ms: u64) {
        let at = self.row_of(command).unwrap_or_else(|| self.add_row(command));
        self.rows[at].1.add(load.to_array(), now_ms);
        if now_ms >= self.check_minute_ms {
            self.check_minute(now_ms);
        }
        if let Some((_, requests, errors)) = self.minutes.front_mut() {
            (*requests, *errors) = (*requests + load.requests, *errors + load.errors);
        }
    }

    pub(super) fn count_error(&mut self, code: &str) {
        // The code becomes part of a line of `INFO`, so it must not contain that format's separators.
        let is_plain = code.len() <= ERROR_CODE_BYTES_MAX && code.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let has_room = self.error_codes.len() < ERROR_CODES_MAX || self.error_codes.contains_key(code);
        let code = if is_plain && has_room && !code.is_empty() { code } else { "ERR" };
        *self.error_codes.entry(code.into()).or_default() += 1;
    }

    /// Returns the counters of each command.
    pub(super) fn totals(&self) -> impl Iterator<Item = (CommandName, Load<u64>)> {
        self.rows.iter().map(|(command, rates)| (*command, Load::from_array(rates.totals())))
    }

    /// Returns the rates per second of each command that has recently been active.
    pub(super) fn rates(&self, now_ms: u64) -> impl Iterator<Item = (CommandName, Load<f64>)> {
        let all = self.rows.iter().map(move |(command, rates)| (*command, Load::from_array(rates.per_second(now_ms))));
        all.filter(|(_, load)| *load != Load::default())
    }

    #[inline]
    fn row_of(&self, command: CommandName) -> Option<usize> {
        self.rows.iter().position(|(known, _)| known.is(command))
    }

    #[cold]
    fn add_row(&mut self, command: CommandName) -> usize {
        let is_full = ROWS.load(Relaxed) >= ROWS_MAX;
        let other = self.rows.iter().position(|(known, _)| known.name == CommandName::OTHER.name);
        other.filter(|_| is_full).unwrap_or_else(|| {
            ROWS.fetch_add(1, Relaxed);
            self.rows.push((if is_full { CommandName::OTHER } else { command }, Rates::default()));
            self.rows.len() - 1
        })
    }

    #[cold]
    fn check_minute(&mut self, now_ms: u64) {
        self.check_minute_ms = now_ms + MINUTE_CHECK_MS;
        let minute = crate::clock::wall_ms() / 60_000;
        if self.minutes.front().is_none_or(|(newest, ..)| *newest != minute) {
            self.minutes.truncate(MINUTES_KEPT as usize - 1);
            self.minutes.push_front((minute, 0, 0));
        }
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        ROWS.fetch_sub(self.rows.len(), Relaxed);
    }
}
