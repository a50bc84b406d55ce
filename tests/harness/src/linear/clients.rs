//! Clients that work concurrently on the same few keys, over REST and the Redis protocol, and record the history of
//! their operations.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};

use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{
    judge::{Input, OPERATIONS_MAX, Operation, Output, Verdict, check},
    kinds::{Outcome, Place},
};
use crate::{
    fleet::Router,
    http::{Connection, Response, bare, json},
    oracle::book::json_field,
    resp, wait,
};

/// The number of concurrent clients per key.
const CLIENTS: usize = 4;
/// The timeout of each request.
const TIMEOUT: Duration = Duration::from_secs(8);

/// A set of running clients. Each client works on one key through one router.
#[derive(Debug)]
pub struct Clients {
    record: Arc<History>,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct History {
    /// A logical clock that ticks whenever an operation begins or ends.
    now: AtomicU64,
    by_key: Mutex<BTreeMap<String, Vec<Operation>>>,
}

impl History {
    fn tick(&self) -> u64 {
        self.now.fetch_add(1, Ordering::SeqCst)
    }

    /// Appends an operation to a key's history. Returns `false` when the history is as long as the checker can handle.
    fn add(&self, key: &str, operation: Operation) -> bool {
        let mut by_key = self.by_key.lock().unwrap_or_else(PoisonError::into_inner);
        let history = by_key.entry(key.to_owned()).or_default();
        history.push(operation);
        history.len() + CLIENTS <= OPERATIONS_MAX
    }
}

impl Clients {
    /// Starts REST clients on `keys`, which nothing else may write, and Redis clients on structure members, a lock and
    /// a counter. Each client sleeps for `pause` between operations, so that the bounded history spans the whole test.
    pub fn start(routers: &[Router], keys: Vec<String>, pause: Duration) -> Self {
        let (record, stop) = (Arc::new(History::default()), CancellationToken::new());
        let routers: Vec<_> = routers.iter().map(|router| (router.address(), router.redis())).collect();
        let (written, stopped) = (Arc::clone(&record), stop.clone());
        let places =
            Place::all("linear:").into_iter().map(|place| (format!("{} {}", place.key, place.member), Some(place)));
        let keys: Vec<_> = keys.into_iter().map(|key| (key, None)).chain(places).collect();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(async {
                let mut tasks = JoinSet::new();
                for (at, (key, place)) in keys.iter().enumerate() {
                    for client in 0..CLIENTS {
                        let number = at * CLIENTS + client;
                        let router = routers[client % routers.len()];
                        let client = Client { key: key.clone(), place: place.clone(), router, pause, number };
                        tasks.spawn(client.run(Arc::clone(&written), stopped.clone()));
                    }
                }
                while let Some(ended) = tasks.join_next().await {
                    ended.expect("a client does not panic");
                }
            });
        });
        Self { record, stop, thread: Some(thread) }
    }

    /// Waits until every key's history has at least `least` operations.
    pub async fn operations(&self, least: usize) {
        wait::until("the clients to go on", async || {
            let by_key = self.record.by_key.lock().unwrap_or_else(PoisonError::into_inner);
            (!by_key.is_empty() && by_key.values().all(|history| history.len() >= least)).then_some(())
        })
        .await;
    }

    /// Stops the clients, prints how many operations they recorded, and asserts that every key's history is
    /// linearizable.
    pub async fn stop_and_check(mut self) {
        self.stop.cancel();
        let thread = self.thread.take().expect("it was not stopped yet");
        wait::until("the clients to stop", async || thread.is_finished().then_some(())).await;
        thread.join().expect("no client panics");
        let by_key = self.record.by_key.lock().unwrap_or_else(PoisonError::into_inner);
        let (all, unknown) = by_key
            .values()
            .flatten()
            .fold((0, 0), |(all, unknown), operation| (all + 1, unknown + usize::from(operation.output.is_none())));
        println!("  linearizability: {all} operations on {} keys, {unknown} of unknown outcome", by_key.len());
        for (key, history) in by_key.iter() {
            let verdict = check(history);
            assert_eq!(verdict, Verdict::Linearizable, "{key}: {history:#?}");
        }
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, its message has already been printed.
            let _ = thread.join();
        }
    }
}

struct Client {
    key: String,
    /// The structure member, lock or counter that this client uses over the Redis protocol, or `None` for a REST
    /// client.
    place: Option<Place>,
    /// The router's REST and Redis addresses.
    router: (SocketAddr, SocketAddr),
    pause: Duration,
    /// The client's unique number, which is part of every value that it writes.
    number: usize,
}

impl Client {
    async fn run(self, record: Arc<History>, stop: CancellationToken) {
        let mut random = StdRng::seed_from_u64(self.number as u64);
        let (mut connection, mut stream, mut claim) = (None, None, None::<String>);
        for n in 1_i64.. {
            // Values are far apart, so that increments cannot turn one written value into another.
            let value = (n * 1_000 + self.number as i64) * 1_000_000;
            let token = claim.take();
            let input = match (&self.place, &token, random.random_range(0..12)) {
                (Some(place), ..) => place.draw(&mut random, (self.number as i64, value)),
                // The client's previous operation acquired a claim on the missing key, so it now stores a value with
                // that claim's token.
                (None, Some(token), _) => Input::Load { token: number_of(token), value },
                (.., 0..5) => Input::Get,
                (.., 5..7) => Input::Set(value),
                (.., 7) => Input::SetIfAbsent(value),
                (.., 8) => Input::Delete,
                (.., 9) => Input::Increment,
                _ => Input::Claim,
            };
            let begin = record.tick();
            let outcome = match &self.place {
                Some(place) => self.command(place, &mut stream, input).await,
                None => self.request_over_rest(&mut connection, input, token.as_deref(), &mut claim).await,
            };
            let end = record.tick();
            let has_capacity = match outcome {
                // An operation that certainly had no effect is left out of the history.
                Outcome::NotApplied => true,
                Outcome::Unknown => record.add(&self.key, Operation { input, output: None, begin, end: u64::MAX }),
                Outcome::Known(output) => record.add(&self.key, Operation { input, output: Some(output), begin, end }),
            };
            if !has_capacity || stop.is_cancelled() {
                break;
            }
            tokio::time::sleep(self.pause).await;
        }
    }

    /// Performs one operation over REST. `token` is the claim token that a `Load` presents, and `claim` receives any
    /// token in the response.
    async fn request_over_rest(
        &self,
        kept: &mut Option<Connection>,
        input: Input,
        token: Option<&str>,
        claim: &mut Option<String>,
    ) -> Outcome {
        let request = self.request(input, token.unwrap_or_default());
        let called = async {
            let mut connection = match kept.take().filter(Connection::is_usable) {
                Some(connection) => connection,
                None => Connection::open(self.router.0).await.map_err(|_| Outcome::NotApplied)?,
            };
            let reply = connection.call(&request).await.map_err(|_| Outcome::Unknown)?;
            Ok((connection, reply))
        };
        match tokio::time::timeout(TIMEOUT, called).await {
            Ok(Ok((connection, reply))) => {
                *kept = Some(connection);
                *claim = json_field(&reply.text(), "token").filter(|token| *token != "null").map(str::to_owned);
                outcome_in(input, &reply)
            }
            Ok(Err(outcome)) => outcome,
            Err(_) => Outcome::Unknown,
        }
    }

    /// Performs one operation over the Redis protocol.
    async fn command(&self, place: &Place, kept: &mut Option<resp::Client>, input: Input) -> Outcome {
        let mut client = match kept.take() {
            Some(client) => client,
            None => match resp::Client::try_connect(self.router.1).await {
                Ok(client) => client,
                Err(_) => return Outcome::NotApplied,
            },
        };
        let exchange = async {
            client.send_bytes((place.command(input) + "\r\n").as_bytes()).await;
            client.read_frame().await
        };
        let Ok(Some(reply)) = tokio::time::timeout(TIMEOUT, exchange).await else { return Outcome::Unknown };
        *kept = Some(client);
        place.outcome(input, &String::from_utf8_lossy(&reply))
    }

    fn request(&self, input: Input, token: &str) -> Vec<u8> {
        let key = &self.key;
        let set = |value, more| {
            json("POST", "/api/cache/set", &format!(r#"{{"key":"{key}","value":{value},"ttl":0{more}}}"#))
        };
        match input {
            Input::Get => bare("GET", &format!("/api/cache/get/{key}?consistency=strict")),
            Input::Set(value) => set(value, ""),
            Input::SetIfAbsent(value) => set(value, r#","if_absent":true"#),
            Input::Delete | Input::DeleteIf(_) => bare("DELETE", &format!("/api/cache/delete/{key}")),
            Input::Increment => json("POST", &format!("/api/cache/incr/{key}"), r#"{"ttl":0}"#),
            Input::Claim => bare("GET", &format!("/api/cache/get/{key}?consistency=strict&lease=5")),
            Input::Load { value, .. } => json(
                "POST",
                "/api/cache/set",
                &format!(r#"{{"key":"{key}","value":{value},"ttl":0,"if_version":"{token}"}}"#),
            ),
        }
    }
}

/// Hashes a claim token to the integer that represents it in the history.
fn number_of(token: &str) -> i64 {
    let mut hasher = DefaultHasher::new();
    token.hash(&mut hasher);
    hasher.finish() as i64
}

fn outcome_in(input: Input, reply: &Response) -> Outcome {
    let text = reply.text();
    let number = || json_field(&text, "value").and_then(|value| value.parse().ok());
    let is_found = json_field(&text, "found") == Some("true");
    let output = match (reply.status, input) {
        (200, Input::Get) => Some(Output::Value(number().filter(|_| is_found))),
        (200, Input::Claim) => match json_field(&text, "token").filter(|token| *token != "null") {
            Some(token) => Some(Output::Claimed(number_of(token))),
            None => Some(Output::Value(number().filter(|_| is_found))),
        },
        (200, Input::Load { .. }) => Some(Output::Changed(true)),
        (409, Input::Load { .. }) => Some(Output::Changed(false)),
        (200, Input::Set(_)) => Some(Output::Stored),
        (200, Input::SetIfAbsent(_)) => Some(Output::Changed(true)),
        (409, Input::SetIfAbsent(_)) => Some(Output::Changed(false)),
        (200, Input::Delete) => Some(Output::Changed(is_found)),
        (200, Input::Increment) => number().map(Output::Sum),
        _ => None,
    };
    match output {
        Some(output) => Outcome::Known(output),
        None if json_field(&text, "outcome") == Some("not_applied") => Outcome::NotApplied,
        None => Outcome::Unknown,
    }
}
