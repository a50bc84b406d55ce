//! All backends of a node.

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
    DatabaseSettings, Settings, database::Database, error::Error, file::Files, memcached::Memcached, redis::Redis,
};
use ringhold_engine::Rows;
use ringhold_model::{
    Epoch, NamespaceId, NodeId, RouterId, Version,
    cluster::{ClusterState, RangeRecord},
    config::Backend,
    wire::{BackendState, Fault},
};
use tokio::sync::{MutexGuard, Notify, Semaphore};

use super::{Forms, OwnOperations, Store, behind::Behind, keys::Keys};

/// Calls for values that memory let go of: a cold node must not take a backend down.
const LOADS_MAX: usize = 64;

/// Names of namespaces that are remembered: as many as there may be, and those that went since.
const NAMES_MAX: usize = 4_096;

#[derive(Debug)]
pub(crate) struct Stores {
    stores: BTreeMap<Backend, Store>,
    /// Which of them has the items of memory that are in two tiers.
    pub(super) write_store: Backend,
    /// On this node's disk what backends that all nodes share do not have yet. `None`: there is no such backend.
    pub(crate) journal: Option<Store>,
    pub(crate) behind: Behind,
    /// Held while rows of a key are written behind, or removed.
    rows: Keys,
    /// Values that are read back into memory at the same time.
    pub(crate) loads: Semaphore,
    pub(crate) forms: Arc<Forms>,
    keys: Keys,
    /// Last number given to a row. Relaxed: only that it grows counts, and rows of one key are numbered under its lock.
    last_row: AtomicU64,
    pub(crate) operations: OwnOperations,
    /// Also of namespaces that are gone, whose rows still have to be found.
    names: Mutex<HashMap<NamespaceId, Arc<str>>>,
    /// `applied` of the state since which memory may lack items in two tiers; zero: it lacks none. Written before the node acts by
    /// that state.
    lacking_since: AtomicU64,
    replicas_lacking_since: AtomicU64,
    /// Rung when somebody waits for rows that only a sweep finds.
    pub(super) sweep: Notify,
    /// Whether this node ever had an item of memory that is in a store too; written down before there is one.
    had_tiers: AtomicBool,
}

impl Default for Stores {
    fn default() -> Self {
        Self {
            stores: BTreeMap::new(),
            write_store: Settings::default().write_store,
            journal: None,
            behind: Behind::default(),
            rows: Keys::default(),
            loads: Semaphore::new(LOADS_MAX),
            forms: Arc::default(),
            keys: Keys::default(),
            last_row: AtomicU64::new(0),
            // The keys of such a state are random, and drawn once a process and thread.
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
    /// What is configured; nothing is connected to yet, so that a server that is away keeps no node from starting.
    pub(crate) fn open(settings: &Settings, forms: Forms) -> io::Result<Self> {
        let write_store = settings.write_store;
        let mut stores = Self { forms: Arc::new(forms), write_store, ..Self::default() };
        let new = |backend, driver, forms: &Arc<_>| Store::new(backend, driver, Arc::clone(forms), settings.answer_max);
        let mut add = |backend, driver| stores.stores.insert(backend, new(backend, driver, &stores.forms));
        if let Some(redis) = &settings.redis {
            add(Backend::Redis, Box::new(Redis::new(redis)?));
        }
        if !settings.memcached.is_empty() {
            add(Backend::Memcached, Box::new(Memcached::new(&settings.memcached)));
        }
        if let Some(database) = &settings.database {
            add(Backend::Database, Box::new(Database::new(database)?));
        }
        if let Some(folder) = &settings.file {
            add(Backend::File, Box::new(Files::new(folder)?));
        }
        if stores.all().any(Store::is_shared) {
            let journal = Database::new(&DatabaseSettings::Sqlite(settings.journal.clone()))?;
            // Its rows are those of what is in memory.
            stores.journal = Some(new(Backend::Memory, Box::new(journal), &stores.forms));
            stores.behind = Behind::new(settings.behind_max);
        }
        Ok(stores)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Store> {
        self.stores.values()
    }

    /// Those whose rows lie on this node's own disk.
    pub(crate) fn local(&self) -> impl Iterator<Item = &Store> {
        self.all().filter(|store| !store.is_shared())
    }

    /// Those with rows of this node's own: the same, and the journal.
    pub(crate) fn disks(&self) -> impl Iterator<Item = &Store> {
        self.local().chain(&self.journal)
    }

    pub(super) fn is_journal(&self, store: &Store) -> bool {
        self.journal.as_ref().is_some_and(|journal| std::ptr::eq(journal, store))
    }

    /// Which rows it has.
    pub(super) fn rows_in(&self, store: &Store) -> impl Iterator<Item = Rows> {
        let served = self.served().filter(move |(_, own)| std::ptr::eq(*own, store)).map(|(backend, _)| backend.into());
        served.chain(self.is_journal(store).then_some(Rows::Journal))
    }

    /// Who has these rows.
    pub(crate) fn keeper_of(&self, rows: Rows) -> Option<&Store> {
        match rows {
            Rows::Of(backend) => self.get(backend),
            Rows::Journal => self.journal.as_ref(),
        }
    }

    /// Who has the rows of a backend's items; for memory, of those in two tiers.
    pub(crate) fn get(&self, backend: Backend) -> Option<&Store> {
        self.stores.get(if backend == Backend::Memory { &self.write_store } else { &backend })
    }

    /// All backends that have rows, memory among them, and who has them.
    pub(crate) fn served(&self) -> impl Iterator<Item = (Backend, &Store)> {
        Backend::ALL.iter().filter_map(|backend| Some((*backend, self.get(*backend)?)))
    }

    /// The backends whose items in two tiers have rows on this node's own disk.
    pub(crate) fn local_tiers(&self) -> Vec<Backend> {
        let is_local = |backend: &Backend| self.get(*backend).is_some_and(|store| !store.is_shared());
        Backend::ALL.iter().copied().filter(is_local).collect()
    }

    /// The backend, if it is configured.
    pub(crate) fn for_use(&self, backend: Backend) -> Result<&Store, Fault> {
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

    /// Waits until nobody else writes to keys with these hashes, and keeps it so.
    pub(crate) async fn lock(&self, hashes: impl Iterator<Item = u64>) -> Vec<MutexGuard<'_, ()>> {
        self.keys.lock(hashes).await
    }

    /// Waits until no row of keys with these hashes is written behind or removed, and keeps it so. Taken after their own lock, or alone.
    pub(crate) async fn lock_rows(&self, hashes: impl Iterator<Item = u64>) -> Vec<MutexGuard<'_, ()>> {
        self.rows.lock(hashes).await
    }

    /// Waits until nobody writes to any key, and keeps it so.
    pub(crate) async fn quiet(&self) -> Vec<MutexGuard<'_, ()>> {
        self.keys.all().await
    }

    /// A number for a row that is written in this epoch, higher than all before.
    pub(crate) fn next_row(&self, epoch: Epoch) -> Version {
        Version { epoch, seq: self.last_row.fetch_add(1, Relaxed) + 1 }
    }

    /// Notes, before this node serves by a state, that it takes ranges over whose former primaries may have calls under way.
    /// `applied_index`: `applied` of the state that it serves by.
    pub(crate) fn follow(&self, state: &ClusterState, me: NodeId, applied_index: u64) {
        let had_others = |record: &RangeRecord| {
            record.resets > 0 || record.in_sync.iter().any(|member| member.membership.0 < record.epoch.0)
        };
        let is_taken_over = |record: &RangeRecord| record.epoch.0 > applied_index && had_others(record);
        if state.primaries_of(me).any(|(_, record)| is_taken_over(record)) {
            self.all().filter(|store| store.is_shared()).for_each(Store::expect_late_rows);
        }
        // What this node held last, it knows: where nothing of it was in a store, memory does without.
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
        // A new replica may be filled from a primary that has not rebuilt its index yet.
        let is_new_replica = |record: &RangeRecord| {
            let own = record.in_sync.iter().chain(&record.pending).find(|member| member.node == me);
            record.primary != Some(me) && own.is_some_and(|own| record.epoch.0.max(own.membership.0) > applied_index)
        };
        if state.ranges.iter().any(|record| record.resets > 0 && is_new_replica(record)) {
            self.replicas_lacking_since.store(state.applied, Relaxed);
        }
    }

    /// The index of the state since which a replica on this node may lack items of memory that a backend has; zero if none may.
    pub(crate) fn replicas_lacking_since(&self) -> u64 {
        self.replicas_lacking_since.load(Relaxed)
    }

    /// Notes that all replicas have their marks, unless a state after `since` has brought new ones.
    pub(crate) fn replicas_lack_nothing(&self, since: u64) {
        let _ = self.replicas_lacking_since.compare_exchange(since, 0, Relaxed, Relaxed);
    }

    pub(crate) fn had_tiers(&self) -> bool {
        self.had_tiers.load(Relaxed)
    }

    pub(crate) fn set_had_tiers(&self, had_tiers: bool) {
        self.had_tiers.store(had_tiers, Relaxed);
    }

    /// Whether a backend may have items of memory that its index lacks: then nothing is said of memory without a look there.
    pub(crate) fn may_lack_items(&self) -> bool {
        self.lacking_since() != 0
    }

    /// Since which state that is so; zero: it is not.
    pub(crate) fn lacking_since(&self) -> u64 {
        self.lacking_since.load(Relaxed)
    }

    /// It was looked through, as long as no other state came in between.
    pub(crate) fn lacks_nothing(&self, since: u64) {
        // Whoever comes second loses nothing: it is looked at again.
        let _ = self.lacking_since.compare_exchange(since, 0, Relaxed, Relaxed);
    }

    /// The name of a namespace, also when it is gone.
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

    pub(crate) fn states(&self) -> Vec<BackendState> {
        let state = |store: &Store| {
            let is_rebuilding =
                store.is_rebuilding().then(|| "its index is being rebuilt after a restart of all nodes".into());
            BackendState { backend: store.backend(), trouble: store.figures().trouble.or(is_rebuilding) }
        };
        let journal = self.journal.as_ref().and_then(|journal| journal.figures().trouble);
        let journal = journal.map(|trouble| BackendState {
            backend: Backend::Memory,
            trouble: Some(format!("the write-behind journal: {trouble}")),
        });
        self.all().map(state).chain(journal).collect()
    }
}

/// What a backend's error means to who asked. `is_write`: a write may have been done all the same.
pub(crate) fn fault_of(backend: Backend, error: Error, is_write: bool) -> Fault {
    match error {
        Error::Silent(reason) if is_write => Fault::BackendSilent { backend, reason },
        Error::TooLarge { bytes, max } => Fault::TooLarge { bytes, max },
        Error::Unreadable(why) => Fault::Unreadable(why),
        error => Fault::BackendDown { backend, reason: error.to_string() },
    }
}
