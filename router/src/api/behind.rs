//! What is written behind: items that backends do not have yet, or refuse.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    config::Backend,
    key::NO_NAMESPACE,
    wire::{BehindQueue, BehindReply, BehindRequest, DeadLetter, Letters},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{
    call::{Ask, Call, Covered, Draft, Nothing},
    core::{Core, contributed, shown},
};
use crate::{
    cache::{Cache, Need, Reach, Scope},
    docs::{
        example::{COVERAGE, KEY, NOW_MS},
        schema,
    },
    rest::{ApiError, CallKind, Coverage, PAGE_KEYS_DEFAULT, PAGE_KEYS_MAX, render::time},
};

const LETTERS: &str = "/api/cache/write-behind/dead-letters";
/// Not every node did it.
const CHANGE_ERRORS: &[u16] = &[422, 500, 5030, 504];

pub(super) fn calls() -> [Call; 4] {
    let (tag, which) = ("configuration", "Only this one; left out: all of the namespace.");
    let [look, change] = [Scope::Read, Scope::Write].map(|scope| Need::Granted(scope, Reach::Namespace));
    let waiting = "Items with the strategy `write_behind` that backends do not have yet: how many, and for how long.";
    let refused = "They are served from memory, and hold up no others. One that is too large is not tried again until it is written \
        anew or replayed; others are, after pauses that grow to a minute.";
    let dropping = "The items go, from memory and from their backends, which may have older values.";
    [
        Draft::new(Method::GET, "/api/cache/write-behind", Need::Granted(Scope::Read, Reach::Cluster), status)
            .about("writeBehind", tag, "What backends are still to be given", waiting)
            .in_namespace()
            .answers("By backend.", Covered(Status::new(&[example_queue()]), COVERAGE), &[422, 500, 503, 504]),
        Draft::new(Method::GET, LETTERS, look, letters)
            .about("deadLetters", tag, "Items that backends refuse", refused)
            .in_namespace()
            .query("limit", schema::rows(PAGE_KEYS_MAX, PAGE_KEYS_DEFAULT), "Most items.")
            .answers(
                "By backend and key.",
                Covered(Refused { dead_letters: vec![example_letter().into()] }, COVERAGE),
                &[422, 500, 503, 504],
            ),
        Draft::new(Method::POST, LETTERS, change, replay)
            .about("replayDeadLetters", tag, "Give refused items to their backends once more", "")
            .in_namespace()
            .query("key", schema::text(""), which)
            .answers("How many.", Covered(Replayed { replayed_count: 1 }, COVERAGE), CHANGE_ERRORS),
        Draft::new(Method::DELETE, LETTERS, change, remove)
            .about("dropDeadLetters", tag, "Remove refused items", dropping)
            .in_namespace()
            .query("key", schema::text(""), which)
            .answers("How many.", Covered(Dropped { deleted_count: 1 }, COVERAGE), CHANGE_ERRORS),
    ]
}

#[derive(Deserialize)]
struct Page {
    limit: u32,
}

#[derive(Deserialize)]
struct Which {
    key: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = WriteBehindResponse)]
struct Status {
    /// Items that the backend does not have as they are. Merged: adds.
    waiting_items: u64,
    /// For how long the oldest has been waiting. Merged: greatest.
    oldest_seconds: f64,
    /// Those among them that the backend refuses. Merged: adds.
    dead_letters: u64,
    /// Those that all nodes share; `memory` where its items are written to one of them.
    #[schema(inline)]
    backends: Vec<Queue>,
}

#[derive(Serialize, ToSchema)]
struct Queue {
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    /// Given to it since the nodes started. Merged: adds.
    written_items: u64,
    /// How often it was tried again after it did not answer. Merged: adds.
    retries: u64,
    /// Items that the backend does not have as they are. Merged: adds.
    waiting_items: u64,
    /// For how long the oldest has been waiting. Merged: greatest.
    oldest_seconds: f64,
    /// Those among them that the backend refuses. Merged: adds.
    dead_letters: u64,
}

#[derive(Serialize, ToSchema)]
#[schema(as = DeadLettersResponse)]
struct Refused {
    #[schema(inline)]
    dead_letters: Vec<Letter>,
}

#[derive(Serialize, ToSchema)]
struct Letter {
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    #[schema(schema_with = schema::cache_key)]
    key: String,
    /// Bytes of the value.
    size: u64,
    /// What the backend said last.
    reason: String,
    /// How often it was given to it.
    attempts: u32,
    /// When it was refused first.
    #[schema(format = DateTime)]
    since: String,
    /// It is not tried again by itself.
    is_given_up: bool,
}

#[derive(Serialize, ToSchema)]
#[schema(as = LettersReplayedResponse)]
struct Replayed {
    /// Items.
    replayed_count: u64,
}

#[derive(Serialize, ToSchema)]
#[schema(as = LettersDroppedResponse)]
struct Dropped {
    /// Items.
    deleted_count: u64,
}

impl Status {
    fn new(queues: &[BehindQueue]) -> Self {
        let seconds = |ms: u64| ms as f64 / 1_000.0;
        let queue = |queue: &BehindQueue| Queue {
            backend: queue.backend.as_str(),
            written_items: queue.written,
            retries: queue.retries,
            waiting_items: queue.waiting,
            oldest_seconds: seconds(queue.oldest_ms),
            dead_letters: queue.dead_letters,
        };
        Self {
            waiting_items: queues.iter().map(|queue| queue.waiting).sum(),
            oldest_seconds: seconds(queues.iter().map(|queue| queue.oldest_ms).max().unwrap_or(0)),
            dead_letters: queues.iter().map(|queue| queue.dead_letters).sum(),
            backends: queues.iter().map(queue).collect(),
        }
    }
}

impl From<DeadLetter> for Letter {
    fn from(letter: DeadLetter) -> Self {
        let DeadLetter { backend, key, bytes, reason, attempts, since_ms, is_given_up } = letter;
        Self { backend: backend.as_str(), key, size: bytes, reason, attempts, since: time(since_ms), is_given_up }
    }
}

fn example_queue() -> BehindQueue {
    BehindQueue { backend: Backend::Redis, waiting: 42, oldest_ms: 730, written: 125_000, retries: 3, dead_letters: 1 }
}

fn example_letter() -> DeadLetter {
    DeadLetter {
        backend: Backend::Memcached,
        key: KEY.into(),
        bytes: 2_000_000,
        reason: "the item takes 2000300 bytes there, and at most 1048576 are taken".into(),
        attempts: 1,
        since_ms: NOW_MS,
        is_given_up: true,
    }
}

async fn status(core: Arc<Core>, ask: Ask) -> Result<Covered<Status>, ApiError> {
    let (replies, coverage) = tell(&core, &ask, Letters::Leave, CallKind::Read).await?;
    let mut queues: Vec<BehindQueue> = Vec::new();
    for told in replies.iter().flat_map(|reply| &reply.queues) {
        match queues.iter_mut().find(|queue| queue.backend == told.backend) {
            Some(queue) => queue.add(told),
            None => queues.push(*told),
        }
    }
    queues.sort_by_key(|queue| queue.backend);
    Ok(Covered(Status::new(&queues), coverage))
}

async fn letters(core: Arc<Core>, ask: Ask<Nothing, Page>) -> Result<Covered<Refused>, ApiError> {
    let max = ask.query.limit;
    let (replies, coverage) = tell(&core, &ask, Letters::List { max }, CallKind::Read).await?;
    let mut letters: Vec<DeadLetter> = replies.into_iter().flat_map(|reply| reply.letters).collect();
    letters.sort_by(|one, other| (one.backend, &one.key).cmp(&(other.backend, &other.key)));
    letters.truncate(max as usize);
    Ok(Covered(Refused { dead_letters: letters.into_iter().map(Letter::from).collect() }, coverage))
}

async fn replay(core: Arc<Core>, ask: Ask<Nothing, Which>) -> Result<Covered<Replayed>, ApiError> {
    let letters = Letters::Replay { key: ask.query.key.clone() };
    let (replayed_count, coverage) = change(&core, &ask, letters).await?;
    Ok(Covered(Replayed { replayed_count }, coverage))
}

async fn remove(core: Arc<Core>, ask: Ask<Nothing, Which>) -> Result<Covered<Dropped>, ApiError> {
    let letters = Letters::Drop { key: ask.query.key.clone() };
    let (deleted_count, coverage) = change(&core, &ask, letters).await?;
    Ok(Covered(Dropped { deleted_count }, coverage))
}

async fn change<Q>(core: &Core, ask: &Ask<Nothing, Q>, letters: Letters) -> Result<(u64, Coverage), ApiError> {
    let (replies, coverage) = tell(core, ask, letters, CallKind::Write).await?;
    let count = replies.iter().map(|reply| reply.done).sum();
    if coverage.is_complete() {
        return Ok((count, coverage));
    }
    let detail =
        "Not every node could be reached; what was done so far is counted. Repeat the call: that is safe".into();
    Err(ApiError::Incomplete { detail, deleted_count: count, coverage })
}

async fn tell<Q>(
    core: &Core,
    ask: &Ask<Nothing, Q>,
    letters: Letters,
    kind: CallKind,
) -> Result<(Vec<BehindReply>, Coverage), ApiError> {
    let namespace = core.namespace(&ask.head.headers, ask.deadline, kind).await?.unwrap_or(NO_NAMESPACE);
    let view = core.shared.view.load_full();
    let nodes = core.cache.node_behind(&BehindRequest { namespace, letters }, ask.deadline).await;
    let coverage = Cache::contributors_by(&view, &nodes);
    let coverage = shown(&if kind == CallKind::Read { contributed(coverage)? } else { coverage });
    Ok((nodes.into_iter().filter_map(|(_, told)| told).collect(), coverage))
}
