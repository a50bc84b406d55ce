//! The test fixture for a single engine that leads all ranges, with helpers for common operations.

use ringhold_model::{
    ClusterId, Epoch, FeatureLevel, Generation, Incarnation, MembershipId, NamespaceId, NodeId, RangeId, RouterId,
    cluster::{Addresses, ClusterState, ConfigRecord, Member, Namespace, Node, NodeState, RangeRecord},
    config::{Backend, CacheConfig, Strategy},
    key::{DEFAULT_NAMESPACE, key_hash},
    value::{Form, Kind},
    wire::{
        Action, Condition, Fault, NewRecord, PointOp, PointOptions, PointRequest, RangeRef, RemoveRequest, ScanContent,
        ScanRequest, Selection, SpaceStats, Ttl,
    },
};

use crate::{
    Block, Engine, Executed, Item, KeyWrite, Now, Options, Outcome, Page, Spent, StagedChange, WalkLimits,
    policy::{self, UNCACHED},
    records::stub,
};

pub(super) const ME: NodeId = NodeId(1);
pub(super) const DEFAULT: NamespaceId = NamespaceId(1);
pub(super) const OTHER: NamespaceId = NamespaceId(2);
pub(super) const EPOCH: Epoch = Epoch(5);
const ROUTER: RouterId = RouterId(77);

/// The eviction policies, indexed by the numbers of their lists.
pub(super) const LISTS: [Strategy; UNCACHED] = {
    let (mut lists, mut at) = ([Strategy::Lru; UNCACHED], 0);
    while at < UNCACHED {
        lists[at] = policy::LISTS[at].strategy;
        at += 1;
    }
    lists
};

/// A charge function that counts only the value's bytes.
pub(super) fn value_only(block: &Block) -> u64 {
    block.value().len() as u64
}

/// A test engine that leads all ranges.
///
/// Tests change `state` in place and then call [`Rig::apply`].
pub(super) struct Rig {
    pub(super) engine: Engine,
    pub(super) state: ClusterState,
    pub(super) now: Now,
    pub(super) n: u64,
    pub(super) namespace: NamespaceId,
}

/// The parameters of a record that a test writes.
#[derive(Clone, Debug)]
pub(super) struct New<'a> {
    pub(super) value: &'a [u8],
    pub(super) tags: Vec<&'a str>,
    pub(super) ttl: Ttl,
    pub(super) strategy: Option<Strategy>,
    pub(super) if_absent: bool,
}

impl<'a> New<'a> {
    pub(super) fn value(value: &'a [u8]) -> Self {
        Self { value, tags: Vec::new(), ttl: Ttl::Default, strategy: None, if_absent: false }
    }

    pub(super) fn record(&self) -> NewRecord<'a> {
        NewRecord {
            tags: self.tags.clone(),
            strategy: self.strategy,
            ttl: self.ttl,
            when: if self.if_absent { vec![Condition::Absent] } else { Vec::new() },
            ..record(self.value)
        }
    }
}

/// Builds a record from `value`, which may start with an encoded stub.
pub(super) fn record(value: &[u8]) -> NewRecord<'_> {
    let stub = stub::read(Kind::Json, value);
    let value = if stub.is_some() { &value[stub::STUB_BYTES..] } else { value };
    NewRecord { form: Form { stub, is_sealed: false }, ..NewRecord::new(value, Kind::Json) }
}

/// Returns a configuration with no limits and no default TTL.
pub(super) fn unlimited() -> CacheConfig {
    CacheConfig { max_items: 0, max_memory: 0, default_ttl: 0, ..CacheConfig::default() }
}

/// Returns a cluster state in which this node is the primary of every range.
pub(super) fn state(range_bits: u8, config: CacheConfig) -> ClusterState {
    let member = Member { node: ME, membership: MembershipId(EPOCH.0) };
    let range = RangeRecord { epoch: EPOCH, primary: Some(ME), in_sync: vec![member], pending: None, resets: 0 };
    let node = Node {
        birth: 1,
        boot: 1,
        incarnation: Some(Incarnation(2)),
        addresses: Addresses::default(),
        zone: String::new(),
        weight: 100,
        state: NodeState::Active,
        touched_at: 0,
        set_weight: None,
    };
    let mut state = ClusterState::default();
    state.cluster = ClusterId(9);
    state.hash_seed = 42;
    state.range_bits = range_bits;
    state.applied = 10;
    state.level = FeatureLevel::CURRENT;
    state.nodes.insert(ME, node);
    state.ranges = vec![range; 1 << range_bits];
    for (id, name) in [(DEFAULT, DEFAULT_NAMESPACE), (OTHER, "other")] {
        state.namespaces.insert(
            id,
            Namespace {
                name: name.into(),
                generations: Default::default(),
                silent: Default::default(),
                quota: Default::default(),
            },
        );
    }
    state.configs.insert((DEFAULT, Backend::Memory), ConfigRecord { config, version: 1 });
    state
}

/// Every test of an engine also checks its accounting.
impl Drop for Rig {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            assert_eq!(self.engine.accounting_mismatches(), [""; 0]);
        }
    }
}

impl Rig {
    pub(super) fn new(config: CacheConfig) -> Self {
        Self::with(Options { shards: 8, ..Options::new(5) }, config)
    }

    pub(super) fn with(options: Options, config: CacheConfig) -> Self {
        let state = state(options.range_bits, config);
        let engine = Engine::new(options);
        let rig =
            Self { engine, state, now: Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000 }, n: 0, namespace: DEFAULT };
        rig.engine.apply_view(&rig.state, ME, rig.now);
        rig
    }

    /// Applies the changed state, and finishes moving records between eviction lists.
    pub(super) fn apply(&mut self) {
        self.begin();
        self.engine.finish_switches();
    }

    /// Applies the changed state without finishing the moves between eviction lists.
    pub(super) fn begin(&mut self) {
        self.state.applied += 1;
        self.engine.apply_view(&self.state, ME, self.now);
    }

    /// Makes this node the primary of the ranges that `is_led` selects, and a replica of all others.
    pub(super) fn lead(&mut self, is_led: impl Fn(usize) -> bool) {
        let epoch = Epoch(self.state.applied + 1);
        for (range, record) in self.state.ranges.iter_mut().enumerate() {
            let node = if is_led(range) { ME } else { NodeId(2) };
            if record.primary != Some(node) {
                (record.epoch, record.primary) = (epoch, Some(node));
                record.in_sync.truncate(1);
                record.in_sync.extend((node != ME).then_some(Member { node, membership: MembershipId(epoch.0) }));
            }
        }
        self.apply();
    }

    /// Gives a namespace a configuration for the memory backend.
    pub(super) fn configure(&mut self, namespace: NamespaceId, config: CacheConfig) {
        let version = self.state.applied + 1;
        self.state.configs.insert((namespace, Backend::Memory), ConfigRecord { config, version });
        self.apply();
    }

    /// Executes one operation in the current epoch of its range.
    pub(super) fn run_in_epoch(&self, key: &str, action: Action<'_>) -> Outcome {
        let epoch = self.state.ranges[usize::from(self.range_of(key).0)].epoch;
        self.send(PointOp { epoch, ..self.op(key, action) }, false, self.n)
    }

    /// Stores a record in the current epoch of its range.
    pub(super) fn put_in_epoch(&mut self, key: &str, new: &New<'_>) {
        let n = self.next();
        let outcome = self.run_in_epoch(key, Action::Set { n, record: new.record() });
        assert!(matches!(outcome, Outcome::Stored { .. }), "{key}: {outcome:?}");
    }

    pub(super) fn advance(&mut self, ms: u64) {
        self.now.mono_ms += ms;
        self.now.wall_ms += ms;
    }

    pub(super) fn hash(&self, key: &str) -> u64 {
        key_hash(self.state.hash_seed, self.namespace, key)
    }

    pub(super) fn range_of(&self, key: &str) -> RangeId {
        self.state.range_of(self.hash(key))
    }

    pub(super) fn request<'a>(&self, op: PointOp<'a>, retry: bool, lowest_open: u64) -> PointRequest<'a> {
        PointRequest {
            view: 0,
            namespace: self.namespace,
            backend: Backend::Memory,
            router: ROUTER,
            lowest_open,
            retry,
            any_copy: false,
            ops: vec![op],
        }
    }

    pub(super) fn op<'a>(&self, key: &'a str, action: Action<'a>) -> PointOp<'a> {
        PointOp { hash: self.hash(key), epoch: EPOCH, key, action }
    }

    /// Executes one operation. The request tells the engine that the responses to all earlier ones were received.
    pub(super) fn run(&self, key: &str, action: Action<'_>) -> Outcome {
        self.send(self.op(key, action), false, self.n)
    }

    pub(super) fn send(&self, op: PointOp<'_>, retry: bool, lowest_open: u64) -> Outcome {
        let Executed { mut outcomes, commit } = self.engine.execute(&self.request(op, retry, lowest_open), self.now);
        assert!(outcomes.len() == 1 && commit.is_none(), "one copy waits for nobody");
        outcomes.pop().expect("one operation has one outcome")
    }

    /// Stages a write to a stored item, whose value is `loaded` if only its row has it, and gives its record the `kept` form.
    pub(super) fn stage(
        &self,
        op: &PointOp<'_>,
        loaded: Option<Item>,
        kept: (Form, &[u8]),
    ) -> Result<Option<StagedChange>, Fault> {
        let write = KeyWrite { frame: &self.request(op.clone(), false, 1).with_ops(()), op, spent: &Spent::default() };
        let Some(mut change) = self.engine.stage_change(&[write], loaded.as_slice(), self.now)? else {
            return Ok(None);
        };
        self.engine.keep_as(write, &mut change, kept, self.now).map(|()| Some(change))
    }

    /// Commits the change that [`Rig::stage`] has returned for `op`.
    pub(super) fn commit(&self, op: &PointOp<'_>, change: &mut StagedChange) -> Outcome {
        let write = KeyWrite { frame: &self.request(op.clone(), false, 1).with_ops(()), op, spent: &Spent::default() };
        self.engine.commit_change(write, change, self.now).outcomes.remove(0)
    }

    /// Returns a new operation number.
    pub(super) fn next(&mut self) -> u64 {
        self.n += 1;
        self.n
    }

    pub(super) fn set(&mut self, key: &str, new: &New<'_>) -> Outcome {
        self.n += 1;
        self.run(key, Action::Set { n: self.n, record: new.record() })
    }

    /// Stores a record as a warm-up does.
    pub(super) fn warm(&mut self, key: &str, new: &New<'_>) -> Outcome {
        let (n, options) = (self.next(), PointOptions { is_warm_up: true, ..PointOptions::default() });
        let request = self.request(self.op(key, Action::Set { n, record: new.record() }), false, n);
        self.engine.execute_with(&request, options, self.now).outcomes.pop().expect("one operation has one outcome")
    }

    pub(super) fn put(&mut self, key: &str, value: &[u8]) {
        let outcome = self.set(key, &New::value(value));
        assert!(matches!(outcome, Outcome::Stored { .. }), "{key}: {outcome:?}");
    }

    pub(super) fn delete(&mut self, key: &str) -> bool {
        self.n += 1;
        match self.run(key, Action::Delete { n: self.n, when: Vec::new() }) {
            Outcome::Deleted { found } => found,
            other => panic!("{key}: {other:?}"),
        }
    }

    /// Reads a value, which counts as an access.
    pub(super) fn get(&self, key: &str) -> Option<Vec<u8>> {
        self.read(key, Action::Get)
    }

    /// Reads a value without counting an access.
    pub(super) fn peek(&self, key: &str) -> Option<Vec<u8>> {
        self.read(key, Action::Peek)
    }

    /// Reads all keys in one request.
    pub(super) fn get_all(&self, keys: &[String]) -> Vec<Outcome> {
        let ops = keys.iter().map(|key| self.op(key, Action::Get)).collect();
        let request = PointRequest { ops, ..self.request(self.op("", Action::Get), false, self.n) };
        self.engine.execute(&request, self.now).outcomes
    }

    fn read(&self, key: &str, action: Action<'_>) -> Option<Vec<u8>> {
        match self.run(key, action) {
            Outcome::Hit(item) => Some(item.full().value.to_vec()),
            Outcome::Miss => None,
            other => panic!("{key}: {other:?}"),
        }
    }

    /// Selects all ranges, at their epochs in `state`.
    pub(super) fn selection<'a>(&self, pattern: Option<&'a str>) -> Selection<'a> {
        let ranges = self.state.ranges.iter().enumerate();
        Selection {
            view: self.state.applied,
            namespace: self.namespace,
            backend: Backend::Memory,
            ranges: ranges.map(|(id, record)| RangeRef { range: RangeId(id as u16), epoch: record.epoch }).collect(),
            pattern,
        }
    }

    pub(super) fn page(&self, pattern: Option<&str>, from_hash: u64, records_max: u32) -> Page {
        let request = ScanRequest {
            selection: self.selection(pattern),
            from_hash,
            records_max,
            bytes_max: u32::MAX,
            content: ScanContent::Full,
        };
        self.engine.scan(&request, None, self.now, &|| false).expect("the namespace is there")
    }

    /// Scans page by page, and returns all matching keys in hash order.
    pub(super) fn keys(&self, pattern: Option<&str>, records_max: u32) -> Vec<String> {
        let (mut keys, mut next) = (Vec::new(), Some(0));
        while let Some(from) = next {
            let page = self.page(pattern, from, records_max);
            assert_eq!(page.done.len(), self.state.ranges.len());
            keys.extend(page.items.iter().map(|item| item.block.key().to_string()));
            next = page.next_hash;
        }
        keys
    }

    pub(super) fn remove(&self, pattern: Option<&str>, tags: &[&str]) -> u64 {
        let request = RemoveRequest { selection: self.selection(pattern), tags: tags.to_vec() };
        let removal =
            self.engine.remove(None, &request, self.now, WalkLimits::whole(&|| false)).expect("the namespace is there");
        assert_eq!(removal.done.len(), self.state.ranges.len());
        removal.removed
    }

    /// Clears the namespace and returns the number of removed records.
    pub(super) fn clear(&mut self) -> u64 {
        let generation = Generation(self.state.applied + 1);
        let namespace = self.state.namespaces.get_mut(&self.namespace).expect("the namespace is there");
        namespace.generations.insert(Backend::Memory, generation);
        self.apply();
        self.engine.purge(&self.selection(None), self.now, &|| false).expect("the namespace is there").removed
    }

    pub(super) fn stats(&self) -> SpaceStats {
        let counts = self.engine.stats(Some(self.namespace), self.now);
        let mut memory = counts.spaces.into_iter().filter(|space| space.backend == Backend::Memory);
        memory.next().expect("every namespace has one")
    }

    /// Runs the background work until none is left.
    pub(super) fn settle(&self) {
        while self.engine.step(self.now) {}
    }
}
