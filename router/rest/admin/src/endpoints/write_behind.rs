//! The write-behind endpoints, for items that a backend has not stored yet or has refused.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    config::Backend,
    key::NO_NAMESPACE,
    wire::{BehindQueue, BehindReply, BehindRequest, DeadLetter, Letters},
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts, require_any_node},
    coverage::Coverage,
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing},
    error::{ApiError, CallKind},
    openapi::{
        example::{COVERAGE, KEY, NOW_MS},
        schema,
    },
    parse::{PAGE_KEYS_DEFAULT, PAGE_KEYS_MAX},
    respond::splice::time,
};
use ringhold_router_core::cache::{Cache, Permission, Reach, Scope};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const LETTERS: &str = "/api/cache/write-behind/dead-letters";
/// The documented errors of replaying or deleting dead letters. 5030 is the 503 for a change that did not reach every
/// node.
const CHANGE_ERRORS: &[u16] = &[422, 500, 5030, 504];

pub(super) fn definitions() -> [Endpoint; 4] {
    let (tag, which) = (
        "configuration",
        "Only the rejected item with this key. If omitted, all rejected items of the namespace are included.",
    );
    let [read, change] = [Scope::Read, Scope::Write].map(|scope| Permission::Granted(scope, Reach::Namespace));
    let waiting = "The number and age of the `write_behind` items that have not reached their backends yet, across \
        all namespaces.";
    let refused = "These items are served from memory and do not delay others. One that is too large is retried only when it is written \
        again or replayed; the others are retried with a backoff of up to a minute.";
    let dropping = "Deletes the items from memory and from their backends, which may hold older values.";
    [
        EndpointBuilder::new(
            Method::GET,
            "/api/cache/write-behind",
            Permission::Granted(Scope::Read, Reach::Cluster),
            status,
        )
        .about("writeBehind", tag, "Pending write-behind items", waiting)
        .in_namespace()
        .responds(
            "The pending writes, in total and for each backend.",
            Covered(Status::new(&[example_queue()]), COVERAGE),
            &[422, 500, 503, 504],
        ),
        EndpointBuilder::new(Method::GET, LETTERS, read, letters)
            .about("deadLetters", tag, "Items that backends rejected", refused)
            .in_namespace()
            .query("limit", schema::rows(PAGE_KEYS_MAX, PAGE_KEYS_DEFAULT), "The maximum number of items to list.")
            .responds(
                "The rejected items, sorted by backend and key.",
                Covered(Refused { dead_letters: vec![example_letter().into()] }, COVERAGE),
                &[422, 500, 503, 504],
            ),
        EndpointBuilder::new(Method::POST, LETTERS, change, replay)
            .about("replayDeadLetters", tag, "Retry rejected items", "")
            .in_namespace()
            .query("key", schema::text(""), which)
            .responds(
                "The number of items that were queued for a retry.",
                Covered(Replayed { replayed_count: 1 }, COVERAGE),
                CHANGE_ERRORS,
            ),
        EndpointBuilder::new(Method::DELETE, LETTERS, change, remove)
            .about("dropDeadLetters", tag, "Delete rejected items", dropping)
            .in_namespace()
            .query("key", schema::text(""), which)
            .responds(
                "The number of items that were deleted.",
                Covered(Dropped { deleted_count: 1 }, COVERAGE),
                CHANGE_ERRORS,
            ),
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
    /// The number of items that are waiting to be written to their backend, summed over all backends and nodes.
    waiting_items: u64,
    /// The number of seconds for which the oldest waiting item on any node has been waiting.
    oldest_seconds: f64,
    /// The number of waiting items that their backend has rejected, summed over all backends and nodes.
    dead_letters: u64,
    /// One entry for each backend that all nodes share. `memory` is listed if its items are written to such a backend.
    #[schema(inline)]
    backends: Vec<Queue>,
}

#[derive(Serialize, ToSchema)]
struct Queue {
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    /// The number of items written to the backend since the nodes started, summed over the nodes.
    written_items: u64,
    /// The number of retries after the backend failed to respond, summed over the nodes.
    retries: u64,
    /// The number of items that are waiting to be written to the backend, summed over the nodes.
    waiting_items: u64,
    /// The number of seconds for which the oldest waiting item on any node has been waiting.
    oldest_seconds: f64,
    /// The number of waiting items that the backend has rejected, summed over the nodes.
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
    /// The size of the value in bytes.
    size: u64,
    /// The error of the last attempt.
    reason: String,
    /// The number of attempts to write the item to the backend.
    attempts: u32,
    /// When the backend first rejected the item.
    #[schema(format = DateTime)]
    since: String,
    /// Whether automatic retries have stopped. The item is then retried only if it is written again or replayed.
    is_given_up: bool,
}

#[derive(Serialize, ToSchema)]
#[schema(as = LettersReplayedResponse)]
struct Replayed {
    /// The number of rejected items that were queued for a retry.
    replayed_count: u64,
}

#[derive(Serialize, ToSchema)]
#[schema(as = LettersDroppedResponse)]
struct Dropped {
    /// The number of rejected items that were deleted.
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
        reason: "the item needs 2000300 bytes in the backend, which accepts at most 1048576".into(),
        attempts: 1,
        since_ms: NOW_MS,
        is_given_up: true,
    }
}

async fn status(api: Arc<ApiState>, input: Input) -> Result<Covered<Status>, ApiError> {
    let (replies, coverage) = ask_nodes(&api, &input, Letters::Leave, CallKind::Read).await?;
    let mut queues: Vec<BehindQueue> = Vec::new();
    for report in replies.iter().flat_map(|reply| &reply.queues) {
        match queues.iter_mut().find(|queue| queue.backend == report.backend) {
            Some(queue) => queue.add(report),
            None => queues.push(*report),
        }
    }
    queues.sort_by_key(|queue| queue.backend);
    Ok(Covered(Status::new(&queues), coverage))
}

async fn letters(api: Arc<ApiState>, input: Input<Nothing, Page>) -> Result<Covered<Refused>, ApiError> {
    let max = input.query.limit;
    let (replies, coverage) = ask_nodes(&api, &input, Letters::List { max }, CallKind::Read).await?;
    let mut letters: Vec<DeadLetter> = replies.into_iter().flat_map(|reply| reply.letters).collect();
    letters.sort_by(|one, other| (one.backend, &one.key).cmp(&(other.backend, &other.key)));
    letters.truncate(max as usize);
    Ok(Covered(Refused { dead_letters: letters.into_iter().map(Letter::from).collect() }, coverage))
}

async fn replay(api: Arc<ApiState>, input: Input<Nothing, Which>) -> Result<Covered<Replayed>, ApiError> {
    let letters = Letters::Replay { key: input.query.key.clone() };
    let (replayed_count, coverage) = change(&api, &input, letters).await?;
    Ok(Covered(Replayed { replayed_count }, coverage))
}

async fn remove(api: Arc<ApiState>, input: Input<Nothing, Which>) -> Result<Covered<Dropped>, ApiError> {
    let letters = Letters::Drop { key: input.query.key.clone() };
    let (deleted_count, coverage) = change(&api, &input, letters).await?;
    Ok(Covered(Dropped { deleted_count }, coverage))
}

async fn change<Q>(api: &ApiState, input: &Input<Nothing, Q>, letters: Letters) -> Result<(u64, Coverage), ApiError> {
    let (replies, coverage) = ask_nodes(api, input, letters, CallKind::Write).await?;
    let count = replies.iter().map(|reply| reply.done).sum();
    if coverage.is_complete() {
        return Ok((count, coverage));
    }
    let detail =
        "Some nodes could not be reached, and the counts cover only the others. It is safe to repeat the call".into();
    Err(ApiError::Incomplete { detail, deleted_count: count, coverage })
}

async fn ask_nodes<Q>(
    api: &ApiState,
    input: &Input<Nothing, Q>,
    letters: Letters,
    kind: CallKind,
) -> Result<(Vec<BehindReply>, Coverage), ApiError> {
    let namespace = api.namespace(&input.head.headers, input.deadline, kind).await?.unwrap_or(NO_NAMESPACE);
    let view = api.shared.view.load_full();
    let nodes = api.cache.node_behind(&BehindRequest { namespace, letters }, input.deadline).await;
    let coverage = Cache::contributors(&view, &nodes);
    let coverage = coverage_counts(&if kind == CallKind::Read { require_any_node(coverage)? } else { coverage });
    Ok((nodes.into_iter().filter_map(|(_, report)| report).collect(), coverage))
}
