//! Clients that run Redis transactions on bank accounts, through the router's Redis front end.
//!
//! An account is a string to which entries such as `-17,` are appended, and its balance is their sum. Each write uses a
//! unique amount and books it once with each sign. So all balances add up to zero, and a read shows exactly which
//! writes came before it, and in which order.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use parking_lot::Mutex;
use rand::{RngExt as _, rngs::StdRng, seq::SliceRandom as _};
use ringhold_harness::resp::Value;
use ringhold_router::simulated::Client as Router;

use crate::{client::Workload, determinism::now_ms};

/// The number of accounts. It is small, so that transactions conflict often.
pub(crate) const ACCOUNTS: usize = 5;

pub(crate) fn name(account: usize) -> String {
    format!("account-{account}")
}

/// A transaction or a single command, with its result.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    /// The entries that the operation appended, in order, each with its account.
    pub(crate) writes: Vec<(usize, i64)>,
    /// The accounts that the operation read after its writes, each with all of its entries.
    pub(crate) reads: Vec<(usize, Vec<i64>)>,
    /// The watched account, and its entries as read just after `WATCH`.
    pub(crate) watched: Option<(usize, Vec<i64>)>,
    /// Whether the reads were one `MGET`, which sees whole transactions, but is not ordered with single writes to different keys.
    pub(crate) is_mget: bool,
    pub(crate) outcome: Outcome,
    /// The logical time at which the operation began. The clock ticks whenever any operation begins or ends.
    pub(crate) begin: u64,
    pub(crate) end: u64,
    pub(crate) began_ms: u64,
    pub(crate) ended_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    WatchLost,
    /// The operation was rejected with this error reply, so it must have had no effect.
    Refused(String),
    Unknown(String),
}

/// The history of all clients' bank operations.
#[derive(Clone, Default)]
pub(crate) struct Bank(Arc<Mutex<Book>>);

#[derive(Default)]
struct Book {
    operations: Vec<Operation>,
    /// Maps each amount that a client has tried to append to the index of its account. Amounts are unique in a run.
    accounts: BTreeMap<i64, usize>,
    moments: u64,
}

impl Bank {
    pub(crate) fn operations(&self) -> Vec<Operation> {
        self.0.lock().operations.clone()
    }

    pub(crate) fn account_of(&self, entry: i64) -> Option<usize> {
        self.0.lock().accounts.get(&entry).copied()
    }

    fn next_moment(&self) -> u64 {
        let mut book = self.0.lock();
        book.moments += 1;
        book.moments
    }
}

/// The commands of one operation. Several commands are wrapped in `MULTI` and `EXEC`.
#[derive(Debug, Default)]
struct Request {
    watch: Option<usize>,
    writes: Vec<(usize, i64)>,
    reads: Vec<usize>,
    is_mget: bool,
}

/// Runs a random transaction, a single write, an `MGET`, or a sequence of single reads.
pub(crate) async fn perform_random(router: &Router, work: &Workload, random: &mut StdRng) {
    let mut accounts: Vec<usize> = (0..ACCOUNTS).collect();
    accounts.shuffle(random);
    let (from, to, third) = (accounts[0], accounts[1], accounts[2]);
    let amount = work.values.fetch_add(1, Relaxed) as i64;
    let transfer = vec![(from, -amount), (to, amount)];
    let request = match random.random_range(0..23) {
        0..4 => Request { writes: transfer, reads: vec![from, to], ..Request::default() },
        4..6 => Request { writes: transfer, ..Request::default() },
        6 => Request { writes: transfer, reads: vec![from], watch: Some(from), is_mget: false },
        7..9 => Request { writes: transfer, reads: vec![third], watch: Some(third), is_mget: false },
        9 => Request { writes: vec![(from, -amount), (from, amount)], reads: vec![from], ..Request::default() },
        10 => Request {
            writes: vec![(from, -amount), (from, amount)],
            reads: vec![from],
            watch: Some(from),
            is_mget: false,
        },
        11 => Request { writes: vec![(from, -amount), (from, amount)], ..Request::default() },
        12..14 => Request { reads: accounts, ..Request::default() },
        14..16 => Request { writes: vec![(from, -amount), (from, amount)], reads: vec![third], ..Request::default() },
        16..19 => Request { reads: accounts, is_mget: true, ..Request::default() },
        _ => {
            for account in accounts {
                perform(router, work, Request { reads: vec![account], ..Request::default() }).await;
            }
            return;
        }
    };
    perform(router, work, request).await;
}

/// Reads all accounts in one transaction once the cluster has converged. Returns a violation if the read fails.
pub(crate) async fn read_all(router: &Router, work: &Workload) -> Option<String> {
    let outcome = perform(router, work, Request { reads: (0..ACCOUNTS).collect(), ..Request::default() }).await;
    (outcome != Outcome::Done).then(|| format!("at rest: a read of all accounts ended with {outcome:?}"))
}

async fn perform(router: &Router, work: &Workload, request: Request) -> Outcome {
    let (began_ms, begin) = (now_ms(), work.bank.next_moment());
    work.trace.record(began_ms, "banks", &request);
    work.bank.0.lock().accounts.extend(request.writes.iter().map(|(account, entry)| (*entry, *account)));
    let text = router.say(&request.lines()).await;
    let (ended_ms, end) = (now_ms(), work.bank.next_moment());
    let mut replies = Value::parse_all(text.as_bytes());
    let (outcome, results) = match replies.pop().expect("the router answers") {
        Value::Error(error) => {
            let error = String::from_utf8_lossy(&error).into_owned();
            let is_unknown = error.contains("unknown whether");
            (if is_unknown { Outcome::Unknown(error) } else { Outcome::Refused(error) }, Vec::new())
        }
        Value::Other(null) if null == "*-1" => (Outcome::WatchLost, Vec::new()),
        Value::Aggregate(_, results) => (Outcome::Done, results),
        single => (Outcome::Done, vec![single]),
    };
    let last = &results[results.len().saturating_sub(request.reads.len())..];
    let read = |reply: &Value| entries_in(reply).unwrap_or_else(|| panic!("{request:?} was answered with {text:?}"));
    let reads: Vec<_> = request.reads.iter().copied().zip(last.iter().map(read)).collect();
    let watched = match (request.watch, &replies[..]) {
        (Some(account), [_, Value::Status(_), seen, ..]) => entries_in(seen).map(|entries| (account, entries)),
        _ => None,
    };
    let lengths: Vec<usize> = reads.iter().map(|(_, entries)| entries.len()).collect();
    work.trace.log(ended_ms, "bank", &(&request, &outcome, lengths, began_ms));
    let Request { writes, is_mget, .. } = request;
    let operation =
        Operation { writes, reads, watched, is_mget, outcome: outcome.clone(), begin, end, began_ms, ended_ms };
    work.bank.0.lock().operations.push(operation);
    outcome
}

impl Request {
    fn lines(&self) -> String {
        let mut commands: Vec<String> = match self.writes[..] {
            [(from, debit), (to, credit)] if from == to && self.reads.is_empty() => {
                vec![format!("APPEND {} {debit},{credit},", name(from))]
            }
            _ => self.writes.iter().map(|(account, entry)| format!("APPEND {} {entry},", name(*account))).collect(),
        };
        let keys = self.reads.iter().copied().map(name);
        match self.is_mget {
            true => commands.push(format!("MGET {}", keys.collect::<Vec<_>>().join(" "))),
            false => commands.extend(keys.map(|key| format!("GET {key}"))),
        }
        let mut lines = "SELECT 1\r\n".to_owned();
        if let Some(key) = self.watch.map(name) {
            write!(lines, "WATCH {key}\r\nGET {key}\r\n").expect("strings take all");
        }
        match &commands[..] {
            [single] => format!("{lines}{single}\r\n"),
            _ => format!("{lines}MULTI\r\n{}\r\nEXEC\r\n", commands.join("\r\n")),
        }
    }
}

/// Parses the reply to `GET` of an account. A missing account has no entries.
fn entries_in(reply: &Value) -> Option<Vec<i64>> {
    match reply {
        Value::Bulk(text) => {
            String::from_utf8_lossy(text).split_terminator(',').map(|entry| entry.parse().ok()).collect()
        }
        Value::Other(null) if null == "$-1" => Some(Vec::new()),
        _ => None,
    }
}
