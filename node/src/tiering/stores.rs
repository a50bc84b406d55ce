//! The set of a node's configured backends, with the locks and counters that they share.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, Hasher, RandomState},
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use ringhold_backends::{
    DatabaseSettings, Driver, Settings, database::Database, error::Error, file::Files, memcached::Memcached,
    redis::Redis,
};
use ringhold_engine::Rows;
use ringhold_model::{
    Epoch, NamespaceId, NodeId, RouterId, Version,
    cluster::{ClusterState, RangeRecord},
    config::Backend,
    wire::{BackendState, Fault},
};
use tokio::sync::{MutexGuard, Notify, Semaphore};

use super::{OwnOperations, RowCodec, Store, behind::Behind, keys::KeyLocks};

/// Maximum number of concurrent calls that reload evicted cached values, so that a cold node cannot overload a backend.
const LOADS_MAX: usize = 64;

/// Size of the namespace name cache at which the names of deleted namespaces are dropped.
const NAMES_MAX: usize = 4_096;

#[derive(Debug)]
pub(crate) struct Stores {
    stores: BTreeMap<Backend, Store>,
    /// The backend that stores the rows of the `memory` backend's write-through and write-behind items.
    pub(super) write_store: Backend,
    /// The write-behind journal: rows on this node's disk that a shared backend has not received yet. `None` without a
    /// shared backend.
    pub(crate) journal: Option<Store>,
    pub(crate) behind: Behind,
    /// Per-key locks that serialize write-behind flushes with row removals.
    row_locks: KeyLocks,
    /// Limits the number of concurrent loads of cached values.
    pub(crate) loads: Semaphore,
    pub(crate) codec: Arc<RowCodec>,
    key_locks: KeyLocks,
    /// The last sequence number given to a row. Relaxed ordering is enough, because the rows of one key are numbered
    /// under that key's lock.
    last_row: AtomicU64,
    pub(crate) operations: OwnOperations,
    /// Cached namespace names. Deleted namespaces stay here, because their rows still have to be removed.
    names: Mutex<HashMap<NamespaceId, Arc<str>>>,
    /// Non-zero while write-through and write-behind items of `memory` may have rows but no stubs, because a range that
    /// this node leads was reset. It is the applied index of the state with that reset, and is set before the engine
    /// applies that state.
    lacking_since: AtomicU64,
    replicas_lacking_since: AtomicU64,
    /// Wakes the orphan sweep before its next scheduled run. A request uses it when it waits for the removal of rows
    /// that only a sweep can find.
    pub(super) sweep: Notify,
    /// Whether this node has ever held a write-through or write-behind item of `memory`. The flag is persisted in the
    /// journal before the first such write.
    had_tiers: AtomicBool,
}

impl Default for Stores {
    fn default() -> Self {
        Self {
            stores: BTreeMap::new(),
            write_store: Settings::default().write_store,
            journal: None,
            behind: Behind::default(),
            row_locks: KeyLocks::default(),
            loads: Semaphore::new(LOADS_MAX),
            codec: Arc::default(),
            key_locks: KeyLocks::default(),
            last_row: AtomicU64::new(0),
            // `RandomState` is seeded randomly per process and thread, so this yields a random id.
            operations: OwnOperations::new(RouterId(RandomState::new().build_hasher().finish())),
            names: Mutex::default(),
            lacking_since: AtomicU64::new(0),
            replicas_lacking_since: AtomicU64::new(0),
            sweep: Notify::new(),
            had_tiers: AtomicBool::new(false),
        }
    }
}

impl Stores {
    /// Creates the configured backends. Connections are opened lazily, so that a server that is down does not keep the
    /// node from starting.
    pub(crate) fn open(settings: &Settings, codec: RowCodec) -> io::Result<Self> {
        let write_store = settings.write_store;
        let mut stores = Self { codec: Arc::new(codec), write_store, ..Self::default() };
        let new = |backend, driver, codec: &Arc<_>| Store::new(backend, driver, Arc::clone(codec), settings.answer_max);
        let mut add = |backend, driver| stores.stores.insert(backend, new(backend, driver, &stores.codec));
        if let Some(redis) = &settings.redis {
            add(Backend::Redis, Box::new(Redis::new(redis)?));
        }
        if !settings.memcached.is_empty() {
            add(Backend::Memcached, Box::new(Memcached::new(&settings.memcached)));
        }
        if let Some(database) = &settings.database {
            add(
                Backend::Database,
                Box::new(Database::new(database).map_err(|error| in_setting("DATABASE_URL", error))?),
            );
        }
        if let Some(folder) = &settings.file {
            add(Backend::File, Box::new(Files::new(folder).map_err(|error| in_setting("FILE_CACHE_PATH", error))?));
        }
        if stores.all().any(Store::is_shared) {
            let journal = Database::new(&DatabaseSettings::Sqlite(settings.journal.clone()))?;
            // A store needs a backend as its label. The journal gets `Memory`, because it persists values that are so
            // far only in memory.
            stores.journal = Some(new(Backend::Memory, Box::new(journal), &stores.codec));
            stores.behind = Behind::new(settings.behind_max);
        }
        Ok(stores)
    }

    /// Creates the stores of a simulated node, whose write store is `driver`. A shared one needs a `journal`.
    pub(crate) fn simulated(driver: Box<dyn Driver>, journal: Option<Box<dyn Driver>>) -> Self {
        let (mut stores, settings) = (Self::default(), Settings::default());
        let new = |backend, driver| Store::new(backend, driver, Arc::clone(&stores.codec), settings.answer_max);
        stores.stores.insert(settings.write_store, new(settings.write_store, driver));
        stores.journal = journal.map(|journal| new(Backend::Memory, journal));
        stores.behind = Behind::new(settings.behind_max);
        stores
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Store> {
        self.stores.values()
    }

    /// Returns the backends that store their rows on this node's own disk.
    pub(crate) fn local(&self) -> impl Iterator<Item = &Store> {
        self.all().filter(|store| !store.is_shared())
    }

    /// Returns all stores on this node's disk: the local backends and the journal.
    pub(crate) fn disks(&self) -> impl Iterator<Item = &Store> {
        self.local().chain(&self.journal)
    }

    pub(super) fn is_journal(&self, store: &Store) -> bool {
        self.journal.as_ref().is_some_and(|journal| std::ptr::eq(journal, store))
    }

    /// Returns the name of a store in files and messages.
    pub(super) fn name(&self, store: &Store) -> &'static str {
        if self.is_journal(store) { "journal" } else { store.backend().as_str() }
    }

    /// Returns the kinds of rows that `store` holds.
    pub(super) fn rows_in(&self, store: &Store) -> impl Iterator<Item = Rows> {
        let served = self.served().filter(move |(_, own)| std::ptr::eq(*own, store)).map(|(backend, _)| backend.into());
        served.chain(self.is_journal(store).then_some(Rows::Journal))
    }

    /// Returns the store that holds this kind of rows.
    pub(crate) fn store_of(&self, rows: Rows) -> Option<&Store> {
        match rows {
            Rows::Of(backend) => self.get(backend),
            Rows::Journal => self.journal.as_ref(),
        }
    }

    /// Returns the store for a backend's rows. For `Memory`, that is the store of its write-through and write-behind
    /// items.
    pub(crate) fn get(&self, backend: Backend) -> Option<&Store> {
        self.stores.get(if backend == Backend::Memory { &self.write_store } else { &backend })
    }

    /// Returns every backend that can have rows, including `Memory`, together with its store.
    pub(crate) fn served(&self) -> impl Iterator<Item = (Backend, &Store)> {
        Backend::ALL.iter().filter_map(|backend| Some((*backend, self.get(*backend)?)))
    }

    /// Returns the backends whose write-through and write-behind items have their rows on this node's own disk.
    pub(crate) fn local_tiers(&self) -> Vec<Backend> {
        let is_local = |backend: &Backend| self.get(*backend).is_some_and(|store| !store.is_shared());
        Backend::ALL.iter().copied().filter(is_local).collect()
    }

    /// Returns a backend's store, or an `Unsupported` fault that names the missing setting.
    pub(crate) fn require(&self, backend: Backend) -> Result<&Store, Fault> {
        self.get(backend).ok_or_else(|| {
            let backend = if backend == Backend::Memory { self.write_store } else { backend };
            let setting = match backend {
                Backend::Redis => "REDIS_URL",
                Backend::Memcached => "MEMCACHED_URL",
                Backend::Database => "DATABASE_URL",
                Backend::Memory | Backend::File => "FILE_CACHE_PATH",
            };
            let text =
                format!("the backend `{backend}` is not configured on the node that owns the key; set {setting}");
            Fault::Unsupported(text)
        })
    }

    /// Acquires the write locks of the keys with these hashes.
    pub(crate) async fn lock(&self, hashes: impl Iterator<Item = u64>) -> Vec<MutexGuard<'_, ()>> {
        self.key_locks.lock(hashes).await
    }

    /// Acquires the locks that serialize write-behind flushes and row removals of these keys. A caller that also needs
    /// the key locks must acquire those first.
    pub(crate) async fn lock_rows(&self, hashes: impl Iterator<Item = u64>) -> Vec<MutexGuard<'_, ()>> {
        self.row_locks.lock(hashes).await
    }

    /// Acquires all key locks, which waits for every write in progress.
    pub(crate) async fn lock_all(&self) -> Vec<MutexGuard<'_, ()>> {
        self.key_locks.all().await
    }

    /// Returns the epoch and sequence number for the stamp of a new row. The sequence number is higher than any that
    /// this process has used.
    pub(crate) fn next_stamp(&self, epoch: Epoch) -> Version {
        Version { epoch, seq: self.last_row.fetch_add(1, Relaxed) + 1 }
    }

    /// Prepares the stores for a new cluster state, before the engine applies it. `applied_index` belongs to the
    /// engine's current state.
    ///
    /// If this node takes over a range, the former primary may still have puts in flight. If a range was reset, its
    /// write-through and write-behind items may be missing from the index.
    pub(crate) fn apply_state(&self, state: &ClusterState, me: NodeId, applied_index: u64) {
        let had_others = |record: &RangeRecord| {
            record.resets > 0 || record.in_sync.iter().any(|member| member.membership.0 < record.epoch.0)
        };
        let is_taken_over = |record: &RangeRecord| record.epoch.0 > applied_index && had_others(record);
        if state.primaries_of(me).any(|(_, record)| is_taken_over(record)) {
            self.all().filter(|store| store.is_shared()).for_each(Store::expect_late_puts);
        }
        // A range that was reset needs its stubs rebuilt, with one exception. If the reset came from this node's own
        // restart, this node held the range's last replica. If it also never had write-through or write-behind items,
        // then the range has no such rows.
        let run = state.nodes.get(&me).and_then(|node| node.incarnation).map_or(0, |run| run.0);
        let is_configured = state
            .configs
            .iter()
            .any(|((_, backend), record)| *backend == Backend::Memory && record.config.strategy.is_in_tiers());
        let may_have = |record: &RangeRecord| self.had_tiers() || is_configured || record.epoch.0 != run;
        if !self.get(Backend::Memory).is_some_and(Store::can_rebuild_index) {
            return;
        }
        let began_again =
            |record: &RangeRecord| record.epoch.0 > applied_index && record.resets > 0 && may_have(record);
        if state.primaries_of(me).any(|(_, record)| began_again(record)) {
            self.lacking_since.store(state.applied, Relaxed);
        }
        // Note when this node becomes a replica of a range that has ever been reset. The range's primary may still be
        // rebuilding its stubs, so the replica may be missing items.
        let is_new_replica = |record: &RangeRecord| {
            let own = record.in_sync.iter().chain(&record.pending).find(|member| member.node == me);
            record.primary != Some(me) && own.is_some_and(|own| record.epoch.0.max(own.membership.0) > applied_index)
        };
        if state.ranges.iter().any(|record| record.resets > 0 && is_new_replica(record)) {
            self.replicas_lacking_since.store(state.applied, Relaxed);
        }
    }

    /// Returns the applied index since which a non-primary replica on this node may be missing write-through or
    /// write-behind items of `memory`. Zero means that none are missing.
    pub(crate) fn replicas_lacking_since(&self) -> u64 {
        self.replicas_lacking_since.load(Relaxed)
    }

    /// Records that the index of `memory` is complete on all of this node's replicas. Does nothing if a cluster state
    /// after index `since` has added new replicas.
    pub(crate) fn mark_replicas_complete(&self, since: u64) {
        let _ = self.replicas_lacking_since.compare_exchange(since, 0, Relaxed, Relaxed);
    }

    pub(crate) fn had_tiers(&self) -> bool {
        self.had_tiers.load(Relaxed)
    }

    pub(crate) fn set_had_tiers(&self, had_tiers: bool) {
        self.had_tiers.store(had_tiers, Relaxed);
    }

    /// Returns whether write-through or write-behind items of `memory` may be in their backend but not yet in the
    /// index. If so, a miss must be checked against the backend.
    pub(crate) fn may_lack_items(&self) -> bool {
        self.lacking_since() != 0
    }

    /// Returns the applied index since which write-through or write-behind items of `memory` may be missing from the
    /// index. Zero means that none are missing.
    pub(crate) fn lacking_since(&self) -> u64 {
        self.lacking_since.load(Relaxed)
    }

    /// Records that the index of `memory` is complete, unless a state after `since` has reset another range.
    pub(crate) fn mark_complete(&self, since: u64) {
        // The exchange fails if another range has been reset meanwhile. The index then stays marked as incomplete, and
        // the rebuild task handles that range at its next poll.
        let _ = self.lacking_since.compare_exchange(since, 0, Relaxed, Relaxed);
    }

    /// Returns the name of a namespace. A deleted namespace is still found if its name is cached.
    pub(crate) fn name_of(&self, namespace: NamespaceId, state: &ClusterState) -> Option<Arc<str>> {
        let mut names = self.names.lock();
        if let Some(name) = names.get(&namespace) {
            return Some(name.clone());
        }
        let name: Arc<str> = state.namespaces.get(&namespace)?.name.as_str().into();
        if names.len() >= NAMES_MAX {
            names.retain(|namespace, _| state.namespaces.contains_key(namespace));
        }
        names.insert(namespace, name.clone());
        Some(name)
    }

    /// Returns the health of each backend. `is_needed` says whether the outage of a store matters.
    pub(crate) fn states(&self, is_needed: impl Fn(&Store) -> bool) -> Vec<BackendState> {
        let state = |store: &Store| {
            let is_rebuilding =
                store.is_rebuilding().then(|| "its index is being rebuilt after a restart of all nodes".into());
            let trouble = store.stats().problem().or(is_rebuilding);
            let marked =
                |trouble| if is_needed(store) { trouble } else { format!("{}{trouble}", BackendState::UNNEEDED) };
            BackendState { backend: store.backend(), trouble: trouble.map(marked) }
        };
        let journal = self.journal.as_ref().and_then(|journal| journal.stats().problem());
        let journal = journal.map(|trouble| BackendState {
            backend: Backend::Memory,
            trouble: Some(format!("the write-behind journal: {trouble}")),
        });
        self.all().map(state).chain(journal).collect()
    }
}

/// Adds the setting and the remedy to an error of the file system. Other errors already have them.
fn in_setting(setting: &str, error: io::Error) -> io::Error {
    match error.raw_os_error() {
        Some(_) => io::Error::new(error.kind(), format!("{setting}: {error}; name a path that the node may write to")),
        None => error,
    }
}

/// Converts a backend error into the fault for the router. With `is_write`, a missing response means that the write may
/// have been applied.
pub(crate) fn fault_of(backend: Backend, error: Error, is_write: bool) -> Fault {
    match error {
        Error::Silent(reason) if is_write => Fault::BackendSilent { backend, reason },
        Error::TooLarge { bytes, max } => Fault::TooLarge { bytes, max },
        Error::Unreadable(why) => Fault::Unreadable(why),
        error => Fault::BackendDown { backend, reason: error.to_string() },
    }
}
