//! Performs one operation of a load: records its start in the oracle, sends the request, and checks the response.

use std::{
    net::SocketAddr,
    sync::Mutex,
    time::{Duration, Instant},
};

use super::{
    book::{Book, json_field, number_in, value_of},
    load::Shared,
    races::Attempt,
    registers::{Kind, Seen, WriteTicket},
    stats::{Class, Failure},
    violation::{Outcome, Violation, ViolationKind},
};
use crate::http::{Connection, Response, bare, json};

/// An operation of a load.
#[derive(Clone, Copy, Debug)]
pub(super) enum Op {
    Read {
        key: u32,
        is_strict: bool,
    },
    /// A write to a register. It is recorded as begun when it is chosen, so that no second write to that register can
    /// be chosen before it is sent.
    Write(WriteTicket),
    Count(usize),
    ReadCount(usize),
    Race(u32),
    ReadRace(u32),
}

/// A response with any status, or the reason why none arrived.
type Sent = Result<Response, Failure>;

/// A pool of idle connections to one router. The connections can be used only on the runtime that opened them.
#[derive(Debug)]
pub(super) struct Pool {
    address: SocketAddr,
    timeout: Duration,
    idle: Mutex<Vec<Connection>>,
}

impl Pool {
    pub(super) fn new(address: SocketAddr, timeout: Duration) -> Self {
        Self { address, timeout, idle: Mutex::default() }
    }

    pub(super) async fn call(&self, request: &[u8]) -> Sent {
        let idle = {
            let mut idle = self.idle.lock().expect("nobody panics with it");
            idle.retain(Connection::is_usable);
            idle.pop()
        };
        let exchange = async {
            let mut connection = match idle {
                Some(connection) => connection,
                None => Connection::open(self.address).await.map_err(|_| Failure::NoConnection)?,
            };
            let response = connection.call(request).await.map_err(|_| Failure::Broken)?;
            if connection.is_usable() {
                self.idle.lock().expect("nobody panics with it").push(connection);
            }
            Ok(response)
        };
        tokio::time::timeout(self.timeout, exchange).await.unwrap_or(Err(Failure::Silent))
    }
}

/// Performs one operation and checks its response.
pub(super) async fn perform(shared: &Shared, pool: &Pool, op: Op) {
    match op {
        Op::Read { key, is_strict } => read(shared, pool, key, is_strict).await,
        Op::Write(ticket) => write(shared, pool, ticket).await,
        Op::Count(counter) => count(shared, pool, counter).await,
        Op::ReadCount(counter) => read_count(shared, pool, counter).await,
        Op::Race(key) => race(shared, pool, key).await,
        Op::ReadRace(key) => read_race(shared, pool, key).await,
    }
}

/// Calls `begin` to build a request, sends it, and calls `end` with the response. Both closures run with the oracle's
/// state locked.
async fn between<T>(
    shared: &Shared,
    pool: &Pool,
    (class, name): (Class, &str),
    begin: impl FnOnce(&mut Book) -> (T, Vec<u8>),
    end: impl FnOnce(&mut Book, T, &Sent) -> Result<(), Failure>,
) {
    let (range, began) = (shared.placement.range_of(name), Instant::now());
    let (ticket, request) = {
        let mut book = shared.book();
        book.stats.begin(class, range, began);
        begin(&mut book)
    };
    let sent = pool.call(&request).await;
    let mut book = shared.book();
    let outcome = end(&mut book, ticket, &sent);
    if let Err(failure) = outcome {
        let took = began.elapsed().as_millis();
        let said = || sent.map_or_else(|_| String::new(), |response| response.text().into_owned());
        let words = || format!("{name} after {took} ms {}", said());
        book.stats.sample(class, failure, words);
    }
    book.stats.end(class, range, began, outcome);
}

async fn read(shared: &Shared, pool: &Pool, key: u32, is_strict: bool) {
    let name = shared.names.register(key);
    let (class, query) = if is_strict { (Class::Strict, "?consistency=strict") } else { (Class::Fresh, "") };
    let begin =
        |book: &mut Book| (book.registers.begin_read(key), bare("GET", &format!("/api/cache/get/{name}{query}")));
    between(shared, pool, (class, &name), begin, |book, ticket, sent| {
        let body = good(sent)?.text();
        let checked = book.registers.end_read(&ticket, &seen_in(&body, &name));
        book.judge(|| name.clone(), checked);
        Ok(())
    })
    .await;
}

async fn write(shared: &Shared, pool: &Pool, ticket: WriteTicket) {
    let name = shared.names.register(ticket.key);
    let request = match ticket.kind {
        Kind::Set => {
            let value = value_of(&name, ticket.n, shared.options.value_bytes);
            json("POST", "/api/cache/set", &format!(r#"{{"key":"{name}","value":"{value}","ttl":0}}"#))
        }
        Kind::Delete => bare("DELETE", &format!("/api/cache/delete/{name}")),
    };
    between(
        shared,
        pool,
        (Class::Write, &name),
        |_| ((), request),
        |book, (), sent| {
            book.registers.end_write(ticket, outcome_of(sent));
            good(sent).map(|_| ())
        },
    )
    .await;
}

async fn count(shared: &Shared, pool: &Pool, counter: usize) {
    let name = shared.names.counter(counter);
    let begin = |book: &mut Book| {
        let request = json("POST", &format!("/api/cache/incr/{name}"), r#"{"by":1,"ttl":0}"#);
        (book.counters.begin_increment(counter), request)
    };
    between(shared, pool, (Class::Write, &name), begin, |book, ticket, sent| {
        let sum = good(sent).ok().and_then(|response| json_field(&response.text(), "value")?.parse().ok());
        let checked = book.counters.end_increment(ticket, outcome_of(sent), sum);
        book.judge(|| name.clone(), checked);
        good(sent).map(|_| ())
    })
    .await;
}

async fn read_count(shared: &Shared, pool: &Pool, counter: usize) {
    let name = shared.names.counter(counter);
    let begin = |book: &mut Book| (book.counters.begin_read(counter), get(&name));
    between(shared, pool, (Class::Fresh, &name), begin, |book, ticket, sent| {
        let checked =
            integer_in(&good(sent)?.text()).and_then(|value| book.counters.end_read(ticket, value.unwrap_or(0)));
        book.judge(|| name.clone(), checked);
        Ok(())
    })
    .await;
}

async fn race(shared: &Shared, pool: &Pool, key: u32) {
    let name = shared.names.race(key);
    let begin = |book: &mut Book| {
        let token = book.races.begin(key);
        let body = format!(r#"{{"key":"{name}","value":{token},"ttl":0,"if_absent":true}}"#);
        (token, json("POST", "/api/cache/set", &body))
    };
    between(shared, pool, (Class::Write, &name), begin, |book, token, sent| {
        let is_conflict = sent.as_ref().is_ok_and(|response| response.status == 409);
        let attempt = match outcome_of(sent) {
            _ if is_conflict => Attempt::Conflict,
            Outcome::Done => Attempt::Won,
            Outcome::NotApplied => Attempt::NotApplied,
            Outcome::Unknown => Attempt::Unknown,
        };
        let checked = book.races.end(key, token, attempt);
        book.judge(|| name.clone(), checked);
        if is_conflict { Ok(()) } else { good(sent).map(|_| ()) }
    })
    .await;
}

async fn read_race(shared: &Shared, pool: &Pool, key: u32) {
    let name = shared.names.race(key);
    let begin = |book: &mut Book| (book.races.begin_read(key), get(&name));
    between(shared, pool, (Class::Fresh, &name), begin, |book, ticket, sent| {
        let checked = integer_in(&good(sent)?.text())
            .and_then(|value| book.races.end_read(ticket, value.map(|token| token as u32)));
        book.judge(|| name.clone(), checked);
        Ok(())
    })
    .await;
}

fn get(name: &str) -> Vec<u8> {
    bare("GET", &format!("/api/cache/get/{name}"))
}

/// Returns the response if its status is 200, and the failure otherwise.
fn good(sent: &Sent) -> Result<&Response, Failure> {
    match sent {
        Ok(response) if response.status == 200 => Ok(response),
        Ok(response) => Err(Failure::Status(response.status)),
        Err(failure) => Err(*failure),
    }
}

/// Derives from a write's response whether the write took effect.
fn outcome_of(sent: &Sent) -> Outcome {
    match sent {
        Ok(response) if response.status == 200 => Outcome::Done,
        Ok(response) => match json_field(&response.text(), "outcome") {
            Some("not_applied") => Outcome::NotApplied,
            None if response.status < 500 => Outcome::NotApplied,
            _ => Outcome::Unknown,
        },
        Err(Failure::NoConnection) => Outcome::NotApplied,
        Err(_) => Outcome::Unknown,
    }
}

/// Parses the response to a read of a register.
fn seen_in(body: &str, name: &str) -> Seen {
    match (json_field(body, "found"), json_field(body, "value")) {
        (Some("true"), Some(value)) => {
            number_in(value, name).map_or_else(|| Seen::Foreign(format!("{value:?}")), Seen::Value)
        }
        (Some("false"), _) => Seen::Miss,
        _ => Seen::Foreign(format!("{body:?}")),
    }
}

/// Parses the integer in the response to a read. Returns `None` for a miss.
pub(super) fn integer_in(body: &str) -> Result<Option<i64>, Violation> {
    match (json_field(body, "found"), json_field(body, "value").map(str::parse)) {
        (Some("true"), Some(Ok(value))) => Ok(Some(value)),
        (Some("false"), _) => Ok(None),
        _ => Err(Violation::new(ViolationKind::NeverWritten, "", format!("{body:?}"))),
    }
}
