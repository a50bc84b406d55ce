//! A router for simulation tests: the real cache layer and state poll, on the caller's runtime and over any network.
//! There is no HTTP. Operations are method calls, and Redis commands are passed as text.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use ringhold_model::{
    NamespaceId, RouterId, Version,
    cluster::{ClusterState, Command, Reply},
    config::Backend,
    members::{Member, append, members},
    value::Kind,
    wire::{Action, Condition, Conflict, Edit, NewRecord, ScanContent, Ttl},
};
use ringhold_resp::{
    Redis,
    simulated::{exchange, redis_front},
};
use ringhold_router_core::cache::{
    self, Admission, Afterwards, Applied, Cache, Counters, Coverage, Failure, Filter, One, Outcome, PageRequest, Reads,
    Removal, Request, ViewCell,
};
pub use ringhold_router_core::cache::{Listener, Notice, Position};
use ringhold_rpc::{Callers, CallersOptions, Connector, Deadline};
use tokio_util::sync::CancellationToken;

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The item's value and version.
    Hit(Vec<u8>, Version),
    /// The key does not exist.
    Miss,
    /// The item was stored with this version.
    Stored(Version),
    /// A condition failed. Holds the item's current version, if it is known.
    Conflict(Option<Version>),
    /// The delete succeeded. Holds whether the key existed.
    Deleted(bool),
    /// The counter's new value and version.
    Counted(i64, Version),
    /// The TTL was changed, which gave the item this version.
    Touched(Version),
    /// This number of records was removed.
    Removed(u64),
    /// The claim's token, or `None` if another client holds the claim.
    Claimed(Option<Version>),
    /// The keys and versions of all records.
    Keys(Vec<(String, Version)>),
    /// The operation was certainly not applied, for this reason.
    Refused(String),
    /// The operation may or may not have been applied.
    Unknown(String),
}

/// One worker of a simulated router.
#[derive(Debug)]
pub struct Client {
    view: ViewCell,
    cache: Cache,
    connector: ConnectorCell,
    backend: Backend,
    /// The Redis front end, which is created on first use.
    redis: OnceLock<Redis>,
}

/// The name of the hash field that holds the test value, for keys that are stored as hashes.
const CHANGING: &[u8] = b"changing";

/// Returns whether a key is stored as a hash, so that its writes exercise member edits. This holds for about a third of
/// the keys.
fn is_structure(key: &str) -> bool {
    key.bytes().last().is_some_and(|last| last % 3 == 0)
}

struct ConnectorCell(Arc<dyn Connector>);

impl std::fmt::Debug for ConnectorCell {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connector")
    }
}

impl Client {
    /// Creates a worker in this zone that has no view yet. `router` must be unique in the simulation.
    pub fn in_zone(router: RouterId, connector: Arc<dyn Connector>, zone: &str) -> Self {
        let view = ViewCell::in_zone(zone);
        let callers = Callers::new(CallersOptions::default(), Arc::clone(&connector));
        let admission = Arc::new(Admission::new(None, 0, Duration::ZERO));
        let cache = Cache::new(view.clone(), callers, router, Counters::default(), admission);
        Self { view, cache, connector: ConnectorCell(connector), backend: Backend::Memory, redis: OnceLock::new() }
    }

    /// Runs the state poll until `cancel` is triggered, starting with the addresses in `seeds`.
    pub async fn watch(&self, seeds: Vec<String>, cancel: CancellationToken) {
        let callers = Callers::new(CallersOptions::default(), Arc::clone(&self.connector.0));
        cache::poll_state(self.view.clone(), callers, seeds.into(), cancel).await;
    }

    /// Returns the cluster state of this router's current view.
    pub fn state(&self) -> ClusterState {
        self.view.load().state.clone()
    }

    /// Reads a key. With `is_strict`, only the primary may serve the read.
    pub async fn get(&self, namespace: NamespaceId, key: &str, is_strict: bool, deadline: Deadline) -> Answer {
        let reads = if is_strict { Reads::Strict } else { Reads::Fresh };
        self.point(namespace, key, Action::Get, reads, deadline).await
    }

    /// Stores a value with its tags, if the conditions `when` hold.
    pub async fn set(
        &self,
        namespace: NamespaceId,
        (key, value, tags): (&str, &[u8], &[&str]),
        when: Vec<Condition>,
        deadline: Deadline,
    ) -> Answer {
        let record = record(value, tags, when);
        if !is_structure(key) {
            return self.point(namespace, key, Action::Set { n: 0, record }, Reads::Strict, deadline).await;
        }
        if record.when.is_empty() {
            let (put, when) = (vec![Member { name: CHANGING, value }], vec![Condition::Present]);
            let action = Action::Edit { n: 0, edit: Edit { put, when, ..Edit::new(Kind::Hash) } };
            let edited = self.point(namespace, key, action, Reads::Strict, deadline).await;
            if !matches!(edited, Answer::Conflict(None)) {
                return edited;
            }
        }
        // The hash does not exist, or the write has conditions, so store the whole hash.
        let mut members = Vec::new();
        append(&mut members, Member { name: CHANGING, value });
        append(&mut members, Member { name: b"other", value: &[b' '; 100] });
        let action = Action::Set { n: 0, record: NewRecord { value: &members, data_type: Kind::Hash, ..record } };
        self.point(namespace, key, action, Reads::Strict, deadline).await
    }

    /// Claims the right to load a missing key.
    pub async fn claim(&self, namespace: NamespaceId, key: &str, lease_ms: u64, deadline: Deadline) -> Answer {
        self.point(namespace, key, Action::Claim { n: 0, seen: None, lease_ms }, Reads::Strict, deadline).await
    }

    /// Removes one record.
    pub async fn delete(&self, namespace: NamespaceId, key: &str, deadline: Deadline) -> Answer {
        self.point(namespace, key, Action::Delete { n: 0, when: Vec::new() }, Reads::Strict, deadline).await
    }

    /// Adds `by` to a counter, which starts at zero.
    pub async fn increment(&self, namespace: NamespaceId, key: &str, by: i64, deadline: Deadline) -> Answer {
        let action = Action::Increment { n: 0, by, initial: 0, record: record(b"", &[], Vec::new()) };
        self.point(namespace, key, action, Reads::Strict, deadline).await
    }

    /// Sets the TTL of an existing record.
    pub async fn touch(&self, namespace: NamespaceId, key: &str, ttl_ms: u64, deadline: Deadline) -> Answer {
        let when = vec![Condition::Present];
        self.point(namespace, key, Action::Touch { n: 0, ttl: Ttl::Millis(ttl_ms), when }, Reads::Strict, deadline)
            .await
    }

    /// Removes all records with one of the tags.
    pub async fn remove_by_tag(&self, namespace: NamespaceId, tags: &[&str], deadline: Deadline) -> Answer {
        let tags: Vec<String> = tags.iter().copied().map(str::to_owned).collect();
        self.remove(Removal::new(namespace, Backend::ALL, None, &tags), deadline).await
    }

    /// Removes all records whose keys match the pattern.
    pub async fn remove_by_pattern(&self, namespace: NamespaceId, pattern: &str, deadline: Deadline) -> Answer {
        self.remove(Removal::new(namespace, Backend::ALL, Some(pattern), &[]), deadline).await
    }

    async fn remove(&self, removal: Removal, deadline: Deadline) -> Answer {
        match self.cache.remove_queued(removal, deadline.remaining()).await {
            Ok(total) if total.coverage.is_complete() => Answer::Removed(total.count),
            Ok(total) => incomplete(&total.coverage),
            Err(removal) => failed(&removal.failure),
        }
    }

    /// Clears the namespace.
    pub async fn clear(&self, namespace: NamespaceId, deadline: Deadline) -> Answer {
        match self.cache.clear(self.all(namespace), None, Afterwards::Speak, deadline).await {
            Ok(cleared) if cleared.is_done => Answer::Removed(cleared.count),
            Ok(cleared) => incomplete(&cleared.coverage),
            Err(failure) => failed(&failure),
        }
    }

    /// Lists all keys, `page` at a time, by cursor.
    pub async fn keys(&self, namespace: NamespaceId, page: usize, deadline: Deadline) -> Answer {
        let (mut keys, mut from_hash) = (Vec::new(), 0);
        loop {
            let filter = self.all(namespace);
            let request = PageRequest { filter, from_hash, records_max: page, content: ScanContent::Info };
            match self.cache.whole_page(request, None, deadline).await {
                Ok(found) if found.coverage.is_complete() => {
                    keys.extend(found.entries.iter().map(|entry| (entry.key().to_owned(), entry.item.version)));
                    match found.next_hash {
                        Some(next) => from_hash = next,
                        None => return Answer::Keys(keys),
                    }
                }
                Ok(found) => return incomplete(&found.coverage),
                Err(failure) => return failed(&failure),
            }
        }
    }

    /// Returns the number of items over all primaries, or `None` if a node does not respond.
    pub async fn items(&self, namespace: NamespaceId, deadline: Deadline) -> Option<u64> {
        let stats = self.cache.node_stats(Some(namespace), deadline).await;
        stats.into_iter().map(|(_, stats)| Some(stats?.spaces.iter().map(|space| space.items).sum::<u64>())).sum()
    }

    /// Listens to the change feed of a namespace.
    pub fn changes(&self, namespace: &str, position: Option<Position>) -> Listener {
        self.cache.changes(namespace, position)
    }

    /// Proposes a change of the cluster state.
    pub async fn propose(&self, command: Command, deadline: Deadline) -> Result<(u64, Reply), String> {
        self.cache.propose(command, deadline).await.map_err(|failure| format!("{failure:?}"))
    }

    /// Sends Redis commands, one per line, on a new connection to the Redis front end, and returns all replies.
    pub async fn say(&self, lines: &str) -> String {
        let front = || redis_front(&self.view, &self.cache);
        exchange(self.redis.get_or_init(front), lines).await
    }

    fn all(&self, namespace: NamespaceId) -> Filter<'static> {
        Filter { namespace, backend: self.backend, pattern: None }
    }

    async fn point(
        &self,
        namespace: NamespaceId,
        key: &str,
        action: Action<'_>,
        reads: Reads,
        deadline: Deadline,
    ) -> Answer {
        let op = One { key, backend: Some(self.backend), action };
        let mut result = None;
        let mut on_outcome = |_: usize, outcome: Outcome<'_>| result = Some(answer(outcome));
        self.cache
            .run_in(namespace, (reads, deadline), &Request::new(&std::slice::from_ref(&op)), &mut on_outcome)
            .await;
        result.expect("each operation has an outcome")
    }
}

fn answer(outcome: Outcome<'_>) -> Answer {
    match outcome {
        Outcome::Hit(item) if item.data_type == Kind::Hash => {
            let changing = members(item.value).flatten().find(|member| member.name == CHANGING);
            Answer::Hit(changing.map(|member| member.value.to_vec()).unwrap_or_default(), item.version)
        }
        Outcome::Hit(item) => Answer::Hit(item.value.to_vec(), item.version),
        Outcome::Miss => Answer::Miss,
        Outcome::Stored { version, .. } | Outcome::Swapped { version, .. } => Answer::Stored(version),
        Outcome::Conflict(
            Conflict::Unmet { version, .. } | Conflict::Overflow { version } | Conflict::OutOfBounds { version },
        ) => Answer::Conflict(version),
        Outcome::Conflict(Conflict::NotInteger { version } | Conflict::OtherKind { version }) => {
            Answer::Conflict(Some(version))
        }
        Outcome::Deleted { found } => Answer::Deleted(found),
        Outcome::Counted { value, version, .. } => Answer::Counted(value, version),
        Outcome::Touched { version, .. } => Answer::Touched(version),
        Outcome::Edited { version, .. } => Answer::Stored(version),
        Outcome::Claimed { token, is_own } => Answer::Claimed(is_own.then_some(token)),
        Outcome::Failed(failure) => failed(&failure),
        Outcome::Ran { .. } | Outcome::Committed { .. } => Answer::Unknown("programs go through the Redis port".into()),
    }
}

fn record<'a>(value: &'a [u8], tags: &[&'a str], when: Vec<Condition>) -> NewRecord<'a> {
    // The default TTL of one hour is longer than a simulation lasts, but shorter than the simulated jumps of the wall
    // clock. So a record would expire only if its expiry wrongly depended on the wall clock.
    NewRecord { tags: tags.to_vec(), when, ..NewRecord::new(value, Kind::String) }
}

fn failed(failure: &Failure) -> Answer {
    match failure.applied {
        Applied::No => Answer::Refused(format!("{:?}", failure.reason)),
        Applied::Unknown => Answer::Unknown(format!("{:?}", failure.reason)),
    }
}

fn incomplete(coverage: &Coverage) -> Answer {
    Answer::Unknown(format!("missing: {:?}", coverage.missing))
}
