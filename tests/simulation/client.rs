//! The simulated clients. Each makes one random call at a time and never retries.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use ringhold_model::{NamespaceId, wire::Condition};
use ringhold_router::simulated::{Answer, Client as Router};
use ringhold_rpc::Deadline;
use tokio::time::sleep;

use crate::{
    bank::{self, Bank},
    determinism::now_ms,
    history::{Call, Event, History},
    movers::{self, Movers},
    places::{self, Places},
    trace::Trace,
};

/// The number of distinct item tags in the workload. Each key always gets the same tag, so the checks know which keys
/// an invalidation covers. It divides ten, so that a key's last digit tells its tag.
pub(crate) const TAGS: usize = 2;
/// The duration of a claim. If a client takes longer to load the value, another client can claim the key.
const CLAIM_MS: u64 = 1_000;
/// The page size of a listing. It is small, so that listings need several pages.
const PAGE: usize = 3;

/// The workload's parameters and histories, which all clients share.
#[derive(Clone)]
pub(crate) struct Workload {
    pub(crate) items: NamespaceId,
    /// The namespace of the counters. It is never cleared, so that their values can be checked.
    pub(crate) counters: NamespaceId,
    pub(crate) keys: usize,
    /// The number of keys that clients increment. In the history they are numbered after the plain keys, which clients
    /// set and delete.
    pub(crate) counter_keys: usize,
    pub(crate) history: History,
    pub(crate) places: Places,
    pub(crate) bank: Bank,
    pub(crate) movers: Movers,
    pub(crate) trace: Trace,
    pub(crate) values: Arc<AtomicU64>,
    pub(crate) is_over: Arc<AtomicBool>,
    /// Set while the clients may only read.
    pub(crate) is_idle: Arc<AtomicBool>,
    /// The number of clients that are still running.
    pub(crate) running: Arc<AtomicU64>,
    pub(crate) increments: f64,
    /// The fraction of calls that are Redis commands.
    pub(crate) commands: f64,
    /// The number of clears per 100 calls on plain keys. `tags` is the same for invalidations by tag.
    pub(crate) clears: u32,
    pub(crate) tags: u32,
    /// The fraction of calls that claim a missing key and then store a value.
    pub(crate) loads: f64,
    /// The fraction of calls that use the bank accounts.
    pub(crate) transactions: f64,
    /// The fraction of calls that rename an item during a clear or an invalidation.
    pub(crate) moves: f64,
}

impl Workload {
    pub(crate) fn is_counter(&self, key: usize) -> bool {
        key >= self.keys
    }

    pub(crate) fn namespace(&self, key: usize) -> NamespaceId {
        if self.is_counter(key) { self.counters } else { self.items }
    }
}

pub(crate) fn name(key: usize) -> String {
    format!("key-{key}")
}

pub(crate) fn tag_of(key: usize) -> usize {
    key % TAGS
}

/// Runs one client until `work.is_over` is set.
pub(crate) async fn run(router: Arc<Router>, work: Workload, id: usize, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    while router.state().applied == 0 && !work.is_over.load(Relaxed) {
        sleep(Duration::from_millis(10)).await;
    }
    while !work.is_over.load(Relaxed) {
        sleep(Duration::from_millis(random.random_range(1..80))).await;
        if work.is_idle.load(Relaxed) {
            let read = (Some(random.random_range(0..work.keys)), Call::Get { is_strict: random.random_bool(0.3) });
            perform(&router, &work, id, read, Duration::from_secs(1)).await;
            continue;
        }
        // No random number is drawn for a disabled kind of call, so that adding a kind does not change the runs of
        // existing seeds.
        if work.commands > 0.0 && random.random_bool(work.commands) {
            places::perform_random(&router, &work, id, &mut random).await;
            continue;
        }
        if work.transactions > 0.0 && random.random_bool(work.transactions) {
            bank::perform_random(&router, &work, &mut random).await;
            continue;
        }
        if work.moves > 0.0 && random.random_bool(work.moves) {
            movers::move_during_removal(&router, &work, &mut random).await;
            continue;
        }
        if work.loads > 0.0 && random.random_bool(work.loads) {
            load(&router, &work, id, &mut random).await;
            continue;
        }
        let (key, call) = choose(&work, &mut random);
        let deadline = Duration::from_millis(random.random_range(300..4_000));
        perform(&router, &work, id, (key, call), deadline).await;
    }
    work.running.fetch_sub(1, Relaxed);
}

/// Claims a key, sleeps to simulate computing the value, and stores the value with the claim's token.
async fn load(router: &Router, work: &Workload, id: usize, random: &mut StdRng) {
    let (key, timeout) = (Some(random.random_range(0..work.keys)), Duration::from_secs(3));
    if let Answer::Claimed(Some(token)) = perform(router, work, id, (key, Call::Claim), timeout).await {
        let claimed_ms = now_ms();
        sleep(Duration::from_millis(random.random_range(0..1_500))).await;
        let value = work.values.fetch_add(1, Relaxed);
        perform(router, work, id, (key, Call::Load { value, token, claimed_ms }), timeout).await;
    }
}

fn choose(work: &Workload, random: &mut StdRng) -> (Option<usize>, Call) {
    let value = || work.values.fetch_add(1, Relaxed);
    if random.random_bool(work.increments) {
        let key = work.keys + random.random_range(0..work.counter_keys);
        let call =
            if random.random_bool(0.8) { Call::Increment } else { Call::Get { is_strict: random.random_bool(0.5) } };
        return (Some(key), call);
    }
    let key = Some(random.random_range(0..work.keys));
    let (clears_end, tags_end) = (work.clears, work.clears + work.tags);
    match random.random_range(0..100 + tags_end) {
        at if at < clears_end => (None, Call::Clear),
        at if at < tags_end => (None, Call::RemoveByTag { tag: random.random_range(0..TAGS) }),
        at => key_call(at - tags_end, key, random, value),
    }
}

fn key_call(at: u32, key: Option<usize>, random: &mut StdRng, value: impl Fn() -> u64) -> (Option<usize>, Call) {
    match at {
        0..45 => (key, Call::Get { is_strict: random.random_bool(0.3) }),
        45..75 => (key, Call::Set { value: value(), if_absent: false }),
        75..82 => (key, Call::Set { value: value(), if_absent: true }),
        82..95 => (key, Call::Delete),
        95..98 => (None, Call::Keys),
        _ => (key, Call::Get { is_strict: true }),
    }
}

/// Makes one call and records it in the history.
pub(crate) async fn perform(
    router: &Router,
    work: &Workload,
    client: usize,
    (key, call): (Option<usize>, Call),
    timeout: Duration,
) -> Answer {
    let began_ms = now_ms();
    let deadline = Deadline::after(timeout);
    let (of, text) = (key.map_or(work.items, |key| work.namespace(key)), name(key.unwrap_or_default()));
    work.trace.record(began_ms, "asks", &(client, key, &call));
    let response = match &call {
        Call::Get { is_strict } => router.get(of, &text, *is_strict, deadline).await,
        Call::Set { value, if_absent } => {
            let when = if *if_absent { vec![Condition::Absent] } else { Vec::new() };
            let tag = format!("tag-{}", tag_of(key.unwrap_or_default()));
            router.set(of, (&text, value.to_string().as_bytes(), &[&tag]), when, deadline).await
        }
        Call::Claim => router.claim(of, &text, CLAIM_MS, deadline).await,
        Call::Load { value, token, .. } => {
            let (when, tag) =
                (vec![Condition::OneOf(vec![*token])], format!("tag-{}", tag_of(key.unwrap_or_default())));
            router.set(of, (&text, value.to_string().as_bytes(), &[&tag]), when, deadline).await
        }
        Call::Delete => router.delete(of, &text, deadline).await,
        Call::Increment => router.increment(of, &text, 1, deadline).await,
        // Every second client selects the keys with the tag by their last digit.
        Call::RemoveByTag { tag } if client % 2 == 1 => {
            let digits: String = (0..10).filter(|key| tag_of(*key) == *tag).map(|digit| digit.to_string()).collect();
            router.remove_by_pattern(of, &format!("key-*[{digits}]"), deadline).await
        }
        Call::RemoveByTag { tag } => router.remove_by_tag(of, &[&format!("tag-{tag}")], deadline).await,
        Call::Clear => router.clear(of, deadline).await,
        Call::Keys => router.keys(of, PAGE, deadline).await,
    };
    let ended_ms = now_ms();
    work.trace.log(ended_ms, "client", &(client, key, &call, &response, began_ms));
    work.history.add(Event { client, key, call, response: response.clone(), began_ms, ended_ms });
    response
}
